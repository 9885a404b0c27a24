// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_loops.h"

#include <memory>
#include <utility>

#include <boost/asio/execution.hpp>
#include <boost/asio/query.hpp>

namespace millrace::sim {

// The loop sleeps whenever it runs out of work.
struct SimLoop::State : std::enable_shared_from_this<State> {
    State(Clock& world, Executor executor, std::uint64_t seed)
        : clock{world}, process{std::move(executor)}, random{seed} {}

    void add(UniqueFunction<void()> work) {
        queue.push_back(std::move(work));
        if (queue.size() > 1) return;
        const std::uint64_t most_us = random.one_in(200) ? 5000 : 50;
        const std::chrono::microseconds delay{random.between(0, most_us)};
        clock.schedule(clock.now() + delay, process, [self = shared_from_this()] { self->run_next(); });
    }
    void run_next() {
        if (frozen)
            held.push_back(std::move(queue.front()));
        else
            std::exchange(queue.front(), nullptr)();
        queue.pop_front();
        if (!queue.empty()) post(process, [self = shared_from_this()] { self->run_next(); });
    }

    Clock& clock;
    Executor process;
    SeededRandom random;
    std::deque<UniqueFunction<void()>> queue;  // the first is running
    bool frozen = false;
    std::deque<UniqueFunction<void()>> held;
};

// A minimal Asio executor that always posts.
class SimLoop::Door {
public:
    explicit Door(std::shared_ptr<State> state) : state_{std::move(state)} {}

    boost::asio::execution_context& query(boost::asio::execution::context_t) const {
        return boost::asio::query(state_->process, boost::asio::execution::context);
    }
    static constexpr boost::asio::execution::blocking_t query(boost::asio::execution::blocking_t) {
        return boost::asio::execution::blocking.never;
    }
    template <class F>
    void execute(F&& work) const {
        state_->add(std::forward<F>(work));
    }
    friend bool operator==(const Door& a, const Door& b) noexcept { return a.state_ == b.state_; }

private:
    std::shared_ptr<State> state_;
};

SimLoop::SimLoop(Clock& clock, Executor process, std::uint64_t seed)
    : state_{std::make_shared<State>(clock, std::move(process), seed)} {}

Executor SimLoop::executor() const { return Door{state_}; }
void SimLoop::freeze() { state_->frozen = true; }

void SimLoop::thaw() {
    state_->frozen = false;
    for (UniqueFunction<void()>& work : std::exchange(state_->held, {})) state_->add(std::move(work));
}

SimLoops::SimLoops(World& world, const Runtime& main, std::size_t others, std::uint64_t seed) {
    SeededRandom seeds{seed};
    for (std::size_t loop = 0; loop <= others; ++loop) {
        const SimLoop& executor = executors_.emplace_back(world.clock(), main.executor, seeds.next());
        loops_.runtimes.push_back({executor.executor(), main.clock, main.disk, main.network,
                                   randoms_.emplace_back(seeds.next()), main.blocking, main.remote_disk});
    }
    loops_.journal.emplace(loops::JournalLoop{loops_.runtimes.back()});
    loops_.runtimes.pop_back();
    loops_.shares_main_thread = [&clock = world.clock()] {
        return clock.now().time_since_epoch() / std::chrono::milliseconds{70} % 3 == 0;
    };
    loops_.move = [](ByteStream&, const Executor&) { return true; };
}

}  // namespace millrace::sim
