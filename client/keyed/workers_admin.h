// SPDX-License-Identifier: Apache-2.0
//
// The part of GroupAdmin for a group whose workers have key ranges, and the calls that it shares with those workers.
// Thread rule: executor-confined. Lifetime: the client core outlives every call.
#pragma once

#include "client/client_core.h"
#include "client/group/skips.h"
#include "client/group/state.h"
#include "millrace/reader_group.h"
#include "proto/controller/key_ranges.h"

namespace millrace::client::keyed {

// ---- Parts of requests ----

inline TableName table_of(const records::WorkersRecord& record) {
    return {record.table().scope(), record.table().name()};
}
records::WorkersRequest request_about(const GroupName& group, const group::Config& config);
records::WorkerSync worker_identity(const GroupName& group, const TableName& table, const std::string& name,
                                    std::chrono::milliseconds takeover);
records::SkippedEvent to_record(const group::Skip& skip);
Error half_unmarked(const GroupName& group);

// The rule by which the stream's writers choose a segment now.
Task<Result<records::WorkersRouting>> fetch_routing(ClientCore& client, StreamName stream);
// An input that starts at the offsets `from`. Errors: those of find_frontier().
Task<Result<records::WorkersInput>> input_at(ClientCore& client, StreamName stream, group::Cut from, group::Cut until,
                                             std::vector<std::int64_t> partition_starts);

// The reply has no record if the group has not been converted.
Task<Result<records::WorkersReply>> describe_workers(ClientCore& client, GroupName group, bool with_positions);
// Lets retention delete the events that all ranges have handled.
Task<Result<void>> release_handled(ClientCore& client, GroupName group);

// ---- A group as it was at one moment ----

class WorkersAdmin {
public:
    // Returns nothing if the group has not been converted.
    static Task<Result<std::optional<WorkersAdmin>>> load(ClientCore& client, GroupName group);
    // The same, but it asks only if the group's state has the mark.
    static Task<Result<std::optional<WorkersAdmin>>> load_if_marked(ClientCore& client, GroupName group,
                                                                    const group::State& state);

    const records::WorkersRecord& record() const { return reply_.record(); }
    const group::Config& config() const { return config_; }
    bool predates_restore() const { return record().doubt() == records::WorkersRecord::RESTORED; }
    // The state that a group of readers would have at this position, or else at the lowest one.
    group::State state_at(const proto::PositionList& position) const;
    group::State state() const { return state_at(reply_.lowest()); }

    // Adds the workers and their ranges to a description of state().
    Task<Result<void>> add_ranges(GroupDescription& description) const;
    // Returns false if the event was skipped before.
    Task<Result<bool>> skip(group::Skip event) const;
    Task<Result<void>> remove_worker(std::string name) const;
    Task<Result<records::WorkersCheckpoint>> checkpoint(std::string name, MonotonicTime deadline) const;
    Task<Result<void>> reset(GroupConfig config, WorkerReset how) const;
    Task<Result<void>> unmark() const;
    // Ends all ranges, and completes their last commits in the table, as the next workers would.
    Task<Result<void>> complete_commits() const;
    Task<Result<bool>> erase_key(std::string key) const;

private:
    WorkersAdmin(ClientCore& client, GroupName group, group::Config config, records::WorkersReply reply)
        : client_{&client}, group_{std::move(group)}, config_{std::move(config)}, reply_{std::move(reply)} {}

    records::WorkersRequest request_to(records::WorkersRequest::Action action) const;
    Task<Result<records::WorkersReply>> send(records::WorkersRequest request) const;
    Task<Result<void>> add_lag(const GroupDescription& description, std::size_t index,
                               std::vector<GroupDescription::Range>& ranges) const;
    Task<void> add_clocks(std::vector<GroupDescription::Range>& ranges) const;
    Task<Result<void>> check_not_ahead() const;
    // Returns the group's configuration from then on.
    Task<Result<group::Config>> close() const;

    ClientCore* client_;
    GroupName group_;
    group::Config config_;
    records::WorkersReply reply_;
};

}  // namespace millrace::client::keyed
