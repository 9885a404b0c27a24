// SPDX-License-Identifier: Apache-2.0
//
// Runs the Kafka groups of one container (docs/internals/decisions/kafka-groups.md). All groups lie in memory. Each
// step appends its change to the container's log before it returns, so the log fences a coordinator that was replaced.
// Thread rule: the container's executor. Lifetime: call stop() once the container has closed. The arguments must
// outlive that call; afterwards the coordinator uses only its own memory.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "common/base/unique_function.h"
#include "common/kafka/groups/group.h"
#include "common/runtime/runtime.h"
#include "segmentstore/groups/budget.h"
#include "segmentstore/groups/group_log.h"

namespace millrace::kafka::groups {

class Coordinator : public std::enable_shared_from_this<Coordinator> {
public:
    // The log is rewritten once it exceeds this size plus twice the groups' weight.
    static constexpr std::int64_t kRewriteBytes = 1024 * 1024;
    // An idle coordinator records its time at this interval. The bytes of a deleted group go within the same time.
    static constexpr Time kUpkeepEvery = std::chrono::hours{1};

    using Step = std::function<void(Group&, const Context&)>;
    // A client may see the reply once the dependency is settled. There is no reply if the coordinator has stopped.
    using Listener = UniqueFunction<void(std::optional<Reply>, container::Dependency)>;

    // Begins to load the groups, and tries again after a failure.
    static std::shared_ptr<Coordinator> start(const Runtime& runtime, std::shared_ptr<container::Container> container,
                                              container::AdmissionCredits& credits, Budget& budget, Rules rules);
    void stop();

    bool is_stopped() const { return is_stopped_ || container_->stopped(); }
    bool is_loaded() const { return is_loaded_; }
    // Why the last attempt to load has failed.
    const std::optional<Error>& trouble() const { return trouble_; }
    // Returns early after a failure or stop().
    Task<void> wait_until_loaded(MonotonicTime until);

    // The other calls need a coordinator that is loaded and not stopped.

    // Runs one step, also on a group that does not exist. A client may see its result once the dependency is settled.
    // That covers all members, and the offsets only if `sees_offsets` is set, so heartbeats do not wait for commits.
    // REQUIRES: the container has no refusal(), unless the step changes nothing durable.
    container::Dependency run(const GroupKey& key, bool sees_offsets, const Step& step);
    // Visits the groups of a scope, or all if it is empty.
    container::Dependency visit(const std::string& scope,
                                const std::function<void(const GroupKey&, const Group&)>& visitor) const;

    // The listener is called once, perhaps inside run(), unless forget() comes first. forget() is always allowed.
    Ticket expect(Listener listener);
    void forget(Ticket ticket) { listeners_.erase(ticket); }

    // Only start() may call this.
    Coordinator(const Runtime& runtime, std::shared_ptr<container::Container> container,
                container::AdmissionCredits& credits, Budget& budget, Rules rules);

private:
    struct Entry {
        Group group;
        std::size_t weight = 0;  // as the budget knows it
        Time due = Time::max();  // its place in due_
        container::Lsn members_lsn;
    };
    using Entries = std::map<GroupKey, Entry>;
    // The groups are appended once more, a few at a time. The bytes before `begin` are then dead.
    struct Rewrite {
        std::int64_t begin = 0;
        GroupKey next{};
        std::optional<std::int64_t> end{};  // set once all groups are appended
        container::Lsn lsn{};               // of the last one so far
    };

    Time now() const;
    Task<void> load();
    container::Lsn append(const GroupKey& key, Change change);
    // Updates the budget and the timers, and erases a group that does not exist.
    void account(Entries::iterator entry);
    void wake_at(Time when);
    void on_timer();
    // Returns when to call it again.
    Time tend_log();

    const Runtime runtime_;
    const std::shared_ptr<container::Container> container_;
    container::AdmissionCredits& credits_;
    Budget& budget_;
    const Rules rules_;
    GroupLog log_{*container_};

    bool is_loaded_ = false;
    bool is_stopped_ = false;
    std::optional<Error> trouble_;
    Signal changed_;
    Time time_at_load_{0};
    MonotonicTime loaded_at_;

    Entries entries_;
    std::size_t weight_ = 0;
    std::set<std::pair<Time, GroupKey>> due_;
    std::map<Ticket, Listener> listeners_;
    Ticket last_ticket_ = 0;
    std::optional<Clock::TimerId> timer_;
    Time timer_at_ = Time::max();

    container::Lsn last_lsn_;
    Time last_append_{0};
    Time erase_at_ = Time::max();  // when a rewrite must remove the bytes of deleted groups and offsets
    std::optional<Rewrite> rewrite_;
};

}  // namespace millrace::kafka::groups
