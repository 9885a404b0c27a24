// SPDX-License-Identifier: Apache-2.0
//
// The part of Steps that makes a stream a topic, gives a topic more partitions, or cuts them.
#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <set>

#include "common/runtime/at_once.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "controller/segments/requests.h"
#include "controller/store/cuts.h"
#include "controller/store/partitions.h"
#include "controller/store/prelude.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"
#include "controller/workflow/steps.h"

namespace millrace::controller::workflow {

namespace {

constexpr std::chrono::seconds kMeasureTimeout{30};
constexpr std::size_t kMeasuredAtOnce = 64;
// The caller has held the transactions back already, and other changes wait meanwhile.
constexpr std::chrono::seconds kSecondHoldWait{5};
// Diverted commits wait for the seal, so a step follows the last brisk transactions closely for this long.
constexpr std::chrono::seconds kBriskWait{2};
constexpr std::chrono::milliseconds kBriskPause{20};
constexpr std::chrono::seconds kHoldCallTimeout{5};
constexpr std::chrono::seconds kPauseAfterBusy{1};

// One segment of each partition that the record's intent scales. An update scales all.
std::vector<std::string> scaled_partitions(const StreamName& name, const records::StreamRecord& record) {
    const records::ScaleIntent& scale = record.has_partitioning() ? record.partitioning().scale() : record.scale();
    const store::PartitionIndex index{record.topic()};
    std::set<int> scaled;
    for (const stream::Segment& one :
         store::to_segments(scale.created().empty() ? record.current().segments() : scale.created()))
        scaled.insert(index.of(one));
    const std::vector<SegmentId> current = store::segment_for_each_partition(record);
    std::vector<std::string> segments;
    for (const int one : scaled) segments.push_back(segment_name(name, current[static_cast<std::size_t>(one)]));
    return segments;
}

// Returns the answers other than 0.
Task<Result<std::set<std::int64_t>>> ask_partitions(segments::Segments& stores, Clock& clock,
                                                    std::vector<std::string> segments, wire::PartitionQuery query) {
    std::set<std::int64_t> answers;
    const auto ask = [&](std::string segment) -> Task<Result<void>> {
        const auto answer =
            co_await stores.query_partition(std::move(segment), query, Deadline::after(clock, kHoldCallTimeout));
        if (query.kind == wire::PartitionQuery::Kind::kRelease) co_return ok();
        if (!answer) co_return answer.error().is(ErrorCode::kNotFound) ? ok() : answer.error();
        if (*answer != 0) answers.insert(*answer);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(segments), ask));
    co_return answers;
}

}  // namespace

Task<Result<void>> Steps::hold_transactions(StreamName name, records::StreamRecord record, std::chrono::seconds wait) {
    using Query = wire::PartitionQuery;
    if (!record.has_topic()) co_return ok();
    const std::vector<std::string> partitions = scaled_partitions(name, record);
    std::set<std::int64_t> open;
    const auto ask = [&](Query query) { return ask_partitions(segments_, runtime_.clock, partitions, query); };
    const Deadline deadline = Deadline::after(runtime_.clock, wait);
    std::set<std::int64_t> passing;
    for (Backoff backoff{std::chrono::milliseconds{5}, std::chrono::milliseconds{100}};;) {
        // A transaction that is open in one partition may need another before it can end.
        const auto next = std::ranges::find_if(open, [&](std::int64_t one) { return !passing.contains(one); });
        const Query query{Query::Kind::kHold, next == open.end() ? 0 : *passing.insert(*next).first};
        if (next == open.end() && !open.empty()) co_await sleep_for(runtime_.clock, backoff.next());
        const auto asked = co_await ask(query);
        open = asked ? *asked : std::set<std::int64_t>{};
        if (asked && open.empty()) co_return ok();
        const bool is_busy = open.contains(Query::kBusy);
        const bool gives_up = stopped_ || deadline.passed(runtime_.clock);
        if (asked && !is_busy && !gives_up) continue;
        (void)co_await ask({Query::Kind::kRelease, is_busy ? 1 : 0});
        if (stopped_) co_return Error{ErrorCode::kUnavailable, "the controller is shutting down"};
        if (gives_up && !asked) co_return Error{ErrorCode::kUnavailable, asked.error().detail()};
        // The scale can divert the new transactions instead, unless it would wait for an abandoned one.
        const auto outlook = co_await ask({Query::Kind::kOutlook});
        if (outlook && !outlook->contains(Query::kBusy)) co_return ok();
        if (gives_up) break;
        open.clear();
        passing.clear();
        co_await sleep_for(runtime_.clock, kPauseAfterBusy);
    }
    co_return Error{ErrorCode::kFailedPrecondition,
                    "topic '" + record.topic().name() + "' still has an open Kafka transaction after " +
                        std::to_string(wait.count()) +
                        " s, so nothing has changed. Try again when it has ended; 'millrace transaction list --kafka " +
                        name.scope + "' shows it"};
}

