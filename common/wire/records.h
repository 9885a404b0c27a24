// SPDX-License-Identifier: Apache-2.0
//
// The request ReadRecords, and the frames of records that travel in appends and replies (docs/protocol/wire.md,
// "Records"). Values and pure functions; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/messages/reads.h"
#include "common/wire/record_filter.h"

namespace millrace::wire {

// The form in which a read gets the contents of a topic's segment. Other segments ignore it.
// kSparse is like kRecords, but the reader is between two records, and takes a reply with gaps.
// kStrict is like kSparse, but deleted records are a truncation even if kept ones precede them.
enum class ReadForm : std::uint8_t { kEvents, kRecords, kSparse, kStrict };
constexpr bool takes_gaps(ReadForm form) { return form >= ReadForm::kSparse; }

// The suffix of a ReadSegment frame that asks for this form. Only a reader between two records may send a filter.
Bytes read_suffix(ReadForm form, const RecordFilter* filter = nullptr);
// `payload` is that of a ReadSegment frame, and may be malformed.
ReadForm form_of_read(ByteView payload);
std::optional<RecordFilter> filter_of_read(ByteView payload);

inline constexpr std::int32_t kRecordType = 1;
// Type, length, version, timestamp, the lengths of key and value, and the number of headers.
inline constexpr std::size_t kRecordFixedBytes = 4 + 4 + 1 + 8 + 4 + 4 + 4;
// The two lengths of a header.
inline constexpr std::size_t kHeaderFixedBytes = 8;
// A store takes no larger frame.
inline constexpr std::size_t kMaxRecordFrameBytes = 8 + 8 * 1024 * 1024;

using NullableText = std::optional<std::string_view>;

struct RecordHeaderView {
    std::string_view name;
    NullableText value;
};

// The part of a record's frame that precedes the value. The views point into the frame.
struct RecordHead {
    std::size_t size = 0;
    std::int64_t timestamp_ms = -1;
    NullableText key{};
    std::optional<std::size_t> value_bytes{};
    std::size_t headers = 0;
    ByteView header_bytes{};  // take_record_header() consumes them
};

// REQUIRES: `frame` has at least four bytes.
inline bool is_record(ByteView frame) {
    constexpr std::byte kZero{0};
    return frame[3] == std::byte{kRecordType} && frame[2] == kZero && frame[1] == kZero && frame[0] == kZero;
}
// `frame` has the whole head, and any part of what follows. Errors: kCorrupt, kUnsupported (a newer version).
Result<RecordHead> parse_record_head(ByteView frame);
// REQUIRES: `rest` is a tail of RecordHead::header_bytes that is not empty.
RecordHeaderView take_record_header(ByteView& rest);

// A sparse reply has only whole records and gaps, and begins with a gap. A gap stands for positions without a record.
inline constexpr std::size_t kGapFrameBytes = 16;
void put_gap(std::int64_t positions, ByteBuffer& out);
inline bool is_gap(ByteView frame) { return frame.size() >= kGapFrameBytes && as_text(frame.first(4)) == "MRGP"; }
// REQUIRES: is_gap().
std::int64_t gap_positions(ByteView frame);

struct SparseRun {
    std::size_t bytes = 0;       // of the reply up to the end of its last wanted record, or 0
    std::int64_t positions = 0;  // that the reader passes, also behind that record; above 0
};
// Checks a sparse reply, and finds its records within `positions_max`, which is above 0. Errors: kCorrupt,
// kUnsupported.
Result<SparseRun> measure_sparse(ByteView reply, std::int64_t positions_max);

// Appends a head to `out`. It is complete after finish(), and the caller then appends the value.
class RecordHeadWriter {
public:
    RecordHeadWriter(ByteBuffer& out, std::int64_t timestamp_ms, NullableText key);
    void add(const RecordHeaderView& header);
    // REQUIRES: the frame has less than 2 GiB.
    void finish(std::optional<std::size_t> value_bytes);

private:
    ByteBuffer& out_;
    const std::size_t begin_;
    std::uint32_t headers_ = 0;
};

}  // namespace millrace::wire
