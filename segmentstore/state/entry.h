// SPDX-License-Identifier: Apache-2.0
//
// Splits operations into log entries (docs/formats/container.md). An operation exists only if all its bytes are
// committed, and a joined append only with the next operation. The first entry of an epoch starts a new operation and
// voids any unfinished one. Pure, except for read_whole_entry().
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/extent_map.h"
#include "segmentstore/state/operation.h"

namespace millrace::container {

inline constexpr std::uint8_t kContainerFormat = 1;
// An entry of this format holds one of the first format, compressed.
inline constexpr std::uint8_t kCompressedEntryFormat = 2;
inline constexpr std::size_t kEntryHeaderBytes = 8;
inline constexpr std::size_t kMaxEntryBytes = log::DurableLog::kMaxEntryBytes;
// A partition has fewer open segments than this.
inline constexpr std::size_t kMaxJoinedAppends = 255;

struct EntryHeader {
    bool first_of_epoch = false;
    std::uint32_t continuing_bytes = 0;  // bytes that belong to an operation from an earlier entry
};

void encode_entry_header(const EntryHeader& header, ByteBuffer& out);
// Errors: kCorrupt, kUnsupported (a newer format).
Result<EntryHeader> decode_entry_header(ByteView body);

// Returns the compressed form of an entry, or nothing if it would save too little.
Bytes compress_entry(std::span<const Bytes> pieces);
// Returns the entry in the first format. Errors: kCorrupt.
Result<Bytes> expand_entry(Bytes stored);
// Reads a whole entry, and expands it. Errors: those of both steps.
Task<Result<Bytes>> read_whole_entry(log::DurableLog& log, log::Index index);

// One part of an operation. Parts lie in consecutive entries, and all but the last extend to the end of their entry.
struct OperationPart {
    log::Index entry;
    std::uint32_t position = 0;  // the byte offset in the entry's body
    std::uint32_t length = 0;
};

// Computes the extents of an Append's data from the locations of the operation's parts.
void append_extents(const Append& append, std::span<const OperationPart> parts, std::vector<Extent>& out);

struct ReplayedOperation {
    DecodedOperation decoded;
    std::vector<OperationPart> parts;
    std::size_t data_bytes = 0;
    Bytes data{};  // of an append; it may point into the entry that was fed, without keeping it alive
};

// Reassembles operations from consecutive log entries.
class OperationAssembler {
public:
    // Set `inside_epoch` if the first entry to be fed is not the first of its log.
    explicit OperationAssembler(bool inside_epoch = false) : any_entry_{inside_epoch} {}

    // Appends the operations that exist from this entry on to `out`. Errors name the entry.
    Result<void> feed(log::Index index, ByteView body, std::vector<ReplayedOperation>& out);

    bool inside_operation() const { return expected_ > 0 || !joined_.empty(); }

private:
    Result<void> feed_entry(log::Index index, ByteView body, std::vector<ReplayedOperation>& out);
    Result<void> complete(ReplayedOperation operation, std::vector<ReplayedOperation>& out);

    std::vector<ReplayedOperation> joined_;  // these appends wait for an operation that is not joined
    std::size_t joined_copies_ = 0;          // so many of them own their data
    ByteBuffer partial_;                     // the start of an operation that continues in the next entry
    std::vector<OperationPart> parts_;       // where that operation lies so far
    std::size_t expected_ = 0;  // that operation's total length; kUnknownLength until its header is complete
    bool any_entry_ = false;
};

// Collects a segment's bytes out of an entry: calls `piece(segment offset, bytes)` for each append
// of the run that `extent` describes, in order. kCorrupt when the entry does not hold it.
template <class F>
Result<void> walk_run(const Extent& extent, SegmentKey segment, const Bytes& body, F&& piece);

}  // namespace millrace::container

#include "segmentstore/state/entry_walk.h"
