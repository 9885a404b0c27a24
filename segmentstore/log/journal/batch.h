// SPDX-License-Identifier: Apache-2.0
//
// Builds a batch (one group commit) in a reusable aligned buffer, and decodes it again.
// Layout: batch header, all record headers, all bodies, zeros up to the block's end.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/transfer_buffer.h"
#include "segmentstore/log/journal/format.h"

namespace millrace::log {

// The size on disk of a batch of `records` records whose bodies total `body_bytes`.
constexpr std::uint64_t batch_bytes(std::uint64_t records, std::uint64_t body_bytes) {
    return align_up(BatchHeader::kBytes + records * RecordHeader::kBytes + body_bytes);
}

class BatchBuilder {
public:
    // Discards the previous batch, and grows the buffer if necessary.
    void start(std::size_t record_count, std::size_t body_bytes);

    // Copies the body. Returns its offset from the batch's start; `header`'s length and crc are filled in.
    std::uint32_t add(RecordHeader& header, ByteView body);
    // Takes a precomputed checksum, so that the disk waits only for the copy.
    std::uint32_t add(RecordHeader& header, std::span<const Bytes> pieces, std::uint32_t crc);

    // Fills in the header's derived fields, including header_crc. The view is valid until the next start().
    // REQUIRES: the caller added exactly the records and bytes announced to start().
    ByteView finish(BatchHeader& header, std::uint64_t salt);

private:
    void copy(ByteView bytes);
    std::uint32_t close_record(RecordHeader& header, std::size_t begin);

    TransferBuffer buffer_;
    std::size_t records_expected_ = 0;
    std::size_t end_expected_ = 0;
    std::size_t records_ = 0;
    std::size_t body_at_ = 0;
};

struct DecodedRecord {
    RecordHeader header;
    ByteView body;              // points into the batch
    std::uint32_t body_at = 0;  // the body's offset in the batch
    bool damaged = false;       // an entry's body fails its checksum; needs BodyChecks::kMarkDamagedEntries
};

enum class BodyChecks : std::uint8_t {
    kAll,                 // a body that fails its checksum fails the batch
    kMarkDamagedEntries,  // like kAll, but a bad entry is only marked as damaged
    kNone,                // for tests that show what the checksums are for
};

// Checks and splits the records of a batch whose header was decoded from the same bytes.
// REQUIRES: bytes.size() >= header.padded_bytes. kCorrupt says what is wrong, not where.
Result<std::vector<DecodedRecord>> decode_records(const BatchHeader& header, ByteView bytes,
                                                  BodyChecks checks = BodyChecks::kAll);

}  // namespace millrace::log
