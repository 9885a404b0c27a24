// SPDX-License-Identifier: Apache-2.0
//
// Calls that give a stream partitions, list a partition's prelude, and truncate partitions
// (docs/formats/topic-metadata.md).
#include <algorithm>
#include <map>
#include <set>

#include "common/base/binary.h"
#include "common/model/copy.h"
#include "common/model/store_attributes.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "controller/retention/partition_cuts.h"
#include "controller/segments/requests.h"
#include "controller/service/decisions.h"
#include "controller/service/service.h"
#include "controller/service/topic_requests.h"
#include "controller/store/cuts.h"
#include "controller/store/partitions.h"
#include "controller/store/prelude.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"

namespace millrace::controller::service {

namespace {

constexpr std::size_t kListedPreludeSegments = 256;
constexpr std::int64_t kSampledBytes = 16 * 1024;
constexpr int kSampledStateEvents = 8;
// After a change has made way for a commit's roll, the roll needs a moment to begin.
constexpr std::chrono::seconds kPauseForRoll{1};

// The reply to partitionTopic. `now` holds the intent, or is the topic afterwards.
records::Topic partitioned(const StreamName& name, const StreamRecord& was, StreamRecord now,
                           std::uint32_t containers) {
    if (now.has_partitioning()) store::adopt_partitions(now);
    records::Topic topic = to_topic(now);
    const auto count = [&](const auto& items, const auto& id_of) {
        std::set<ContainerId> used;
        for (const auto& item : items) used.insert(container_of(segment_name(name, id_of(item)), containers));
        return static_cast<std::int32_t>(used.size());
    };
    topic.set_partitions_before(was.topic().partitions_size());
    topic.set_containers_before(count(was.current().segments(), [](auto& one) { return store::to_segment(one).id; }));
    topic.set_containers(count(topic.partitions(), [](auto& one) { return SegmentId{one.first_segment()}; }));
    return topic;
}

// A state synchronizer's events begin with the kind 1 for a snapshot or 2 for updates, and the first is a snapshot.
// Each later snapshot sets the segment's mark, so ordinary events that all begin with 1 do not count.
Task<Result<bool>> holds_state(segments::Segments& stores, std::string segment, wire::StreamSegmentInfo info,
                               Deadline deadline) {
    MR_CO_TRY(const std::int64_t mark, co_await segments::attribute(stores, segment, mark_attribute(), deadline));
    if (mark != wire::kNoAttributeValue) co_return true;
    std::int64_t at = info.start_offset;
    for (int index = 0; index < kSampledStateEvents && at < info.write_offset; ++index) {
        MR_CO_TRY(const Bytes head, co_await segments::read(stores, segment, at, 12, deadline));
        BigEndianReader in{head};
        const std::int32_t type = in.i32();
        const std::int64_t size = in.u32();
        const std::int32_t kind = in.i32();
        if (type != 0 || size < 4 || (kind != (index == 0 ? 1 : 2) && (index < 2 || kind != 1))) co_return false;
        at += 8 + size;
    }
    co_return true;
}

// Byte streams and state synchronizers keep to one segment, so their clients cannot follow a scale. Only the first
// bytes can tell such a stream from others.
Task<Result<void>> check_holds_events(segments::Segments& stores, StreamName name, const StreamRecord& record,
                                      Deadline deadline) {
    const std::string segment = segment_name(name, store::to_segment(record.current().segments(0)).id);
    MR_CO_TRY(const wire::StreamSegmentInfo info, co_await segments::info(stores, segment, deadline));
    std::int64_t left = info.write_offset - info.start_offset;
    if (left == 0) co_return ok();
    MR_CO_TRY(const bool is_state, co_await holds_state(stores, segment, info, deadline));
    if (is_state) {
        co_return Error{
            ErrorCode::kFailedPrecondition,
            "stream '" + name.to_string() + "' holds the state of a synchronizer, which cannot use a topic"};
    }
    if (record.current().segments_size() > 1) co_return ok();
    MR_CO_TRY(const Bytes sample, co_await segments::read(stores, segment, info.start_offset, kSampledBytes, deadline));
    for (std::size_t at = 0; left > 0 && (left < 8 || at + 8 <= sample.size());) {
        BigEndianReader in{sample.view().subspan(std::min(at, sample.size()))};
        const std::int32_t type = in.i32();
        const std::int64_t size = 8 + std::int64_t{in.u32()};
        if (type != 0 || size > left) {
            co_return Error{ErrorCode::kFailedPrecondition,
                            "stream '" + name.to_string() + "' is a byte stream. Only events can become a topic"};
        }
        at += static_cast<std::size_t>(size);
        left -= size;
    }
    co_return ok();
}

bool is_compacted(const StreamRecord& record) {
    return record.has_topic() && to_partition_settings(store::settings_of(record.topic()), 0).compacts;
}

// Compaction works within a partition, so no later record or tombstone would replace the value of a key that has moved.
Task<Result<void>> check_keeps_keys(segments::Segments& stores, Executor& executor, StreamName name,
                                    const StreamRecord& record, std::int32_t partitions, Deadline deadline) {
    if (!is_compacted(record)) co_return ok();
    const TopicSettings settings = store::settings_of(record.topic());
    const std::vector<SegmentId> ids = store::segment_for_each_partition(record);
    const auto check_is_empty = [&](std::size_t index) -> Task<Result<void>> {
        const std::string segment = segment_name(name, ids[index]);
        MR_CO_TRY(const std::int64_t start,
                  co_await segments::attribute(stores, segment, start_offset_attribute(), deadline));
        MR_CO_TRY(const std::int64_t end,
                  co_await segments::attribute(stores, segment, end_offset_attribute(), deadline));
        if (start >= end) co_return ok();
        co_return compacted_keys_would_move(name.scope, record.topic().name(), settings, record.topic().kafka_hash(),
                                            partitions);
    };
    co_return co_await for_each_at_once(executor, ids.size(), check_is_empty);
}

Error no_such_position(const records::TopicRecord& topic, std::int64_t position, std::int32_t partition) {
    return {ErrorCode::kInvalidArgument, "topic '" + topic.name() + "' has no position " + std::to_string(position) +
                                             " in a partition " + std::to_string(partition)};
}

}  // namespace

Task<Result<StreamRecord>> Service::plan_partitions(StreamName name, store::StoredStream stream,
                                                    const records::TopicRequest& request, Deadline deadline) {
    const StreamRecord& record = stream.record;
    const auto count = static_cast<std::size_t>(request.partitions());
    if (record.has_topic()) {
        const int present = record.topic().partitions_size();
        if (request.partitions() < present) {
            co_return Error{ErrorCode::kInvalidArgument, "topic '" + record.topic().name() + "' has " +
                                                             std::to_string(present) +
                                                             " partitions, and their number never falls"};
        }
        if (record.state() == StreamRecord::SEALED) co_return topic_is_sealed(record);
        if (request.keeps_keys()) {
            MR_CO_TRY_VOID(
                co_await check_keeps_keys(segments_, runtime_.executor, name, record, request.partitions(), deadline));
        }
        co_return store::plan_more_partitions(name, stream, count, topology_.owners());
    }
    if (record.has_copy()) co_return Error{ErrorCode::kFailedPrecondition, kIsACopy};
    // The stream's schemas are filed under its name.
    if (request.topic() != name.stream) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "a stream keeps its name when it becomes a topic. Call it '" + name.stream + "'"};
    }
    MR_CO_TRY_VOID(co_await check_holds_events(segments_, name, record, deadline));
    const auto shared = std::make_shared<const store::StoredStream>(stream);
    MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, record.head()));
    MR_CO_TRY(const std::vector<stream::Segment> kept, co_await store::kept_segments(store_, name, shared, head));
    co_return store::plan_conversion(name, stream, kept, count, topology_.owners(), runtime_.random.next() | 1);
}

