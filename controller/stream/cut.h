// SPDX-License-Identifier: Apache-2.0
//
// A stream cut gives, for every key, the segment and offset at which a reader continues (docs/protocol/controller.md,
// "Stream cuts"). Pure; any thread.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "controller/stream/epoch.h"

namespace millrace::controller::stream {

// Maximum number of segments in a cut: enough for two epochs, one on each side of some key.
inline constexpr std::size_t kMaxCutSegments = 2 * kMaxSegments;

struct CutEntry {
    Segment segment;
    // The offset at which reading continues. If it is negative, the reader must finish other segments of the cut before
    // it starts this one.
    std::int64_t offset = 0;
    bool operator==(const CutEntry&) const = default;
};

// How much of a segment a reader at the cut has read.
enum class Reading : std::uint8_t {
    kDone,      // the reader has read all of it
    kUnderway,  // the reader has read part of it, or reads it next
    kAhead,     // the reader has read none of it
    kTorn,      // finished for some keys but not for others; no reader can reach this state
};

class Cut {
public:
    // Fails with kInvalidArgument and the reason if the entries alone show that no reader can reach this cut.
    static Result<Cut> of(std::vector<CutEntry> entries);
    // The cut before the first event of an epoch. REQUIRES: the epoch tiles [0, 1].
    static Cut before(const Epoch& epoch);

    const std::vector<CutEntry>& entries() const { return entries_; }  // sorted by segment id
    // The epochs of the cut's oldest and newest segments. Segments of older epochs are done; those of later epochs are
    // ahead.
    StreamEpoch first_epoch() const { return entries_.front().segment.id.epoch(); }
    StreamEpoch last_epoch() const { return entries_.back().segment.id.epoch(); }

    Reading reading(const Segment& segment) const;
    // Whether a reader at this cut has read everything that a reader at `other` has.
    bool at_or_after(const Cut& other) const;

private:
    // The key range between two consecutive bounds, in the sorted list of all bounds of the cut's segments.
    struct Piece {
        double low = 0.0;  // the piece ends at the next piece's `low`, or at 1.0
        SegmentId next;    // the segment to read next for these keys
        std::int64_t offset = 0;
    };
    struct Extremes {
        SegmentId oldest;
        SegmentId newest;
    };

    // Returns the oldest and newest segments of the pieces that overlap `range`.
    Extremes extremes(const KeyRange& range) const;
    void index_pieces();

    std::vector<CutEntry> entries_;
    std::vector<Piece> pieces_;
    // A sparse table: entry [n][i] covers the 2^n pieces that start at piece i.
    std::vector<std::vector<Extremes>> extremes_;
};

}  // namespace millrace::controller::stream
