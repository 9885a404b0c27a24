// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/loop_group.h"

#include <pthread.h>

#include <atomic>
#include <chrono>
#include <ctime>
#include <mutex>
#include <string>
#include <utility>

#include <boost/asio/execution.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/query.hpp>

#include "common/base/mutex.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/server_loop.h"
#include "common/runtime/post_to.h"

namespace millrace {

namespace {

std::chrono::nanoseconds steady_time() { return std::chrono::steady_clock::now().time_since_epoch(); }

}  // namespace

// Estimates how busy the main thread would be if it ran all loops. Any thread.
class LoopGroup::Load {
public:
    static constexpr std::chrono::milliseconds kPeriod{20};
    // Only a new attempt shows whether the main thread has time again, so the attempts are this far apart.
    static constexpr std::chrono::milliseconds kAvoidMainFor{500};

    explicit Load(double shared_load) : shared_load_{shared_load}, is_light_{shared_load > 0} {
        MR_CHECK(::pthread_getcpuclockid(::pthread_self(), &main_clock_) == 0);
    }

    bool is_light() const { return is_light_.load(std::memory_order_relaxed); }

    // `elsewhere` is the time that a loop has worked on its own thread since its last call.
    void note(std::chrono::nanoseconds now, std::chrono::nanoseconds elsewhere) {
        const MutexLock lock{mutex_};
        elsewhere_ += elsewhere;
        if (now < began_ + kPeriod) return;
        timespec used{};
        MR_CHECK(::clock_gettime(main_clock_, &used) == 0);
        const std::chrono::nanoseconds main_time =
            std::chrono::seconds{used.tv_sec} + std::chrono::nanoseconds{used.tv_nsec};
        const std::chrono::nanoseconds busy = main_time - std::exchange(main_time_, main_time) + elsewhere_;
        is_light_.store(busy < shared_load_ * (now - began_) && now >= avoid_main_until_, std::memory_order_relaxed);
        began_ = now;
        elsewhere_ = {};
    }
    // A loop has mostly waited for the main thread. CPU time does not show that if the thread waits for its disk, or
    // if other programs use its core.
    void note_long_waits(std::chrono::nanoseconds now) {
        const MutexLock lock{mutex_};
        avoid_main_until_ = now + kAvoidMainFor;
        is_light_.store(false, std::memory_order_relaxed);
    }

private:
    const double shared_load_;
    clockid_t main_clock_{};
    std::atomic<bool> is_light_;
    Mutex mutex_;
    std::chrono::nanoseconds began_ MR_GUARDED_BY(mutex_){};
    std::chrono::nanoseconds main_time_ MR_GUARDED_BY(mutex_){};  // the main thread's CPU time at began_
    std::chrono::nanoseconds elsewhere_ MR_GUARDED_BY(mutex_){};
    std::chrono::nanoseconds avoid_main_until_ MR_GUARDED_BY(mutex_){};
};

// The work of one loop. At most one turn is scheduled or running, and each turn chooses its thread anew. The mutex
// orders one turn before the next, so the loop's state needs no lock. Any thread.
class LoopGroup::Queue : public std::enable_shared_from_this<Queue> {
public:
    Queue(Executor main, Executor own, std::shared_ptr<Load> load)
        : main_{std::move(main)}, own_{std::move(own)}, load_{std::move(load)} {}

    // The loop's sockets and timers always wait on its own thread.
    boost::asio::execution_context& context() const {
        return boost::asio::query(own_, boost::asio::execution::context);
    }

    void add(UniqueFunction<void()> work) {
        {
            const MutexLock lock{mutex_};
            if (closed_) return;
            waiting_.push_back(std::move(work));
            if (std::exchange(has_turn_, true)) return;
        }
        schedule_turn();
    }

    // A mutex is not fair. With the second one, a busy loop cannot begin turn after turn while another thread waits.
    std::unique_lock<std::mutex> exclude_others() {
        const std::lock_guard next{next_in_line_};
        return std::unique_lock{working_};
    }

    // REQUIRES: no turn is running.
    void close() {
        std::vector<UniqueFunction<void()>> dropped;  // destroyed outside the lock, because that can add work
        const MutexLock lock{mutex_};
        closed_ = true;
        dropped.swap(waiting_);
    }

private:
    // Between two turns, the thread polls its sockets. So a short turn also runs the work that it has caused.
    static constexpr std::chrono::microseconds kShortTurn{50};
    // Reporting each turn would make the loops wait for each other.
    static constexpr std::chrono::milliseconds kNoteEvery{1};

