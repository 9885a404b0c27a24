// SPDX-License-Identifier: Apache-2.0
//
// The clock that measures the age of events. The wall clock can be wrong by a second or by a year, which would delete
// events too early or keep them too long. So:
//
// - While the machine runs, events age by its uptime, and jumps of the wall clock have no effect. The clock uses
//   CLOCK_BOOTTIME rather than CLOCK_MONOTONIC, so events also age while the machine is suspended, as they do while the
//   server is down.
// - Only the wall clock can tell how long the machine was off. Once it has run for an hour without a jump, the downtime
//   is measured from the latest time it ever showed. Until then the downtime counts as zero. It also counts as zero if
//   the clock has gone backwards, or if that latest time predates this program.
// - A cut that an older version recorded with a future time counts as recorded now.
//
// Events may therefore outlive their policy by the machine's downtime, but retention never stops. They are deleted
// early only if the wall clock was behind during all earlier runs, or stays ahead for more than an hour after a start.
//
// In a cluster the leader keeps this clock, and the other controllers follow it: uptimes of different machines cannot
// be compared.
// Thread rule: one executor. Lifetime: store and runtime outlive it and its calls.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

#include "common/runtime/runtime.h"
#include "controller/store/stream_store.h"

namespace millrace::controller::retention {

class AgeClock {
public:
    AgeClock(Runtime runtime, store::StreamStore& store) : clock_{runtime.clock}, store_{store} {}

    // Samples the machine's clocks, and persists a sample every ten minutes. Call it at least that often, one call at a
    // time.
    Task<Result<void>> look();
    // Replaces look() on a controller that does not lead. The leader took `sample` at most `delay` ago.
    void follow(records::AgeClockRecord sample, std::chrono::milliseconds delay);
    // The leader calls this with the present wall time of another node.
    void compare(std::int64_t other_wall_ms);
    // The clock's present value, for followers; empty unless this controller keeps the clock.
    std::optional<records::AgeClockRecord> sample() const;
    // Whether look() or follow() has succeeded, so that the methods below may be called.
    bool is_set() const { return source_ != Source::kNone; }

    // Stamps the cut with the current time.
    void stamp(records::RetentionCutRecord& cut) const;
    // Whether an older version stamped the cut with a time in the future.
    bool from_future(const records::RetentionCutRecord& cut) const;
    // A cut's age is now_ms() - time_ms(cut). now_ms() never decreases while the machine runs.
    std::int64_t now_ms() const;
    std::int64_t time_ms(const records::RetentionCutRecord& cut) const;

    // At least 1, because 0 means "unset".
    std::int64_t wall_ms() const { return std::max<std::int64_t>(clock_.wall_now().time_since_epoch().count(), 1); }
    // An event whose wall time lies before the result was stored before `time_ms`, even if the wall clock was behind
    // then, and has jumped since, or if compare() has seen that the nodes' clocks differed.
    std::int64_t safe_wall_ms(std::int64_t time_ms) const;
    // An event whose wall time lies before the result has this age by both clocks.
    std::int64_t wall_ms_at_age(std::int64_t age_ms) const {
        return std::min(now_ms() - age_ms, safe_wall_ms(wall_ms() - age_ms));
    }

private:
    enum class Source : std::uint8_t { kNone, kOwn, kLeader };

    Task<Result<void>> begin();
    // Measures the machine's downtime, once the wall clock can be trusted.
    void measure(std::int64_t wall_ms);

    // The clock's value, excluding the machine's downtime.
    std::int64_t running_ms() const;
    std::int64_t off_ms_until(std::uint32_t run) const;
    std::int64_t uptime_ms() const { return clock_.uptime().count(); }

    Clock& clock_;
    store::StreamStore& store_;
    Source source_ = Source::kNone;
    std::int64_t lag_ms_ = 0;         // how far a follower's clock may be behind the leader's
    records::AgeClockRecord now_;     // the most recent sample
    std::int64_t seen_wall_ms_ = 0;   // the wall time of the most recent sample
    std::int64_t even_since_ms_ = 0;  // the uptime at the wall clock's last jump, or at the first sample
    std::int64_t recorded_ms_ = 0;    // this clock's value when it was last persisted
};

}  // namespace millrace::controller::retention
