// SPDX-License-Identifier: Apache-2.0
//
// Finds the successors of a segment at the cost of the answer. It indexes each chunk of a history once, in memory, and
// only as far as callers ask. A binary search over the chunks' full epochs finds the chunk that sealed a segment.
// Thread rule: that of the store. Lifetime: the store outlives it, and it outlives its calls.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "controller/store/cuts.h"

namespace millrace::controller::store {

class SuccessorIndex {
public:
    explicit SuccessorIndex(StreamStore& store) : store_{store} {}

    // Returns nothing if the segment is current, or ended together with its stream. A running scale counts once it has
    // published its segments. Errors: kNotFound (the stream never had the segment), kInvalidArgument (a reader has
    // followed stream::successors_of_forgotten()).
    Task<Result<std::vector<stream::Successor>>> find(StreamName name, SharedStream stream, SegmentId segment);

    // Counts the segments that were indexed or returned, and the chunks that were consulted.
    std::uint64_t work() const { return work_; }

private:
    // The segments take about 130 bytes each.
    static constexpr std::size_t kIndexedSegmentsMax = 400'000;

    struct Life {
        KeyRange range;
        std::int32_t sealed_in = 0;  // 0: in none of the indexed epochs
    };
    // Both lists are sorted by range.
    struct Scale {
        std::vector<stream::Segment> sealed;
        std::vector<stream::Segment> created;
    };
    // A full epoch and the scales that follow it, up to the one that leads to the next full epoch.
    struct Chunk {
        std::int32_t first = 0;
        std::map<SegmentId, Life> segments;
        std::vector<Scale> scales;
        Permits reading{1};

        std::int32_t last() const { return first + static_cast<std::int32_t>(scales.size()); }
    };
    using SharedChunk = std::shared_ptr<Chunk>;

    Task<Result<SharedChunk>> chunk_of(StreamName name, SharedStream stream, std::int32_t epoch);
    // Indexes the scale that leads to `epoch`, unless another call has done so.
    Task<Result<void>> extend(StreamName name, SharedStream stream, SharedChunk chunk, std::int32_t epoch);
    void remember(const StoredStream& stream, const SharedChunk& chunk);
    Task<Result<std::vector<stream::Successor>>> forgotten(StreamName name, SharedStream stream, SegmentId segment);

    StreamStore& store_;
    Recent<std::pair<std::uint64_t, std::int32_t>, SharedChunk> chunks_{kIndexedSegmentsMax};  // by nonce and epoch
    std::uint64_t work_ = 0;
};

}  // namespace millrace::controller::store
