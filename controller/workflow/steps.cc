// SPDX-License-Identifier: Apache-2.0
#include "controller/workflow/steps.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>

#include "common/model/copy.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "controller/segments/requests.h"
#include "controller/store/cuts.h"
#include "controller/store/partitions.h"
#include "controller/store/prelude.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"
#include "controller/stream/companions.h"
#include "controller/stream/scale_rules.h"

namespace millrace::controller::workflow {

namespace {

constexpr std::chrono::seconds kSegmentCallTimeout{30};
// A broken connection fails all its calls. Retry each call on a new connection before retrying the whole step.
constexpr int kSegmentCallAttempts = 3;
// With one more epoch, the lengths of this many deleted segments still fit into one node.
constexpr std::size_t kMeasuredEnds = 10'000;

using Intent = store::StreamStore::Intent;
using records::StreamRecord;

std::vector<SegmentId> ids_of(const std::vector<stream::Segment>& segments) {
    std::vector<SegmentId> ids;
    for (const stream::Segment& segment : segments) ids.push_back(segment.id);
    return ids;
}
std::vector<SegmentId> ids_of(const google::protobuf::RepeatedPtrField<records::SegmentRecord>& segments) {
    return ids_of(store::to_segments(segments));
}

std::vector<std::string> names_of(const StreamName& name, const std::vector<SegmentId>& ids) {
    std::vector<std::string> names;
    for (const SegmentId id : ids) names.push_back(segment_name(name, id));
    return names;
}

Task<Result<void>> call_with_retries(Clock& clock, Steps::SegmentCall call, std::string segment) {
    Result<void> result;
    for (int attempt = 0; attempt < kSegmentCallAttempts; ++attempt) {
        result = co_await call(segment, Deadline::after(clock, kSegmentCallTimeout));
        // Only a broken connection is worth an immediate retry. The engine pauses after other transient errors.
        if (result || !result.error().is(ErrorCode::kUnavailable)) break;
    }
    co_return result;
}

segments::CreateOptions options_of(const records::ConfigRecord& config) {
    // Both protocols use the same numbers for the scale types.
    return {static_cast<std::int8_t>(config.scale_type()), config.target_rate(), config.rollover_bytes()};
}

void change_state(StreamRecord& record, StreamRecord::State to) {
    MR_CHECK(stream::can_become(store::to_state(record.state()), store::to_state(to)));
    record.set_state(to);
}

// Whether a later stream has the name now, and may use segment numbers below `end`. Only a mirror makes such a stream.
Task<bool> reuses_numbers(store::StreamStore& streams, StreamName name, Result<store::StoredStream> later,
                          metadata::ChangeId created, std::int64_t end) {
    if (!later || later->created == created) co_return false;
    const auto origin = co_await streams.epoch(name, std::make_shared<const store::StoredStream>(*later), 0);
    co_return origin ? std::ranges::min(ids_of(origin->segments)).number() < end : !later->record.copied_from().empty();
}

}  // namespace

Result<Progress> Steps::moved_on(const Result<void>& update, Progress progress) {
    if (update) return progress;
    if (update.error().is(ErrorCode::kVersionMismatch)) return Progress::more();
    return update.error();
}

Task<Result<Progress>> Steps::next(StreamName name) {
    Result<store::StoredStream> stream = co_await store_.load(name);
    if (!stream) {
        if (stream.error().is(ErrorCode::kNotFound)) co_return Progress::all();
        co_return std::move(stream).error();
    }
    const StreamRecord& record = stream->record;
    if (participant_ != nullptr && (record.has_scale() || record.has_seal() || record.has_remove())) {
        MR_CO_TRY(const bool unchanged, co_await participant_->prepare_step(name, *stream));
        if (!unchanged) co_return Progress::more();
    }
    if (record.has_remove()) co_return co_await remove(name, std::move(*stream));
    if (record.state() == StreamRecord::CREATING) co_return co_await create(name, std::move(*stream));
    if (record.scale().published()) co_return co_await scale(name, std::move(*stream));
    if (record.has_scale()) co_return co_await scale(name, std::move(*stream));
    if (record.has_partitioning()) co_return co_await partition(name, std::move(*stream));
    if (record.has_update()) co_return co_await update(name, std::move(*stream));
    if (record.has_truncate()) co_return co_await truncate(name, std::move(*stream));
    if (record.has_seal()) co_return co_await seal(name, std::move(*stream));
    co_return Progress::all();
}

Task<Result<Progress>> Steps::create(StreamName name, store::StoredStream stream) {
    std::vector<stream::Segment> first = store::to_segments(stream.record.current().segments());
    StreamRecord now = stream.record;
    change_state(now, StreamRecord::ACTIVE);
    const Result<void> updated =
        co_await create_and_update(name, std::move(first), std::move(stream), std::move(now), Intent::kEnds);
    co_return moved_on(updated, Progress::all());
}

Task<Result<void>> Steps::create_and_update(StreamName name, std::vector<stream::Segment> segments,
                                            store::StoredStream was, StreamRecord now, Intent intent) {
    const metadata::ChangeId created = was.created;
    MR_CO_TRY(auto tickets, co_await take_tickets(name, ids_of(segments)));
    if (!tickets.empty()) {
        // The tickets cover later deletions. Any earlier one has changed the record.
        const Result<store::StoredStream> still = co_await store_.load(name);
        if (!still && !still.error().is(ErrorCode::kNotFound)) co_return still.error();
        if (!still || still->created != created || still->version != was.version)
            co_return Error{ErrorCode::kVersionMismatch, "stream '" + name.to_string() + "' has changed meanwhile"};
    }
    Result<void> done = co_await create_segments(name, segments, was.record, std::move(tickets));
    if (done && was.record.has_copy()) done = co_await begin_copies(name, created, ids_of(segments), was.record);
    // No writer knows the barrier before this update, so it stays empty.
    if (done && was.record.scale().has_barrier())
        done = co_await seal_segments(name, created, {store::to_segment(was.record.scale().barrier()).id});
    if (done) done = co_await store_.update(name, std::move(was), std::move(now), intent);
    if (!done) (void)co_await delete_strays(name, created, std::move(segments));
    co_return done;
}

// Another controller may have finished this step long ago, and deleted the segments since. In that case this step has
// just recreated them. Only a mirror's copy can use their numbers again.
Task<Result<void>> Steps::delete_strays(StreamName name, metadata::ChangeId created,
                                        std::vector<stream::Segment> segments) {
    MR_CO_TRY(auto tickets, co_await take_tickets(name, ids_of(segments)));
    const Result<store::StoredStream> stream = co_await store_.load(name);
    if (!stream && !stream.error().is(ErrorCode::kNotFound)) co_return stream.error();
    if (stream && stream->created == created && !stream->record.has_remove()) {
        const auto shared = std::make_shared<const store::StoredStream>(*stream);
        MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, stream->record.head()));
        std::erase_if(segments,
                      [&head](const stream::Segment& one) { return head.reading(one) != stream::Reading::kDone; });
    }
    if (segments.empty()) co_return ok();
    const std::int64_t end = std::ranges::max(ids_of(segments)).number() + 1L;
    if (co_await reuses_numbers(store_, name, stream, created, end)) co_return ok();
    const SegmentCall call = [this, &tickets](std::string segment, Deadline deadline) {
        return segments_.remove(segment, deadline, tickets[segment]);
    };
    co_return co_await call_all(name, ids_of(segments), call);
}

