// SPDX-License-Identifier: Apache-2.0
//
// Encodes the body of a snapshot in pieces, so that the container can serve appends between them. The body holds the
// state at the time of construction: just before an operation changes a segment that no piece holds yet, the encoder
// saves that segment's row.
// Thread rule: the container's executor. Lifetime: the table outlives the encoder, and has one encoder at a time.
#pragma once

#include <map>

#include "segmentstore/state/segment_table.h"
#include "segmentstore/state/snapshot.h"

namespace millrace::tiering {

class SnapshotEncoder final : container::SegmentTable::Watcher {
public:
    // A table with shelves or topics gets version 4, whatever `version` says.
    SnapshotEncoder(container::SegmentTable& table, container::LogPosition cursor,
                    std::uint32_t version = container::kCompactedSnapshotVersion);
    SnapshotEncoder(const SnapshotEncoder&) = delete;
    SnapshotEncoder& operator=(const SnapshotEncoder&) = delete;
    ~SnapshotEncoder();

    const container::SnapshotHead& head() const { return head_; }
    bool done() const { return done_; }
    // Returns the next piece, which ends with the first row that takes it to `bytes`. REQUIRES: not done().
    ByteBuffer next_piece(std::size_t bytes);

private:
    void before_change(const container::Segment& segment) override;
    void encode_row(const container::Segment& segment, ByteBuffer& out);
    // Moves the saved rows with keys up to `last` to `out`. Returns whether the row of `last` was among them.
    bool take_saved(container::SegmentKey last, ByteBuffer& out);

    container::SegmentTable& table_;
    container::SnapshotHead head_;
    ByteBuffer objects_;                                 // the end of the body
    container::SegmentKey next_key_;                     // earlier pieces hold the segments with lower keys
    std::map<container::SegmentKey, ByteBuffer> saved_;  // the row is empty for a segment that is too new
    container::SnapshotSegment row_;                     // reused, so that a row needs no allocation
    std::uint64_t rows_ = 0;
    bool begun_ = false;
    bool done_ = false;
};

}  // namespace millrace::tiering
