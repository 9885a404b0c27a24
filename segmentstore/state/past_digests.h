// SPDX-License-Identifier: Apache-2.0
//
// Keeps a digest of each past run in memory, so that a new writer and a seek for a recent time need no storage. A
// digest follows from the run's bytes alone; snapshots keep only its peak. A run without a digest must be read.
// Thread rule: the container's executor.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/crc32c.h"
#include "common/runtime/signal.h"
#include "segmentstore/state/past_run.h"
#include "segmentstore/state/time_index.h"

namespace millrace::container {

struct PastDigest {
    TimeIndex::Mark peak;  // see peak_of()
    // The sorted checksums of all ids in the run. A random id matches one of n with a chance of n / 2^32.
    std::optional<std::vector<std::uint32_t>> filter;

    static std::uint32_t checksum_of(const AttributeId& id) { return crc32c(id.bytes); }
    static std::uint64_t filter_bytes(std::uint64_t ids) { return ids * sizeof(std::uint32_t); }
    std::uint64_t filter_bytes() const { return filter ? filter_bytes(filter->size()) : 0; }
    // False proves that the run has no entry for the id.
    bool may_have(const AttributeId& id) const {
        return !filter || std::ranges::binary_search(*filter, checksum_of(id));
    }
};

class PastDigests {
public:
    // Returns nullptr if the run has no digest. The pointer is valid until the next change.
    const PastDigest* find(SegmentKey segment, const PastRun& run) const {
        const auto found = digests_.find({segment, run.object});
        return found == digests_.end() ? nullptr : &found->second;
    }
    void put(SegmentKey segment, const PastRun& run, PastDigest digest) {
        forget(segment, run);
        filter_bytes_ += digest.filter_bytes();
        if (!digest.filter) ++unfiltered_;
        digests_.emplace(std::pair{segment, run.object}, std::move(digest));
    }
    void forget(SegmentKey segment, const PastRun& run) {
        ++changes_;
        changed_.notify_all();
        const auto found = digests_.find({segment, run.object});
        if (found == digests_.end()) return;
        filter_bytes_ -= found->second.filter_bytes();
        if (!found->second.filter) --unfiltered_;
        digests_.erase(found);
    }

    std::uint64_t filter_bytes() const { return filter_bytes_; }
    // The number of digests without a filter.
    std::size_t unfiltered() const { return unfiltered_; }
    std::uint64_t changes() const { return changes_; }
    Signal& changed() { return changed_; }

private:
    // An object holds at most one run of a segment.
    std::map<std::pair<SegmentKey, ObjectId>, PastDigest> digests_;
    std::uint64_t filter_bytes_ = 0;
    std::size_t unfiltered_ = 0;
    std::uint64_t changes_ = 0;
    Signal changed_;
};

}  // namespace millrace::container
