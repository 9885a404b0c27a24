// SPDX-License-Identifier: Apache-2.0
//
// Runs the Kafka groups, queues and transactional ids of one container (docs/internals/decisions/kafka-groups.md). It
// has these duties:
//   - It loads them from the container's internal segment, and keeps them all in memory.
//   - It runs their steps. Each appends its change to the container's log before it returns, so the log fences a
//     coordinator that was replaced.
//   - It fires their timers, counts their memory, and hands the markers of transactions to a MarkerChannel.
//   - It rewrites the segment when most of that is dead.
// Thread rule: the container's executor.
// Lifetime: call stop() once the container has closed. The arguments must outlive that call; afterwards the
// coordinator uses only its own memory.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "common/base/unique_function.h"
#include "common/runtime/runtime.h"
#include "common/telemetry/rate_limit.h"
#include "segmentstore/groups/budget.h"
#include "segmentstore/groups/change_tickets.h"
#include "segmentstore/groups/group.h"
#include "segmentstore/groups/group_log.h"
#include "segmentstore/groups/queue.h"
#include "segmentstore/groups/transactional_id.h"

namespace millrace::kafka::groups {

// See Attempt::connection.
inline std::int64_t connection_number(MonotonicTime opened) { return opened.time_since_epoch().count(); }

// Takes the markers of transactions to their partitions and groups. Thread rule: the coordinator's executor.
class MarkerChannel {
public:
    using Report = UniqueFunction<void(const TransactionMarker&, std::vector<Code>)>;

    // Sends the marker once `after` is settled, and reports a code for each part, never inside this call.
    virtual void deliver(std::shared_ptr<container::Container> container, container::Dependency after,
                         TransactionMarker marker, Report report) = 0;
    // Learns of each decision.
    virtual void note(const GroupKey& key, Decision decision) = 0;

protected:
    ~MarkerChannel() = default;
};

class Coordinator : public std::enable_shared_from_this<Coordinator> {
public:
    // The log is rewritten once it exceeds this size plus twice the groups' weight.
    static constexpr std::int64_t kRewriteBytes = 1024 * 1024;
    // The log cannot shrink while long-term storage is away. Beyond this size, queues lock no more records.
    static constexpr std::int64_t kFullLogBytes = 256 * 1024 * 1024;
    // An idle coordinator records its time at this interval. The bytes of a deleted group go within the same time.
    static constexpr Time kUpkeepEvery = std::chrono::hours{1};

    // A new id may replace one of the same user that has been unused for this long.
    static constexpr Time kSpareIdAge = std::chrono::minutes{15};

    using IdStep = std::function<void(TransactionalId&, const Context&)>;
    using Step = std::function<void(Group&, const Context&)>;
    // A client may see the reply once the dependency is settled. There is no reply if the coordinator has stopped.
    using Listener = UniqueFunction<void(std::optional<Reply>, container::Dependency)>;

    // Begins to load the groups, and tries again after a failure. Without a channel, no transaction can begin or end.
    static std::shared_ptr<Coordinator> start(const Runtime& runtime, std::shared_ptr<container::Container> container,
                                              container::AdmissionCredits& credits, Budget& budget, Rules rules,
                                              MarkerChannel* marker_channel = nullptr);
    void stop();

    bool is_stopped() const { return is_stopped_ || container_->stopped(); }
    bool is_loaded() const { return is_loaded_; }
    // Why the last attempt to load has failed.
    const std::optional<Error>& trouble() const { return trouble_; }
    // Returns early after a failure or stop().
    Task<void> wait_until_loaded(MonotonicTime until);

    // The other calls need a coordinator that is loaded and not stopped.

    Time now() const;
    const Rules& rules() const { return rules_; }

    // Runs one step, also on a group that does not exist. A client may see its result once the dependency is settled.
    // That covers all members, and the offsets only if `sees_offsets` is set, so heartbeats do not wait for commits.
    // REQUIRES: the container has no refusal(), unless the step changes nothing durable.
    container::Dependency run(const GroupKey& key, bool sees_offsets, const Step& step);
    // Visits the groups of a scope, or all if it is empty.
    container::Dependency visit(const std::string& scope,
                                const std::function<void(const GroupKey&, const Group&)>& visitor) const;