Task<Result<bool>> Steps::divert_transactions(StreamName name, const records::StreamRecord& record) {
    using Query = wire::PartitionQuery;
    const records::ScaleIntent& scale = record.scale();
    if (!record.has_topic() || record.topic().deleting() || (scale.published() && !scale.waits())) co_return true;
    std::vector<std::string> old;
    for (const SegmentId id : store::to_ids(scale.sealed())) old.push_back(segment_name(name, id));
    const Deadline deadline = Deadline::after(runtime_.clock, kBriskWait);
    for (Query query{scale.waits() ? Query::Kind::kDivert : Query::Kind::kOutlook};; query.number = 1) {
        MR_CO_TRY(const auto left, co_await ask_partitions(segments_, runtime_.clock, old, query));
        if (!scale.waits()) co_return left.empty();
        if (left.contains(Query::kSealIsUrgent) || (left.empty() && query.number == 1)) co_return true;
        if (left.contains(Query::kSlowLeft) || stopped_ || (query.number == 1 && deadline.passed(runtime_.clock)))
            co_return false;
        if (query.number == 1) co_await sleep_for(runtime_.clock, kBriskPause);
    }
}

Task<Result<Progress>> Steps::partition(StreamName name, store::StoredStream stream) {
    using Intent = store::StreamStore::Intent;
    using records::StreamRecord;
    StreamRecord now = stream.record;
    const records::ScaleIntent planned = now.partitioning().scale();
    if (now.state() == StreamRecord::SEALED) {
        const std::vector<stream::Segment> segments = store::to_segments(planned.created());
        if (!planned.published()) {
            now.mutable_partitioning()->mutable_scale()->set_published(true);
            co_return moved_on(co_await create_and_update(name, segments, std::move(stream), now, Intent::kAsItIs),
                               Progress::more());
        }
        std::vector<SegmentId> ids;
        for (const stream::Segment& segment : segments) ids.push_back(segment.id);
        MR_CO_TRY_VOID(co_await seal_segments(name, stream.created, std::move(ids)));
        now.clear_intent();
        Result<void> done = co_await show_partitions(name, stream, now);
        if (done) done = co_await store_.update(name, std::move(stream), std::move(now), Intent::kEnds);
        co_return moved_on(done, Progress::all());
    }

    Participant::Drain drain = Participant::Drain::kDone;
    if (participant_ != nullptr && !MR_MUTANT("topic.partitions_ignore_transactions")) {
        MR_CO_TRY(drain, co_await participant_->drain(name, stream));
    }
    if (drain == Participant::Drain::kDone) {
        const Result<void> held = co_await hold_transactions(name, now, kSecondHoldWait);
        if (!held && !held.error().is(ErrorCode::kFailedPrecondition)) co_return held.error();
        if (!held) drain = Participant::Drain::kBlocked;
    }
    const std::int64_t now_ms = runtime_.clock.wall_now().time_since_epoch().count();
    if (drain == Participant::Drain::kDone) {
        records::PartitioningRecord& steps = *now.mutable_partitioning();
        *now.mutable_scale() = steps.has_merge() ? steps.merge() : planned;
        steps.has_merge() ? steps.clear_merge() : steps.clear_scale();
        now.mutable_scale()->set_created_ms(std::max(now_ms, now.current().created_ms() + 1));
        now.set_state(StreamRecord::SCALING);
        co_return moved_on(co_await store_.update(name, std::move(stream), std::move(now), Intent::kAsItIs),
                           Progress::more());
    }
    // A clock that has jumped back must not keep the writers waiting.
    const std::chrono::milliseconds left{now.partitioning().until_ms() - now_ms};
    if (drain == Participant::Drain::kWaits && left.count() > 0 && left <= 2 * kTransactionsWait)
        co_return Error{ErrorCode::kUnavailable, "the new partitions wait for the stream's open transactions"};
    now.clear_partitioning();
    now.clear_intent();
    now.set_state(StreamRecord::ACTIVE);
    co_return moved_on(co_await store_.update(name, std::move(stream), std::move(now), Intent::kEnds), Progress::all());
}

