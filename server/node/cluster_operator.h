// SPDX-License-Identifier: Apache-2.0
//
// The client side of `millrace cluster ...`: it asks controllers for changes, and waits for their effect.
// Thread rule: one executor. Lifetime: no call may be running at destruction.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/cluster/change.h"
#include "common/cluster/waits.h"
#include "common/runtime/clock.h"
#include "common/runtime/task.h"

namespace millrace::server {

class ClusterOperator {
public:
    static constexpr std::chrono::milliseconds kPoll{200};
    // A log notices a lost bookie within a second, so the cluster must stay healthy for longer than that.
    static constexpr std::chrono::milliseconds kSteady{1500};

    using Call = std::function<Task<Result<std::string>>(std::string method, std::string request)>;
    using Condition = std::function<cluster::Obstacles(const cluster::Status&)>;

    // `call` reaches any controller. `waiting` gets the reasons for a wait, each time they change.
    ClusterOperator(Clock& clock, Call call, std::function<void(const std::string&)> waiting)
        : clock_{clock}, call_{std::move(call)}, waiting_{std::move(waiting)} {}

    Task<Result<cluster::Status>> change(cluster::Change change);
    // Both outlast restarts of controllers and of ZooKeeper. kTimedOut names what is missing.
    Task<Result<cluster::Status>> wait_until(Condition condition, Deadline deadline);
    // Does not trust the registration of a node that has just crashed: each node must answer a roll call. The
    // containers also check that long-term storage has what their next owners would need.
    Task<Result<cluster::Status>> wait_healthy(Deadline deadline);
    // Moves all data that was acknowledged before the call to long-term storage. kCorrupt: the storage has lost
    // objects. kTimedOut: also if only unserved containers remain, and have done so for `unserved_max`.
    Task<Result<cluster::Status>> flush(Deadline deadline, std::optional<std::chrono::seconds> unserved_max = {});
    // Erases all data that was deleted before the call. It does all that it can, and then fails with
    // kFailedPrecondition if a node is stopped or an unknown object remains.
    Task<Result<cluster::Status>> erase(Deadline deadline);
    // Accepts the loss of the events that no disk has, and waits until every container is served. `lost` gets each
    // sentence once in which a node names a loss.
    Task<Result<cluster::Status>> trust_disks(Deadline deadline, std::function<void(const std::string&)> lost);

    struct UnknownObjects {
        std::vector<std::string> names;  // sorted
        std::uint64_t more = 0;          // further objects, for whose names the reports had no room
        cluster::Obstacles losses;       // the check finds these too
        std::string code() const;        // a digest of the list, with which an operator confirms its removal
    };
    Task<Result<UnknownObjects>> find_unknown(Deadline deadline);
    // Removes the unknown objects if their list still has this code, and returns that list.
    // kFailedPrecondition: the list has changed, or some objects must stay.
    Task<Result<UnknownObjects>> remove_unknown(std::string code, Deadline deadline);

    struct Losses {
        std::vector<std::string> ranges;  // sorted
        cluster::Obstacles others;        // the damage that remains after an acceptance
        cluster::Obstacles unreadable;    // objects that the storage refuses to read, which are neither
        std::string code() const;         // a digest of the ranges, with which an operator accepts them
    };
    // Flushes, and mends what it can. Without `reads_all`, it finds only missing objects and known damage.
    Task<Result<Losses>> find_losses(bool reads_all, Deadline deadline);
    // Accepts the losses if their list still has this code, and returns those that it has accepted.
    // kFailedPrecondition: the list has changed.
    Task<Result<Losses>> accept_losses(std::string code, Deadline deadline);

private:
    // Repeats the request until the tally is complete.
    Task<Result<cluster::Status>> run_chore(cluster::ChoreTally& tally, Deadline deadline,
                                            std::optional<std::chrono::seconds> unserved_max = {});
    // Reports a wait. Fails with kTimedOut after the deadline.
    Result<void> note_wait(const cluster::Obstacles& obstacles, Deadline deadline);
    Task<Result<cluster::Status>> ask(std::string_view method, std::string request);

    Clock& clock_;
    const Call call_;
    const std::function<void(const std::string&)> waiting_;
    std::string reported_reasons_;  // the last reasons given to `waiting_`
};

}  // namespace millrace::server
