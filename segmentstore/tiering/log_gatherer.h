// SPDX-License-Identifier: Apache-2.0
//
// Gathers the untiered bytes of many segments in one buffer. The log interleaves the segments, so reading them one by
// one would read each entry once for each segment. The gatherer first notes where all bytes lie, and then reads and
// walks each entry once, in the order of the log.
// Thread rule: the container's executor. Lifetime: container and turns outlive it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "segmentstore/state/segment.h"
#include "segmentstore/tiering/steps.h"
#include "segmentstore/tiering/turns.h"

namespace millrace::tiering {

class LogGatherer {
public:
    // `first` is the oldest entry that the container needs.
    LogGatherer(TieredContainer& container, Turns& turns, log::Index first, std::shared_ptr<std::byte[]> buffer,
                std::size_t bytes_max)
        : container_{container}, turns_{turns}, first_{first}, buffer_{std::move(buffer)}, size_{bytes_max} {}

    std::size_t room() const { return size_ - used_; }
    // Returns the place for the segment's bytes from `begin` to `end`, which holds them after read(). The places of
    // bytes that are truncated or deleted by then have no meaning.
    // REQUIRES: the bytes fit, and long-term storage has none of them.
    Task<Result<Bytes>> add(const container::Segment& segment, std::int64_t begin, std::int64_t end);
    // Calls `on_entry` after each entry. Errors: kClosed, kCorrupt, those of the log.
    Task<Result<void>> read(std::function<void()> on_entry);

private:
    // Consecutive bytes of the segment that logged them, which may be the source of a merge.
    struct Stretch {
        container::SegmentKey segment;
        std::int64_t begin = 0;
        std::int64_t end = 0;
        std::byte* place = nullptr;
    };
    // The wanted bytes in the appends that begin in one entry.
    struct Appends {
        std::uint32_t first_position = UINT32_MAX;
        std::uint32_t bytes = 0;
    };
    // Wanted bytes of an append that began in an earlier entry.
    struct Tail {
        std::size_t position = 0;
        std::size_t length = 0;
        std::byte* place = nullptr;
    };

    // Both return how many bytes they have handled; 0 if the byte at `offset` is not there.
    static std::size_t copy_cached(const container::Segment& segment, std::int64_t offset, MutableByteView place);
    std::size_t note_logged(const container::Segment& segment, std::int64_t offset, MutableByteView place);
    // Returns false if the entry lacks wanted bytes.
    bool copy_from(log::Index index, Appends wanted, ByteView body) const;
    // Returns the number of wanted bytes in `data`.
    std::size_t copy_append(container::SegmentKey segment, std::int64_t offset, ByteView data) const;

    TieredContainer& container_;
    Turns& turns_;
    const log::Index first_;
    const std::shared_ptr<std::byte[]> buffer_;
    const std::size_t size_;
    std::size_t used_ = 0;
    std::vector<Stretch> stretches_;  // read() sorts them
    std::vector<Appends> entries_;    // from first_ on
    std::multimap<log::Index, Tail> tails_;
};

}  // namespace millrace::tiering