Task<Result<records::Topic>> Service::partition_topic(records::TopicRequest request) {
    MR_CO_TRY(const StreamName name, stream_in(request));
    MR_CO_TRY_VOID(check_partition_count(request.partitions()));
    const Deadline deadline = workflow_deadline();
    std::optional<Deadline> transactions_by;
    std::optional<StreamRecord> before;  // this call's first change
    bool has_run = false;
    records::Topic reply;
    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        if (!stream) co_return stream.error();
        const StreamRecord& record = stream->record;
        if (std::exchange(has_run, false) && record.topic().partitions_size() < request.partitions()) {
            co_await sleep_for(runtime_.clock, kPauseForRoll);
            co_return Decision::again();
        }
        if (busy(record)) co_return Decision::wait();
        if (record.has_topic() || !request.converts()) MR_CO_TRY_VOID(check_is_named(name, record, request));
        if ((request.id() != 0 && request.id() != record.topic().id()) || (before && before->nonce() != record.nonce()))
            co_return Error{ErrorCode::kNotFound, "no topic '" + name.scope + "/" + request.topic() + "'"};
        if (record.topic().partitions_size() == request.partitions()) {
            if (before) MR_LOG_INFO("topic has new partitions", {"stream", name.to_string()});
            reply = partitioned(name, before ? *before : record, record, topology_.containers());
            co_return Decision::done();
        }
        if (transactions_by && transactions_by->passed(runtime_.clock)) {
            co_return Error{ErrorCode::kFailedPrecondition,
                            "stream '" + name.to_string() + "' still has open transactions after " +
                                std::to_string(workflow::kTransactionsWait.count()) +
                                " s, so nothing has changed. Pause their writer, and try again"};
        }
        MR_CO_TRY(StreamRecord now, co_await plan_partitions(name, *stream, request, deadline));
        if (request.validate_only() || request.dry_run()) {
            reply = partitioned(name, record, std::move(now), topology_.containers());
            co_return Decision::done();
        }
        MR_CO_TRY_VOID(co_await engine_.hold_transactions(name, now));
        if (!transactions_by) transactions_by = Deadline::after(runtime_.clock, workflow::kTransactionsWait);
        const auto wait = std::chrono::ceil<std::chrono::milliseconds>(transactions_by->when() - runtime_.clock.now());
        // An open transaction may bring the first records. So the workflow must not wait for it: this call looks again.
        const bool must_stay_empty = request.keeps_keys() && is_compacted(record);
        now.mutable_partitioning()->set_until_ms(must_stay_empty ? 0 : now_ms() + wait.count() + 1);
        if (!before) before = record;
        co_return Decision{
            .record = std::move(now), .on_stored = [&] { has_run = true; }, .waits = true, .repeats = true};
    };
    // Each roll takes three attempts: the change that makes way, the pause, and the wait for the roll.
    constexpr int kAttempts = kStreamAttempts + 3 * (workflow::kTransactionsWait / kPauseForRoll);
    MR_CO_TRY_VOID(co_await change_stream(name, Once::resuming(request), deadline, decide, kAttempts));
    co_return reply;
}