Task<Result<Progress>> Steps::scale(StreamName name, store::StoredStream stream) {
    StreamRecord now = stream.record;
    MR_CO_TRY(const bool may_seal, co_await divert_transactions(name, stream.record));
    if (!stream.record.scale().published()) {
        // Clients cannot find the tail of a half-sealed epoch, so all partitions wait for the last.
        if (!may_seal && now.scale().waits()) {
            co_return Error{ErrorCode::kInUse,
                            "the scale waits for Kafka's open transactions, and newer ones may wait to commit. "
                            "'millrace transaction abort --kafka' ends an abandoned one"};
        }
        std::vector<stream::Segment> successors = store::to_segments(stream.record.scale().created());
        if (now.scale().has_barrier()) successors.push_back(store::to_segment(now.scale().barrier()));
        // This publishes the successors to clients. Only then may the old segments be sealed.
        now.mutable_scale()->set_published(may_seal);
        if (!may_seal) now.mutable_scale()->set_waits(true);
        const Result<void> updated =
            co_await create_and_update(name, std::move(successors), std::move(stream), std::move(now), Intent::kAsItIs);
        co_return moved_on(updated, Progress::more());
    }
    const std::vector<SegmentId> sealed = store::to_ids(stream.record.scale().sealed());
    const bool goes = now.topic().deleting();
    if (const Result<void> done = co_await seal_segments(name, stream.created, sealed);
        !done && !(goes && done.error().is(ErrorCode::kInUse))) {
        if (!done.error().is(ErrorCode::kInUse) || now.scale().waits()) co_return done.error();
        // The wait may last for hours, so descriptions of the topic show it.
        now.mutable_scale()->set_waits(true);
        co_return moved_on(co_await store_.update(name, std::move(stream), std::move(now), Intent::kAsItIs),
                           Progress::more());
    }
    *now.mutable_current() = store::epochs_of_scale(stream.record).back();
    MR_CO_TRY_VOID(stream::check_tiles(store::to_segments(now.current().segments())));
    now.clear_intent();
    change_state(now, StreamRecord::ACTIVE);
    if (goes && now.partitioning().has_scale()) now.clear_partitioning();
    if (now.partitioning().has_scale()) {
        // This was the merge that precedes new partitions.
        change_state(now, StreamRecord::UPDATING);
        now.mutable_update();
    } else if (now.has_partitioning()) {
        const Result<void> shown = co_await show_partitions(name, stream, now);
        if (!shown) co_return moved_on(shown, Progress::more());
    }
    if (participant_ != nullptr) {
        MR_CO_TRY(now, co_await participant_->end_scale(name, stream, std::move(now)));
    }
    if (goes) now.mutable_topic()->set_deleting(true);
    if (goes && now.state() == StreamRecord::ACTIVE) {
        change_state(now, StreamRecord::SEALING);
        now.mutable_seal();
    }
    const Progress progress = now.state() == StreamRecord::ACTIVE ? Progress::all() : Progress::more();
    const Result<void> updated = co_await store_.advance_epoch(name, std::move(stream), std::move(now));
    co_return moved_on(updated, progress);
}

