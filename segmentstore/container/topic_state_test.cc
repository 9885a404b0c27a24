// SPDX-License-Identifier: Apache-2.0
//
// Tests the pure state of topics: frames, the index, and producers.
#include <gtest/gtest.h>

#include <algorithm>

#include "common/runtime/random.h"
#include "common/sim/world.h"
#include "segmentstore/container/testing/topic_frames.h"
#include "segmentstore/state/topic_change.h"
#include "segmentstore/state/topic_snapshot.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::container {
namespace {

constexpr std::int64_t kHourMs = 3'600'000;

// A segment in memory, which gets its index frames as in a container.
struct HeldSegment {
    explicit HeldSegment(TopicRole role = TopicRole::kPartition)
        : frames{SegmentFrames::created(
              test_segment(), {role, test_spec(), {.stamp_ms = role == TopicRole::kPartition ? 0 : kNoTimestamp}})} {}

    void add(const ByteBuffer& frame) {
        const FrameHead head = parse_frame(frame.view()).value();
        ASSERT_TRUE(check_frame_at(frames.end, head).ok());
        frames.advance(head, now_ms);
        bytes.append(frame.view());
        fold(false);
    }
    void fold(bool closing) {
        if (const ByteBuffer index = frames.due_index(closing); !index.empty()) add(index);
        most_marks = std::max(most_marks, frames.marks.size());
    }
    void stamp(std::int64_t time_ms, std::int64_t gap = 0) {
        ByteBuffer frame;
        encode_stamp_frame(frames.end.offset + gap, time_ms, frame);
        add(frame);
    }
    void merge(const HeldSegment& source, std::int64_t time_ms) {
        stamp(time_ms);
        frames.adopt(source.frames, now_ms);
        bytes.append(source.bytes.view());
        fold(false);
    }
    // Each frame gets a mark of its own, with a time that rises only on the whole.
    void grow(std::size_t count, Random& random) {
        for (; count > 0; --count) {
            now_ms += kHourMs;
            const auto time_ms = static_cast<std::int64_t>(++id * 10 + random.between(0, 500));
            const bool has_offsets = frames.role == TopicRole::kPartition;
            const std::uint64_t kind = random.between(0, 3);
            if (kind == 0 && has_offsets) {
                add(TestBatch{id, 3, time_ms}.frame(frames.end.offset.number() + (random.one_in(9) ? 5 : 0)));
            } else if (kind == 1) {
                add(test_record(id, time_ms));
            } else {
                if (has_offsets) stamp(time_ms, random.one_in(9) ? 5 : 0);
                add(test_event(id));
            }
        }
    }

    ByteView between(StoredPosition begin, StoredPosition end) const {
        return bytes.view().subspan(static_cast<std::size_t>(begin.number()), static_cast<std::size_t>(end - begin));
    }
    FrameList list() const {
        return list_frames(between(frames.start.frame.stored, frames.end.stored), frames.start.frame);
    }
    // Returns the frames of the next span, and counts the index frames on the way.
    FrameList next_span(MarkSearch& search, std::size_t& reads) const {
        for (; !search.done() && search.mark().has_index(); ++reads) {
            EXPECT_GE(search.mark().index_begin(), frames.start.frame.stored);
            if (!search.descend(between(search.mark().index_begin(), search.mark().end))) return {};
        }
        return search.done() ? FrameList{}
                             : list_frames(between(search.from().stored, search.mark().end), search.from());
    }
    // Counts the searches for every `step`th frame that go wrong, or read more than `reads_max` index frames.
    std::size_t wrong_searches(std::size_t step, std::size_t reads_max) const {
        const std::vector<Listed> all = list().frames;
        std::size_t wrong = 0;
        for (std::size_t i = 0; i < all.size(); i += step) {
            const Listed& one = all[i];
            for (MarkSearch search :
                 {frames.search(EventPosition{one.event}),
                  frames.search(EventPosition{one.event + one.event_bytes - 1}),
                  frames.search(RecordOffset{one.offset}), frames.search(RecordOffset{one.offset + one.records - 1})}) {
                std::size_t reads = 0;
                const std::vector<Listed> span = next_span(search, reads).frames;
                if (std::ranges::count(span, one) != 1 || span.size() > 4 || reads > reads_max) ++wrong;
            }
            const auto is_late = [&one](const Listed& other) { return other.time_ms >= one.time_ms; };
            std::optional<Listed> found;
            std::size_t reads = 0;
            for (MarkSearch search = frames.search_time(one.time_ms); !search.done() && !found;) {
                const std::vector<Listed> span = next_span(search, reads).frames;
                if (const auto first = std::ranges::find_if(span, is_late); first != span.end()) found = *first;
                if (!search.done()) search.skip();
            }
            if (found != *std::ranges::find_if(all, is_late) || reads > 2 * reads_max) ++wrong;
        }
        return wrong;
    }
    std::string check() const {
        const Result<void> checked =
            sim::World{1}.run([this] { return check_frames(frames, reader_of_bytes(bytes.view())); });
        return checked ? "" : checked.error().detail();
    }

