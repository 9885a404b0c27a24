// SPDX-License-Identifier: Apache-2.0
#include "server/queues/live_queue.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"

namespace millrace::kafka::queue_service {
namespace {

constexpr std::chrono::seconds kQueueIdleAfter{30};
// A truncation, a cleaning and the other windows' need for memory wake nobody.
constexpr std::chrono::seconds kMaintenanceEvery{1};
// A woken worker may take its records from another queue. Others are woken after this time.
constexpr std::chrono::milliseconds kPromiseLife{20};
constexpr std::chrono::milliseconds kMemoryPause{20};
constexpr std::chrono::seconds kTakerStays{1};
constexpr std::chrono::milliseconds kLoanCheckEvery{100};
constexpr std::size_t kTakenBytesMax = 8 << 20;
constexpr int kOwedReadsAtOnce = 16;

Failure full_disk_for_queue() {
    return {Code::kKafkaStorageError, "the disk is full, so queues can neither lock nor finish records"};
}

}  // namespace

QueueHandle LiveQueues::find(const groups::GroupKey& key) const {
    const auto found = queues_.find(key);
    return found == queues_.end() || found->second->is_over() ? nullptr : found->second;
}

QueueHandle LiveQueues::open(const QueueName& name, Failure& failure) {
    MR_PROBE("queues.visited");
    const groups::GroupKey key = key_of(name);
    if (QueueHandle running = find(key)) return running;
    const auto fail = [&failure](Failure why) {
        failure = std::move(why);
        return nullptr;
    };
    const Topic::Partition& partition = name.topic->partitions[static_cast<std::size_t>(name.index)];
    const ContainerHandle& container = loop_.shard.containers().find(partition.container);
    if (!container || container->stopped() || gate_.closed()) return fail(not_leader());
    const std::shared_ptr<groups::Coordinator> coordinator = coordinator_of(loop_, container);
    // The groups' budget counts a queue only once it is stored.
    if (service_.queues > loop_.shared.options.memory_bytes / 3 / groups::kQueueWeight &&
        coordinator->find_queue(key) == nullptr)
        return fail({Code::kKafkaStorageError, "the node has too many queues; raise kafka-memory-bytes"});
    const QueueHandle queue = queues_[key] = std::make_shared<LiveQueue>(loop_, service_, name, container, coordinator);
    ++service_.queues;
    gate_.spawn(loop_.runtime.executor, [this, key, queue]() -> Task<void> {
        co_await queue->run();
        --service_.queues;
        if (const auto found = queues_.find(key); found != queues_.end() && found->second == queue)
            queues_.erase(found);
    });
    return queue;
}

void LiveQueues::review() {
    for (const auto& [key, queue] : queues_) {
        if (queue->is_over()) queue->notify();
    }
}

Task<void> LiveQueues::close() {
    gate_.shut();
    review();
    if (gate_.inside() > 0) co_await service_.shut();
    co_await gate_.close();
}

LiveQueue::LiveQueue(Loop& loop, QueueService& service, QueueName name, ContainerHandle container,
                     std::shared_ptr<groups::Coordinator> coordinator)
    : loop_{loop},
      service_{service},
      name_{std::move(name)},
      container_{std::move(container)},
      coordinator_{std::move(coordinator)} {}

Task<void> LiveQueue::run() {
    while (!is_over()) {
        is_notified_ = false;
        const MonotonicTime until = maintain();
        wake_waiters();
        if (is_notified_ || is_over())
            co_await yield();
        else
            co_await notified_.wait_until(loop_.runtime.clock,
                                          promised_ > 0 ? std::min(until, promised_until_) : until);
    }
    unlink();
    log_drops();
    close_window();
    wake_waiters();
    co_await tasks_.close();
}

void LiveQueue::notify() {
    if (!std::exchange(is_notified_, true)) notified_.notify_all();
    if (const auto observer = observer_.lock()) observer->on_change(*key_.queue, QueueObserver::State::kBusy);
}

void LiveQueue::observe(const std::shared_ptr<QueueObserver>& observer) {
    if (observer_.lock() == observer) return;
    observer_ = observer;
    notify();
}

std::int64_t LiveQueue::wall_ms() const {
    return std::chrono::floor<groups::Time>(loop_.runtime.clock.wall_now().time_since_epoch()).count();
}

bool LiveQueue::is_busy() const { return has_workers() || (window_ && queue_->dying() > 0); }

void LiveQueue::use() {
    const MonotonicTime time = now();
    if (std::exchange(wanted_until_, time + kTakerStays) <= time && is_open() && window_->lacking()) notify();
    if (std::exchange(used_until_, time + kQueueIdleAfter) > time || !is_open()) return;
    // A reset may have failed to reach this node.
    ask_at_ = time;
    has_fresh_old_keys_ = false;
    account();
    notify();
}

MonotonicTime LiveQueue::maintain() {
    const MonotonicTime time = now();
    const auto start = [this](bool& is_running, Task<void> (LiveQueue::*task)()) {
        is_running = true;
        tasks_.spawn(loop_.runtime.executor, [this, &is_running, task]() -> Task<void> {
            co_await (this->*task)();
            is_running = false;
            notify();
        });
    };
    if (!is_asking_ && (must_ask_ || time >= ask_at_)) {
        // The next request starts a new object, which asks again.
        has_ended_ = !must_ask_ && !window_ && (refusal_ || (!is_busy() && time > began_ + kStepLimit));
        if (!has_ended_) start(is_asking_, &LiveQueue::ask);
    }
    MonotonicTime until = is_asking_ ? time + kMaintenanceEvery : ask_at_;
    if (!is_open() || !follow_partition()) return until;

    window_->set_memory({coordinator_->has_spare_room(key_, *queue_), coordinator_->has_room_to_park(key_)});
    if (const auto worst = std::exchange(wants_key_, false) ? window_->worst() : std::nullopt)
        window_->want_key(worst->first);

    // A lock must not expire while its reply waits for the disk.
    const bool is_slow = container_->uncommitted_since().value_or(time) < time - settings().lock / 2;
    if (is_slow || container_->refusal() || loop_.shard.credits().log_short()) {
        stalled_since_ = std::min(stalled_since_, time);
    } else {
        // No worker could renew or settle meanwhile.
        if (std::exchange(stalled_since_, MonotonicTime::max()) < time - 2 * kMaintenanceEvery)
            window_->restart_times(coordinator_->now());
        window_->expire(coordinator_->now());
        window_->pass_on(idle_workers(), coordinator_->now());
        window_->make_room(coordinator_->now());
        if (const groups::Time due = std::min(window_->due(), window_->unpark_at()); due != groups::Time::max())
            until = std::min(until, time + (due - coordinator_->now()));
        if (!is_writing_ && time >= write_at_ && !may_miss_truncation() && has_letters())
            start(is_writing_, &LiveQueue::write_letters);
        (void)store();
    }
    if (awaits_locks_ && queue_->locked() == 0) {
        awaits_locks_ = false;
        catch_up(true);
    }
    account();
    if (!is_reading_ && next_read(has_taker())) start(is_reading_, &LiveQueue::read);
    if (!waits_for_old_keys()) {
        has_fresh_old_keys_ = false;
    } else if (!is_asking_old_keys_ && (!has_fresh_old_keys_ || (is_busy() && time >= old_keys_at_))) {
        start(is_asking_old_keys_, &LiveQueue::ask_old_keys);
    }
    if (loan_) until = std::min(until, time + kLoanCheckEvery);
    if (!is_busy())
        unlink();
    else if (may_grow_ && !is_linked() && window_->filled() >= readable_end_)
        topics::Partitions::wait(*container_, partition().name, *this);
    if (is_busy() || queue_->locked() > 0) until = std::min(until, time + kMaintenanceEvery);
    for (const MonotonicTime next :
         {read_at_, top_up_at_, old_keys_at_, write_at_, held_until_, suspended_until_, log_drops()}) {
        if (next > time) until = std::min(until, next);
    }
    return until;
}

void LiveQueue::wake_waiters() {
    const auto wake = [](Waiter* one) { one->subrequest->wake(); };
    watchers_.clear_and_dispose(wake);
    if (const auto observer = observer_.lock()) {
        using enum QueueObserver::State;
        const bool is_idle = is_open() && is_current() && !is_notified_;
        observer->on_change(*key_.queue, ready() > 0 || failure() ? kReady : is_idle ? kIdle : kBusy);
    }
    if (now() >= promised_until_) promised_ = 0;
    if (waiters_.empty()) return;
    if (failure()) return waiters_.clear_and_dispose(wake);
    for (const std::size_t records = ready(); promised_ < records && !waiters_.empty(); ++promised_) {
        if (promised_ == 0) promised_until_ = now() + kPromiseLife;
        waiters_.pop_front_and_dispose(wake);
    }
}

std::vector<Worker> LiveQueue::idle_workers() {
    std::vector<Worker> workers;
    if (!window_->has_failures()) return workers;
    idle_members_.name(workers, now());
    if (const auto observer = observer_.lock()) observer->idle_workers().name(workers, now());
    return workers;
}

bool LiveQueue::has_ready_for(Holder member) {
    if (ready() == 0) return false;
    const std::vector<Worker> idle = idle_workers();
    return idle.empty() || !window_->choose(1, SIZE_MAX, true, false, {member, idle}).empty();
}

Task<void> LiveQueue::wait_for(Subrequest& subrequest, MonotonicTime until, std::function<bool()> is_done) {
    while (!is_over() && !is_done() && !subrequest.is_cancelled() && now() < until) {
        Waiter watcher;
        watcher.subrequest = &subrequest;
        watchers_.push_back(watcher);
        co_await subrequest.wait_until(until);
    }
}

Failure LiveQueue::failure() const {
    if (refusal_) return refusal_;
    if (is_over()) return not_leader();
    // The store's reserve would still admit a lock now and then.
    if (container_->refusal() || (stalled_since_ < now() - kMaintenanceEvery && loop_.shard.credits().log_short()))
        return full_disk_for_queue();
    if (!window_) return now() < began_ + kStepLimit ? Failure{} : terms_failure_;
    if (coordinator_->is_log_full())
        return {Code::kKafkaStorageError, "the log of the queues is full until long-term storage has taken it"};
    if (may_miss_truncation())
        return {Code::kKafkaStorageError,
                "the metadata store does not answer, so the events from before the conversion must wait"};
    return window_->ready() == 0 ? read_failure_ : Failure{};
}

std::size_t LiveQueue::ready() const {
    const std::size_t records = is_open() && !is_outdated_ ? window_->ready() : 0;
    return records == 0 || now() < std::max(held_until_, suspended_until_) || failure() ? 0 : records;
}

Task<Failure> LiveQueue::step(Subrequest& subrequest, Deadline deadline, container::Dependency& on,
                              std::function<void()> step) {
    if (!is_open()) co_await wait_for(subrequest, deadline.when(), [this] { return is_open() || failure(); });
    bool has_run = false;
    if (is_open()) {
        subrequest.when_ready(RequestKind::kAdds, container_->id(), 0, [&](const ContainerHandle& ready) {
            if (ready != container_ || !is_open() || container_->refusal() || !follow_partition()) return;
            step();
            on = store(true);
            has_run = true;
            notify();
        });
        if (!has_run) co_await subrequest.finish_held(deadline);
    }
    if (has_run) co_return Failure{};
    if (deadline.passed(subrequest.clock())) stalled_since_ = std::min(stalled_since_, now() - kStepLimit);
    if (loop_.shard.containers().moves_away(container_->id())) co_return not_leader();
    if (Failure why = failure(); why && why.code != Code::kCorruptMessage) co_return why;
    if (loop_.shard.credits().log_short()) co_return full_disk_for_queue();
    co_return Failure{Code::kKafkaStorageError, "the queue waits for its group, or for room in its log; try again"};
}

Task<Failure> LiveQueue::sync(Subrequest& subrequest, Deadline deadline, container::Dependency on, Holder holder,
                              const Taken& taken) {
    if (MR_MUTANT("queues.reply_before_sync")) co_return Failure{};
    Failure failure = co_await subrequest.settle(container_, on, deadline);
    for (const auto& [first, last, deliveries] : taken.ranges) {
        if (is_open() && window_->settle(holder, first, last + 1, Outcome::kRenew, coordinator_->now()) <= last - first)
            failure = {Code::kKafkaStorageError, "the locks have ended before they were stored; try again"};
    }
    if (!failure) co_return failure;
    failure.code = container_->stopped() ? Code::kNotLeaderOrFollower : Code::kKafkaStorageError;
    take_back(holder, taken);
    co_return failure;
}

container::Dependency LiveQueue::store(bool is_answer) {
    count_dead();
    return coordinator_->store_queue(key_, is_answer);
}

bool LiveQueue::attach(Holder holder, std::uint64_t session) {
    if (!is_open()) return false;
    WorkerSession& worker = sessions_[holder];
    if (worker.session < session) {
        worker = {session};
        for (const auto& run : queue_->has_locks(holder) ? queue_->runs() : std::vector<groups::Queue::Run>{}) {
            for (std::int64_t offset = run.first; offset < run.end && run.mark.holder == holder; ++offset)
                worker.owed.push_back(offset);
        }
    }
    return worker.session == session && (!worker.owed.empty() || has_ready_for(holder));
}

bool LiveQueue::is_attached(Holder holder, std::uint64_t session) const {
    const auto worker = sessions_.find(holder);
    return worker != sessions_.end() && worker->second.session == session;
}

void LiveQueue::take_back(Holder holder, const Taken& taken) {
    // A later session of the member gets these records once more, and may have them already.
    if (!is_open() || (taken.session != 0 && !is_attached(holder, taken.session))) return;
    if (!taken.is_repeat) {
        for (const Taken::Range& range : taken.ranges)
            settle(holder, range.first, range.last + 1, Outcome::kUndelivered);
        return notify();
    }
    std::vector<std::int64_t>& owed = sessions_.at(holder).owed;
    for (const Taken::Range& range : taken.ranges) {
        for (std::int64_t offset = range.first; offset <= range.last; ++offset) owed.push_back(offset);
    }
    std::ranges::sort(owed);
    owed.erase(std::unique(owed.begin(), owed.end()), owed.end());
}

void LiveQueue::leave(Holder holder, std::uint64_t session) {
    const auto worker = sessions_.find(holder);
    if (worker == sessions_.end() || worker->second.session != session) return;
    sessions_.erase(worker);
    idle_members_.forget(holder);
    if (is_open() && !settings().is_ordered && !container_->refusal()) settle(holder, 0, INT64_MAX, Outcome::kLapse);
    notify();
}

groups::Window::Slots LiveQueue::choose(const TakeRequest& request) {
    if (may_miss_truncation()) return {};
    window_->pass_on({&request.worker, 1}, coordinator_->now());
    const std::size_t bytes_max =
        std::min({request.bytes_max, kTakenBytesMax, loop_.shared.cached_memory.bytes_max() / 3});
    std::size_t count = std::min(request.records_max, ready());
    groups::Window::Slots slots;
    if (request.session != 0) {
        if (!attach(request.holder, request.session)) return {};
        std::size_t bytes = 0;
        int lacking = 0;
        std::erase_if(sessions_.at(request.holder).owed, [&](std::int64_t offset) {
            if (queue_->mark_at(offset).holder != request.holder) return true;
            if (slots.size() >= request.records_max || bytes > bytes_max || lacking == kOwedReadsAtOnce) return false;
            const groups::Window::Slot* const slot = window_->need(offset);
            if (slot == nullptr)
                ++lacking;
            else if (slot->is_deleted)
                return true;
            else if ((bytes += slot->size + kBatchHeaderBytes) <= bytes_max || (slots.empty() && request.begins_reply))
                slots.push_back(slot);
            return false;
        });
        if (!slots.empty()) return slots;
        // Clients ask for hundreds of records, so the first would take all keys.
        const std::size_t all =
            std::min(window_->unblocked() + window_->failing_ready(), static_cast<std::size_t>(settings().locks_max));
        if (settings().is_ordered) count = std::min(count, (all + sessions_.size() - 1) / sessions_.size());
    }
    if (count == 0) return {};
    const std::size_t room = coordinator_->room_for_locks(key_, *queue_);
    slots = window_->choose(std::clamp<std::size_t>(room, 1, count), bytes_max, request.begins_reply,
                            request.completes_batch && room > count, {request.worker, idle_workers()});
    // The end of the oldest record frees memory, and one that has failed needs no more.
    if (room > 0 || slots.empty() || slots.front() == window_->oldest() || slots.front()->has_failed()) return slots;
    held_until_ = now() + kMemoryPause;
    return {};
}

Taken LiveQueue::take(const TakeRequest& request, const EncodeRecords& encode, bool* is_alone) {
    Taken taken{.lock = settings().lock, .session = request.session};
    const groups::Window::Slots slots = choose(request);
    if (slots.empty()) return taken;
    std::size_t bytes = kBatchHeaderBytes;
    for (const groups::Window::Slot* const slot : slots) bytes += slot->size + 32;
    MemoryBudget& budget = loop_.shared.cached_memory;
    if (!(taken.grant = budget.try_take(std::min(bytes, budget.bytes_max())))) {
        if (!request.begins_reply) return taken;
        if (bytes > kFreeBytes && slots.size() > 1)
            return take({request.holder, request.worker, request.session, slots.size() / 2, request.bytes_max}, encode,
                        is_alone);
        if (bytes > kFreeBytes) {
            held_until_ = now() + kMemoryPause;
            return taken;
        }
    }
    container_->count_served(partition().name, encode(slots, bytes));
    taken.is_repeat = slots.front()->state == groups::RecordState::kLocked;
    if (is_alone != nullptr && !taken.is_repeat)
        *is_alone = std::ranges::any_of(slots, [this](const auto* slot) { return window_->is_suspect(*slot); });
    idle_members_.forget(request.worker);
    if (taken.is_repeat) {
        std::erase_if(sessions_.at(request.holder).owed, [&](std::int64_t offset) {
            return std::ranges::binary_search(slots, offset, {}, &groups::Window::Slot::offset);
        });
    }
    for (const groups::QueueRange& range : window_->lock(slots, request.holder, coordinator_->now(), request.worker))
        taken.ranges.push_back({range.first, range.end - 1, range.mark.deliveries});
    if (loan_ && queue_->mark_at(loan_->record.offset).holder == request.holder) end_loan();
    promised_ -= std::min(promised_, slots.size());
    service_.metrics.delivered.add(slots.size());
    return taken;
}

std::int64_t LiveQueue::settle(Holder holder, std::int64_t first, std::int64_t end, Outcome outcome,
                               groups::Time pause) {
    return window_->settle(holder, first, end, outcome, coordinator_->now(), pause);
}

}  // namespace millrace::kafka::queue_service
