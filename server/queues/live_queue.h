// SPDX-License-Identifier: Apache-2.0
//
// Serves one queue while this node has its container. It has these duties:
//   - It runs the steps of requests, which lock and settle records, and appends their changes to the container's log.
//   - It knows the sessions of share consumers, and wakes waiting workers.
//   - A maintenance coroutine follows the group's terms, fills the window, ends locks and writes dead letters, so that
//     the steps never suspend.
// Thread rule: the container's loop, also for releasing a handle.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "common/runtime/backoff.h"
#include "segmentstore/groups/coordinator.h"
#include "segmentstore/groups/window.h"
#include "server/queues/queue_service.h"
#include "server/queues/queues.h"

namespace millrace::kafka::queue_service {

class LiveQueue;
using QueueHandle = std::shared_ptr<LiveQueue>;

// The queues of one loop. Lifetime: close() must have completed before destruction.
class LiveQueues {
public:
    LiveQueues(Loop& loop, QueueService& service) : loop_{loop}, service_{service} {}

    // Null unless it is running.
    QueueHandle find(const groups::GroupKey& key) const;
    // Starts it if necessary. Null after a failure.
    QueueHandle open(const QueueName& name, Failure& failure);
    // Call this when a container has closed.
    void review();
    // REQUIRES: the loop's containers have closed.
    Task<void> close();

    const std::map<groups::GroupKey, QueueHandle>& all() const { return queues_; }
    static groups::GroupKey key_of(const QueueName& name) {
        return {name.scope, name.group, false, groups::PartitionKey{name.topic->id, name.index}};
    }

private:
    Loop& loop_;
    QueueService& service_;
    std::map<groups::GroupKey, QueueHandle> queues_;
    Gate gate_;
};

// Learns of each change in the readiness of queues.
class QueueObserver {
public:
    // A busy queue may soon have ready records. One that fails counts as ready.
    enum class State : std::uint8_t { kIdle, kBusy, kReady };
    virtual void on_change(groups::PartitionKey partition, State state) = 0;
    // Those that wait at all of the observed queues.
    virtual IdleWorkers& idle_workers() = 0;

protected:
    ~QueueObserver() = default;
};

class LiveQueue final : container::WaitingReader {
public:
    using Outcome = groups::Window::Outcome;
    struct TakeRequest {
        Holder holder = 0;
        Worker worker = 0;
        std::uint64_t session = 0;  // a later one has a higher number; 0: the worker has none
        std::size_t records_max = 0;
        std::size_t bytes_max = 0;
        bool begins_reply = true;
        bool completes_batch = false;  // see Window::choose()
    };
    struct Retried {
        std::int64_t retried = 0;
        std::int64_t not_retried = 0;  // dead records that the topic has lost, or that the queue does not remember
        std::int64_t left = 0;         // it has no memory for these now
    };
    // For the group's first answer, and for room in the log.
    static constexpr std::chrono::seconds kStepLimit{5};

    LiveQueue(Loop& loop, QueueService& service, QueueName name, ContainerHandle container,
              std::shared_ptr<groups::Coordinator> coordinator);
    // Returns once is_over().
    Task<void> run();
    // Makes run() look at everything again.
    void notify();

    const ContainerHandle& container() const { return container_; }
    bool is_over() const { return has_ended_ || coordinator_->is_stopped(); }
    bool is_open() const { return window_ && !is_over(); }
    // REQUIRES: is_open().
    const groups::ShareSettings& settings() const { return window_->settings(); }
    // Why a worker gets no record. None while the queue opens.
    Failure failure() const;
    std::size_t ready() const;
    bool has_locks(Holder holder) const { return is_open() && queue_->has_locks(holder); }
    // The oldest unfinished offset. REQUIRES: is_open().
    std::int64_t oldest_unfinished() const { return queue_->start(); }
    // The queue then learns of a truncation only from the cache of topics, so refresh that before take().
    bool is_in_prelude() const {
        // A lock or a dead letter may outlive its record, and lie before the prelude's start.
        const std::int64_t start = partition().start(partition().first_offset);
        return is_open() && partition().has_in_prelude(queue_->next_unfinished(start));
    }

