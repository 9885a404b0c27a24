// SPDX-License-Identifier: Apache-2.0
//
// The application's side of a reader. It takes events from the Handover one at a time, and tracks the position after
// the last one.
// Thread rule: one thread at a time.
#pragma once

#include <deque>
#include <functional>
#include <optional>

#include "client/reader/handover.h"
#include "common/base/result.h"
#include "millrace/event_reader.h"

namespace millrace::client {

class Consumer {
public:
    // The consumer calls `resume` when a fetcher that was waiting for buffer space may continue.
    Consumer(Handover& handover, Position start, std::function<void()> resume)
        : handover_{handover}, position_{std::move(start)}, resume_{std::move(resume)} {}

    // Returns the next event, the end of the stream or an error; nothing if it needs more input. Later calls repeat the
    // end or a final error.
    std::optional<Result<EventReader::Next>> poll();
    // The fast way, which builds the event in the caller's memory. REQUIRES for take_event(): has_event().
    bool has_event() const { return run_.has_value(); }
    Result<EventReader::Next> take_event();
    void add(std::deque<Handed> items);

    // Whether poll() needs more input.
    bool is_idle() const { return !run_ && items_.empty() && !ended_ && !failed_; }

    const Position& position() const { return position_; }

private:
    Handover& handover_;
    Position position_;
    const std::function<void()> resume_;
    std::deque<Handed> items_;
    std::optional<EventRun> run_;  // the run being consumed
    std::size_t run_taken_ = 0;
    std::int64_t* run_place_ = nullptr;  // the offset of that run's segment in position_
    bool ended_ = false;
    std::optional<Error> failed_;
};

}  // namespace millrace::client
