// SPDX-License-Identifier: Apache-2.0
//
// The queue from the fetchers to the application's thread. It carries runs of whole events, position changes and
// errors, and counts the queued bytes of each segment.
// Thread rule: any thread. The executor's side pushes, one consumer takes.
#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "client/bridge/ready.h"
#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/mutex.h"
#include "common/model/segment_name.h"

namespace millrace::client {

// One segment's read-ahead accounting.
struct ReadAhead {
    std::size_t bytes = 0;  // guarded by the handover's mutex
    bool full = false;      // its fetcher waits for room; guarded by the same mutex
};

// A sequence of whole, framed events and records. It begins at the consumer's position in the segment.
struct EventRun {
    SegmentId segment;
    Bytes data;
    std::shared_ptr<ReadAhead> read_ahead;
};
// Changes the segments that the position names. This item is queued after the last events of the segments in `forget`.
struct PositionChange {
    std::vector<SegmentId> forget{};
    std::vector<std::pair<SegmentId, std::int64_t>> set{};
    std::uint32_t history = 0;  // 0: it stays
};
// An error, delivered in order with the events. `final`: nothing follows it.
struct Failure {
    Error error;
    bool final = false;
};
struct EndOfStream {};

using Handed = std::variant<EventRun, PositionChange, Failure, EndOfStream>;

class Handover {
public:
    // `arrived` is called after each push, on the pushing thread.
    explicit Handover(std::function<void()> arrived) : arrived_{std::move(arrived)} {}

    void push(Handed item);
    // Whether the segment may fetch more. If not, consumed() reports when it may.
    bool may_read(ReadAhead& read_ahead, std::size_t limit);

    // Releases consumed bytes. Returns true if the caller should resume a waiting fetcher.
    bool consumed(ReadAhead& read_ahead, std::size_t bytes);
    // Takes all queued items, waiting up to `wait` for the first. Empty on timeout.
    std::deque<Handed> take(std::chrono::nanoseconds wait);
    // Ends the present or the next wait of take(). take_interrupt() returns true once afterwards.
    void interrupt();
    bool take_interrupt();
    // Calls `ready`, under the lock, when an item is queued; or at once if `is_ready`.
    void when_ready(Ready ready, bool is_ready);
    std::size_t buffered_bytes();

private:
    const std::function<void()> arrived_;
    Mutex mutex_;
    ConditionVariable filled_;
    bool waiting_ MR_GUARDED_BY(mutex_) = false;
    bool is_interrupted_ MR_GUARDED_BY(mutex_) = false;
    ReadyList ready_ MR_GUARDED_BY(mutex_);
    std::size_t bytes_ MR_GUARDED_BY(mutex_) = 0;
    std::deque<Handed> items_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::client
