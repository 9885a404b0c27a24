// SPDX-License-Identifier: Apache-2.0
//
// Kafka's batch of records in format 2 (docs/protocol/kafka.md): its header, a walk over its records, and its check.
// Nothing here allocates for a record. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/kafka/compression.h"

namespace millrace::kafka {

inline constexpr std::size_t kBatchHeaderBytes = 61;
inline constexpr std::int64_t kNoTimestamp = -1;
inline constexpr std::int64_t kNoProducer = -1;

// Timestamps count milliseconds since 1970.
struct BatchHeader {
    std::int64_t base_offset = 0;
    std::size_t size = 0;  // of the whole batch, with this header
    std::int32_t leader_epoch = -1;
    std::uint32_t checksum = 0;
    Compression compression = Compression::kNone;
    bool log_append_time = false;  // every record has `max_timestamp`
    bool transactional = false;
    bool control = false;
    bool delete_horizon = false;  // `base_timestamp` says when a cleaner may drop the tombstones
    std::int32_t last_offset_delta = -1;
    std::int64_t base_timestamp = kNoTimestamp;
    std::int64_t max_timestamp = kNoTimestamp;  // some producers leave it unset; see BatchSummary
    std::int64_t producer_id = kNoProducer;
    std::int16_t producer_epoch = -1;
    std::int32_t base_sequence = -1;
    std::int32_t count = 0;  // of records; at most last_offset_delta + 1

    bool has_producer() const { return producer_id >= 0; }
    // Sequence numbers wrap from 2^31 - 1 to 0. REQUIRES: base_sequence >= 0.
    std::int32_t last_sequence() const {
        return static_cast<std::int32_t>((std::int64_t{base_sequence} + last_offset_delta) & 0x7fffffff);
    }
};

// Reads only the first kBatchHeaderBytes, so `bytes` may end there, or go on beyond the batch.
// Errors: kCorrupt for too few bytes or an impossible length; kInvalidArgument for another format, an unknown
// compression or an impossible count.
Result<BatchHeader> read_batch_header(ByteView bytes);

// Fills `head` with the header of a batch with this `body`, and computes `size` and `checksum` anew. A caller changes
// a field by reading the header and writing it again. REQUIRES: `head` has at least kBatchHeaderBytes.
void write_batch_header(const BatchHeader& header, ByteView body, MutableByteView head);

// Also sets the leader epoch to -1. The checksum covers neither, so `head` may be a copy of the first 16 bytes.
void set_base_offset(MutableByteView head, std::int64_t offset);
// These two take a whole batch, and renew its checksum. REQUIRES: read_batch_header() accepts it.
void set_log_append_time(MutableByteView batch, std::int64_t timestamp);
void set_max_timestamp(MutableByteView batch, std::int64_t timestamp);

// The headers of one record, still encoded.
struct RecordHeaders {
    std::int32_t count = 0;
    ByteView bytes;
};

struct RecordHeader {
    std::string_view key;
    std::optional<ByteView> value;
};

// Removes the first header from `rest`. Returns nothing at the end, or if the bytes are no header.
std::optional<RecordHeader> take_header(RecordHeaders& rest);

// The views point into the batch, or into the decompressor's buffer. An absent key or value is null.
struct Record {
    std::int32_t offset_delta = 0;
    std::int64_t timestamp = kNoTimestamp;  // as a consumer sees it
    std::optional<ByteView> key{};
    std::optional<ByteView> value{};
    RecordHeaders headers{};
    std::size_t size = 0;  // in the expanded batch; a builder ignores it

    // All but the value, as a stream client gets it: the lengths of a header then take eight bytes instead of two.
    std::size_t head_bytes() const {
        return size - (value ? value->size() : 0) + 6 * static_cast<std::size_t>(headers.count);
    }
};

//     MR_TRY(RecordWalk walk, RecordWalk::open(batch, decompressor));
//     for (Record record; walk.next(record);) use(record);
//     MR_TRY_VOID(walk.status());
//
// The walk is safe on any bytes, but does not look at the checksum. Offset deltas must rise, and may have gaps.
// A copy of a walk continues from the same record.
class RecordWalk {
public:
    // `records` are the expanded bytes behind the header.
    RecordWalk(const BatchHeader& header, ByteView records) : header_{header}, rest_{records} {}
    // Opens the batch at the start of `bytes`. Errors: those of read_batch_header() and Decompressor::expand().
    static Result<RecordWalk> open(ByteView bytes, Decompressor& decompressor,
                                   std::size_t expanded_bytes_max = kExpandedBytesMax);

    const BatchHeader& header() const { return header_; }
    std::size_t remaining_bytes() const { return rest_.size(); }
    // Returns false at the end, and at the first fault.
    bool next(Record& record);
    // Reports the fault that ended the walk, as kInvalidArgument.
    Result<void> status() const;

private:
    bool stop(const char* fault);

    BatchHeader header_;
    ByteView rest_;
    std::int32_t taken_ = 0;
    std::int32_t last_delta_ = -1;
    const char* fault_ = nullptr;
};

struct BatchRules {
    std::size_t expanded_bytes_max = kExpandedBytesMax;  // for compressed batches
    // Accepts what only a server writes: a base offset, gaps, no records, the log's time, and control batches.
    bool stored = false;
};

struct BatchSummary {
    BatchHeader header;
    std::size_t expanded_bytes = 0;             // of all records
    std::size_t value_bytes = 0;                // a null value counts 0
    std::size_t record_bytes_max = 0;           // the greatest Record::size
    std::int64_t max_timestamp = kNoTimestamp;  // from the records, whatever the header claims
    std::int64_t min_timestamp = INT64_MAX;     // of the records that have one
    bool lacks_key = false;                     // some record has a null key
    std::size_t head_bytes_max = 0;             // the greatest Record::head_bytes()
};

// Checks that `batch` is exactly one whole batch that a producer may send. Errors, with the code that Kafka gives:
//   kCorrupt          CORRUPT_MESSAGE    its length, its checksum or its compressed bytes are wrong
//   kInvalidArgument  INVALID_RECORD     it is intact, but breaks a rule
//   kTooLarge         MESSAGE_TOO_LARGE  it expands beyond the limit
Result<BatchSummary> check_batch(ByteView batch, Decompressor& decompressor, const BatchRules& rules = {});

}  // namespace millrace::kafka
