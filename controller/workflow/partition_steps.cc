// SPDX-License-Identifier: Apache-2.0
//
// The part of Steps that makes a stream a topic, gives a topic more partitions, or cuts them.
#include <algorithm>
#include <chrono>
#include <map>
#include <memory>

#include "common/runtime/at_once.h"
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

}  // namespace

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
        MR_CO_TRY_VOID(co_await seal_segments(name, std::move(ids)));
        now.clear_intent();
        Result<void> done = co_await show_partitions(name, stream, now);
        if (done) done = co_await store_.update(name, std::move(stream), std::move(now), Intent::kEnds);
        co_return moved_on(done, Progress::all());
    }

    Participant::Drain drain = Participant::Drain::kDone;
    if (participant_ != nullptr && !MR_MUTANT("topic.partitions_ignore_transactions")) {
        MR_CO_TRY(drain, co_await participant_->drain(name, stream));
    }
    const std::int64_t now_ms = runtime_.clock.wall_now().time_since_epoch().count();
    if (drain == Participant::Drain::kDone) {
        now.mutable_partitioning()->clear_scale();
        *now.mutable_scale() = planned;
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
    if (was.record.has_topic()) co_return ok();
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
        const wire::PartitionQuery query{wire::PartitionQuery::Kind::kCut, offsets.at(segment)};
        MR_CO_TRY_VOID(co_await segments_.query_partition(segment, query, deadline));
        co_return ok();
    };
    co_return co_await call_all(name, std::move(ids), cut);
}

}  // namespace millrace::controller::workflow
