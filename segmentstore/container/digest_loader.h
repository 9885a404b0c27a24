// SPDX-License-Identifier: Apache-2.0
//
// Reads the past runs of a container that has opened, and keeps their digests in memory before long-term storage has
// an outage. It also holds the filters to TieringOptions::past_filter_bytes. The runs of sealed segments lose theirs
// first, and then the largest runs.
// Thread rule: the container's executor. Lifetime: run() has ended before destruction; the parts outlive it.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "segmentstore/container/recall.h"
#include "segmentstore/state/segment_table.h"
#include "segmentstore/tiering/past_reader.h"
#include "segmentstore/tiering/steps.h"
#include "segmentstore/tiering/turns.h"

namespace millrace::container {

class DigestLoader {
public:
    struct Parts {
        ContainerId container;
        Clock& clock;
        storage::ObjectStorage* storage;
        tiering::Pace& pace;
        SegmentTable& table;
        Recall& recall;
    };
    DigestLoader(const Parts& parts, const tiering::TieringOptions& options)
        : parts_{parts}, options_{options}, turns_{parts.clock, parts.pace, options.turn} {}

    // Ends after stop(). REQUIRES: there is a storage.
    Task<void> run();
    void stop();

private:
    struct Wanted {
        std::shared_ptr<Segment> segment;
        PastRun run;
        bool with_filter = false;
        std::optional<TimeIndex::Mark> peak{};  // if it is known, the run's marks need no read

        std::uint64_t end() const { return run.position + (peak ? run.block_bytes : run.bytes()); }
    };

    // Drops the filters that no longer fit, and returns the digests that are missing.
    std::vector<Wanted> plan();
    // Returns false if a run could not be read.
    Task<bool> load_all();
    // Loads runs that lie close together in one object. Goes on after a lost or damaged one, and returns the last
    // error.
    Task<Result<void>> load_neighbours(std::span<const Wanted> runs);
    Task<Result<PastDigest>> read_digest(tiering::PastReader& reader, const Wanted& wanted);
    Task<bool> recall_marks();

    const Parts parts_;
    const tiering::TieringOptions& options_;
    tiering::Turns turns_;
    bool stopped_ = false;
};

}  // namespace millrace::container