Task<Result<records::PreludeSegments>> Service::list_prelude(records::TopicRequest request) {
    MR_CO_TRY(const StreamName name, stream_in(request));
    MR_CO_TRY(const store::StoredStream stream, co_await load_topic(name, request));
    const records::TopicRequest::PreludePart& part = request.prelude();
    store::PreludeList list{store_, name, stream.record.topic()};
    MR_CO_TRY(const auto found,
              co_await list.from(part.partition(), part.offset(), part.from_ms(), kListedPreludeSegments));
    records::PreludeSegments reply;
    for (const records::PreludeSegmentRecord& one : found) {
        records::PreludeSegments::Segment& segment = *reply.add_segments();
        segment.set_id(one.id());
        segment.set_begin(one.begin());
        segment.set_end(one.end());
        segment.set_offset(one.offset());
        segment.set_last_ms(one.last_ms());
    }
    co_return reply;
}

// Kafka's clients see the partitions' new starts exactly. The stream's head moves only as far as a cut can.
Task<Result<StreamRecord>> Service::plan_truncation(StreamName name, store::StoredStream stream,
                                                    const records::TopicRequest& request, Deadline deadline) {
    const records::TopicRecord& topic = stream.record.topic();
    StreamRecord now = stream.record;
    std::map<SegmentId, std::int64_t> wanted;
    std::map<int, SegmentId> older_than;
    store::PreludeList list{store_, name, topic};
    for (const records::TopicRequest::Position& one : request.positions()) {
        if (one.partition() < 0 || one.partition() >= topic.partitions_size() || one.position() < 0)
            co_return no_such_position(topic, one.position(), one.partition());
        records::PartitionRecord& partition = *now.mutable_topic()->mutable_partitions(one.partition());
        const SegmentId id{one.has_segment() ? one.segment() : partition.first_segment()};
        wanted[id] = std::max(wanted[id], one.position());
        if (!one.with_older()) continue;
        older_than[one.partition()] = std::max(older_than[one.partition()], id);
        if (partition.prelude_bytes() == 0) continue;
        MR_CO_TRY(const std::int64_t left, co_await list.bytes_after(one.partition(), id, one.position()));
        partition.set_prelude_bytes(std::min(partition.prelude_bytes(), left));
    }

    const auto shared = std::make_shared<const store::StoredStream>(stream);
    retention::PartitionCuts cuts{store_, segments_, runtime_.clock, name, shared};
    MR_CO_TRY_VOID(co_await cuts.load());
    std::vector<std::int64_t> starts(cuts.count(), retention::kKeepAll);
    for (const records::TopicRequest::Start& one : request.starts()) {
        if (one.partition() < 0 || one.partition() >= topic.partitions_size() ||
            one.offset() < topic.partitions(one.partition()).first_offset())
            co_return no_such_position(topic, one.offset(), one.partition());
        std::int64_t& start = starts[static_cast<std::size_t>(one.partition())];
        start = std::max(start, one.offset());
    }
    const auto take = [&](std::size_t at) -> Task<Result<void>> {
        if (starts[at] == retention::kKeepAll) co_return ok();
        MR_CO_TRY(const std::int64_t end, co_await cuts.ask(at, retention::Query::Kind::kEnd));
        if (starts[at] > end) co_return no_such_position(topic, starts[at], static_cast<std::int32_t>(at));
        co_return co_await cuts.take(at, starts[at]);
    };
    MR_CO_TRY_VOID(co_await cuts.for_each(take));
    const store::PartitionIndex index{topic};
    const auto deletable = [&](const stream::Segment& segment) -> stream::Deletable {
        if (const auto named = wanted.find(segment.id); named != wanted.end()) return {named->second};
        const auto limit = older_than.find(index.of(segment));
        if (limit == older_than.end()) return {};
        const bool by_id = index.is_in_prelude(segment) || MR_MUTANT("topic.truncates_unnamed_siblings");
        const bool is_older = by_id ? segment.id < limit->second : segment.id.epoch() < limit->second.epoch();
        return is_older ? stream::Deletable{retention::Query::kAll, true} : stream::Deletable{};
    };
    MR_CO_TRY_VOID(co_await cuts.plan(now, deletable, store::changes_topic(stream.record, now)));
    if (!now.has_truncate()) co_return now;
    MR_CO_TRY(const stream::Cut cut, co_await store::find_cut(store_, name, shared, now.head()));
    MR_CO_TRY(const bool has_bytes, co_await has_bytes_before(name, cut, deadline));
    if (!has_bytes) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "a partition of topic '" + topic.name() + "' ends before the given position"};
    }
    co_return now;
}

