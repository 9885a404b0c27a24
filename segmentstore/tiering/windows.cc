// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/windows.h"

#include <algorithm>
#include <iterator>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"

namespace millrace::tiering {

namespace {

// Thins out window ends that are closer together than this.
constexpr std::uint64_t kMinDistance = 64 * 1024;

}  // namespace

bool Windows::add_end(container::LogPosition position, std::uint64_t bytes, MonotonicTime now) {
    newest_ = {position, bytes};
    if (pace_.overflows()) uncached_bytes_ = bytes;
    if (ends_.empty()) {
        // Tiering's own operations do not trigger another window.
        if (bytes == cursor_bytes_) return false;
        waiting_since_ = now;
    } else if (!replaying_ && ends_.back().position != in_progress_) {
        const std::uint64_t before = ends_.size() > 1 ? ends_[ends_.size() - 2].bytes : cursor_bytes_;
        if (bytes - before < std::min(kMinDistance, options_.window_bytes / 4)) ends_.pop_back();
    }
    ends_.push_back(newest_);
    return true;
}

void Windows::move_cursor(container::LogPosition cursor, MonotonicTime now) {
    cursor_ = cursor;
    while (!ends_.empty() && ends_.front().position.index <= cursor_.index) {
        cursor_bytes_ = ends_.front().bytes;
        ends_.pop_front();
    }
    // Drop ends that add only tiering's own operations.
    while (!ends_.empty() && ends_.front().bytes == cursor_bytes_) ends_.pop_front();
    waiting_since_ = now;
}

std::deque<Windows::End>::const_iterator Windows::end_beyond(std::uint64_t bytes) const {
    return std::ranges::partition_point(ends_, [&](const End& end) { return end.bytes - cursor_bytes_ <= bytes; });
}

// A cached window takes at most four passes, so a few uncached bytes are not worth more parts.
bool Windows::is_cached() const {
    return uncached_bytes_ <= cursor_bytes_ + pace_.uncached_window_bytes() / 4 && !pace_.overflows();
}

// Bytes that come from the log are sorted in memory. A part that does not fit there would need several passes.
std::vector<log::Index> Windows::later_parts(const End& end) const {
    const std::uint64_t bytes = end.bytes - cursor_bytes_;
    std::uint64_t part_bytes =
        is_cached() || MR_MUTANT("tiering.never_shorten") ? bytes : pace_.uncached_window_bytes();
    if (MR_RARE("tiering.small_parts")) part_bytes = std::min(part_bytes, bytes / 3);
    std::vector<log::Index> begins;
    for (std::uint64_t done = 0; done + part_bytes < bytes;) {
        auto last = end_beyond(done + part_bytes);
        if (last != ends_.begin() && std::prev(last)->bytes > cursor_bytes_ + done) --last;
        if (last == ends_.end() || last->bytes >= end.bytes) break;
        begins.push_back(last->position.index);
        done = last->bytes - cursor_bytes_;
    }
    return begins;
}

std::optional<Windows::End> Windows::due(bool room_needed, MonotonicTime now, std::size_t parts_max,
                                         std::uint64_t joined_max) const {
    const std::optional<End> whole = whole_window(room_needed, now, joined_max);
    if (!whole || is_cached()) return whole;
    const auto beyond = end_beyond(parts_max * pace_.uncached_window_bytes());
    if (beyond == ends_.end() || beyond->bytes > whole->bytes || MR_MUTANT("tiering.never_shorten")) return whole;
    End part = beyond == ends_.begin() ? *beyond : *std::prev(beyond);
    part.whole_bytes = cursor_bytes_ < owed_bytes_ ? owed_bytes_ : whole->bytes;
    return part;
}

std::optional<Windows::End> Windows::whole_window(bool room_needed, MonotonicTime now, std::uint64_t joined_max) const {
    const std::uint64_t waiting = ends_.empty() ? 0 : ends_.back().bytes - cursor_bytes_;
    // Close a window even if it holds only tiering's own operations, because they too prevent log truncation.
    if (room_needed && waiting < options_.window_bytes && newest_.position.index > cursor_.index) return newest_;
    if (ends_.empty()) return std::nullopt;
    const bool is_late = now >= waiting_since_ + options_.max_age || cursor_bytes_ < owed_bytes_;
    if (waiting < options_.window_bytes && !pace_.should_move(waiting) && !is_late) return std::nullopt;
    const auto beyond = end_beyond(joined_max * options_.window_bytes);
    if (beyond == ends_.begin()) return *beyond;
    const End& last = *std::prev(beyond);
    const bool small = beyond != ends_.end() && last.bytes - cursor_bytes_ < options_.window_bytes / 2;
    return small ? *beyond : last;
}

}  // namespace millrace::tiering
