// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes the frames of topics, which stream clients send, their parts of a snapshot, and the requests of mirrors.
#include <algorithm>

#include "common/wire/partition_copies.h"
#include "segmentstore/state/topic_change.h"
#include "segmentstore/state/topic_snapshot.h"
#include "segmentstore/topics/pieces.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {
namespace {

using namespace container;

// The borders of the pieces must not matter.
void check_topic_scan(ByteView input) {
    const Bytes whole = own_copy(input);
    const std::size_t cut = input.empty() ? 0 : std::to_integer<std::size_t>(input.back()) % input.size();
    const std::vector pieces{own_copy(input.first(cut)), own_copy(input.subspan(cut))};
    const Result<ScannedFrames> one = scan_frames({&whole, 1});
    const Result<ScannedFrames> two = scan_frames(pieces);
    MR_CHECK(one.ok() == two.ok() && (!one || one->heads == two->heads));
    if (!one) check_refusal(one.error());

    const Result<ScannedFrames> large = scan_large_events({&whole, 1}, {});
    const Result<ScannedFrames> first = scan_large_events({pieces.data(), 1}, {});
    const Result<ScannedFrames> second = first ? scan_large_events({&pieces[1], 1}, first->unfinished) : first;
    MR_CHECK(large.ok() == second.ok() && (!large || large->unfinished == second->unfinished));
}

// Counts the frames as far as they are valid, and reads each record and index.
void check_topic_walk(ByteView input) {
    SegmentFrames frames;
    while (!input.empty()) {
        const Result<FrameHead> head =
            parse_frame(own_buffer(input.first(std::min(input.size(), kFrameHeadBytesMax))).view());
        if (!head) return check_refusal(head.error());
        if (head->stored_bytes > std::ssize(input) || !check_frame_at(frames.end, *head)) return;
        const ByteBuffer frame = own_buffer(input.first(static_cast<std::size_t>(head->stored_bytes)));
        input = input.subspan(frame.size());
        frames.advance(*head, 0);
        MR_CHECK(frames.marks.back().end == frames.end.stored);
        if (RecordFrame record; decode_record_frame(frame.view(), record)) {
            ByteBuffer again;
            encode_record_frame(record, again);
            MR_CHECK(again == frame);
        }
        if (head->type == TopicFrame::kEnd) {
            const BatchProducer& from = head->producer;
            ByteBuffer again;
            encode_end_frame({{from.id, from.epoch, head->transaction},
                              head->commits,
                              head->piece,
                              *head->offset,
                              head->stamp_ms,
                              head->begun_at,
                              std::max<std::int64_t>(head->reach() - head->stored_bytes, 0),
                              head->event_bytes},
                             again);
            MR_CHECK(again == frame);
        }
        if (head->type == TopicFrame::kPositions) {
            const auto listed = decode_positions_frame(frame.view(), {});
            if (!listed) return check_refusal(listed.error());
            ByteBuffer again;
            encode_positions_frame({}, EventPosition{head->event_bytes}, *listed, again);
            MR_CHECK(decode_positions_frame(again.view(), {}).value() == *listed);
        }
        if (head->type != TopicFrame::kIndex) continue;
        const auto parts = decode_index_frame(frame.view(), frames.marks.back());
        if (!parts) return check_refusal(parts.error());
        MR_CHECK(parts->back().end == frames.marks.back().index_begin());
    }
}

void check_topic_parts(ByteView input) {
    const Result<Partitions> partitions = Partitions::decode(own_buffer(input).view());
    if (partitions)
        MR_CHECK(std::ranges::equal(partitions->encode(), input));
    else
        check_refusal(partitions.error());

    SnapshotSegment row;
    row.length = 357;  // that of the segment in the corpus
    row.parts.push_back({kTopicRowPart, std::string{as_text(input)}});
    const auto frames = frames_of(row);
    if (!frames) return check_refusal(frames.error());
    DataCache cache{1 << 20};
    Segment segment{row.name, row.key, cache};
    segment.topic = std::make_shared<TopicSegment>(TopicSegment{{}, **frames});
    add_topic_part(segment, row);
    MR_CHECK(row.parts.front().bytes == as_text(input));
}

// The input is a frame's payload.
void check_topic_copy(ByteView input) {
    const auto same_bytes = [input](const auto& message) {
        if (!message) return;
        ByteBuffer again;
        wire::encode(*message, again);
        MR_CHECK(again.size() <= 8 + input.size());
    };
    const Result<wire::CopyBatches> request = wire::decode_copy_batches(own_buffer(input).view());
    same_bytes(request);
    same_bytes(wire::decode_batches_copied(own_buffer(input).view()));
    if (request) (void)topics::check_copied_batches(request->batches);
}

// Weaves the stored batches among the frames, whatever their records are.
void check_topic_weave(ByteView input) {
    std::vector<ByteView> batches;
    std::int64_t from = INT64_MAX;
    std::int64_t end = 0;
    for (Result<FrameHead> head; (head = parse_frame(input)) && head->stored_bytes <= std::ssize(input);) {
        const ByteView frame = input.first(static_cast<std::size_t>(head->stored_bytes));
        input = input.subspan(frame.size());
        if (head->type != TopicFrame::kBatch) continue;
        batches.push_back(frame.subspan(kBatchBeginsAt));
        from = std::min(from, head->offset->number());
        end = std::max(end, head->offset->number() + head->offsets);
    }
    kafka::Decompressor decompressor;
    ByteBuffer woven;
    if (batches.empty() || end - from > INT32_MAX || !topics::weave(batches, from, end, decompressor, woven)) return;
    MR_CHECK(kafka::check_batch(woven.view(), decompressor, {.stored = true}).ok());
}

}  // namespace

void topic_frames(ByteView input) {
    check_topic_copy(input);
    check_topic_weave(input);
    check_topic_scan(input);
    check_topic_walk(input);
    check_topic_parts(input);
}

}  // namespace millrace::fuzz
