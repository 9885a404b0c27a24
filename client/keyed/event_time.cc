// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/event_time.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

// Seconds that are mistaken for milliseconds lie before this.
constexpr std::int64_t kYear1971 = 365LL * 24 * 3'600'000;
constexpr std::int64_t kAheadMsMax = 3'600'000;
// So many events outvote a wrong time.
constexpr std::size_t kWitnesses = 99;
constexpr std::size_t kQuorum = 10;
// Right clocks differ by less than the first, and a time that leads its neighbours by the second needs few witnesses.
constexpr std::int64_t kSkewMs = 2'000;
constexpr std::int64_t kFarAheadMs = 60'000;
// An input without an event for this long is idle, and one whose events are older than this is being imported.
constexpr std::int64_t kRecentMs = 10'000;
// Fewer old events than the quorum may be the start of an import, and hold the clock only this long.
constexpr std::int64_t kImportStartMs = 2'000;

}  // namespace

std::int64_t believed_time(std::optional<std::int64_t> time, std::int64_t wall) {
    return time && *time >= kYear1971 && *time <= wall + kAheadMsMax ? *time : kNoTime;
}

bool Lookahead::is_deep(std::size_t bytes_max) const {
    return entries_.size() > kWitnesses || (entries_.size() > 1 && bytes_ >= bytes_max);
}

void Lookahead::set_time(std::int64_t time) {
    times_.push_back(time);
    bytes_ += sizeof(Entry) + entries_.back().event.payload.size();
    if (time == kNoTime) return;
    if (time < newest_) unsorted_ = entries_.size() - 1;
    newest_ = time;
}

// A time that is too early blocks nothing. So this must not take a right time for a late one because early ones follow.
std::int64_t Lookahead::sort_time(std::int64_t wall) const {
    const std::int64_t own = times_[first_];
    if (unsorted_ == 0 || own == kNoTime || MR_MUTANT("workers.believe_every_time")) return own;
    const bool is_future = own > wall + kSkewMs;
    // An event that is earlier than a previous one is late itself, and proves nothing.
    const std::int64_t floor = is_future ? kYear1971 : std::max(previous_, kYear1971);
    std::int64_t earliest = own;
    std::size_t earlier = 0;
    std::size_t later = 0;
    for (const std::int64_t time : std::span{times_}.subspan(first_ + 1)) {
        if (time < floor) continue;
        ++(time < own ? earlier : later);
        earliest = std::min(earliest, time);
    }
    if (is_future) return earliest <= wall + kSkewMs ? earliest : own;
    if (previous_ != kNoTime && own - earliest > kFarAheadMs) return earlier > later ? earliest : own;
    const std::size_t quorum = previous_ != kNoTime ? kQuorum : kWitnesses / 2;
    return earlier >= quorum && earlier >= (kQuorum - 1) * later ? earliest : own;
}

std::int64_t Lookahead::pop(Event& event, std::int64_t sort_time) {
    event = std::move(entries_.front().event);
    entries_.pop_front();
    bytes_ -= sizeof(Entry) + event.payload.size();
    if (unsorted_ > 0) --unsorted_;
    previous_ = std::max(previous_, sort_time);
    const std::int64_t time = times_[first_++];
    if (first_ > entries_.size())
        times_.erase(times_.begin(), times_.begin() + static_cast<std::ptrdiff_t>(std::exchange(first_, 0)));
    return time;
}

InputDelay::InputDelay(std::int64_t import_ms, std::int64_t wall) {
    if (import_ms != 0 && !MR_MUTANT("workers.forget_import")) samples_.assign(kWitnesses, {import_ms, wall});
}

void InputDelay::note(std::int64_t time, std::int64_t arrived) {
    const Sample sample{time == kNoTime ? arrived : time, arrived};
    if (samples_.size() < kWitnesses) return samples_.push_back(sample);
    samples_[next_] = sample;
    next_ = next_ + 1 == kWitnesses ? 0 : next_ + 1;
}

InputDelay::Limit InputDelay::limit(std::int64_t wall, std::int64_t written) const {
    struct Aged {
        std::int64_t age = 0;
        std::int64_t time = 0;
    };
    std::array<Aged, kWitnesses> all{};
    std::size_t count = 0;
    std::int64_t newest = kNoTime;
    for (const Sample& sample : samples_) {
        // The events of a backlog were not old when they were written.
        const std::int64_t stored = std::min(sample.arrived, written);
        if (stored > wall - kRecentMs) all[count++] = {stored - sample.time, sample.time};
        newest = std::max(newest, stored);
    }
    if (count == 0 || MR_MUTANT("workers.ignore_import")) return {wall};
    const std::span recent = std::span{all}.first(count);
    const auto median = recent.begin() + static_cast<std::ptrdiff_t>(count / 2);
    std::ranges::nth_element(recent, median, {}, &Aged::age);
    if (median->age >= kRecentMs && count < kQuorum && newest <= wall - kImportStartMs) return {wall};
    // An import has its own pace, so the clock must not run on between its events.
    if (median->age >= kRecentMs) return {std::min(median->time, wall), median->time};
    return {wall - std::max<std::int64_t>(median->age, 0)};
}

}  // namespace millrace::client::keyed
