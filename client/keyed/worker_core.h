// SPDX-License-Identifier: Apache-2.0
//
// A worker with state for each key, as steps that work on any runtime. Its driver repeats them in this order: gather(),
// load() if rows are missing, handle(), and commit() if one is due.
// Thread rule: one step at a time. The coroutines run on the client's executor, and the other steps on any thread.
// Lifetime: leave() must have completed before destruction.
#pragma once

#include <map>

#include <boost/unordered/unordered_flat_map.hpp>

#include "client/group/member.h"
#include "client/keyed/state_table.h"
#include "client/transaction/transaction_core.h"
#include "millrace/keyed_state.h"

namespace millrace::client::keyed {

class WorkerCore {
public:
    static Task<Result<std::shared_ptr<WorkerCore>>> join(ClientCore& client, GroupName group, StateOptions options);
    WorkerCore(ClientCore& client, StateOptions options) : client_{client}, options_{std::move(options)} {}

    group::Member& member() { return *member_; }

    // Takes the events that are there. kWorked: it has some, or a commit is due.
    Result<StateWorker::Outcome> gather(group::Millis uptime);
    bool lacks_rows() const { return !missing_.empty(); }
    Task<Result<void>> load();
    // After an error, call confirm().
    Result<void> handle();
    // A worker that has lost its segments may have read states that are newer than its events. So `error` counts, and
    // is returned, only if it still has them.
    Task<Result<void>> confirm(Error error);
    bool is_commit_due() const { return is_commit_due_; }
    // After an error that is worth a retry, the steps go on.
    Task<Result<void>> commit();
    Task<Result<void>> leave() { return member_->leave(); }

private:
    struct Cached {
        std::string key;
        std::optional<std::string> state{};
        bool is_changed = false;
    };
    // Each key points into its value.
    using States = boost::unordered_flat_map<std::string_view, std::unique_ptr<Cached>, std::hash<std::string_view>>;
    struct Segment {
        SegmentKeys keys;
        States states{};
    };
    struct Gathered {
        Event event;
        std::int64_t end_offset = 0;
        std::string key;
        Segment* segment = nullptr;
        Cached* cached = nullptr;
    };
    struct Output {
        std::size_t stream = 0;
        std::string key;
        std::string payload;
    };
    class Context;

    Result<StateWorker::Outcome> take_events(group::Millis uptime);
    Result<void> add(GroupReader::Next next);
    Result<void> find_states();
    void follow_move(const SegmentKeys& keys, bool leaves);
    void drop_uncommitted();
    void evict();
    Task<Result<void>> check_routing(const std::string& key, const SegmentKeys& segment);
    Task<Result<void>> check_growth(StreamName stream, StreamEpoch first);
    Task<Result<void>> write_outputs(TransactionCores& transactions);

    ClientCore& client_;
    const StateOptions options_;
    std::shared_ptr<StateTable> table_;
    std::shared_ptr<group::Member> member_;
    std::vector<std::shared_ptr<TransactionalWriterCore>> writers_;
    TopicKeys routing_;
    StreamEpoch checked_growth_{};

    std::map<SegmentId, Segment> segments_;
    std::size_t cached_bytes_ = 0;
    std::vector<Gathered> gathered_;
    std::vector<std::pair<Cached*, const SegmentKeys*>> missing_;
    std::vector<Cached*> changed_;
    std::vector<Output> outputs_;
    std::size_t output_bytes_ = 0;
    EventEnd last_event_;
    bool is_commit_due_ = false;
};

}  // namespace millrace::client::keyed