Task<Result<Progress>> Steps::update(StreamName name, store::StoredStream stream) {
    StreamRecord now = stream.record;
    now.clear_intent();
    change_state(now, StreamRecord::ACTIVE);
    if (stream.record.update().new_settings()) MR_CO_TRY_VOID(co_await update_partitions(name, now));
    if (now.copy().finishing()) now.clear_copy();
    // A change of a topic's settings must not undo a manual scale. A plain stream gets this intent only for a new
    // scaling policy, but the intents of version 0.1 lack the flag that says so.
    const bool has_only_settings = now.has_topic() && !stream.record.update().new_policy();
    // A copy keeps the segments of its source, whatever its policy asks for.
    if (stream.record.has_copy() || has_only_settings || store::fits_config(now)) {
        if (stream.record.update().new_policy() && !now.has_copy()) {
            MR_CO_TRY_VOID(co_await set_policies(name, stream.created, ids_of(now.current().segments()), now.config()));
        }
        const Result<void> updated = co_await store_.update(name, std::move(stream), std::move(now), Intent::kEnds);
        co_return moved_on(updated, Progress::all());
    }
    MR_CO_TRY(std::vector<KeyRange> ranges, store::even_layout(now));
    const stream::ScaleRequest all{ids_of(now.current().segments()), std::move(ranges)};
    const auto plan = store::plan_scale_of(name, stream, all, runtime_.clock.wall_now().time_since_epoch().count());
    if (const auto* refused = std::get_if<stream::ScaleRefused>(&plan)) {
        // The update passed this check when it was accepted. Skip the scale rather than leave the stream stuck.
        MR_LOG_WARN("segments are left unchanged", {"stream", name.to_string()}, {"reason", refused->why});
        const Result<void> updated = co_await store_.update(name, std::move(stream), std::move(now), Intent::kEnds);
        co_return moved_on(updated, Progress::all());
    }
    store::begin_scale(now, std::get<stream::ScalePlan>(plan));
    const Result<void> updated = co_await store_.update(name, std::move(stream), std::move(now), Intent::kAsItIs);
    co_return moved_on(updated, Progress::more());
}

