// SPDX-License-Identifier: Apache-2.0
//
// One ShareFetch or ShareAcknowledge. A request goes to the loops of its partitions one after the other, acknowledges
// and locks there, and then waits for all syncs together. Without records it waits on all loops at once, and locks
// nothing. Thread rule: the connection's loop, and a queue's loop for the methods with a subrequest.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "server/kafka/handlers.h"
#include "server/kafka/share_session.h"
#include "server/kafka/targets.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::port {

// Both calls have this form. A ShareAcknowledge asks for no records.
class Sharing {
public:
    Sharing(Exchange& exchange, ShareFetchRequest request) : exchange_{exchange}, request_{std::move(request)} {}

    Task<ShareFetchResponse> run();

private:
    struct Part {
        queue_service::QueueName name{};
        ShareSession::Wanted wanted{};  // as the session had it when this request began
        bool is_named = false;          // by this request
        bool is_fetched = false;
        std::vector<AcknowledgementBatch> batches{};
        bool must_step = false;  // for those, or to close the session
        Failure acknowledged{};
        queue_service::Taken taken{};
        Bytes records{};  // uncompressed batches with exactly the taken records
        std::shared_ptr<std::vector<queue_service::Taken::Range>> unsent{};
        // Set between a step and its sync, which both run on the queue's loop.
        queue_service::QueueHandle queue{};
        container::Dependency depends_on{};
    };
    struct Stop {
        Loop* loop;
        std::vector<Part*> parts{};
        bool has_steps = false;
    };

    bool closes() const { return request_.share_session_epoch == -1; }
    bool wants_more() const {
        return records_left_ > 0 && (bytes_ == 0 || bytes_ < bytes_max_) && !session_->has_ended;
    }
    bool may_be_stale() const { return !is_current_ && session_->repeats_records; }

    // ---- share_request_session.cc ----
    Task<Failure> open_session(ShareSession::Key key);
    Task<Failure> enter_session();
    Task<FoundTopic> find_topic(TopicId id);
    bool update_session();
    Task<Failure> find_parts();

    // ---- share_request_queues.cc ----
    Task<void> pass(Subrequest& subrequest, Stop& stop);
    bool is_overtaken(const Part& part, const queue_service::LiveQueue& queue) const;
    void acknowledge(Part& part);
    void take(Loop& loop, Part& part);
    Task<void> wait(MonotonicTime until);
    Task<void> sync(Subrequest& subrequest, Stop& stop);
    Task<void> take_back(Subrequest& subrequest, Stop& stop);

    // ---- share_fetch.cc ----
    Task<void> set_limits();
    void fail(Part& part, Failure failure);
    ShareFetchResponse reply();

    Exchange& exchange_;
    ShareFetchRequest request_;
    ShareConnection& connection_ = exchange_.share_connection();
    std::shared_ptr<ShareSession> session_;
    std::chrono::milliseconds lock_{0};
    MonotonicTime served_at_{};  // when the member last got records
    const bool is_fetch_ = exchange_.header().call == Call::kShareFetch;
    const queue_service::Holder holder_ = queue_service::holder_of(request_.member_id.value_or(""));
    std::map<std::pair<TopicId, std::int32_t>, Part> parts_;
    std::vector<Stop> stops_;
    std::optional<segmentstore::Permit> permit_;
    std::size_t records_left_ = 0;
    std::size_t paced_ = 0;  // the most records in key order
    std::size_t bytes_max_ = 0;
    std::size_t bytes_ = 0;
    int misses_left_ = 8;  // each unknown id costs a question to the metadata store
    bool needs_fresh_topics_ = false;
    bool has_fresh_topics_ = false;
    bool holds_locks_ = false;
    bool has_failure_ = false;
    bool is_cancelled_ = false;
    bool is_overtaken_ = false;
    bool is_current_ = false;  // the request cannot stem from an earlier session
};

}  // namespace millrace::kafka::port
