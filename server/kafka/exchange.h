// SPDX-License-Identifier: Apache-2.0
//
// One request and its reply, as its handler sees them. A handler may take as long as it needs: the connection's next
// request waits, as it does in Kafka, while the session watches for the end of the connection.
// Thread rule: the session's loop. The work of a subrequest may read caller(), header(), port() and shared().
#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/kafka/messages/codec.h"
#include "segmentstore/store/connection_limits.h"
#include "server/kafka/backlog.h"
#include "server/kafka/login.h"
#include "server/kafka/misdirections.h"
#include "server/kafka/refused_batches.h"

namespace millrace::kafka::port {

struct FoundTopic {
    TopicHandle topic{};  // null after a failure
    Failure failure{};
    // So many more of its partitions get the failure's text. One request may name a hundred thousand.
    mutable int texts_left = 4;
};

class Exchange {
public:
    // The parts of the session. They outlive its exchanges.
    struct Home {
        PortState& port;
        Loop& loop;
        Login& login;
        segmentstore::ConnectionLimits& limits;
        Signal& changed;
        RefusedBatches& refused;
        Misdirections& misdirections;
        Backlog& backlog;
        FetchConnection& fetches;
        ShareConnection& shares;
        MonotonicTime opened;         // the connection
        const std::string& listener;  // empty: the first
        std::deque<Bytes>& unread;    // the received frames that have not begun
    };
    using Work = std::function<Task<void>(Subrequest&)>;

    Exchange(Home home, RequestHeader header, std::shared_ptr<const Caller> caller)
        : home_{home}, header_{std::move(header)}, caller_{std::move(caller)} {}

    const RequestHeader& header() const { return header_; }
    Version version() const { return header_.version; }
    // REQUIRES: the call needs a login.
    const Caller& caller() const { return *caller_; }
    Login& login() const { return home_.login; }
    RefusedBatches& refused_batches() const { return home_.refused; }
    Misdirections& misdirections() const { return home_.misdirections; }
    FetchConnection& fetch_connection() const { return home_.fetches; }
    ShareConnection& share_connection() const { return home_.shares; }
    MonotonicTime connected_at() const { return home_.opened; }
    MonotonicTime received_at() const { return received_at_; }
    // The client may have sent the request as early as this.
    MonotonicTime sent_at() const { return sent_at_; }
    // Whether the client is known to have sent another request without waiting for this reply.
    bool is_followed() const { return is_followed_; }
    PortState& port() const { return home_.port; }
    PortLoop& port_loop() const { return home_.port.on(home_.loop); }
    Loop& loop() const { return home_.loop; }
    Shared& shared() const { return home_.loop.shared; }
    Clock& clock() const { return home_.loop.runtime.clock; }
    // Turns a request's timeout into a deadline. Some clients send 0, and still expect the work to be done.
    Deadline deadline_of(std::int32_t timeout_ms) const;
    // How long a request may wait for records. It gets none that are written after its user's token has expired.
    std::chrono::milliseconds wait_of(std::int32_t max_wait_ms, std::chrono::milliseconds most) const;

    // The cluster with the addresses of this connection's listener. A node without that listener counts as absent.
    // Every address in a reply must come from here.
    Task<ClusterMap> cluster() const;

    // Counts the failure, logs it unless it is routine, and returns its code. Call it for each code in a reply.
    Code note(const Failure& failure) const;
    // Fails with `code` unless the caller has the permission, and writes the refusal to the audit log.
    Failure need(Permission permission, const std::string& resource, Code code) const;
    // Checks the name and the permission first, so that a refusal does not show whether the topic exists.
    Task<FoundTopic> find_topic(std::string name, Permission permission) const;

    // Counts the connection for its scope, and waits until the scope's rates allow the request. Returns nothing if
    // they do not by the deadline. `bytes` is the memory that the request holds meanwhile.
    Task<std::optional<segmentstore::Permit>> pay(RequestKind kind, limits::Cost cost, std::size_t bytes,
                                                  Deadline deadline);
    // Pays for one more request with the result of pay(), unless that would have to wait.
    bool pay_at_once(RequestKind kind, const segmentstore::Permit& permit, limits::Cost cost);
    // How long the client should pause after the reply, so that its next request need not wait.
    std::int32_t throttle_time_ms() const { return throttle_time_ms_; }
    // Takes memory for a large request until its reply is queued. If none comes, ends the connection and returns false.
    // A second call never waits, because the request could wait for itself.
    Task<bool> reserve(std::size_t bytes);
    // Likewise for a list whose size the server's contents decide, so that no size is refused.
    Task<bool> reserve_for_list(std::size_t bytes);
    bool holds_memory() const { return !grants_.empty(); }
    void keep(MemoryBudget::Grant grant) { grants_.push_back(std::move(grant)); }
    // Gives that memory back early. The work of a request's only subrequest may call this.
    void release_memory() { grants_.clear(); }

    // Runs `work` on that loop, such as loop().home_of(container). It may use the waiting handler's variables.
    Task<void> run_on(Loop& place, Work work);
    // Cancels the subrequests that run now, and all later ones. The session calls this when the connection ends.
    void cancel();
    bool is_cancelled() const { return is_cancelled_; }

    // The connection's next request, if it has arrived and has the same call and version. It stays the next one while
    // this Produce has the turn, and does not call pay().
    std::optional<Request> follower() const;
    // The handler then serves that request too, and passes all replies to reply_with().
    void take_follower();
    // Lets the next Produce begin. Its reply still follows this one.
    void let_next_begin();
    // Sends this instead of what the handler returns.
    void reply_with(Frame frame) { encoded_ = std::move(frame); }
    void omit_reply() { has_reply_ = false; }
    // Ends the connection after this reply.
    void close_afterwards() { closes_ = true; }

private:
    friend class Session;

    // Takes the memory for decoding a request of this size.
    Task<bool> admit(std::size_t frame_bytes);
    Task<bool> take(MemoryBudget& budget, std::size_t bytes);
    // Lets only a few large requests begin in one turn of the loop, which also answers the other nodes.
    Task<void> give_way();
    void note_debt(const segmentstore::Permit& permit, limits::Cost cost);
    bool refuse_memory(std::string why);
    FoundTopic missing_topic(Failure failure) const;

    const Home home_;
    const RequestHeader header_;
    const std::shared_ptr<const Caller> caller_;
    const MonotonicTime received_at_ = clock().now();
    const MonotonicTime sent_at_ = received_at_ - home_.backlog.delay();
    std::list<std::shared_ptr<Subrequest>> subrequests_;
    std::vector<MemoryBudget::Grant> grants_;
    const MemoryBudget* last_budget_ = nullptr;
    std::size_t last_taken_ = 0;   // from that budget
    mutable int texts_left_ = 32;  // for topics that fail
    std::optional<Frame> encoded_;
    std::size_t requests_ = 1;  // with the followers
    std::int32_t throttle_time_ms_ = 0;
    bool is_cancelled_ = false;
    bool is_followed_ = false;
    bool waits_for_rate_ = false;
    bool has_turn_ = true;  // or waits for it
    bool has_reply_ = true;
    bool closes_ = false;
    std::optional<Frame> reply_;  // set when the handler has ended
};

}  // namespace millrace::kafka::port