Task<Result<Progress>> Steps::truncate(StreamName name, store::StoredStream stream) {
    const auto shared = std::make_shared<const store::StoredStream>(stream);
    MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, stream.record.head()));
    MR_CO_TRY(const stream::Cut before,
              co_await store::accepted_cut(store_, name, shared, stream.record.truncate().from()));
    // A cut by position could raise a partition's start further, so the offsets come first.
    if (stream.record.has_topic()) MR_CO_TRY_VOID(co_await cut_partitions(name, stream.record));
    MR_CO_TRY_VOID(co_await truncate_segments(name, stream.created, head));
    MR_CO_TRY(const std::int32_t first, co_await store::epoch_reached(store_, name, shared, before));
    const auto passed_in = [&](std::int32_t epoch) -> Task<Result<std::vector<SegmentId>>> {
        MR_CO_TRY(const std::vector<stream::Segment> created,
                  co_await store::segments_met(store_, name, shared, first, epoch));
        std::vector<SegmentId> behind;
        for (const stream::Segment& segment : created) {
            const bool gone = before.reading(segment) == stream::Reading::kDone;
            if (!gone && head.reading(segment) == stream::Reading::kDone) behind.push_back(segment.id);
        }
        co_return behind;
    };
    std::map<SegmentId, std::int64_t> ends;
    const auto measure = [&](SegmentId id) -> Task<Result<void>> {
        const auto end =
            co_await segments_.length(segment_name(name, id), Deadline::after(runtime_.clock, kSegmentCallTimeout));
        if (end) ends.emplace(id, *end);
        co_return end || end.error().is(ErrorCode::kNotFound) ? ok() : end.error();
    };
    // A reader that has passed a long chain of segments without a loss is rare, so the newest ones come first.
    for (std::int32_t epoch = head.last_epoch().number(); epoch >= first && ends.size() < kMeasuredEnds; --epoch) {
        MR_CO_TRY(std::vector<SegmentId> behind, co_await passed_in(epoch));
        MR_CO_TRY_VOID(co_await for_each_at_once(std::move(behind), measure));
    }
    if (const Result<void> noted = co_await store_.note_ends(name, stream.created, std::move(ends)); !noted)
        co_return moved_on(noted, Progress::more());
    for (std::int32_t epoch = first; epoch <= head.last_epoch().number(); ++epoch) {
        MR_CO_TRY(std::vector<SegmentId> behind, co_await passed_in(epoch));
        MR_CO_TRY_VOID(co_await delete_segments(name, stream.created, std::move(behind)));
    }
    Result<store::StoredStream> shed = co_await shedding_.shed(name, std::move(stream));
    if (!shed) co_return moved_on(shed.error(), Progress::more());
    StreamRecord now = shed->record;
    if (now.has_topic()) MR_CO_TRY_VOID(co_await store::shorten_prelude(store_, name, *now.mutable_topic(), head));
    now.clear_intent();
    change_state(now, StreamRecord::ACTIVE);
    const Result<void> updated = co_await store_.update(name, std::move(*shed), std::move(now), Intent::kEnds);
    co_return moved_on(updated, Progress::all());
}

Task<Result<Progress>> Steps::seal(StreamName name, store::StoredStream stream) {
    const bool goes = stream.record.topic().deleting();
    const Result<void> sealed =
        co_await seal_segments(name, stream.created, ids_of(stream.record.current().segments()));
    // A deletion takes the records of Kafka's open transactions anyway, so it does not wait for their ends.
    if (!sealed && !(goes && sealed.error().is(ErrorCode::kInUse))) co_return sealed.error();
    StreamRecord now = stream.record;
    change_state(now, StreamRecord::SEALED);
    now.clear_intent();
    if (goes) store::begin_removal(now);
    const Result<void> updated =
        co_await store_.update(name, std::move(stream), std::move(now), goes ? Intent::kAsItIs : Intent::kEnds);
    co_return moved_on(updated, goes ? Progress::more() : Progress::all());
}