    SegmentFrames frames;
    ByteBuffer bytes;
    std::int64_t now_ms = 0;
    std::uint32_t id = 0;
    std::size_t most_marks = 0;
};

HeldSegment segment_with_transactions(std::uint64_t seed) {
    SeededRandom random{seed};
    HeldSegment segment;
    for (int round = 0; round < 6; ++round) {
        segment.grow(random.between(0, 100), random);
        HeldSegment transaction{TopicRole::kTransaction};
        transaction.id = segment.id;
        transaction.grow(random.between(1, round == 3 ? 1500 : 100), random);
        if (random.one_in(2)) transaction.fold(true);
        segment.id = transaction.id;
        segment.now_ms += kHourMs;
        segment.merge(transaction, segment.id * 10 + 1000);
    }
    return segment;
}

TEST(TopicFrames, GiveTheSameHeadsWhereverThePiecesEnd) {
    ByteBuffer bytes = test_event(1, 20);
    bytes.append(test_record(2, 77, 200).view());
    bytes.append(TestBatch{3, 4, 88}.frame(9).view());
    bytes.append(test_event(4).view());
    const Bytes whole{std::move(bytes)};
    const std::vector<FrameHead> heads = scan_frames({&whole, 1}).value().heads;
    ASSERT_EQ(heads.size(), 3u);
    EXPECT_EQ(static_cast<FrameSum>(heads[0]), (FrameSum{32 + 248, 32 + 212, 2, 77, true}));
    EXPECT_EQ(static_cast<FrameSum>(heads[1]), (FrameSum{81, 4000, 4, 88, false}));
    std::size_t accepted = 0;
    for (std::size_t cut = 0; cut <= whole.size(); ++cut) {
        const std::vector pieces{whole.slice(0, cut), Bytes{}, whole.slice(cut)};
        EXPECT_EQ(scan_frames(pieces).value().heads, heads) << cut;
        if (scan_frames({pieces.data(), 1})) ++accepted;
    }
    EXPECT_EQ(accepted, 5u) << "only the borders of frames";
}

TEST(TopicFrames, KeepNullApartFromEmpty) {
    for (const std::optional<ByteView> none : {std::optional<ByteView>{}, std::optional{ByteView{}}}) {
        ByteBuffer frame;
        encode_record_frame({5, none, none, {{ByteView{}, none}}}, frame);
        RecordFrame record;
        ASSERT_TRUE(decode_record_frame(frame.view(), record).ok());
        for (const auto& field : {record.key, record.value, record.headers.at(0).value})
            EXPECT_EQ(field.has_value(), none.has_value());
        EXPECT_EQ(parse_frame(frame.view())->event_bytes, 8);
    }
}

TEST(TopicFrames, LeaveUnknownTypesAndVersionsToANewerProgram) {
    ByteBuffer later_record = test_record(1, 0);
    later_record[8] = std::byte{2};
    for (const ByteBuffer& frame :
         {from_hex("00000007 00000000"), later_record, TestBatch{.attributes = 0x20}.frame(0)})
        EXPECT_TRUE(parse_frame(frame.view()).error().is(ErrorCode::kUnsupported));
}

TEST(TopicFrames, CountLargeEventsInAppendsOfAnySize) {
    ByteBuffer bytes;
    for (const std::size_t padding : {0u, 30u, 5u}) bytes.append(test_event(1, padding).view());
    const Bytes whole{std::move(bytes)};
    for (std::size_t step = 1; step <= whole.size(); ++step) {
        SegmentFrames frames{.role = TopicRole::kLargeEvent};
        for (std::size_t at = 0; at < whole.size(); at += step) {
            const Bytes piece = whole.slice(at, std::min(step, whole.size() - at));
            const ScannedFrames scanned = scan_large_events({&piece, 1}, frames.unfinished).value();
            for (const FrameHead& head : scanned.heads) frames.advance(head, static_cast<std::int64_t>(at) * kHourMs);
            frames.unfinished = scanned.unfinished;
        }
        EXPECT_EQ(frames.end, (TopicPlace{StoredPosition{71}, EventPosition{71}, RecordOffset{3}}));
        EXPECT_EQ(frames.unfinished, UnfinishedEvent{});
        EXPECT_EQ(frames.marks.size(), 1u);
    }
}

TEST(TopicIndex, FindsEachFrameThroughFourLevels) {
    SeededRandom random{1};
    HeldSegment segment;
    segment.grow(32 * 32 * 32 + 2000, random);
    EXPECT_EQ(segment.frames.marks.front().level, 3);
    EXPECT_LE(segment.most_marks, 3 * 31u);
    EXPECT_EQ(segment.wrong_searches(499, 3), 0u);
    segment.fold(true);
    EXPECT_EQ(segment.frames.marks.size(), 1u);
    EXPECT_EQ(segment.wrong_searches(1999, 4), 0u);
}

TEST(TopicIndex, HasAtMost248MarksAfterTenYearsAt100MegabytesASecond) {
    // Each step adds a mark of the given level, as if all that lies below it had been appended.
    SegmentFrames frames;
    std::int64_t bytes = SegmentFrames::kSpanBytes << (5 * 7);
    for (std::uint8_t level = 8; level-- > 0; bytes /= 32) {
        for (int count = 0; count < 31; ++count) {
            frames.marks.push_back({frames.end, frames.end.stored + bytes, 0, false, level, level > 0 ? 1529u : 0u});
            frames.end.stored = frames.marks.back().end;
        }
        EXPECT_TRUE(frames.due_index(false).empty());
    }
    EXPECT_EQ(frames.marks.size(), 248u);
    EXPECT_GT(frames.end.stored.number(), std::int64_t{100'000'000} * 3600 * 24 * 3653);
    frames.advance(parse_frame(test_event(1).view()).value(), 0);
    for (ByteBuffer index; !(index = frames.due_index(false)).empty();)
        frames.advance(parse_frame(index.view()).value(), 0);
    ASSERT_EQ(frames.marks.size(), 1u);
    EXPECT_EQ(frames.marks[0].level, 8);
}

TEST(TopicIndex, StaysValidInMergesAndTruncations) {
    for (std::uint64_t seed = 1; seed <= 3; ++seed) {
        HeldSegment segment = segment_with_transactions(seed);
        for (std::uint64_t round = 1; round <= 4; ++round) {
            EXPECT_EQ(segment.check(), "");
            EXPECT_EQ(segment.wrong_searches(17, 5), 0u);
            const FrameList all = segment.list();
            const TopicCut cut = TopicCut::at(round == 4 ? all.end : all.places[all.places.size() / 2]);
            ASSERT_TRUE(segment.frames.may_cut(cut));
            segment.frames.truncate({round, cut});
        }
        EXPECT_TRUE(segment.frames.marks.empty());
    }
    const sim::ScopedMutant mutant{"topics.merged_events_have_no_time"};
    const HeldSegment segment = segment_with_transactions(1);
    EXPECT_GT(segment.wrong_searches(17, 5), 0u);
    EXPECT_NE(segment.check(), "");
}

TEST(TopicIndex, VerificationNoticesEachWrongNumberOfAMark) {
    SeededRandom random{1};
    HeldSegment intact;
    intact.grow(70, random);
    ASSERT_EQ(intact.check(), "");
    const std::vector<std::function<void(SegmentFrames&)>> faults{
        [](SegmentFrames& frames) { frames.marks[1].begin.offset = frames.marks[1].begin.offset + 1; },
        [](SegmentFrames& frames) { frames.marks[3].begin.event = frames.marks[3].begin.event + 1; },
        [](SegmentFrames& frames) { ++frames.marks[3].begin.stamp_ms; },
        [](SegmentFrames& frames) { --frames.marks[0].greatest_ms; },
        [](SegmentFrames& frames) { --frames.marks[0].index_bytes; },
        [](SegmentFrames& frames) { frames.end.offset = frames.end.offset + 1; }};
    for (const auto& fault : faults) {
        HeldSegment damaged = intact;
        fault(damaged.frames);
        EXPECT_NE(damaged.check(), "");
    }
}

// Returns how many of the frames that lie wholly in the range are lost, or -1 if the result is wrong.
std::int64_t lost_by_recount(const HeldSegment& whole, StoredPosition begin, StoredPosition end, Random& random) {
    HeldSegment kept = whole;
    kept.frames =
        sim::World{1}
            .run([&] {
                return keep_frames(whole.frames, begin, end, reader_of_bytes(whole.between(begin, end), begin));
            })
            .value();
    const FrameList all = whole.list();
    const FrameList left = kept.list();
    std::int64_t intact = 0;
    for (std::size_t i = 0; i + 1 < all.places.size(); ++i)
        intact += all.places[i].stored >= begin && all.places[i + 1].stored <= end ? 1 : 0;
    if (!left.frames.empty() && (kept.frames.start.frame.stored < begin || kept.frames.end.stored > end)) return -1;
    if (left.end != kept.frames.end || std::ranges::search(all.frames, left.frames).size() != left.frames.size())
        return -1;
    kept.bytes.resize(static_cast<std::size_t>(kept.frames.end.stored.number()));
    kept.grow(70, random);
    SnapshotSegment row{.key = SegmentKey{1},
                        .name = test_segment(),
                        .policy = {},
                        .length = kept.frames.end.stored.number(),
                        .start_offset = kept.frames.start.frame.stored.number(),
                        .newest = {},
                        .attributes = {},
                        .extents = {}};
    DataCache cache{1 << 20};
    Segment segment{row.name, row.key, cache};
    segment.topic = std::make_shared<TopicSegment>(TopicSegment{{}, kept.frames});
    add_topic_part(segment, row);
    EXPECT_TRUE(frames_of(row).value() == kept.frames);
    return kept.check().empty() ? std::max<std::int64_t>(intact - std::ssize(left.frames), 0) : -1;
}

TEST(TopicRecount, KeepsEveryWholeFrameBeforeALostTail) {
    SeededRandom random{2};
    const HeldSegment whole = segment_with_transactions(2);
    const auto any_position = [&] {
        return StoredPosition{static_cast<std::int64_t>(random.between(0, whole.bytes.size()))};
    };
    for (int round = 0; round < 12; ++round) EXPECT_EQ(lost_by_recount(whole, {}, any_position(), random), 0);
    const sim::ScopedMutant mutant{"recover.topic_ends_after_one_frame"};
    EXPECT_NE(lost_by_recount(whole, {}, whole.frames.marks.front().end + -1, random), 0);
}

TEST(TopicRecount, BeginsAtTheFirstMarkAfterALostHead) {
    SeededRandom random{3};
    const HeldSegment whole = segment_with_transactions(3);
    for (int round = 0; round < 12; ++round) {
        const StoredPosition begin{static_cast<std::int64_t>(random.between(1, whole.bytes.size()))};
        const std::int64_t lost = lost_by_recount(whole, begin, whole.frames.end.stored, random);
        EXPECT_TRUE(lost >= 0 && lost <= 2) << lost;
        const auto more =
            static_cast<std::int64_t>(random.between(0, static_cast<std::uint64_t>(whole.frames.end.stored - begin)));
        EXPECT_GE(lost_by_recount(whole, begin, begin + more, random), 0);
    }
}

class TopicProducers : public ::testing::Test {
protected:
    TopicProducers() { reset(); }