    // Likewise for a transactional id. A request whose earlier step was settled is `proven`, and needs no second proof
    // that this node owns the container.
    container::Dependency run_id(const GroupKey& key, bool proven, const IdStep& step);
    container::Dependency visit_ids(const std::string& scope,
                                    const std::function<void(const GroupKey&, const TransactionalId&)>& visitor) const;
    // Forgets the user's longest unused ids, if `key` is new and would get no room otherwise.
    void make_room(const GroupKey& key, const std::string& user);
    // Counts the id's steps that may change the answer to a waiting request.
    std::uint64_t news_of(const GroupKey& key) const;
    // Returns once that count differs from `seen`, at `until`, or after stop(). This call is always allowed.
    Task<void> wait_for_news(GroupKey key, std::uint64_t seen, MonotonicTime until);

    // A queue stays in its place until it is stored as removed, or the coordinator stops. Null if there is none.
    Queue* find_queue(const GroupKey& key);
    // Null without room. Begin and store the queue before you suspend.
    Queue* add_queue(const GroupKey& key);
    // Appends the queue's changes. With `is_answer`, the dependency proves ownership even if there are none.
    // REQUIRES: the container has no refusal().
    container::Dependency store_queue(const GroupKey& key, bool is_answer);
    // How many records the budget lets the queue lock.
    std::size_t room_for_locks(const GroupKey& key, const Queue& queue) const;
    // Whether the queue may keep more dead records, and still leave room for the members of groups.
    bool has_spare_room(const GroupKey& key, const Queue& queue) const;
    bool has_room_to_park(const GroupKey& key) const { return budget_.room_for(key.scope, {}).for_parked > 0; }
    bool is_log_full() const;
    // An empty group or scope stands for all.
    std::vector<GroupKey> queue_keys(const std::string& scope, const std::string& group) const;
    std::uint32_t recoveries() const { return context(0, 0).recoveries; }

    // For an operator's change of a group, or of all groups in the key's scope. It is never 0.
    std::uint64_t issue_change_ticket(GroupKey key, bool whole_scope = false);
    ChangeTickets& change_tickets() { return change_tickets_; }

    // The listener is called once, perhaps inside run(), unless forget() comes first. forget() is always allowed.
    Ticket expect(Listener listener);
    void forget(Ticket ticket) { listeners_.erase(ticket); }

    // Only start() may call this.
    Coordinator(const Runtime& runtime, std::shared_ptr<container::Container> container,
                container::AdmissionCredits& credits, Budget& budget, Rules rules, MarkerChannel* marker_channel);

private:
    struct News {
        std::uint64_t count = 0;
        Signal changed;
    };
    struct Entry {
        std::variant<Group, TransactionalId, Queue> state;
        std::shared_ptr<News> news;  // only for an id
        Budget::Weight weight;       // as the budget knows it
        Time due = Time::max();      // its place in due_
        container::Lsn members_lsn;  // for an id or a queue, of its last change
    };
    using Entries = std::map<GroupKey, Entry>;
    // The groups are appended once more, a few at a time. The bytes before `begin` are then dead.
    struct Rewrite {
        std::int64_t begin = 0;
        GroupKey next{};
        std::optional<ParkedRecord> parked{};  // only the parked records of `next` from here on are left
        std::optional<std::int64_t> end{};     // set once all groups are appended
        container::Lsn lsn{};                  // of the last one so far
    };

    Context context(std::size_t room, std::size_t reserve) const;
    static std::pair<Entries::iterator, bool> place_in(Entries& entries, const GroupKey& key);
    Task<void> load();
    // Stores the step's change, and sends its markers.
    container::Dependency step_id(const GroupKey& key, bool is_news, const IdStep& step);
    void tick(const GroupKey& key);
    void log_expulsions(const GroupKey& key, const std::vector<Expulsion>& expulsions);
    container::Lsn append(const GroupKey& key, Change change);
    // Updates the budget and the timers, and erases a group that does not exist.
    void account(Entries::iterator entry);
    void wake_at(Time when);
    void on_timer();
    // Returns whether a rewrite from memory will replace the damaged bytes of the log.
    bool on_damage();
    // Returns when to call it again.
    Time maintain_log();

    const Runtime runtime_;
    const std::shared_ptr<container::Container> container_;
    container::AdmissionCredits& credits_;
    Budget& budget_;
    const Rules rules_;
    MarkerChannel* const marker_channel_;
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
    ChangeTickets change_tickets_;
    std::optional<Clock::TimerId> timer_;
    Time timer_at_ = Time::max();
    RateLimit expulsion_lines_{std::chrono::seconds{10}, 1000};  // a client can be fenced at will

    container::Lsn last_lsn_;
    Time last_append_{0};
    Time erase_at_ = Time::max();  // when a rewrite must remove the bytes of deleted groups and offsets
    std::optional<Rewrite> rewrite_;
};

}  // namespace millrace::kafka::groups
