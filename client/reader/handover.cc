// SPDX-License-Identifier: Apache-2.0
//
// The queue between fetchers and consumer.
#include "client/reader/handover.h"

namespace millrace::client {

void Handover::push(Handed item) {
    {
        const MutexLock lock{mutex_};
        if (const auto* run = std::get_if<EventRun>(&item)) {
            run->read_ahead->bytes += run->data.size();
            bytes_ += run->data.size();
        }
        items_.push_back(std::move(item));
        if (waiting_) filled_.notify_all();
        ready_.fire();
    }
    if (arrived_) arrived_();
}

bool Handover::may_read(ReadAhead& read_ahead, std::size_t limit) {
    const MutexLock lock{mutex_};
    read_ahead.full = read_ahead.bytes >= limit;
    return !read_ahead.full;
}

bool Handover::consumed(ReadAhead& read_ahead, std::size_t bytes) {
    const MutexLock lock{mutex_};
    read_ahead.bytes -= bytes;
    bytes_ -= bytes;
    return std::exchange(read_ahead.full, false);
}

std::deque<Handed> Handover::take(std::chrono::nanoseconds wait) {
    const MutexLock lock{mutex_};
    if (items_.empty() && wait.count() > 0 && !is_interrupted_) {
        waiting_ = true;
        filled_.wait_for(mutex_, wait);
        waiting_ = false;
    }
    return std::exchange(items_, {});
}

void Handover::interrupt() {
    const MutexLock lock{mutex_};
    is_interrupted_ = true;
    filled_.notify_all();
}

bool Handover::take_interrupt() {
    const MutexLock lock{mutex_};
    return std::exchange(is_interrupted_, false);
}

void Handover::when_ready(Ready ready, bool is_ready) {
    const MutexLock lock{mutex_};
    ready_.add(std::move(ready));
    if (is_ready || !items_.empty()) ready_.fire();
}

std::size_t Handover::buffered_bytes() {
    const MutexLock lock{mutex_};
    return bytes_;
}

}  // namespace millrace::client
