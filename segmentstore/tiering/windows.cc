// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/windows.h"

#include <algorithm>
#include <iterator>

#include "common/runtime/mutant.h"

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

// A window that comes from the log is sorted in memory. One that does not fit there would need several passes.
std::optional<Windows::End> Windows::due(bool room_needed, MonotonicTime now) const {
    const std::optional<End> whole = whole_window(room_needed, now);
    // A cached window takes at most four passes, so a few uncached bytes are not worth more windows.
    const bool is_cached = uncached_bytes_ <= cursor_bytes_ + pace_.uncached_window_bytes() / 4 && !pace_.overflows();
    if (!whole || is_cached) return whole;
    const auto beyond = end_beyond(pace_.uncached_window_bytes());
    if (beyond == ends_.end() || beyond->bytes > whole->bytes || MR_MUTANT("tiering.never_shorten")) return whole;
    End part = beyond == ends_.begin() ? *beyond : *std::prev(beyond);
    part.whole_bytes = cursor_bytes_ < owed_bytes_ ? owed_bytes_ : whole->bytes;
    return part;
}

std::optional<Windows::End> Windows::whole_window(bool room_needed, MonotonicTime now) const {
    const std::uint64_t waiting = ends_.empty() ? 0 : ends_.back().bytes - cursor_bytes_;
    // Close a window even if it holds only tiering's own operations, because they too prevent log truncation.
    if (room_needed && waiting < options_.window_bytes && newest_.position.index > cursor_.index) return newest_;
    if (ends_.empty()) return std::nullopt;
    const bool is_late = now >= waiting_since_ + options_.max_age || cursor_bytes_ < owed_bytes_;
    if (waiting < options_.window_bytes && !pace_.should_move(waiting) && !is_late) return std::nullopt;
    const auto beyond = end_beyond(options_.window_bytes);
    if (beyond == ends_.begin()) return *beyond;
    const End& last = *std::prev(beyond);
    const bool small = beyond != ends_.end() && last.bytes - cursor_bytes_ < options_.window_bytes / 2;
    return small ? *beyond : last;
}

}  // namespace millrace::tiering
