// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/pieces.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/binary.h"
#include "common/kafka/batch_builder.h"
#include "common/model/routing_hash.h"
#include "common/runtime/mutant.h"

namespace millrace::topics {

namespace {

// A smaller piece gains next to nothing from lz4.
constexpr std::size_t kCompressedPieceBytesMin = 256;

struct PieceDraft {
    ByteBuffer bytes;
    std::optional<kafka::BatchBuilder> builder;
    std::int64_t event_bytes = 0;
};

// Keeps the piece as it is unless lz4 makes it smaller.
void compress_piece(ByteBuffer& piece) {
    if (piece.size() < kCompressedPieceBytesMin) return;
    ByteBuffer packed;
    packed.resize(kafka::kBatchHeaderBytes);
    kafka::compress(kafka::Compression::kLz4, piece.view().subspan(kafka::kBatchHeaderBytes), packed);
    if (packed.size() >= piece.size()) return;
    kafka::BatchHeader header = kafka::read_batch_header(piece.view()).value();
    header.compression = kafka::Compression::kLz4;
    kafka::write_batch_header(header, packed.view().subspan(kafka::kBatchHeaderBytes), packed.mutable_view());
    piece = std::move(packed);
}

// One of the batches that weave() joins.
struct Thread {
    kafka::RecordWalk walk;
    kafka::Record record{};

