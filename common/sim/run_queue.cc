// SPDX-License-Identifier: Apache-2.0
#include "common/sim/run_queue.h"

#include <utility>

namespace millrace::sim {

namespace execution = boost::asio::execution;

// A minimal Asio executor. That of a process always posts.
class NodeExecutor::Door {
public:
    Door(NodeExecutor& process, bool dispatches) : process_{&process}, dispatches_{dispatches} {}

    boost::asio::execution_context& query(execution::context_t) const noexcept { return process_->queue_; }
    execution::blocking_t query(execution::blocking_t) const noexcept {
        if (dispatches_) return execution::blocking.possibly;
        return execution::blocking.never;
    }
    Door require(execution::blocking_t::never_t) const noexcept { return {*process_, false}; }
    Door require(execution::blocking_t::possibly_t) const noexcept {
        return {*process_, process_ == &process_->queue_.own_};
    }
    void execute(Work work) const {
        RunQueue& queue = process_->queue_;
        if (dispatches_ && queue.running_) return work();
        queue.ready_.push_back({process_, std::move(work)});
    }
    template <class F>
    void execute(F work) const {
        execute(Work{std::move(work), std::allocator<void>{}});
    }
    friend bool operator==(const Door&, const Door&) noexcept = default;

private:
    NodeExecutor* process_;
    bool dispatches_;
};

Executor NodeExecutor::executor() { return Door{*this, this == &queue_.own_}; }

void NodeExecutor::thaw() {
    frozen_ = false;
    for (Work& work : std::exchange(held_, {})) queue_.ready_.push_back({this, std::move(work)});
}

RunQueue::~RunQueue() {
    for (NodeExecutor& process : processes_) process.thaw();
    // A dropped coroutine posts its own destruction.
    while (!ready_.empty()) {
        const Ready dropped = std::move(ready_.front());
        ready_.pop_front();
    }
}

Executor RunQueue::executor() { return own_.executor(); }

bool RunQueue::step() {
    if (ready_.empty()) return false;
    Ready next = std::move(ready_.front());
    ready_.pop_front();
    if (next.process->frozen_) {
        next.process->held_.push_back(std::move(next.work));
        return true;
    }
    const bool was_running = std::exchange(running_, true);
    next.work();
    running_ = was_running;
    return true;
}

}  // namespace millrace::sim