Task<Result<Progress>> Steps::remove(StreamName name, store::StoredStream stream) {
    if (!stream.record.remove().segments_gone()) {
        // The mark stream is created on demand. It cannot reappear, because its creation checks for this deletion.
        if (const std::optional<StreamName> marks = stream::marks_of(name)) {
            MR_CO_TRY(const bool gone, co_await remove_companion(*marks, name, stream.created));
            if (!gone) co_return Progress::more_after(*marks);
        }
        const auto shared = std::make_shared<const store::StoredStream>(stream);
        // Truncation has already deleted the segments of epochs before the head.
        MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, stream.record.head()));
        MR_CO_TRY(const std::int32_t first, co_await store::epoch_reached(store_, name, shared, head));
        const auto delete_all = [&]() -> Task<Result<void>> {
            for (std::int32_t epoch = first; epoch <= stream.current_epoch(); ++epoch) {
                MR_CO_TRY(const std::vector<stream::Segment> created,
                          co_await store::segments_met(store_, name, shared, first, epoch));
                MR_CO_TRY_VOID(co_await delete_segments(name, stream.created, ids_of(created)));
            }
            MR_CO_TRY_VOID(
                co_await delete_segments(name, stream.created, ids_of(store::unlisted_segments(stream.record))));
            StreamRecord now = stream.record;
            now.mutable_remove()->set_segments_gone(true);
            co_return co_await store_.update(name, std::move(stream), std::move(now), Intent::kAsItIs);
        };
        co_return moved_on(co_await delete_all(), Progress::more());
    }
    Result<void> removed = co_await store_.remove_history(name, stream.created);
    if (removed) removed = co_await store_.remove(name, std::move(stream));
    co_return moved_on(removed, Progress::all());
}

Task<Result<bool>> Steps::remove_companion(StreamName name, StreamName owner, metadata::ChangeId owner_created) {
    Result<store::StoredStream> stream = co_await store_.load(name);
    if (!stream) {
        if (stream.error().is(ErrorCode::kNotFound)) co_return true;
        co_return std::move(stream).error();
    }
    // Another controller may have finished the deletion. Then this companion belongs to a new stream of the same name.
    MR_CO_TRY(const store::StoredStream owner_now, co_await store_.load(owner));
    if (owner_now.created == owner_created && store::may_begin_removal(stream->record)) {
        StreamRecord now = stream->record;
        const Intent intent = now.state() == StreamRecord::CREATING ? Intent::kAsItIs : Intent::kBegins;
        store::begin_removal(now);
        const Result<void> updated = co_await store_.update(name, std::move(*stream), std::move(now), intent);
        // The loser of the race waits for the winner.
        if (!updated && !updated.error().is(ErrorCode::kVersionMismatch)) co_return updated.error();
    }
    co_return false;
}

Task<Result<void>> Steps::create_segments(StreamName name, std::vector<stream::Segment> segments,
                                          const StreamRecord& record, segments::Tickets tickets) {
    std::map<std::string, std::optional<PartitionSpec>> partitions;  // by segment
    if (record.has_topic() || record.has_partitioning()) {
        const bool merges_first = record.has_scale() && record.partitioning().has_scale();
        const store::PartitionIndex index{record.has_partitioning() && !merges_first ? record.partitioning().topic()
                                                                                     : record.topic()};
        for (const stream::Segment& one : segments) partitions[segment_name(name, one.id)] = index.spec_of(one);
    }
    SegmentCall call = [this, &record, &partitions, &tickets](std::string segment, Deadline deadline) {
        segments::CreateOptions options = options_of(record.config());
        if (record.has_copy()) options.scale_type = kCopyScaleType;
        if (!partitions.empty()) options.partition = partitions.at(segment);
        options.ticket = tickets[segment];
        return segments_.create(std::move(segment), std::move(options), deadline);
    };
    co_return co_await call_all(name, ids_of(segments), std::move(call));
}