    std::int64_t offset() const { return walk.header().base_offset + record.offset_delta; }
};

}  // namespace

Result<void> divide(container::CheckedBatch& batch, std::shared_ptr<const container::Layout> layout,
                    double keyless_position, kafka::Decompressor& decompressor) {
    batch.layout = nullptr;
    batch.pieces.clear();
    MR_TRY(kafka::RecordWalk walk, kafka::RecordWalk::open(batch.bytes.view(), decompressor));
    kafka::BatchHeader header = walk.header();
    const bool compresses = std::exchange(header.compression, kafka::Compression::kNone) != kafka::Compression::kNone;
    if (!MR_MUTANT("topics.piece_ends_with_its_batch")) header.last_offset_delta = -1;
    std::vector<PieceDraft> drafts(layout->segments().size());
    const std::size_t expected_bytes = kafka::kBatchHeaderBytes + walk.remaining_bytes() / drafts.size() * 3 / 2;
    const std::size_t keyless = layout->segment_of(keyless_position);
    std::size_t last = keyless;
    std::size_t used = 0;
    for (kafka::Record record; walk.next(record);) {
        last = record.key ? layout->segment_of(record_key_position(*record.key)) : keyless;
        PieceDraft& draft = drafts[last];
        if (!draft.builder) {
            draft.bytes.reserve(expected_bytes);
            draft.builder.emplace(draft.bytes, header);
            ++used;
        }
        draft.builder->add(record);
        draft.event_bytes +=
            static_cast<std::int64_t>(container::kFramePrefixBytes + record.value.value_or(ByteView{}).size());
    }
    MR_TRY_VOID(walk.status());
    batch.layout = std::move(layout);
    if (used <= 1) {
        batch.pieces.push_back({last, batch.bytes, batch.event_bytes});
        return ok();
    }
    batch.pieces.reserve(used);
    for (std::size_t step = 0; step < drafts.size(); ++step) {
        const std::size_t segment = (last + step) % drafts.size();
        PieceDraft& draft = drafts[segment];
        if (!draft.builder) continue;
        draft.builder->finish();
        if (compresses) compress_piece(draft.bytes);
        batch.pieces.push_back({segment, Bytes{std::move(draft.bytes)}, draft.event_bytes});
    }
    return ok();
}

Result<void> weave(std::span<const ByteView> batches, std::int64_t from, std::int64_t end,
                   kafka::Decompressor& decompressor, ByteBuffer& out) {
    std::vector<ByteBuffer> expanded(batches.size());
    std::vector<Thread> threads;
    threads.reserve(batches.size());
    std::size_t bytes = kafka::kBatchHeaderBytes;
    for (const ByteView batch : batches) {
        MR_TRY(const kafka::BatchHeader header, kafka::read_batch_header(batch));
        MR_TRY(ByteView records, decompressor.expand(header.compression, batch.subspan(kafka::kBatchHeaderBytes)));
        if (header.compression != kafka::Compression::kNone) {
            expanded[threads.size()].append(records);
            records = expanded[threads.size()].view();
        }
        bytes += records.size();
        threads.push_back({{header, records}});
    }

    kafka::BatchHeader header = threads.front().walk.header();
    if (header.base_sequence >= 0)
        header.base_sequence =
            static_cast<std::int32_t>((header.base_sequence + from - header.base_offset) & INT32_MAX);
    header.base_offset = from;
    header.last_offset_delta = 0;  // it ends with its last record, so that a gap behind it gets a marker
    header.compression = kafka::Compression::kNone;
    out.reserve(out.size() + bytes);
    kafka::BatchBuilder builder{out, header};

    using Next = std::pair<std::int64_t, Thread*>;
    std::vector<Next> heap;
    const auto advance = [&heap, end](Thread& thread) {
        if (!thread.walk.next(thread.record) || thread.offset() >= end) return;
        heap.emplace_back(thread.offset(), &thread);
        std::ranges::push_heap(heap, std::greater{}, &Next::first);
    };
    for (Thread& thread : threads) advance(thread);
    for (std::int64_t previous = -1; !heap.empty();) {
        std::ranges::pop_heap(heap, std::greater{}, &Next::first);
        const auto [offset, thread] = heap.back();
        heap.pop_back();
        if (std::exchange(previous, offset) == offset)
            return Error{ErrorCode::kCorrupt, "two pieces have a record at offset " + std::to_string(offset)};
        if (offset >= from) {
            thread->record.offset_delta = static_cast<std::int32_t>(offset - from);
            builder.add(thread->record);
        }
        advance(*thread);
    }
    for (const Thread& thread : threads) MR_TRY_VOID(thread.walk.status());
    builder.finish();
    return ok();
}

Result<std::vector<container::CheckedBatch>> check_copied_batches(const Bytes& batches) {
    constexpr std::size_t kAllExpandedBytesMax = 4 * kafka::kExpandedBytesMax;
    std::vector<container::CheckedBatch> checked;
    kafka::Decompressor decompressor;
    std::size_t expanded_bytes = 0;
    for (Bytes rest = batches; !rest.empty();) {
        MR_TRY(const kafka::BatchHeader header, kafka::read_batch_header(rest.view()));
        const Bytes batch = rest.slice(0, std::min(header.size, rest.size()));
        MR_TRY(const kafka::BatchSummary summary, kafka::check_batch(batch.view(), decompressor, {.stored = true}));
        expanded_bytes += summary.expanded_bytes;
        if (summary.record_bytes_max > container::kRecordPayloadBytesMax || expanded_bytes > kAllExpandedBytesMax)
            return Error{ErrorCode::kTooLarge,
                         "a record may have at most 8 MiB, and the records of one request 64 MiB"};
        if (header.count == 0 || header.max_timestamp != summary.max_timestamp)
            return Error{ErrorCode::kInvalidArgument, "a copied batch needs a record, and its true greatest timestamp"};
        checked.push_back({batch, std::int64_t{header.count} * 8 + static_cast<std::int64_t>(summary.value_bytes)});
        rest = rest.slice(batch.size());
    }
    return checked;
}

void append_control_batch(const container::FrameHead& end, ByteBuffer& out) {
    kafka::append_marker(
        out,
        {.base_offset = end.offset->number(), .producer_id = end.producer.id, .producer_epoch = end.producer.epoch},
        end.commits, end.stamp_ms);
}

}  // namespace millrace::topics
