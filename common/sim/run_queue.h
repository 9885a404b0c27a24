// SPDX-License-Identifier: Apache-2.0
//
// All work of a world that is ready to run, in the order in which it was posted, and the executors that post it. A
// simulation passes through here millions of times, so an executor is only a pointer, and a post is one allocation.
// Thread rule: the world's thread. Lifetime: outlives every use of its executors.
#pragma once

#include <deque>
#include <vector>

#include <boost/asio/execution.hpp>
#include <boost/asio/execution_context.hpp>

#include "common/runtime/executor.h"

namespace millrace::sim {

class RunQueue;

// The executor of one simulated process. Work that becomes ready while it is frozen runs in order after the thaw.
class NodeExecutor {
public:
    explicit NodeExecutor(RunQueue& queue) : queue_{queue} {}

    Executor executor();
    bool frozen() const { return frozen_; }
    void freeze() { frozen_ = true; }
    void thaw();

private:
    friend RunQueue;
    // An Executor wraps all work in this type, so keeping it avoids a second wrapper.
    using Work = boost::asio::detail::executor_function;
    class Door;

    RunQueue& queue_;
    bool frozen_ = false;
    std::vector<Work> held_;
};

class RunQueue final : public boost::asio::execution_context {
public:
    RunQueue() = default;
    // Drops the remaining work.
    ~RunQueue();

    // Belongs to no process, and never freezes. Like a real loop, it runs dispatched work at once.
    Executor executor();
    // The reference lives as long as the queue.
    NodeExecutor& add_process() { return processes_.emplace_back(*this); }
    // Runs the oldest work. Returns false if there is none.
    bool step();

private:
    friend NodeExecutor;
    struct Ready {
        NodeExecutor* process;
        NodeExecutor::Work work;
    };

    NodeExecutor own_{*this};
    std::deque<NodeExecutor> processes_;
    std::deque<Ready> ready_;
    bool running_ = false;
};

}  // namespace millrace::sim