// Gives the new segments of a copy the offsets at which those of its source begin.
Task<Result<void>> Steps::begin_copies(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids,
                                       const StreamRecord& record) {
    const auto& head = record.copy().head();
    std::map<std::string, std::int64_t> starts;
    std::vector<SegmentId> truncated;
    std::ranges::sort(ids);
    for (int i = 0; i < head.segments_size(); ++i) {
        const SegmentId id{head.segments(i)};
        if (head.offsets(i) <= 0 || !std::ranges::binary_search(ids, id)) continue;
        starts.emplace(segment_name(name, id), head.offsets(i));
        truncated.push_back(id);
    }
    SegmentChange change = [this, &starts](std::string segment, Deadline deadline, wire::CreationTicket ticket) {
        return segments_.truncate(segment, starts.at(segment), deadline, ticket);
    };
    co_return co_await change_all(std::move(name), created, std::move(truncated), std::move(change));
}

Task<Result<void>> Steps::update_partitions(StreamName name, const StreamRecord& record) {
    SegmentCall call = [this, settings = store::partition_settings(record.topic())](std::string segment,
                                                                                    Deadline deadline) {
        return segments_.update_partition(std::move(segment), settings, deadline);
    };
    co_return co_await call_all(std::move(name), ids_of(record.current().segments()), std::move(call));
}

Task<Result<void>> Steps::set_policies(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids,
                                       records::ConfigRecord config) {
    SegmentChange change = [this, &config](std::string segment, Deadline deadline, wire::CreationTicket ticket) {
        segments::CreateOptions options = options_of(config);
        options.ticket = ticket;
        return segments::set_policy(segments_, std::move(segment), options, deadline);
    };
    co_return co_await change_all(std::move(name), created, std::move(ids), std::move(change));
}

Task<Result<void>> Steps::seal_segments(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids) {
    return change_all(std::move(name), created, std::move(ids), std::bind_front(&segments::Segments::seal, &segments_));
}

Task<Result<void>> Steps::truncate_segments(StreamName name, metadata::ChangeId created, stream::Cut head) {
    // Use a shared pointer, because the callback is copied for every segment.
    auto offsets = std::make_shared<std::map<std::string, std::int64_t>>();
    std::vector<SegmentId> ids;
    for (const stream::CutEntry& entry : head.entries()) {
        if (entry.offset <= 0) continue;
        offsets->emplace(segment_name(name, entry.segment.id), entry.offset);
        ids.push_back(entry.segment.id);
    }
    SegmentChange change = [this, offsets](std::string segment, Deadline deadline, wire::CreationTicket ticket) {
        return segments_.truncate(segment, offsets->at(segment), deadline, ticket);
    };
    co_return co_await change_all(std::move(name), created, std::move(ids), std::move(change));
}

Task<Result<void>> Steps::delete_segments(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids) {
    return change_all(std::move(name), created, std::move(ids),
                      std::bind_front(&segments::Segments::remove, &segments_));
}

Task<Result<segments::Tickets>> Steps::take_tickets(const StreamName& name, const std::vector<SegmentId>& ids) {
    return segments_.tickets(names_of(name, ids), Deadline::after(runtime_.clock, kSegmentCallTimeout));
}

// A mirror's copy can repeat the segment names of a deleted stream. The tickets cover a copy that comes after them, and
// an earlier one has replaced the record.
Task<Result<void>> Steps::change_all(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids,
                                     SegmentChange change) {
    if (ids.empty()) co_return ok();
    MR_CO_TRY(auto tickets, co_await take_tickets(name, ids));
    if (!tickets.empty()) {
        MR_CO_TRY(const store::StoredStream still, co_await store_.load(name));
        if (still.created != created)
            co_return Error{ErrorCode::kVersionMismatch, "stream '" + name.to_string() + "' was deleted meanwhile"};
    }
    SegmentCall call = [&](std::string segment, Deadline deadline) {
        return change(segment, deadline, tickets[segment]);
    };
    co_return co_await call_all(std::move(name), std::move(ids), std::move(call));
}

Task<Result<void>> Steps::call_all(StreamName name, std::vector<SegmentId> ids, SegmentCall call) {
    const auto act = [this, call](std::string segment) {
        return call_with_retries(runtime_.clock, call, std::move(segment));
    };
    co_return co_await for_each_at_once(names_of(name, ids), act);
}

}  // namespace millrace::controller::workflow
