// SPDX-License-Identifier: Apache-2.0
//
// The calls of GroupManager as coroutines; millrace/reader_group.h describes them.
// Thread rule: executor-confined. Lifetime: this object and the client core outlive every call.
#pragma once

#include <map>

#include "client/group/replica.h"

#include "client/group/frontier.h"

namespace millrace::client::keyed {
class WorkersAdmin;
}

namespace millrace::client::group {

class GroupAdmin {
public:
    explicit GroupAdmin(ClientCore& client) : client_{client} {}

    Task<Result<bool>> create(GroupName group, GroupConfig config);
    Task<Result<std::vector<std::string>>> list(std::string scope);
    Task<Result<GroupConfig>> configuration(GroupName group);
    Task<Result<GroupDescription>> describe(GroupName group);
    // The same for a server, which cannot trust the group's log. `limits` outlives the call.
    Task<Result<GroupDescription>> describe_within(GroupName group, ReplayLimits& limits);
    Task<Result<void>> remove(GroupName group);
    Task<Result<void>> reader_offline(GroupName group, std::string reader);
    Task<Result<void>> recover_readers(GroupName group, bool unmarks);
    Task<Result<Checkpoint>> checkpoint(GroupName group, std::string name, std::chrono::milliseconds timeout);
    Task<Result<Checkpoint>> last_checkpoint(GroupName group);
    Task<Result<void>> reset(GroupName group, GroupConfig config);
    Task<Result<void>> reset_workers(GroupName group, GroupConfig config, WorkerReset how);
    Task<Result<bool>> erase_key(GroupName group, std::string key);
    Task<Result<void>> reset_to_checkpoint(GroupName group, Checkpoint checkpoint);
    // The configuration that reset_to_checkpoint() would give the group.
    Task<Result<GroupConfig>> config_at(GroupName group, Checkpoint checkpoint);
    Task<Result<void>> reset_to_time(GroupName group, std::chrono::system_clock::time_point time);
    Task<Result<void>> release(GroupName group, Position position);

private:
    struct Snapshot {
        State state;
        bool predates_restore = false;
    };

    Task<Result<Snapshot>> snapshot(GroupName group, ReplayLimits* limits = nullptr);
    Task<Result<Position>> position_of(StreamName stream, Frontier frontier, bool predates);
    // Runs `work`, if given, on a fresh replica, and returns the resulting state.
    Task<Result<State>> with_replica(GroupName group, std::function<Task<Result<void>>(Replica&)> work = {},
                                     ReplayLimits* limits = nullptr);
    Task<Result<GroupDescription>> describe_now(GroupName group, ReplayLimits* limits);
    // Returns nothing for a group of readers. With `converts`, a group of workers gets key ranges if it has none.
    Task<Result<std::optional<keyed::WorkersAdmin>>> workers_of(GroupName group, bool converts = false);
    Task<Result<void>> reset_readers(GroupName group, GroupConfig config);
    Task<Result<GroupDescription>> description_of(State state, bool predates);
    Task<Result<Config>> stored_config(GroupName group);
    // Leaves out the streams that were deleted.
    Task<Result<Checkpoint>> to_checkpoint(std::string name, State state, Offsets offsets, bool predates);

    ClientCore& client_;
    std::map<std::string, std::uint64_t> recovered_;  // by group: the ticket of recover_readers(), for the next reset
};

// The segments of the group's stream with this index, from its stored position on. The arguments outlive the call.
Task<Result<std::vector<UnreadPart>>> unread_parts(ClientCore& client, const GroupDescription& group,
                                                   std::size_t index);

}  // namespace millrace::client::group
