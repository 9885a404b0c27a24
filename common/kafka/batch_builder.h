// SPDX-License-Identifier: Apache-2.0
//
// Writes batches of records (docs/protocol/kafka.md). Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "common/base/bytes.h"
#include "common/kafka/batch.h"

namespace millrace::kafka {

// Appends one header in the encoding of RecordHeaders::bytes.
void append_header(ByteBuffer& out, std::string_view key, std::optional<ByteView> value);

// Appends a control batch, which ends a transaction. `header` gives its offset and its producer.
void append_marker(ByteBuffer& out, BatchHeader header, bool commits, std::int64_t timestamp);

// No producer gets this id.
inline constexpr std::int64_t kGapProducer = 0;
// Appends a commit of nothing, which moves a consumer to `end` over offsets without records. Some clients repeat, fail
// or stall after a batch without records, but all pass a marker.
void append_gap_marker(ByteBuffer& out, std::int64_t end);
inline bool is_gap_marker(const BatchHeader& header) {
    return header.control && header.producer_id == kGapProducer && header.max_timestamp == kNoTimestamp;
}

// Appends one batch to a buffer, which nothing else may change until finish(). No record may point into that buffer.
class BatchBuilder {
public:
    // `header` gives the base offset, the compression, the flags and the producer. Its last offset delta stays if no
    // record goes beyond it, so a cleaned batch keeps its range. The records give the count and the timestamps, except
    // the base timestamp with `delete_horizon` and the greatest one with `log_append_time`.
    explicit BatchBuilder(ByteBuffer& out, const BatchHeader& header = {});

    // Keeps the record's offset delta. REQUIRES: it is above that of the record before.
    void add(const Record& record);
    // Gives the record the next offset delta.
    void append(std::int64_t timestamp, std::optional<ByteView> key, std::optional<ByteView> value,
                RecordHeaders headers = {});

    std::int32_t count() const { return header_.count; }
    // The size of the batch so far, before compression.
    std::size_t size() const { return out_.size() - begin_; }

    // Compresses the records and writes the header. A batch without records is never compressed.
    // REQUIRES: a record, or a last offset delta in the given header; less than 2 GiB.
    void finish();

private:
    ByteBuffer& out_;
    std::size_t begin_;
    BatchHeader header_;
    std::int32_t last_delta_ = -1;
};

}  // namespace millrace::kafka