Task<Result<void>> Steps::show_partitions(StreamName name, store::StoredStream was, records::StreamRecord& now) {
    store::adopt_partitions(now);
    if (was.record.has_topic() && !was.record.scale().has_barrier()) co_return ok();
    if (was.record.has_topic()) co_return co_await note_ends(name, was.record.topic().partitions_size(), now);
    const auto shared = std::make_shared<const store::StoredStream>(was);
    MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, was.record.head()));
    MR_CO_TRY(const std::vector<stream::Segment> kept, co_await store::kept_segments(store_, name, shared, head));
    std::vector<store::OldSegment> old(kept.size());
    const auto measure = [&](std::size_t index) -> Task<Result<void>> {
        const auto info = co_await segments::info(segments_, segment_name(name, kept[index].id),
                                                  Deadline::after(runtime_.clock, kMeasureTimeout));
        if (info) old[index] = {kept[index], info->start_offset, info->write_offset, info->last_modified_ms};
        // A client may have deleted a segment on its own.
        co_return info || info.error().is(ErrorCode::kNotFound) ? ok() : info.error();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, kept.size(), measure, kMeasuredAtOnce));
    std::vector<records::PreludePageRecord> pages = store::number_prelude(*now.mutable_topic(), old);
    if (pages.empty()) co_return ok();
    co_return co_await store_.write_prelude(std::move(name), std::move(was), std::move(pages));
}

// The old segments are sealed, and no writer knows the new number of partitions yet. So in a partition, the records
// that a writer has placed by the old number lie before these ends, and the others behind them.
Task<Result<void>> Steps::note_ends(StreamName name, int count, records::StreamRecord& now) {
    if (now.topic().growths().empty()) co_return Error{ErrorCode::kCorrupt, "the planned topic lacks its growth"};
    const std::vector<SegmentId> current = store::segment_for_each_partition(now);
    std::vector<std::int64_t> ends(static_cast<std::size_t>(count));
    const auto measure = [&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY(ends[index], co_await segments_.query_partition(segment_name(name, current[index]),
                                                                  {wire::PartitionQuery::Kind::kEnd},
                                                                  Deadline::after(runtime_.clock, kMeasureTimeout)));
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, ends.size(), measure, kMeasuredAtOnce));
    now.mutable_topic()->mutable_growths()->rbegin()->mutable_ends()->Assign(ends.begin(), ends.end());
    co_return ok();
}

Task<Result<void>> Steps::cut_partitions(StreamName name, const records::StreamRecord& record) {
    const records::TruncateIntent& intent = record.truncate();
    const std::vector<SegmentId> current = store::segment_for_each_partition(record);
    std::vector<SegmentId> ids;
    std::map<std::string, std::int64_t> offsets;
    for (int i = 0; i < intent.starts_size(); ++i) {
        if (intent.starts(i) > 0)
            offsets[segment_name(name, ids.emplace_back(current[static_cast<std::size_t>(i)]))] = intent.starts(i);
    }
    const SegmentCall cut = [&](std::string segment, Deadline deadline) -> Task<Result<void>> {
        using enum wire::PartitionQuery::Kind;
        const wire::PartitionQuery query{intent.by_policy() ? kCut : kDelete, offsets.at(segment)};
        MR_CO_TRY_VOID(co_await segments_.query_partition(segment, query, deadline));
        co_return ok();
    };
    co_return co_await call_all(name, std::move(ids), cut);
}

}  // namespace millrace::controller::workflow