    void schedule_turn() {
        const bool on_main = load_->is_light();
        if (on_main) scheduled_at_ = steady_time();
        auto turn = [self = shared_from_this(), on_main] { self->run_turn(on_main); };
        if (!std::exchange(was_on_main_, on_main) || on_main) return post_to(on_main ? main_ : own_, std::move(turn));
        // Asio queues the last turn's posts to the main loop only when the main thread's handler ends. The detour keeps
        // the next turn's posts from overtaking them.
        boost::asio::post(main_, [self = shared_from_this(), turn] { self->post_to_own_thread(turn); });
    }
    void post_to_own_thread(UniqueFunction<void()> turn) {
        const MutexLock lock{mutex_};
        if (!closed_) post(own_, std::move(turn));
    }

    bool take_waiting() {
        const MutexLock lock{mutex_};
        running_.swap(waiting_);
        return !running_.empty();
    }

    void note_wait(std::chrono::nanoseconds wait, std::chrono::nanoseconds now) {
        waited_ += wait;
        if (now < waits_since_ + Load::kPeriod) return;
        if (2 * std::exchange(waited_, {}) > now - waits_since_) load_->note_long_waits(now);
        waits_since_ = now;
    }

    void run_turn(bool on_main) {
        const std::chrono::nanoseconds began = steady_time();
        std::chrono::nanoseconds ended = began;
        while (ended < began + kShortTurn && take_waiting()) {
            const auto alone = exclude_others();
            for (UniqueFunction<void()>& work : running_) std::exchange(work, nullptr)();
            running_.clear();
            ended = steady_time();
        }
        if (on_main)
            note_wait(began - scheduled_at_, began);
        else
            worked_ += ended - began;
        if (ended >= noted_at_ + kNoteEvery) {
            noted_at_ = ended;
            load_->note(ended, std::exchange(worked_, {}));
        }
        {
            const MutexLock lock{mutex_};
            has_turn_ = !waiting_.empty();
            if (!has_turn_) return;
        }
        schedule_turn();
    }

    const Executor main_;
    const Executor own_;
    const std::shared_ptr<Load> load_;
    std::mutex next_in_line_;
    std::mutex working_;
    Mutex mutex_;
    std::vector<UniqueFunction<void()>> waiting_ MR_GUARDED_BY(mutex_);
    bool has_turn_ MR_GUARDED_BY(mutex_) = false;
    bool closed_ MR_GUARDED_BY(mutex_) = false;
    // Only the holder of the turn uses these.
    bool was_on_main_ = false;
    std::vector<UniqueFunction<void()>> running_;
    std::chrono::nanoseconds worked_{};
    std::chrono::nanoseconds noted_at_{};
    std::chrono::nanoseconds scheduled_at_{};
    std::chrono::nanoseconds waited_{};  // for the main thread, since waits_since_
    std::chrono::nanoseconds waits_since_{};
};

// An Asio executor that always posts.
class LoopGroup::QueueExecutor {
public:
    explicit QueueExecutor(Queue& queue) : queue_{&queue} {}

    boost::asio::execution_context& query(boost::asio::execution::context_t) const { return queue_->context(); }
    static constexpr boost::asio::execution::blocking_t query(boost::asio::execution::blocking_t) {
        return boost::asio::execution::blocking.never;
    }
    template <class F>
    void execute(F&& work) const {
        queue_->add(std::forward<F>(work));
    }
    bool operator==(const QueueExecutor&) const noexcept = default;
    Queue& queue() const { return *queue_; }

private:
    Queue* queue_;
};

LoopGroup::LoopGroup(Executor main, double shared_load)
    : main_{std::move(main)}, load_{std::make_shared<Load>(shared_load)} {}

LoopGroup::~LoopGroup() {
    for (const auto& runtime : runtimes_) runtime->stop();
    for (const auto& runtime : runtimes_) runtime->join();
    for (const auto& queue : queues_) queue->close();
    runtimes_.clear();
}

void LoopGroup::while_paused(const Executor& loop, const std::function<void()>& look) {
    MR_CHECK(loop.target_type() == typeid(QueueExecutor));
    const auto alone = loop.target<QueueExecutor>()->queue().exclude_others();
    look();
}

Runtime LoopGroup::add(std::string thread_name) {
    const AsioRuntimeOptions options{.seed = std::nullopt, .tune_loop = tune_server_loop};
    AsioRuntime& runtime = *runtimes_.emplace_back(std::make_unique<AsioRuntime>(options));
    runtime.start_thread(thread_name.empty() ? "mr-loop-" + std::to_string(runtimes_.size()) : std::move(thread_name));
    Runtime bundle = runtime.bundle();
    bundle.executor = QueueExecutor{*queues_.emplace_back(std::make_shared<Queue>(main_, runtime.executor(), load_))};
    return bundle;
}

}  // namespace millrace
