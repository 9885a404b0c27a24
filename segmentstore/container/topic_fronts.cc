// SPDX-License-Identifier: Apache-2.0
//
// The part of TopicAdmission that moves the start of a topic's segment: by a truncation, or by a switch to a new front.
// A front is deleted by an ordinary operation after the one that drops it. The next owner makes up for a crash between.
#include <algorithm>
#include <set>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/container/topic_admission.h"
#include "segmentstore/container/topic_outcomes.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

namespace {

constexpr std::chrono::milliseconds kFrontTieredPoll{50};

std::string front_name(SegmentKey segment, SegmentKey front) {
    return "#internal front " + to_string(segment) + " " + to_string(front);
}

bool has_role(const Segment& segment, TopicRole role) { return segment.topic && segment.topic->admitted.role == role; }

}  // namespace

std::shared_ptr<Segment> TopicAdmission::admitted_segment(const Segment& segment) const {
    return segment.admitted.deleted ? nullptr : table_.find(segment.name);
}

TruncateOutcome TopicAdmission::truncate_events(const Segment& segment, EventPosition position) {
    const SegmentFrames& state = segment.topic->admitted;
    const std::int64_t start = state.start.event.number();
    if (position < state.start.event || position > state.end.event)
        return {Status::kTruncated, fact(segment.admitted.newest), start};
    if (position == state.start.event) return {Status::kOk, fact(segment.admitted.newest), start};
    if (state.role != TopicRole::kPartition) return {Status::kInvalidArgument, fact(segment.admitted.newest), start};
    // Batches of transactions may follow the last event.
    if (position == state.end.event && !state.has_transactions) return truncate_topic(segment, TopicCut::at(state.end));
    return {Status::kNotLocated, Lsn{}, start};
}

TruncateOutcome TopicAdmission::truncate_topic(const Segment& wanted, const TopicCut& cut, const HiddenRecords& hidden,
                                               EventPosition cleaned_from) {
    if (host_.stopped()) return {};
    const Lsn newest = wanted.admitted.newest;
    const std::shared_ptr<Segment> segment = admitted_segment(wanted);
    if (!segment) return {Status::kNoSuchSegment, fact(newest), 0};
    if (!has_role(*segment, TopicRole::kPartition)) return {Status::kInvalidArgument, fact(newest), 0};
    const SegmentFrames& state = segment->topic->admitted;
    const TopicCut& start = state.start;
    // Another truncation may have passed this one during its lookup.
    const TopicCut later{cut.frame.stored > start.frame.stored ? cut.frame : start.frame,
                         std::max(cut.event, start.event), std::max(cut.offset, start.offset)};
    if (!state.may_cut(later) || later.offset > table_.topics().admitted.find(state.partition)->end)
        return {Status::kTruncated, fact(newest), start.event.number()};
    const bool hides_more = hidden.expired_before > state.front_times.hidden.expired_before ||
                            hidden.deleted_before > state.front_times.hidden.deleted_before;
    if (later == start && !hides_more) return {Status::kOk, fact(newest), start.event.number()};
    if (const auto refused = host_.refusal()) return {*refused, Lsn{}, start.event.number()};
    const std::shared_ptr<Segment> front = table_.find(state.front);
    const bool has_pending =
        front && front->topic->admitted.has_transactions && !MR_MUTANT("topics.cut_drops_pending_front");
    const bool needs_front = later.frame == start.frame &&
                             (later.event < later.frame.event || later.offset < later.frame.offset || has_pending);
    // The front also lists the positions of the segment's own records before its start.
    const bool needs_positions =
        state.has_cleaned_range() && later.event == start.event && later.event > later.frame.event;
    TopicTruncation truncation{0, later, {}, {.skipped_until = state.front_times.skipped_until}};
    if (needs_front || needs_positions) truncation = {0, later, state.front, state.front_times};
    FrontTimes& times = truncation.front_times;
    times.cleaned_from = std::clamp(cleaned_from, times.cleaned_from, times.cleaned_until);
    // Only the batches of later commits remain in the front, and no cleaning has seen those.
    if (has_pending && later.event >= later.frame.event) times.cleaned_ms = 0;
    times.is_uncut = false;
    times.hidden = hidden;
    const Lsn lsn = admit_cut(segment, truncation);
    return {Status::kOk, done(lsn), later.event.number()};
}

Lsn TopicAdmission::admit_cut(const std::shared_ptr<Segment>& segment, TopicTruncation truncation) {
    const SegmentKey old_front = segment->topic->admitted.front;
    truncation.number = segment->topic->admitted.truncations + 1;
    const Lsn lsn =
        host_.admit(segment, TruncateSegment{segment->key, truncation.cut.frame.stored.number(), truncation});
    if (truncation.front != old_front) remove_front(*segment, old_front);
    return lsn;
}

FrontOutcome TopicAdmission::create_front(const Segment& segment, TopicPlace begin) {
    if (host_.stopped()) return {};
    if (segment.admitted.deleted) return {Status::kNoSuchSegment, fact(segment.admitted.newest)};
    if (!has_role(segment, TopicRole::kPartition) || begin.event < EventPosition{0} || begin.offset < RecordOffset{0} ||
        begin.event > segment.topic->admitted.end.event || begin.offset.number() > kTopicNumberMax) {
        return {Status::kInvalidArgument};
    }
    begin.stored = StoredPosition{0};
    begin.stamp_ms = std::max<std::int64_t>(begin.stamp_ms, 0);
    const std::string name = front_name(segment.key, SegmentKey{next(host_.admitted()).number()});
    const Outcome created = host_.create_named(name, {}, TopicCreation{.role = TopicRole::kFront, .begin = begin});
    return {created.status, created.depends_on, created.status == Status::kOk ? table_.find(name) : nullptr};
}