    // A worker is there, so the window keeps the records' bytes for a while. A record that exceeds the window's limit
    // is read only within a second of this call, or while a waiter is enlisted.
    void use();
    // The window reads the new records once, also without workers. With `asks`, the queue first asks for its terms.
    void catch_up(bool asks);
    // If the next answer of the group has a reset or a deletion, that ends the locks instead of waiting for them.
    void force() { is_forced_ = true; }
    // Removes what the partition has lost. Returns false if it is gone. REQUIRES: is_open().
    bool follow_partition();
    // Whether the queue has nothing more to ask or to read now, even if a worker came.
    bool is_current();
    // Whether it has read enough for describe().
    bool has_status();
    // Whether the group has answered since catch_up(true), and the effect is admitted to the log.
    bool has_fresh_terms() const { return !must_ask_ && !is_asking_ && !terms_failure_; }
    // That of the group, as of the last terms.
    const std::string& owner() const { return owner_; }
    const Failure& terms_failure() const { return terms_failure_; }
    bool is_asking() const { return !is_over() && (must_ask_ || is_asking_); }
    // Waits until `is_done` holds, until `until`, or until the subrequest is cancelled.
    Task<void> wait_for(Subrequest& subrequest, MonotonicTime until, std::function<bool()> is_done);
    // The waiter is woken for a ready record or a failure.
    void enlist(Waiter& waiter) { waiters_.push_back(waiter); }
    // Until then, other members leave those records to this one on which they have failed.
    void note_idle(Holder member, MonotonicTime until) { idle_members_.note(member, until, now()); }
    bool has_ready_for(Holder member);
    // This one is woken by any change.
    void watch(Waiter& waiter) { watchers_.push_back(waiter); }
    // It replaces any other observer, and soon learns the present state.
    void observe(const std::shared_ptr<QueueObserver>& observer);
    // No record is ready until then, or until the group has answered after catch_up(true).
    void suspend(MonotonicTime until) { suspended_until_ = until; }

    // Calls `step` once the queue is open and the log has room, and appends what it has changed. A client may see the
    // result once `on` is settled. After a failure, `step` has not run.
    Task<Failure> step(Subrequest& subrequest, Deadline deadline, container::Dependency& on,
                       std::function<void()> step);
    // Waits until then. The locks of `taken` count from that moment. After a failure, the worker must not get them,
    // and take_back() has been called.
    Task<Failure> sync(Subrequest& subrequest, Deadline deadline, container::Dependency on, Holder holder,
                       const Taken& taken);
    // Only a step may call these four. Sets `is_alone` if the reply must have no other record.
    Taken take(const TakeRequest& request, const EncodeRecords& encode, bool* is_alone = nullptr);
    std::int64_t settle(Holder holder, std::int64_t first, std::int64_t end, Outcome outcome, groups::Time pause = {});
    // A worker has reported the dropped records.
    void mark_reported();
    // Gives the dead records to the workers again, unless the ticket is outdated.
    std::optional<Retried> retry(std::uint64_t ticket);
    // It is never 0, and is valid until a retry uses it, the group is reset, or the queue moves.
    std::uint64_t retry_ticket();
    // The reply with these records was not sent, so their deliveries do not count.
    void take_back(Holder holder, const Taken& taken);

    // Counts the session as one of the queue's workers. Returns whether take() may have records for it. A new session
    // first gets its member's locked records once more, because clients drop the acknowledgements of a lost one.
    bool attach(Holder holder, std::uint64_t session);
    bool is_attached(Holder holder, std::uint64_t session) const;
    // The session has ended. Without key order, that frees its locks.
    void leave(Holder holder, std::uint64_t session);

    // REQUIRES: is_open().
    void describe(records::KafkaQueue& status);

    // These three answer FIND_OLD_KEYS. list_old_keys() takes its keys from `room`, and returns whether it has a list.
    void read_until(std::int64_t end);
    bool has_read_until(std::int64_t end) const;
    bool list_old_keys(std::int64_t end, std::size_t& room, records::KafkaGroups& reply);

private:
    struct WorkerSession {
        std::uint64_t session = 0;
        std::vector<std::int64_t> owed{};  // ascending
    };

    const Topic::Partition& partition() const { return name_.topic->partitions[static_cast<std::size_t>(name_.index)]; }
    MonotonicTime now() const { return loop_.runtime.clock.now(); }
    std::int64_t wall_ms() const;
    bool has_workers() const { return now() < used_until_ || !waiters_.empty(); }
    bool has_taker() const { return now() < wanted_until_ || !waiters_.empty(); }
    bool is_busy() const;
    void on_readable() override { notify(); }
    // Returns when to call it again.
    MonotonicTime maintain();
    void wake_waiters();
    // Returns none unless a record has failed.
    std::vector<Worker> idle_workers();
    container::Dependency store(bool is_answer = false);
    groups::Window::Slots choose(const TakeRequest& request);

