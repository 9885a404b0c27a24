// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_loops.h"

#include <memory>
#include <utility>

#include <boost/asio/execution.hpp>
#include <boost/asio/query.hpp>

namespace millrace::sim {

namespace {

// An Asio executor that sleeps whenever it runs out of work.
class SleepingLoop {
public:
    SleepingLoop(Clock& clock, Executor process, std::uint64_t seed)
        : state_{std::make_shared<State>(clock, std::move(process), SeededRandom{seed})} {}

    boost::asio::execution_context& query(boost::asio::execution::context_t) const {
        return boost::asio::query(state_->process, boost::asio::execution::context);
    }
    static constexpr boost::asio::execution::blocking_t query(boost::asio::execution::blocking_t) {
        return boost::asio::execution::blocking.never;
    }
    template <class F>
    void execute(F&& work) const {
        add(state_, std::forward<F>(work));
    }
    friend bool operator==(const SleepingLoop& a, const SleepingLoop& b) noexcept { return a.state_ == b.state_; }

private:
    struct State {
        Clock& clock;
        Executor process;
        SeededRandom random;
        std::deque<UniqueFunction<void()>> queue{};  // the first is running
    };

    static void add(const std::shared_ptr<State>& state, UniqueFunction<void()> work) {
        state->queue.push_back(std::move(work));
        if (state->queue.size() > 1) return;
        const std::uint64_t most_us = state->random.one_in(200) ? 5000 : 50;
        const std::chrono::microseconds delay{state->random.between(0, most_us)};
        state->clock.schedule(state->clock.now() + delay, state->process, [state] { run_next(state); });
    }
    static void run_next(const std::shared_ptr<State>& state) {
        std::exchange(state->queue.front(), nullptr)();
        state->queue.pop_front();
        if (!state->queue.empty()) post(state->process, [state] { run_next(state); });
    }

    std::shared_ptr<State> state_;
};

}  // namespace

SimLoops::SimLoops(World& world, const Runtime& main, std::size_t others, std::uint64_t seed) {
    SeededRandom seeds{seed};
    for (std::size_t loop = 0; loop < others; ++loop) {
        const NodeExecutor& executor =
            executors_.emplace_back(SleepingLoop{world.clock(), main.executor, seeds.next()});
        loops_.runtimes.push_back({executor.executor(), main.clock, main.disk, main.network,
                                   randoms_.emplace_back(seeds.next()), main.blocking, main.remote_disk});
    }
    loops_.move = [](ByteStream&, const Executor&) { return true; };
}

}  // namespace millrace::sim
