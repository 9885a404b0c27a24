// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes the frames of topics, which stream clients send, and their parts of a snapshot.
#include <algorithm>

#include "segmentstore/state/topic_change.h"
#include "segmentstore/state/topic_snapshot.h"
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
    row.length = 309;  // that of the segment in the corpus
    row.parts.push_back({kTopicRowPart, std::string{as_text(input)}});
    const auto frames = frames_of(row);
    if (!frames) return check_refusal(frames.error());
    DataCache cache{1 << 20};
    Segment segment{row.name, row.key, cache};
    segment.topic = std::make_shared<TopicSegment>(TopicSegment{{}, **frames});
    add_topic_part(segment, row);
    MR_CHECK(row.parts.front().bytes == as_text(input));
}

}  // namespace

void topic_frames(ByteView input) {
    check_topic_scan(input);
    check_topic_walk(input);
    check_topic_parts(input);
}

}  // namespace millrace::fuzz
