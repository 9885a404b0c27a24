// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/pace.h"

#include <algorithm>

#include "common/base/check.h"

namespace millrace::tiering {

void Pace::change_untiered(std::uint64_t before, std::uint64_t now) {
    MR_CHECK(untiered_bytes_ >= before && untiered_containers_ >= (before > 0 ? 1u : 0u));
    untiered_bytes_ = untiered_bytes_ - before + now;
    untiered_containers_ = untiered_containers_ - (before > 0 ? 1 : 0) + (now > 0 ? 1 : 0);
    urgent_ = untiered_bytes_ >= (urgent_ ? cache_bytes_ / 8 : cache_bytes_ / 2);
}

MonotonicTime Pace::book_turn(MonotonicTime now, std::chrono::nanoseconds turn) {
    if (urgent_ || cache_bytes_ == 0) return now;
    const std::uint64_t unmoved = untiered_bytes_ - std::min(untiered_bytes_, moved_bytes_);
    const double untiered = static_cast<double>(unmoved) / static_cast<double>(cache_bytes_);
    const double rests = kRestsPerTurn * std::clamp(2 - 4 * untiered, 0.0, 1.0);
    const auto rest = std::chrono::duration_cast<std::chrono::nanoseconds>(rests * turn);
    const MonotonicTime begin = std::max(now, turns_booked_until_) + rest;
    turns_booked_until_ = begin + turn;
    return begin;
}

std::chrono::nanoseconds Pace::Move::pause(std::size_t bytes) const {
    if (pace_.untiered_bytes_ == 0) return std::chrono::nanoseconds{0};
    const double part = static_cast<double>(bytes * pace_.moves_) / static_cast<double>(pace_.untiered_bytes_);
    const std::chrono::duration<double> pause = part * kEvenlyWithin;
    return pause < kPauseMax ? std::chrono::duration_cast<std::chrono::nanoseconds>(pause) : kPauseMax;
}

}  // namespace millrace::tiering
