// SPDX-License-Identifier: Apache-2.0
//
// A sparse index from wall time to the offsets of one segment. It has one mark for each second in which the segment
// grew. Replay rebuilds it from the times of the operations, and snapshots hold it (docs/formats/snapshot.md).
// Dropping a mark is always safe: a lookup then returns an earlier offset, never a later one. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace millrace::container {

class TimeIndex {
public:
    // The bytes between the previous mark and `end` were stored in this second, or earlier.
    struct Mark {
        std::int64_t second = 0;
        std::int64_t end = 0;
        bool operator==(const Mark&) const = default;
    };

    // Looks for a time in a segment's marks, which may lie in several indexes. It must see them in the order of
    // offsets.
    class Search {
    public:
        Search(std::int64_t time_ms, std::int64_t now_ms);
        void pass(Mark mark);
        // Whether passing this peak_of() an index has the same effect as passing all marks of that index.
        bool may_skip_to(Mark peak) const { return peak.second < wanted_; }
        // Whether further marks change nothing.
        bool is_done() const { return done_; }
        // Every byte stored at or after the time lies at or after this offset, also if the search stops early.
        std::int64_t offset() const { return found_.end; }

    private:
        std::int64_t wanted_;
        std::int64_t horizon_;  // a later mark comes from a clock that was ahead
        Mark found_;
        bool done_ = false;
    };

    // The segment has grown to `length`.
    void note(std::int64_t time_ms, std::int64_t length);
    // Every byte stored at or after `time_ms` lies at or after the returned offset.
    std::int64_t offset_at(std::int64_t time_ms, std::int64_t now_ms) const;

    void pass_to(Search& search) const;

    // Forgets the marks of truncated bytes, except those that prove later marks to come from a clock that was behind.
    void drop_before(std::int64_t offset);
    // Forgets the marks up to this offset, because another index has them.
    void hand_over(std::int64_t end);
    // Drops marks, so that the error of a lookup is at most its age divided by `detail`.
    void thin(std::int64_t now_ms, std::int64_t detail);
    std::size_t bytes() const { return packed_.size(); }

    std::string encode() const;
    // Returns nothing if the bytes are not a valid index for a segment of this length.
    static std::optional<TimeIndex> decode(std::string_view bytes, std::int64_t length);
    bool operator==(const TimeIndex&) const = default;

private:
    void add(Mark mark);
    // Visits the marks in order until `visit` returns false.
    template <class Visit>
    void for_each(Visit visit) const;

    std::string packed_;  // all marks but the newest, delta-encoded
    Mark last_packed_;
    Mark newest_;  // its `end` is 0 if there are no marks
};

}  // namespace millrace::container
