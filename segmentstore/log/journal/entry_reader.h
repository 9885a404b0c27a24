// SPDX-License-Identifier: Apache-2.0
//
// Reads entries from journal files with aligned, direct reads, and verifies them. It keeps a few files open and reuses
// a few buffers, but leaves caching to the container. Thread rule: the journal's executor. Lifetime: outlives its
// reads.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/runtime/aligned_buffer.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/journal/entry_index.h"

namespace millrace::log {

class EntryReader {
    struct Span;

public:
    // The reader keeps this state for each log that it reads.
    struct Sequence {
        Index expected;
        std::shared_ptr<Span> ahead;
    };

    EntryReader(Runtime runtime, std::string directory, bool check_bodies)
        : runtime_{runtime}, directory_{std::move(directory)}, check_bodies_{check_bodies} {}

    // The part [offset, offset + length) of an entry's body, clipped to the body. The whole body is
    // read and verified. Errors: kCorrupt (names file and offset), kIo.
    Task<Result<Bytes>> read(EntryLocation location, std::size_t offset, std::size_t length);

    // Like the read() above. While a log is read in order, as at a start, one disk read fetches many small entries.
    // Uses `entries` only before the first suspension. `sequence` must outlive the call.
    Task<Result<Bytes>> read(const EntryIndex& entries, Index index, std::size_t offset, std::size_t length,
                             Sequence& sequence);

    // Closes a file that is being removed or recycled.
    void forget(std::uint64_t file_seq) {
        files_.remove_if([&](const auto& open) { return open.first == file_seq; });
    }

private:
    // The limit on concurrent reads. Each read holds a buffer of up to 1 MiB + 8 KiB.
    static constexpr std::size_t kReadsMax = 16;
    static constexpr std::size_t kFilesMax = 64;
    static constexpr std::size_t kBuffersMax = 4;
    static constexpr std::size_t kSpanBytesMax = 256 * 1024;
    // Reading across a larger gap, which holds the entries of other logs, takes longer than a separate read.
    static constexpr std::size_t kGapBytesMax = 32 * 1024;

    Task<Result<std::shared_ptr<File>>> file(std::uint64_t file_seq);
    Task<Result<Bytes>> read_now(EntryLocation location, std::size_t offset, std::size_t length);
    // Returns null if no later entry lies near enough to entry `first`.
    static std::shared_ptr<Span> plan_span(const EntryIndex& entries, Index first);
    Task<void> load(Span& span, std::uint64_t file_seq);
    AlignedBuffer take_buffer(std::size_t bytes);
    void give_back(AlignedBuffer buffer);

    Runtime runtime_;
    std::string directory_;
    bool check_bodies_;
    std::size_t reading_ = 0;
    Signal turn_;
    std::list<std::pair<std::uint64_t, std::shared_ptr<File>>> files_;  // most recently used first
    std::vector<AlignedBuffer> buffers_;
};

}  // namespace millrace::log