    // ---- live_queue_maintenance.cc ----
    Task<void> ask();
    Failure accept(const Result<ShareTerms>& terms, bool is_forced);
    void open_window(groups::Queue& stored, const groups::ShareSettings& settings);
    void close_window();
    bool may_miss_truncation() const { return is_in_prelude() && loop_.shared.topics.is_cut_off(); }
    std::int64_t unfinished_between(std::int64_t first, std::int64_t end) const;
    // Counts the offsets that no worker has had, and that the window has not reached.
    groups::RecordSpan unseen_between(std::int64_t first, std::int64_t end) const;
    void account();
    void end_loan();
    std::optional<groups::Window::Lack> next_read(bool may_pay) const;
    Task<void> read();
    Task<void> read_at(std::int64_t offset, bool is_paid);
    Task<topics::Fetched> fetch(std::int64_t offset, MemoryBudget::Grant& grant);
    Result<void> absorb(const topics::Fetched& fetched, groups::Window::Read& read);
    std::string trouble() const;

    // ---- live_queue_growth.cc ----
    // Call this after each change of order_.
    void hold_moved_keys();
    // Only records that must wait follow those in the window.
    bool is_at_order_limit() const;
    bool waits_for_old_keys() const;
    Task<void> ask_old_keys();

    // ---- live_queue_dead.cc ----
    bool has_letters() const;
    Task<void> write_letters();
    // Succeeds also if it had to stop early for a reason that is not the target's.
    Task<Result<void>> write_letters_to(TopicHandle target);
    void count_dead();
    // Logs the records that went without work, and without a dead letter. Returns when to call it again.
    MonotonicTime log_drops();

    Loop& loop_;
    QueueService& service_;
    const QueueName name_;
    const groups::GroupKey key_ = LiveQueues::key_of(name_);
    const ContainerHandle container_;
    const std::shared_ptr<groups::Coordinator> coordinator_;
    const MonotonicTime began_ = now();

    groups::Queue* queue_ = nullptr;  // valid while is_open()
    std::optional<groups::Window> window_;
    std::uint64_t generation_ = 0;  // rises when the window is replaced, or reads by other rules
    std::map<Holder, WorkerSession> sessions_;
    IdleWorkers idle_members_;
    Waiters waiters_;
    Waiters watchers_;          // woken by each maintain()
    std::size_t promised_ = 0;  // ready records for which waiters were woken
    MonotonicTime promised_until_{};
    MonotonicTime used_until_{};
    MonotonicTime wanted_until_{};
    MonotonicTime held_until_{};                          // memory was short, so nothing is ready before this time
    MonotonicTime stalled_since_ = MonotonicTime::max();  // the log has had no room for steps

    Failure refusal_;  // why it is not open, and will end
    Failure terms_failure_;
    std::string owner_;
    bool must_ask_ = true;
    bool is_asking_ = false;
    bool is_forced_ = false;
    bool is_outdated_ = false;   // the group has been reset or deleted, so no record is ready
    bool awaits_locks_ = false;  // it asks again once they have ended
    MonotonicTime ask_at_{};
    Backoff ask_backoff_{std::chrono::milliseconds{50}, std::chrono::milliseconds{500}};

    // The partition, as follow_partition() has seen it.
    std::int64_t start_ = 0;
    std::int64_t readable_end_ = 0;
    std::uint64_t cleanings_ = 0;
    bool may_grow_ = false;
    std::int64_t wanted_end_ = 0;  // see catch_up()
    bool wants_key_ = false;       // of the record that a status shows
    bool reads_on_first_ = false;  // new records and those that are read again take turns
    Failure read_failure_;
    bool is_reading_ = false;
    MonotonicTime read_at_{};
    MonotonicTime top_up_at_{};

    // The node's memory for one record that exceeds the window's limit.
    struct Loan {
        MemoryBudget::Grant grant;
        groups::Window::Lack record;
        MonotonicTime until;  // then another record may have it
    };
    std::optional<Loan> loan_;

    GrowthOrder order_{name_.topic, name_.index};
    bool has_held_ = false;  // order_ has held a record since its last change
    bool has_fresh_old_keys_ = false;
    bool is_asking_old_keys_ = false;
    MonotonicTime old_keys_at_{};
    std::chrono::milliseconds old_keys_pause_{0};

    std::uint64_t retry_ticket_ = 0;
    std::string letter_trouble_;
    bool is_writing_ = false;
    MonotonicTime write_at_{};
    Backoff write_backoff_{std::chrono::milliseconds{200}, std::chrono::seconds{10}};

    // As the service has counted them.
    std::atomic<std::size_t>* counted_in_ = nullptr;
    std::size_t counted_bytes_ = 0;
    std::int64_t counted_dead_ = 0;
    std::int64_t counted_deleted_ = 0;

    std::int64_t unlogged_dead_ = 0;
    std::int64_t unlogged_deleted_ = 0;
    MonotonicTime log_at_{};

    std::weak_ptr<QueueObserver> observer_;
    MonotonicTime suspended_until_{};
    bool has_ended_ = false;
    bool is_notified_ = false;
    Signal notified_;
    Gate tasks_;
};

}  // namespace millrace::kafka::queue_service
