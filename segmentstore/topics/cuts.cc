// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/cuts.h"

#include <type_traits>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/topics/partition_view.h"
#include "segmentstore/topics/records.h"
#include "segmentstore/topics/transactions.h"

namespace millrace::topics {

namespace {

constexpr std::size_t kCutAhead = 64 * 1024;

bool is_before(const TopicCut& cut, EventPosition goal) { return cut.event < goal; }
bool is_before(const TopicCut& cut, RecordOffset goal) { return cut.offset < goal; }

// Moves `cut` behind each of the batch's records that lies before the goal.
template <class Number>
Task<Result<void>> pass_records(StoredFrames& frames, TopicPlace place, FrameHead batch, Number goal, TopicCut& cut) {
    const auto pass = [&](RecordOffset offset, const kafka::Record& record) {
        if (!is_before({place, cut.event, offset}, goal)) return false;
        const std::size_t bytes = container::kFramePrefixBytes + record.value.value_or(ByteView{}).size();
        cut.event = cut.event + static_cast<std::int64_t>(bytes);
        cut.offset = std::max(cut.offset, offset + (MR_MUTANT("topics.cut_keeps_last_record") ? 0 : 1));
        return true;
    };
    kafka::Decompressor decompressor;
    RecordReader records{decompressor};
    while (!records.each(frames, place, batch, pass)) MR_CO_TRY_VOID(co_await frames.load());
    co_return ok();
}

// The cut follows the last truncated record at once. A later stamp may have the offset of a record in another segment.
Task<Result<TopicCut>> cut_in(StoredFrames& frames, EventPosition goal) {
    Result<TopicPlace> found = co_await find_place(frames, goal + (MR_MUTANT("topics.cut_passes_stamp") ? 0 : -1));
    // The last truncated record may be the last one of a damaged extent.
    if (!found && found.error().is(ErrorCode::kCorrupt)) found = co_await find_place(frames, goal);
    MR_CO_TRY(const TopicPlace place, std::move(found));
    TopicCut cut = TopicCut::at(place);
    if (frames.is_end(place) || place.event >= goal) co_return cut;
    FrameHead head;
    while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
    const TopicPlace after = container::place_after(place, head);
    if (after.event <= goal || head.type < TopicFrame::kBatch || frames.loss_at(place) != nullptr)
        co_return TopicCut::at(after);
    if (head.type == TopicFrame::kBatch) {
        MR_CO_TRY_VOID(co_await pass_records(frames, place, head, goal, cut));
    } else {
        CommitWalk walk{frames, place, head};
        while (!walk.seek(goal - place.event - 1)) MR_CO_TRY_VOID(co_await walk.holder().load());
        cut.event = cut.event + walk.spot().skipped;
        if (walk.batch().type == TopicFrame::kStamp) cut.event = cut.event + walk.batch().event_bytes;
        MR_CO_TRY_VOID(co_await pass_records(walk.holder(), walk.place(), walk.batch(), goal, cut));
    }
    co_return cut.event == after.event ? TopicCut::at(after) : cut;
}

// The records of a transaction stay for stream clients until a cut passes its commit.
Task<Result<TopicCut>> cut_in(StoredFrames& frames, RecordOffset goal) {
    MR_CO_TRY(const TopicPlace place, co_await find_place(frames, goal));
    TopicCut cut = TopicCut::at(place);
    if (frames.is_end(place) || place.offset >= goal) co_return cut;
    FrameHead head;
    while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
    if (head.type != TopicFrame::kBatch || head.is_transactional()) co_return cut;
    MR_CO_TRY_VOID(co_await pass_records(frames, place, head, goal, cut));
    const TopicPlace after = container::place_after(place, head);
    co_return cut.event == after.event&& after.offset <= goal ? TopicCut::at(after) : cut;
}

// Returns the event position up to which the commits behind the offset have only records before it, or 0. The walk
// ends at a second transaction's batch: the cleaner would move that to a front, where no fetch finds its abort.
Task<Result<EventPosition>> pass_commits(StoredFrames& frames, RecordOffset goal) {
    EventPosition passed{0};
    if (!frames.state().has_transactions) co_return passed;
    MR_CO_TRY(TopicPlace place, co_await find_place(frames, std::max(goal, frames.state().start.frame.offset)));
    std::int64_t producer = -1;
    std::int64_t kept_bytes = 0;  // of that producer's records from the offset on
    for (FrameHead head; !frames.is_end(place); place = container::place_after(place, head)) {
        while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
        // Lost batches would be missing from the count.
        if (frames.loss_at(place) != nullptr) break;
        if (head.type == TopicFrame::kStamp || head.type == TopicFrame::kIndex) continue;
        if (kept_bytes > 0 && head.producer.id != producer && !MR_MUTANT("topics.cut_passes_other_producers")) break;
        if (head.is_transactional()) {
            TopicCut gone;
            if (*head.offset < goal) MR_CO_TRY_VOID(co_await pass_records(frames, place, head, goal, gone));
            producer = head.producer.id;
            kept_bytes += head.pending_bytes - gone.event.number();
            continue;
        }
        if (head.type != TopicFrame::kEnd) break;
        if (head.event_bytes > kept_bytes) passed = place.event + (head.event_bytes - kept_bytes);
        if (kept_bytes > 0) break;
    }
    co_return passed;
}

Task<Result<TopicCut>> cut_with_commits(container::Container& container, SegmentHandle segment, RecordOffset goal) {
    MR_CO_TRY(TopicCut cut, co_await find_cut(container, segment, goal));
    const TopicCut start = frames_of(*segment).start;
    if (segment->committed.deleted || goal < start.offset) co_return cut;
    const std::uint64_t truncations = frames_of(*segment).truncations;
    cut.event = std::max(cut.event, start.event);
    if (cut.event < start.frame.event) {
        // After a cut by position, a front may have events below the partition's start.
        StoredFrames front{container, front_of(container, *segment), kCutAhead};
        MR_CO_TRY(const TopicCut inside, co_await cut_in(front, goal));
        cut.event = std::max(cut.event, inside.event);
        if (cut.event < start.frame.event) co_return cut;
    }
    StoredFrames frames{container, segment, kCutAhead};
    MR_CO_TRY(const EventPosition passed, co_await pass_commits(frames, goal));
    if (passed <= cut.event) co_return cut;
    MR_CO_TRY(const TopicCut later, co_await find_cut(container, segment, passed));
    if (frames_of(*segment).truncations != truncations)
        co_return Error{ErrorCode::kNotFound, "the segment was cleaned during the search"};
    co_return TopicCut{later.frame, later.event, cut.offset};
}

template <class Number>
Task<Result<TopicCut>> cut_once(container::Container& container, SegmentHandle segment, Number goal) {
    const TopicCut start = frames_of(*segment).start;
    if (!is_before(start, goal)) co_return start;
    const bool is_in_front = !is_before(TopicCut::at(start.frame), goal) && start.event < start.frame.event;
    StoredFrames frames{container, is_in_front ? front_of(container, *segment) : segment, kCutAhead};
    TopicCut cut = start;
    // The cleaned part of a compacted topic has no event positions, so a cut there raises only the offset.
    if (is_in_front || is_before(TopicCut::at(start.frame), goal + 1)) {
        MR_CO_TRY(cut, co_await cut_in(frames, goal));
    }
    if (is_in_front) {
        cut.frame = start.frame;
        if (cut.event == start.frame.event) cut.offset = start.frame.offset;
    } else if (cut.frame != start.frame) {
        MR_CO_TRY(cut.frame, co_await first_pending(frames, cut.frame));
    }
    cut.event = std::max(cut.event, start.event);
    if constexpr (std::is_same_v<Number, RecordOffset>) cut.offset = std::min(goal, frames_of(*segment).end.offset);
    co_return cut;
}

template <class Number>
Task<Result<TopicCut>> cut_at(container::Container& container, SegmentHandle segment, Number goal) {
    if (is_before(TopicCut::at(frames_of(*segment).end), goal)) {
        if (!co_await container.wait_settled(segment->admitted.newest))
            co_return Error{ErrorCode::kClosed, "the container stopped"};
    }
    for (int attempt = 1;; ++attempt) {
        if (segment->committed.deleted) co_return frames_of(*segment).start;
        Result<TopicCut> cut = co_await cut_once(container, segment, goal);
        if (cut || !cut.error().is(ErrorCode::kNotFound) || attempt == PartitionView::kAttempts) co_return cut;
    }
}

}  // namespace

Task<Result<TopicCut>> find_cut(container::Container& container, SegmentHandle segment, EventPosition position) {
    return cut_at(container, std::move(segment), position);
}

Task<Result<TopicCut>> find_cut(container::Container& container, SegmentHandle segment, RecordOffset offset) {
    return cut_at(container, std::move(segment), offset);
}

Task<Result<TopicCut>> find_cut_for_all(container::Container& container, SegmentHandle segment, RecordOffset offset) {
    Result<TopicCut> cut = co_await cut_with_commits(container, segment, offset);
    if (!cut && cut.error().is(ErrorCode::kCorrupt)) cut = co_await find_cut(container, segment, offset);
    if (cut || !cut.error().is(ErrorCode::kCorrupt)) co_return cut;
    // A refusal would block the stream's workflows for good.
    const container::MarkSearch search = frames_of(*segment).search(offset);
    if (search.done()) co_return frames_of(*segment).start;
    const TopicCut known = known_cut_before(*segment, search.from().event);
    co_return known.offset <= offset ? known : frames_of(*segment).start;
}

Task<Result<RecordOffset>> find_first_kept(container::Container& container, SegmentHandle segment,
                                           EventPosition position) {
    const TopicCut start = frames_of(*segment).start;
    position = std::max(position, start.event);
    const bool is_in_front = position < start.frame.event;
    StoredFrames tail{container, segment, kCutAhead};
    StoredFrames frames{container, is_in_front ? front_of(container, *segment) : segment, kCutAhead};
    MR_CO_TRY(TopicPlace place, co_await find_place(frames, position));
    RecordOffset first = container::kNoOffset;
    FrameHead head;
    if (!frames.is_end(place)) {
        while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
        // The last record that this cut passes is the one at the position.
        TopicCut behind{place, place.event, RecordOffset{0}};
        if (head.type == TopicFrame::kBatch) {
            MR_CO_TRY_VOID(co_await pass_records(frames, place, head, position + 1, behind));
        } else if (head.type == TopicFrame::kEnd && head.event_bytes > 0) {
            CommitWalk walk{frames, place, head};
            while (!walk.seek(std::max<std::int64_t>(position - place.event, 0)))
                MR_CO_TRY_VOID(co_await walk.holder().load());
            behind.event = behind.event + walk.spot().skipped;
            MR_CO_TRY_VOID(co_await pass_records(walk.holder(), walk.place(), walk.batch(), position + 1, behind));
        }
        first = behind.offset > RecordOffset{0} ? behind.offset + -1 : place.offset;
        place = container::place_after(place, head);
    }
    // The batches of a later commit may lie earlier. Those in a front lie below the partition's start.
    if (is_in_front) place = start.frame;
    MR_CO_TRY(const TopicPlace pending, co_await first_pending(tail, place));
    const SegmentHandle front = front_of(container, *segment);
    if (pending == start.frame && front && frames_of(*front).has_transactions) co_return RecordOffset{0};
    if (pending.stored >= place.stored) co_return first;
    while (!tail.head(pending, head)) MR_CO_TRY_VOID(co_await tail.load());
    co_return std::min(first, container::first_offset(pending, head));
}

Task<Result<TopicCut>> find_exact_start(container::Container& container, SegmentHandle segment) {
    const TopicCut start = frames_of(*segment).start;
    if (start.event == start.frame.event) co_return start;
    const bool is_in_front = start.event < start.frame.event;
    StoredFrames frames{container, is_in_front ? front_of(container, *segment) : segment, kCutAhead};
    MR_CO_TRY(TopicCut cut, co_await cut_in(frames, start.event));
    const StoredPosition found = std::exchange(cut.frame, start.frame).stored;
    if (is_in_front || cut.offset <= start.offset) co_return cut;
    // Since a loss, nothing shows whether the cut has left the records around it to Kafka's consumers.
    const container::Loss* const loss = frames.losses().previous(found.number());
    if (loss != nullptr && loss->to.offset > start.offset) co_return TopicCut{cut.frame, cut.event, start.offset};
    // find_cut_for_all() passes the events of a commit without passing its offset.
    MR_CO_TRY(const EventPosition passed, co_await pass_commits(frames, start.offset));
    if (passed >= cut.event && !MR_MUTANT("topics.cleaner_raises_start_to_commit")) cut.offset = start.offset;
    co_return cut;
}

TopicCut known_cut_before(const container::Segment& segment, EventPosition position) {
    const container::SegmentFrames& frames = frames_of(segment);
    const container::MarkSearch search = frames.search(position);
    if (search.done() || search.from().stored == frames.start.frame.stored) return frames.start;
    TopicCut cut = TopicCut::at(search.from());
    // A later commit may need any earlier batch.
    if (frames.has_transactions) cut.frame = frames.start.frame;
    return cut;
}

}  // namespace millrace::topics