Task<Result<records::Topic>> Service::describe_tail(StreamName name, store::StoredStream stream) {
    records::Topic reply = to_topic(stream.record);
    reply.set_takes_cuts(true);
    const std::vector<SegmentId> ids = store::segment_for_each_partition(stream.record);
    const Deadline deadline = workflow_deadline();
    const auto measure = [&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY(const std::int64_t stable,
                  co_await segments_.query_partition(segment_name(name, ids[index]), {retention::Query::Kind::kStable},
                                                     deadline));
        reply.mutable_partitions(static_cast<int>(index))->set_stable_offset(stable);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, ids.size(), measure));
    co_return reply;
}

Task<Result<records::Topic>> Service::truncate_topic(records::TopicRequest request) {
    MR_CO_TRY(const StreamName name, stream_in(request));
    const Deadline deadline = workflow_deadline();
    records::Topic reply;
    bool stops_early = false;
    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        MR_CO_TRY_VOID(check_is_topic(name, stream, request));
        if (stream->record.state() == StreamRecord::SEALED) co_return topic_is_sealed(stream->record);
        MR_CO_TRY_VOID(store::check_truncatable(stream->record));
        if (busy(stream->record)) co_return Decision::wait();
        if (request.has_cut() && !request.cut().is_tail()) {
            MR_CO_TRY(const pb::UpdateStreamStatus done, co_await truncate_at(name, Once::of(request), request.cut()));
            reply = to_topic(stream->record);
            if (done.status() == pb::UpdateStreamStatus::SUCCESS) co_return Decision::done();
            co_return Error{
                ErrorCode::kFailedPrecondition,
                "topic '" + request.topic() +
                    "' cannot be truncated there: the position is invalid, or the topic has just changed. Try again"};
        }
        MR_CO_TRY(StreamRecord now, co_await plan_truncation(name, *stream, request, deadline));
        reply = to_topic(now);
        if (request.cut().is_tail()) {
            const auto shared = std::make_shared<const store::StoredStream>(*stream);
            MR_CO_TRY(const stream::Cut tail,
                      co_await store::find_cut(store_, name, shared, cut_of_request(request.cut())));
            MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, now.head()));
            stops_early = !head.at_or_after(tail);
        }
        co_return now.has_truncate() ? Decision::run(std::move(now)) : Decision::done();
    };
    MR_CO_TRY(const bool changed, co_await change_stream(name, once_for_topic(request, reply), deadline, decide));
    if (changed) MR_LOG_INFO("stream truncated", {"stream", name.to_string()});
    if (!stops_early) co_return reply;
    co_return Error{ErrorCode::kFailedPrecondition,
                    "an open transaction of topic '" + request.topic() +
                        "' keeps the records behind its first one; all others " +
                        (request.dry_run() ? "would be" : "are") +
                        " deleted. Repeat this once it has ended, or use Kafka's DeleteRecords"};
}

}  // namespace millrace::controller::service
