// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/time_index.h"

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <utility>

#include "common/base/varint.h"
#include "common/runtime/mutant.h"
#include "segmentstore/state/time_marks.h"

namespace millrace::container {

namespace {

using TimeMark = TimeIndex::Mark;

constexpr std::int64_t kLastSecond = std::int64_t{1} << 40;
// The clock of a container's previous owner may be ahead of ours by this many seconds.
constexpr std::int64_t kClockSkew = 60;

std::int64_t second_of(std::int64_t time_ms) { return std::clamp<std::int64_t>(time_ms / 1000, 0, kLastSecond); }

void put_mark(TimeMark before, TimeMark mark, std::string& out) {
    append_zigzag(out, mark.second - before.second);
    append_varint(out, static_cast<std::uint64_t>(mark.end - before.end));
}

// Advances `mark` to the next mark. Returns false if there is no valid one.
bool take_mark(std::string_view& in, TimeMark& mark, std::int64_t length) {
    const std::int64_t step = take_shortest_varint(in);
    const std::int64_t growth = take_shortest_varint(in);
    if (step < 0 || growth <= 0 || growth > length - mark.end) return false;
    mark.second += unfold_sign(static_cast<std::uint64_t>(step));
    mark.end += growth;
    return mark.second >= 0 && mark.second <= kLastSecond;
}

}  // namespace

template <class Visit>
void TimeIndex::for_each(Visit visit) const {
    Mark mark;
    for (std::string_view rest = packed_; take_mark(rest, mark, newest_.end);) {
        if (!visit(mark)) return;
    }
    if (newest_.end > 0) visit(newest_);
}

void TimeIndex::add(Mark mark) {
    if (newest_.end > 0) put_mark(std::exchange(last_packed_, newest_), newest_, packed_);
    newest_ = mark;
}

void TimeIndex::note(std::int64_t time_ms, std::int64_t length) {
    if (length <= newest_.end) return;
    const std::int64_t second = second_of(time_ms);
    if (second == newest_.second) {
        newest_.end = length;
    } else {
        add({second, length});
    }
}

TimeIndex::Search::Search(std::int64_t time_ms, std::int64_t now_ms)
    : wanted_{second_of(time_ms)}, horizon_{second_of(now_ms) + kClockSkew} {
    if (time_ms > now_ms) wanted_ = std::max(wanted_, second_of(now_ms) + 1);
    // A time far ahead may mean that our own clock is behind, so that clock cannot rule out any mark.
    if (wanted_ > horizon_ && !MR_MUTANT("time.trust_own_clock")) horizon_ = kLastSecond;
}

void TimeIndex::Search::pass(Mark mark) {
    // This mark comes from a wrong clock. Attribute its bytes to the next plausible mark.
    if (done_ || mark.second > horizon_ || mark.second < found_.second) return;
    done_ = mark.second >= wanted_;
    if (!done_) found_ = mark;
}

void TimeIndex::pass_to(Search& search) const {
    for_each([&search](Mark mark) {
        search.pass(mark);
        return !search.is_done();
    });
}

std::int64_t TimeIndex::offset_at(std::int64_t time_ms, std::int64_t now_ms) const {
    Search search{time_ms, now_ms};
    pass_to(search);
    return search.offset();
}

void TimeIndex::drop_before(std::int64_t offset) {
    bool drops = false;
    std::int64_t lowest_kept = kLastSecond;
    for_each([&](Mark mark) {
        drops = drops || mark.end < offset;
        if (mark.end >= offset) lowest_kept = std::min(lowest_kept, mark.second);
        return drops;
    });
    if (!drops) return;
    TimeIndex kept;
    Mark last;
    for_each([&](Mark mark) {
        // A truncated mark stays if the clock went back after it, and some later bytes seem older than it.
        const bool is_peak = mark.second < last.second || mark.end >= offset;
        if (last.end < offset && is_peak && last.second > lowest_kept && !MR_MUTANT("time.drop_peaks")) kept.add(last);
        if (mark.end >= offset) kept.add(mark);
        last = mark;
        return true;
    });
    *this = std::move(kept);
}

void TimeIndex::hand_over(std::int64_t end) {
    TimeIndex kept;
    for_each([&](Mark mark) {
        if (mark.end > end) kept.add(mark);
        return true;
    });
    *this = std::move(kept);
}

void TimeIndex::thin(std::int64_t now_ms, std::int64_t detail) {
    const std::int64_t now = second_of(now_ms);
    TimeIndex kept;
    for_each([&](Mark mark) {
        // Slots of 2^n seconds nest, so repeated thinning adds no error.
        const auto allowed =
            static_cast<std::uint64_t>(std::max<std::int64_t>(1, std::abs(now - mark.second) / detail));
        const auto slot = static_cast<std::int64_t>(std::bit_floor(allowed));
        if (mark.second / slot == kept.newest_.second / slot) {
            kept.newest_ = {std::max(mark.second, kept.newest_.second), mark.end};
        } else {
            kept.add(mark);
        }
        return true;
    });
    *this = std::move(kept);
}

std::string TimeIndex::encode() const {
    std::string bytes = packed_;
    if (newest_.end > 0) put_mark(last_packed_, newest_, bytes);
    return bytes;
}

std::optional<TimeIndex> TimeIndex::decode(std::string_view bytes, std::int64_t length) {
    TimeIndex index;
    for (Mark mark; !bytes.empty(); index.add(mark)) {
        if (!take_mark(bytes, mark, length)) return std::nullopt;
    }
    return index;
}

std::vector<TimeIndex::Mark> marks_of(const TimeIndex& index) {
    std::vector<TimeMark> marks;
    const std::string bytes = index.encode();
    std::string_view rest = bytes;
    for (TimeMark mark; take_mark(rest, mark, INT64_MAX);) marks.push_back(mark);
    return marks;
}

}  // namespace millrace::container