AppendOutcome TopicAdmission::append_to_front(const Segment& wanted, std::span<const Bytes> pieces) {
    if (host_.stopped()) return {};
    const std::shared_ptr<Segment> front = admitted_segment(wanted);
    if (!front) return {Status::kNoSuchSegment, fact(wanted.admitted.newest)};
    if (front->admitted.sealed) return {Status::kSealed, fact(front->admitted.newest)};
    const AppendOutcome invalid{.status = Status::kInvalidArgument,
                                .depends_on = Lsn{},
                                .problem = "a front takes only whole frames whose offsets rise, and no index"};
    Result<ScannedFrames> frames = scan_frames(pieces);
    if (!frames || !has_role(*front, TopicRole::kFront)) return invalid;
    const SegmentFrames& state = front->topic->admitted;
    if (!check_append(*frames, state, table_.topics().admitted)) return invalid;
    TopicPlace place = state.end;
    for (const FrameHead& head : frames->heads) {
        if (head.type == TopicFrame::kIndex) return invalid;
        place = place_after(place, head);
    }
    if (std::cmp_greater(place.stored - state.end.stored, kMaxOperationBytes - kAppendHeadBytes)) return invalid;
    if (const auto refused = host_.refusal()) return {*refused, Lsn{}};
    return {Status::kOk, done(admit_frames(front, topic_writer(), 0, pieces, std::move(*frames))),
            place.event.number()};
}

Task<Status> TopicAdmission::finish_front(std::shared_ptr<const Segment> front, std::function<bool()> gives_up) {
    const auto pass = gate_.enter();
    if (!pass) co_return Status::kStopped;
    if (front->admitted.deleted) co_return Status::kNoSuchSegment;
    const Outcome sealed = host_.seal(front->name);
    if (sealed.status != Status::kOk && sealed.status != Status::kSealed) co_return sealed.status;
    if (!co_await settlement_.wait_settled(sealed.depends_on)) co_return Status::kStopped;
    const auto is_stored = [&] { return !has_storage_ || front->tiered.end() >= front->committed.length; };
    if (!is_stored()) host_.tier_now();
    while (!front->admitted.deleted && !is_stored()) {
        if (settlement_.ended()) co_return Status::kStopped;
        if (gives_up && gives_up()) co_return Status::kConditionFailed;
        co_await settlement_.pause(kFrontTieredPoll);
    }
    co_return front->admitted.deleted ? Status::kNoSuchSegment : Status::kOk;
}

Outcome TopicAdmission::switch_front(const Segment& wanted, const Segment* front, const TopicCut& expected,
                                     const TopicCut& cut, const FrontTimes& times, bool log_suffices) {
    if (host_.stopped()) return {};
    const std::shared_ptr<Segment> segment = admitted_segment(wanted);
    if (!segment || (front != nullptr && front->admitted.deleted))
        return {Status::kNoSuchSegment, fact(host_.admitted())};
    if (!has_role(*segment, TopicRole::kPartition)) return {Status::kInvalidArgument, Lsn{}};
    const SegmentFrames& state = segment->topic->admitted;
    if (state.start != expected || (front != nullptr && front->key <= state.front))
        return {Status::kConditionFailed, fact(segment->admitted.newest)};
    const auto is_finished = [&] {
        return front->name == front_name(segment->key, front->key) && front->committed.sealed &&
               (log_suffices || !has_storage_ || front->tiered.end() >= front->committed.length);
    };
    if ((front != nullptr && !is_finished()) || !state.may_cut(cut) ||
        cut.offset > table_.topics().admitted.find(state.partition)->end) {
        return {Status::kInvalidArgument, Lsn{}};
    }
    if (const auto refused = host_.refusal()) return {*refused, Lsn{}};
    return {Status::kOk, done(admit_cut(segment, {0, cut, front != nullptr ? front->key : SegmentKey{}, times}))};
}

void TopicAdmission::remove_front(const Segment& segment, SegmentKey front) {
    // A recovery may have renamed the segment, but it keeps all keys.
    if (front != SegmentKey{}) host_.abandon(front_name(segment.key, front));
}

// Deletes the fronts that an earlier owner has not switched to, or has dropped just before it ended.
void TopicAdmission::abandon_fronts() {
    if (!table_.may_have_topics() || MR_MUTANT("topics.unused_fronts_stay")) return;
    std::set<SegmentKey> used;
    std::vector<std::shared_ptr<Segment>> fronts;
    table_.for_each([&](const std::shared_ptr<Segment>& segment) {
        if (has_role(*segment, TopicRole::kFront)) fronts.push_back(segment);
        if (has_role(*segment, TopicRole::kPartition)) used.insert(segment->topic->admitted.front);
    });
    for (const std::shared_ptr<Segment>& front : fronts) {
        if (!used.contains(front->key)) host_.abandon(front->name);
    }
}

}  // namespace millrace::container
