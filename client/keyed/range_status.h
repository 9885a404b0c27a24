// SPDX-License-Identifier: Apache-2.0
//
// Measures one range for the worker's reports. Its times run on while the program is stuck in a handler. Any thread.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "common/base/mutex.h"
#include "common/runtime/clock.h"
#include "proto/controller/key_ranges.h"

namespace millrace::client::keyed {

class RangeStatus {
public:
    RangeStatus(const std::string& id, MonotonicTime now) : calm_since_{now}, window_since_{now} { facts_.set_id(id); }

    // Changes the fields that are not measured here.
    void edit(const std::function<void(records::RangeReport&)>& change);
    void end(records::RangeReport::State state);

    void note_arrival(MonotonicTime now);
    // The worker has taken events for its handler, which may be all that have arrived. Returns how long events wait.
    std::chrono::nanoseconds note_batch(MonotonicTime now, bool is_empty, bool is_all);
    void note_work(std::chrono::nanoseconds time, std::size_t events);
    // Nothing stands for a range that waits for no other, or whose last events did not fit the input's routing.
    void set_blocked_since(std::optional<MonotonicTime> time);
    void set_fitting_since(std::optional<MonotonicTime> time);

    // The range begins to wait for the input's stores, or has heard from them.
    void note_question(std::size_t input, MonotonicTime now);
    void note_answer(std::size_t input);

    records::RangeReport report(MonotonicTime now);

private:
    Mutex mutex_;
    records::RangeReport facts_ MR_GUARDED_BY(mutex_);
    std::optional<MonotonicTime> waiting_since_ MR_GUARDED_BY(mutex_);
    std::optional<MonotonicTime> blocked_since_ MR_GUARDED_BY(mutex_);
    std::optional<MonotonicTime> fitting_since_ MR_GUARDED_BY(mutex_);
    std::map<std::size_t, MonotonicTime> unanswered_since_ MR_GUARDED_BY(mutex_);  // by input
    MonotonicTime calm_since_ MR_GUARDED_BY(mutex_);
    // The handler's work since the last measurement.
    MonotonicTime window_since_ MR_GUARDED_BY(mutex_);
    std::chrono::nanoseconds work_ MR_GUARDED_BY(mutex_){};
    std::int64_t events_ MR_GUARDED_BY(mutex_) = 0;
};

}  // namespace millrace::client::keyed
