// SPDX-License-Identifier: Apache-2.0
//
// The metric of a container's recovery point: how long its oldest byte has waited for long-term storage. The age grows
// while the mover hangs, so each scrape computes it. Bytes from before a takeover count from the takeover.
// Thread rule: the container's executor; seconds() on any thread.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>

#include "common/model/ids.h"
#include "common/runtime/clock.h"
#include "common/telemetry/metrics.h"

namespace millrace::tiering {

inline telemetry::Gauge& untiered_age_gauge(ContainerId id) {
    return telemetry::gauge("millrace_segmentstore_untiered_age_seconds",
                            "Age of the oldest change that long-term storage lacks", {{"container", to_string(id)}});
}

class UntieredAge {
public:
    UntieredAge(ContainerId id, const Clock& clock) : clock_{clock}, gauge_{untiered_age_gauge(id)} {}
    ~UntieredAge() { clear(); }

    // Both count the container's bytes from the same origin, and never fall.
    void note(std::uint64_t committed, std::uint64_t stored) {
        if (committed > committed_) {
            const MonotonicTime now = clock_.now();
            // The marks thin out with the age, so a year takes about a thousand, and the age is up to 2% too high.
            if (marks_.empty() || now - marks_.back().time >= std::max(kStepMin, (now - marks_.front().time) / 64))
                marks_.push_back({committed_, now});
            committed_ = committed;
        }
        while (marks_.size() > 1 && marks_[1].begin <= stored) marks_.pop_front();
        if (stored >= committed_) marks_.clear();
        since_.store(marks_.empty() ? MonotonicTime::max() : marks_.front().time, std::memory_order_relaxed);
    }

    // Another node may serve the container next.
    void clear() {
        marks_.clear();
        since_.store(MonotonicTime::max(), std::memory_order_relaxed);
        gauge_.set(0);
    }

    double seconds() const {
        const MonotonicTime since = since_.load(std::memory_order_relaxed);
        return since == MonotonicTime::max() ? 0 : std::chrono::duration<double>{clock_.now() - since}.count();
    }

private:
    static constexpr std::chrono::nanoseconds kStepMin = std::chrono::seconds{1};

    struct Mark {
        std::uint64_t begin;  // the bytes from here to the next mark were committed at `time` or soon after
        MonotonicTime time;
    };

    const Clock& clock_;
    telemetry::Gauge& gauge_;
    std::deque<Mark> marks_;
    std::uint64_t committed_ = 0;
    std::atomic<MonotonicTime> since_{MonotonicTime::max()};
    const telemetry::ScrapeHook scrape_{[this] { gauge_.set(seconds()); }};
};

}  // namespace millrace::tiering
