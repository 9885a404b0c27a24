// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/pace.h"

#include <algorithm>

#include "common/base/check.h"

namespace millrace::tiering {

namespace {

constexpr std::chrono::milliseconds kReplaysYieldFor{100};
// The checksum measures the machine's speed. Serving a byte takes the loop about a third of this many checksums.
constexpr int kReplayIntervalInChecks = 20;
// A late turn is booked twice, so the replays of a loop may always take over 60 MB/s.
constexpr std::chrono::nanoseconds kReplayIntervalPerByteMax{8};
constexpr std::uint64_t kReplayCreditMax = 16 * 1024 * 1024;

}  // namespace

// The credit lets a reader catch up with a writer of any speed.
void Pace::note_commit(MonotonicTime now, std::uint64_t bytes) {
    replays_yield_until_ = now + kReplaysYieldFor;
    replay_credit_ = std::min(replay_credit_ + 2 * bytes, kReplayCreditMax);
}

MonotonicTime Pace::book_replay(MonotonicTime now, std::size_t bytes, std::chrono::nanoseconds checked_in) {
    if (now >= replays_yield_until_) return now;
    if (replay_credit_ >= bytes) {
        replay_credit_ -= bytes;
        return now;
    }
    const MonotonicTime begin = std::max(now, replays_booked_until_);
    replays_booked_until_ = begin + std::min(kReplayIntervalInChecks * checked_in,
                                             static_cast<std::int64_t>(bytes) * kReplayIntervalPerByteMax);
    return begin;
}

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
