// SPDX-License-Identifier: Apache-2.0
//
// Decides where a retention policy truncates a stream (docs/guarantees.md, "Retention"). The controller periodically
// records a cut at the stream's tail and later truncates at one of these cuts. A cut retains the data written after it,
// measured as the time or the bytes since the cut.
// Lists of marks are in the order in which their cuts were recorded. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace millrace::controller::stream {

struct RetentionPolicy {
    enum class By : std::uint8_t { kTime, kSize };
    By by = By::kTime;
    // The minimum and maximum to retain, in milliseconds or bytes. 0 disables a bound; at least one is set.
    std::int64_t least = 0;
    std::int64_t most = 0;
    bool operator==(const RetentionPolicy&) const = default;
};

// The time and stream size at which a cut was recorded.
struct CutMark {
    // Time on the age clock (controller/retention/age_clock.h). All events before the cut were written before this
    // time. A time in the future counts as now.
    std::int64_t time_ms = 0;
    // Bytes written to the stream before the cut, counted from an arbitrary origin.
    std::int64_t bytes = 0;
    bool operator==(const CutMark&) const = default;
};

// Returns how much a truncation at `cut` retains, in the policy's unit, if the stream ends at `end`. Never negative.
std::int64_t left_by(const RetentionPolicy& policy, const CutMark& cut, const CutMark& end);

// Chooses the cut to truncate at, if any. With a minimum, it picks the newest cut that retains the minimum; that cut
// also meets the maximum if any cut meets both. Without a minimum, it waits until the oldest cut retains more than the
// maximum, then picks the oldest cut that does not.
std::optional<std::size_t> choose_cut(const RetentionPolicy& policy, const std::vector<CutMark>& cuts,
                                      const CutMark& end);
// Like choose_cut(), but protects readers that need every event. All of them have passed the first `read` cuts, but not
// all have passed the next. Picks a later cut only as far as the maximum requires.
std::optional<std::size_t> choose_cut_for_readers(const RetentionPolicy& policy, const std::vector<CutMark>& cuts,
                                                  const CutMark& end, std::size_t read);

// Whether `end` is far enough from the newest cut to record a new one. The spacing puts many cuts within the retained
// range, so that comparatively little data is deleted late.
bool worth_a_cut(const RetentionPolicy& policy, const std::optional<CutMark>& newest, const CutMark& end);

// Returns the best cut to drop: the one whose neighbours are closest together. Never the oldest or the newest.
// REQUIRES: there are at least three.
std::size_t least_missed(const RetentionPolicy& policy, const std::vector<CutMark>& cuts);

}  // namespace millrace::controller::stream
