// SPDX-License-Identifier: Apache-2.0
//
// Tracks where the next tiering window can end: the entry boundaries of the log that no operation crosses.
// Thread rule: the container's executor.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "common/runtime/clock.h"
#include "segmentstore/state/operation.h"
#include "segmentstore/state/pace.h"
#include "segmentstore/tiering/steps.h"

namespace millrace::tiering {

class Windows {
public:
    struct End {
        container::LogPosition position;
        std::uint64_t bytes = 0;  // the cumulative size of all segment operations before it
        // Set if due() has shortened the window: `bytes` at the end of the whole one. The rest is due at once.
        std::uint64_t whole_bytes = 0;
    };

    Windows(const TieringOptions& options, const Pace& pace) : options_{options}, pace_{pace} {}

    // Records that all operations before `position`, `bytes` in total, are committed. Returns false if there is nothing
    // to move.
    bool add_end(container::LogPosition position, std::uint64_t bytes, MonotonicTime now);
    // Until this call, every boundary is kept, because any of them may be the cursor of a later operation.
    void replay_ended() {
        replaying_ = false;
        uncached_bytes_ = newest_.bytes;  // replay does not fill the cache
    }
    // Records that all data before `cursor` is in long-term storage.
    void move_cursor(container::LogPosition cursor, MonotonicTime now);
    // Restores the cursor from a snapshot.
    void begin_at(container::LogPosition cursor) { cursor_ = cursor; }

    // Returns the end of the next window, if one is due. With `room_needed` (the log needs space), any window is due.
    // A window that has left the cache is gathered in parts, and ends after about `parts_max` of them.
    // It takes the bytes of up to `joined_max` ordinary windows.
    std::optional<End> due(bool room_needed, MonotonicTime now, std::size_t parts_max = 1,
                           std::uint64_t joined_max = 1) const;
    // The entries at which the second and later parts of this window begin.
    std::vector<log::Index> later_parts(const End& end) const;
    // Pins this end until the cursor reaches it.
    void keep(const End& end) {
        in_progress_ = end.position;
        owed_bytes_ = std::max(owed_bytes_, end.whole_bytes);
        if (pace_.overflows()) uncached_bytes_ = newest_.bytes;
    }

    const container::LogPosition& cursor() const { return cursor_; }
    std::uint64_t cursor_bytes() const { return cursor_bytes_; }
    const End& newest() const { return newest_; }

private:
    bool is_cached() const;
    std::optional<End> whole_window(bool room_needed, MonotonicTime now, std::uint64_t joined_max) const;
    // The first end after more than this many bytes.
    std::deque<End>::const_iterator end_beyond(std::uint64_t bytes) const;

    const TieringOptions& options_;
    const Pace& pace_;
    std::deque<End> ends_;  // the possible window ends after the cursor
    End newest_;
    container::LogPosition cursor_;
    std::uint64_t cursor_bytes_ = 0;    // the total size of the operations before the cursor
    std::uint64_t uncached_bytes_ = 0;  // the cache may lack the operations up to this size
    std::uint64_t owed_bytes_ = 0;      // the operations up to this size belong to a window that was due
    container::LogPosition in_progress_;
    MonotonicTime waiting_since_;
    bool replaying_ = true;
};

}  // namespace millrace::tiering