    void reset() {
        partitions = {};
        for (std::int32_t number = 0; number < 2; ++number)
            apply(number,
                  {.type = OperationType::kCreateSegment, .creation = {TopicRole::kPartition, test_spec(number)}});
    }
    void apply(std::int32_t number, const TopicChange& change) {
        const auto at = static_cast<std::size_t>(number);
        apply_topic_change(change, now_ms, {SegmentKey{at + 1}, names.at(at), frames.at(at)}, partitions);
    }
    const Partition& partition(std::int32_t number = 0) const {
        return *partitions.find(names.at(static_cast<std::size_t>(number)));
    }
    SequenceCheck offer(BatchProducer producer, std::int32_t records = 1, std::int32_t number = 0) {
        FrameHead head{{100, 100, records}, TopicFrame::kBatch, records, partition(number).end, kNoTimestamp, producer};
        const auto [check, offset] = partition(number).check(head);
        first = offset.number();
        if (check == SequenceCheck::kNext) apply(number, {.type = OperationType::kAppend, .frames = {{head}, {}}});
        return check;
    }
    void pass_hours(int hours) {
        for (; hours > 0; --hours) {
            now_ms += kHourMs;
            offer({}, 1, 1);
        }
    }

    const std::array<std::string, 2> names{test_segment(0), test_segment(1)};
    std::array<SegmentFrames, 2> frames;
    Partitions partitions;
    std::int64_t now_ms = 0;
    std::int64_t first = -1;
};

TEST_F(TopicProducers, RecogniseTheLastFiveBatchesOfAnEpoch) {
    using enum SequenceCheck;
    for (std::int32_t sequence = 0; sequence < 12; sequence += 2) EXPECT_EQ(offer({1, 3, sequence}, 2), kNext);
    for (std::int32_t sequence = 2; sequence < 12; sequence += 2) {
        EXPECT_EQ(offer({1, 3, sequence}, 2), kDuplicate);
        EXPECT_EQ(first, sequence);
    }
    EXPECT_EQ(offer({1, 3, 0}, 2), kOutOfOrder);
    EXPECT_EQ(offer({1, 3, 10}, 3), kOutOfOrder);
    EXPECT_EQ(offer({1, 3, 13}), kOutOfOrder);
    EXPECT_EQ(offer({1, 2, 12}), kOldEpoch);
    EXPECT_EQ(offer({1, 4, 12}), kOutOfOrder);
    EXPECT_EQ(offer({1, 4, 0}, 2), kNext);
    EXPECT_EQ(offer({1, 4, 10}, 2), kOutOfOrder) << "the batches of the old epoch are forgotten";
    EXPECT_EQ(offer({1, 3, 10}, 2), kOldEpoch);
    EXPECT_EQ(offer({1, 3, 0}, 1, 1), kNext) << "each partition has its own";
}

TEST_F(TopicProducers, WrapTheirSequenceNumbers) {
    const auto wraps = [this] {
        reset();
        offer({1, 0, 0}, INT32_MAX);
        offer({1, 0, INT32_MAX}, 3);
        return offer({1, 0, 2}) == SequenceCheck::kNext;
    };
    EXPECT_TRUE(wraps());
    const sim::ScopedMutant mutant{"topics.sequences_do_not_wrap"};
    EXPECT_FALSE(wraps());
}

TEST_F(TopicProducers, BeginAtZeroAlsoAfterTheyAreForgotten) {
    EXPECT_EQ(offer({5, 0, 1}), SequenceCheck::kUnknownProducer);
    EXPECT_EQ(offer({5, 0, 0}), SequenceCheck::kNext);
    pass_hours(23);
    EXPECT_EQ(offer({5, 0, 0}), SequenceCheck::kDuplicate);
    pass_hours(1);
    EXPECT_EQ(partitions.producers(), 0u) << "an idle partition forgets too";
    EXPECT_EQ(offer({6, 0, 9}), SequenceCheck::kUnknownProducer);
    EXPECT_EQ(offer({5, 0, 2}), SequenceCheck::kUnknownProducer) << "batch 1 may have been refused";
    const sim::ScopedMutant mutant{"topics.any_first_sequence"};
    EXPECT_EQ(offer({6, 0, 9}), SequenceCheck::kNext);
}

TEST_F(TopicProducers, SurviveAClockThatJumps) {
    const auto survives = [this] {
        reset();
        offer({1, 0, 0});
        for (const std::int64_t years : {10, -20, 10}) {
            now_ms += years * 365 * 24 * kHourMs;
            offer({});
        }
        return offer({1, 0, 0}) == SequenceCheck::kDuplicate;
    };
    EXPECT_TRUE(survives());
    pass_hours(24);
    EXPECT_EQ(partitions.producers(), 0u);
    const sim::ScopedMutant mutant{"topics.producers_age_by_wall_clock"};
    EXPECT_FALSE(survives());
}

TEST_F(TopicProducers, AFloodEvictsTheOldestOfItsOwnPartition) {
    offer({0, 0, 0}, 1, 1);
    const std::int64_t flood = Partitions::kProducersMax + 9;
    for (std::int64_t id = 1; id <= flood; ++id) offer({id, 0, 0});
    EXPECT_EQ(partitions.producers(), Partitions::kProducersMax);
    EXPECT_FALSE(partition().producers.contains(10));
    EXPECT_EQ(offer({11, 0, 0}), SequenceCheck::kDuplicate);
    EXPECT_EQ(offer({0, 0, 0}, 1, 1), SequenceCheck::kDuplicate);
    EXPECT_LT(partitions.encode().size(), 36 * Partitions::kProducersMax);
}

}  // namespace
}  // namespace millrace::container
