// SPDX-License-Identifier: Apache-2.0
//
// Writes the segment data of one window to an object: finds the bytes, and copies them at the pace of the event loop
// and the disk. Thread rule: the container's executor. Lifetime: its parts outlive it.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "segmentstore/state/segment_table.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/steps.h"
#include "segmentstore/tiering/turns.h"

namespace millrace::tiering {

class WindowWriter {
public:
    struct Parts {
        TieredContainer& container;
        const container::SegmentTable& table;
        Turns& turns;
        // Whether the window must move as fast as possible.
        std::function<bool()> is_urgent;
        // Whether the rest of the window must do without compression.
        std::function<bool()> stores_plain;
        // Called when this many more bytes have gone to the object.
        std::function<void(std::size_t)> on_moved;
        // Leaves the disk to other work, after a write of this many bytes.
        std::function<Task<void>(std::size_t)> pause;
        Clock& clock;
        Pace& pace;
    };
    // The window ends before `end`. See Windows for `later_parts`.
    WindowWriter(Parts parts, container::LogPosition end, std::vector<log::Index> later_parts)
        : parts_{std::move(parts)}, end_{end}, later_parts_{std::move(later_parts)} {}

    bool has_parts() const { return !later_parts_.empty(); }
    // Whether any segment still needs bytes of the window.
    bool has_bytes() const;
    // Finds these bytes. If some runs have `large_bytes` and others have fewer, sets the smaller ones aside.
    Task<void> prepare(std::uint64_t large_bytes);
    bool has_side() const { return !side_.empty(); }
    // Adds the bytes that were set aside, or the others, to the object, but does not finish it.
    // Errors: kClosed, those of reading and writing.
    Task<Result<void>> write(DataObjectWriter& object, bool side);

private:
    struct Range {
        container::SegmentKey key;  // a copy, so that sorting does not touch the segment's memory
        std::shared_ptr<container::Segment> segment;
        std::int64_t begin = 0;
        std::int64_t end = 0;
        Bytes gathered{};  // if not empty, the bytes from `begin` on
        std::size_t part = 0;

        // Moves `begin` past the bytes that nobody needs any more.
        void skip_dead();
        void advance(std::size_t bytes);
    };

    // Appends the segment's ranges that the object must hold.
    void add_ranges(const std::shared_ptr<container::Segment>& segment, std::vector<Range>& ranges) const;
    // Returns the ranges of all segments, by segment and offset.
    Task<std::vector<Range>> find_ranges();
    // Cuts the ranges where the parts begin, and orders them by part.
    Task<std::vector<Range>> cut_into_parts(std::vector<Range> ranges);
    // Collects the next bytes of the range. Returns false if they must be read from the log.
    static bool collect(Range& range, DataObjectWriter& object);
    // Gathers the bytes of these ranges and then of side_, as far as the memory and the part reach.
    Task<Result<void>> gather(std::span<Range> ranges, bool side);
    Task<Result<void>> borrow(std::size_t bytes, std::size_t limit);
    Task<Result<void>> write_collected(DataObjectWriter& object);

    const Parts parts_;
    const container::LogPosition end_;
    const std::vector<log::Index> later_parts_;
    std::optional<GatherMemory::Loan> loan_;
    std::size_t part_bytes_ = 0;  // the loan of a window with parts
    std::shared_ptr<std::byte[]> part_buffer_;
    bool has_written_ = false;
    std::vector<Range> main_;
    std::vector<Range> side_;
};

}  // namespace millrace::tiering
