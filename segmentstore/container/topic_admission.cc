// SPDX-License-Identifier: Apache-2.0
//
// The part of TopicAdmission that admits the creation of partitions and the appends to topics. Stamps and index frames
// are ordinary appends, and a crash after any of these operations leaves a valid state.
#include "segmentstore/container/topic_admission.h"

#include <algorithm>
#include <utility>

#include "common/model/key_routing.h"
#include "common/model/store_attributes.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/container/hash_rule.h"
#include "segmentstore/container/topic_outcomes.h"
#include "segmentstore/container/transient.h"
#include "segmentstore/state/topic_change.h"
#include "segmentstore/state/topic_codec.h"

namespace millrace::container {

namespace {

constexpr std::size_t kTopicAppendBytesMax = kMaxOperationBytes - kAppendHeadBytes - kStampFrameBytes;

// Returns why a stream client may not append these frames, or nullptr.
const char* events_problem(const Result<ScannedFrames>& frames, TopicRole role, const Partition* partition) {
    const auto is_clients = [](const FrameHead& head) {
        return head.type == TopicFrame::kEvent || MR_MUTANT("topics.clients_append_any_frame");
    };
    if (!frames || role == TopicRole::kFront || !std::ranges::all_of(frames->heads, is_clients))
        return "the stream is a topic, which takes only whole events and records. Write other bytes to a plain stream";
    if (std::cmp_greater(frames->largest_payload, kRecordPayloadBytesMax) && !MR_MUTANT("topics.takes_large_events"))
        return "the stream is a topic, which takes events of at most 8 MiB, because Kafka's consumers get no more. "
               "Split the event, or write it to a plain stream";
    if (frames->lacks_keys && partition != nullptr && partition->spec.settings.compacts)
        return "the topic is compacted, so each record needs a key. Write events with a key, through a "
               "Kafka producer or a current Millrace client";
    return nullptr;
}

}  // namespace

// A transaction may outlive the epoch that its segments name, and their parent may be shelved or deleted. Only while a
// stream becomes a topic does it have open segments outside its partitions.
std::optional<TopicCreation> TopicAdmission::inherited_topic(std::string_view name) const {
    if (!table_.may_have_topics()) return std::nullopt;
    const bool is_large = is_transient(name);
    if (!is_large && name.find("#transaction.") == std::string_view::npos) return std::nullopt;
    const Partitions& partitions = table_.topics().admitted;
    if (partitions.find_parent(name) == nullptr) {
        const auto parent = table_.find(name.substr(0, name.find('#', name.find('#') + 1)));
        if ((parent && !parent->topic) || partitions.find_relative(name) == nullptr) return std::nullopt;
    }
    return TopicCreation{.role = is_large ? TopicRole::kLargeEvent : TopicRole::kTransaction};
}

// A controller may repeat a creation long after the segment was deleted. Records must not go there.
bool TopicAdmission::is_late_creation(std::string_view name, const Partition& partition) const {
    const auto is_later = [epoch = parse_segment_name(name)->segment.epoch()](std::string_view other) {
        const Result<ParsedSegmentName> parsed = parse_segment_name(other);
        return parsed && parsed->segment.epoch() > epoch && !MR_MUTANT("topics.late_creation_counts");
    };
    if (!partition.open.empty()) return std::ranges::any_of(partition.open, is_later, &OpenSegment::name);
    return std::ranges::any_of(partition.segments, [&](SegmentKey key) {
        const auto segment = table_.find(key);
        return segment && is_later(segment->name);
    });
}

Outcome TopicAdmission::create_in_partition(std::string_view name, const ScalePolicy& policy,
                                            const PartitionSpec& spec) {
    if (host_.stopped()) return {Status::kStopped, Lsn{}};
    const std::string partition_is = partition_name(name, spec);
    if (partition_is.empty() || !is_valid_spec(spec) || policy.is_table()) return {Status::kInvalidArgument, Lsn{}};
    const TopicTable& topics = table_.topics();
    const Partition* const partition = topics.admitted.find(partition_is);
    const Partition* const parent = topics.admitted.find_parent(name);
    const auto existing = table_.find(name);
    const bool is_taken = existing && !existing->admitted.deleted && !existing->topic;
    if (is_taken || (parent != nullptr && parent != partition) ||
        (partition != nullptr && partition->spec.topic_id != spec.topic_id)) {
        return {Status::kInvalidArgument, fact(host_.admitted())};
    }
    if (partition != nullptr && (!existing || existing->admitted.deleted) && !table_.may_be_shelved(name)) {
        if (is_late_creation(name, *partition)) return {Status::kNoSuchSegment, fact(host_.admitted())};
        if (partition->open.size() >= Partitions::kOpenSegmentsMax)
            return {Status::kInvalidArgument, fact(host_.admitted())};
    }
    // The stamp is never absent here, so that its absence always means a transaction's frames.
    const TopicPlace begin{.offset = partition != nullptr ? partition->end : RecordOffset{spec.first_offset},
                           .stamp_ms = 0};
    TopicCreation creation{TopicRole::kPartition, spec, begin};
    creation.spec.first_offset = 0;  // the log keeps it only as the place
    return host_.create_named(name, policy, std::move(creation));
}

Outcome TopicAdmission::configure_partition(std::string_view name, const PartitionSettings& settings) {
    if (host_.stopped()) return {Status::kStopped, Lsn{}};
    const auto segment = table_.find(name);
    const Lsn newest = segment ? segment->admitted.newest : Lsn{};
    if (!segment || segment->admitted.deleted) return {host_.absence(name), fact(newest)};
    if (!segment->topic || segment->topic->admitted.role != TopicRole::kPartition)
        return {Status::kInvalidArgument, fact(newest)};
    const TopicTable& topics = table_.topics();
    if (settings.version <= topics.admitted.find(segment->topic->admitted.partition)->spec.settings.version)
        return {Status::kOk, fact(topics.newest)};
    if (const auto refused = host_.refusal()) return {*refused, Lsn{}};
    return {Status::kOk, done(host_.admit(segment, ConfigurePartition{segment->key, settings}))};
}

AttributeOutcome TopicAdmission::partition_offset(const Segment& segment, AttributeId id) const {
    const TopicTable& topics = table_.topics();
    // Admitted operations may take long to commit while the disk is full.
    const bool is_committed = segment.committed.exists;
    const Partition* const partition =
        (is_committed ? topics.committed : topics.admitted).find(segment.topic->admitted.partition);
    const Dependency since = fact(is_committed ? Lsn{} : topics.newest);
    if (partition == nullptr) return {Status::kOk, since};
    if (id.bytes == first_position_attribute().bytes) return {Status::kOk, since, segment.first_position()};
    const auto number = static_cast<std::size_t>(offset_attribute_number({id.bytes}));
    if (number < 2) return {Status::kOk, since, (number == 0 ? partition->start : partition->end).number()};
    return {Status::kOk, since, number - 2 < partition->gaps.size() ? partition->gaps[number - 2] : kNoAttributeValue};
}

AppendOutcome TopicAdmission::append_events(const std::shared_ptr<Segment>& segment, WriterId writer,
                                            const EventNumbers& events, std::span<const Bytes> pieces,
                                            std::optional<std::int64_t> expected_position) {
    const SegmentFrames& state = segment->topic->admitted;
    if (expected_position && *expected_position != state.end.event.number()) {
        return {Status::kConditionFailed, fact(segment->admitted.newest), state.end.event.number(),
                segment->attributes.at(writer).value};
    }
    std::size_t bytes = 0;
    for (const Bytes& piece : pieces) bytes += piece.size();
    const bool is_large = state.role == TopicRole::kLargeEvent;
    if (bytes > kTopicAppendBytesMax ||
        (is_large && segment->admitted.length + static_cast<std::int64_t>(bytes) > kMaxTransientBytes)) {
        return {Status::kInvalidArgument, Lsn{}, 0};
    }
    Result<ScannedFrames> frames = scan_append(pieces, state);
    const Partition* const partition = table_.topics().admitted.find_relative(segment->name);
    if (const char* problem = events_problem(frames, state.role, partition))
        return {.status = Status::kInvalidArgument, .depends_on = Lsn{}, .problem = problem};
    const bool is_placed = !is_large && bytes > 0 && partition != nullptr;
    if (const char* problem = is_placed ? hash_problem(writer, partition->spec) : nullptr)
        return {.status = Status::kInvalidArgument, .depends_on = Lsn{}, .problem = problem};
    if (const auto refused = host_.refusal()) return {*refused, Lsn{}, 0};
    if (is_placed && ignores_hash(writer, partition->spec) && segment->attributes.at(writer).value == kNoEventNumber &&
        hash_warnings_.line(clock_.now())) {
        MR_LOG_WARN("a writer ignores the topic's hash, so a key may land in two partitions",
                    {"segment", segment->name}, {"writer", writer.to_string()},
                    {"advice", "use a current writer of Millrace or Kafka"});
    }

    const bool needs_time = std::ranges::any_of(frames->heads, &FrameHead::takes_stamp);
    const ByteBuffer stamp = bytes > 0 ? due_stamp(*segment, needs_time) : ByteBuffer{};
    std::vector<Bytes> stamped;
    if (!stamp.empty()) {
        stamped.reserve(1 + pieces.size());
        stamped.emplace_back(nullptr, stamp.view());
        stamped.insert(stamped.end(), pieces.begin(), pieces.end());
        pieces = stamped;
        frames->heads.insert(frames->heads.begin(), parse_frame(stamp.view()).value());
    }
    const Lsn lsn = admit_frames(segment, writer, events.last, pieces, std::move(*frames));
    return {Status::kOk, done(lsn), state.end.event.number()};
}

// Returns the stamp that must precede the next events or records, or nothing.
ByteBuffer TopicAdmission::due_stamp(const Segment& segment, bool needs_time) {
    const SegmentFrames& state = segment.topic->admitted;
    ByteBuffer stamp;
    if (state.role != TopicRole::kPartition) return stamp;
    const RecordOffset next = table_.topics().admitted.find(state.partition)->end;
    const std::int64_t now_ms = std::max<std::int64_t>(host_.wall_ms(clock_.now()), 0);
    const bool has_gap = next != state.end.offset && !MR_MUTANT("topics.stamp_only_for_time");
    if (has_gap || (needs_time && now_ms != state.end.stamp_ms)) encode_stamp_frame(next, now_ms, stamp);
    return stamp;
}

void TopicAdmission::on_admitted(const TableChange& change, Lsn lsn) {
    const Segment& segment = *change.segment;
    TopicTable& topics = table_.topics();
    topics.newest = lsn;
    using enum OperationType;
    if (change.type == kCreateSegment || change.type == kSealSegment || change.type == kDeleteSegment) {
        const std::string& name = segment.topic->admitted.partition;
        const Partition* const partition = topics.admitted.find(name);
        if (partition == nullptr || partition->open.empty())
            topics.memos.erase(name);
        else if (const auto memo = topics.memos.find(name); memo != topics.memos.end())
            memo->second.layouts.clear();
        if (change.type == kSealSegment && partition != nullptr && !partition->open.empty()) {
            // The last seal of a scale leaves no successor that waits.
            if (!has_successors(name, *partition)) {
                topics.memos[name].hold = {};
                topics.memos[name].diversion = {};
            }
        }
    }
}

Lsn TopicAdmission::admit_frames(const std::shared_ptr<Segment>& segment, WriterId writer, std::int64_t event_number,
                                 std::span<const Bytes> pieces, ScannedFrames frames, bool joined) {
    const SegmentFrames& state = segment->topic->admitted;
    const std::int64_t offset = segment->admitted.length;
    std::int32_t records = 0;
    for (const FrameHead& head : frames.heads) {
        // A front holds copies, which are no new load.
        if (state.role != TopicRole::kFront) records += head.records;
    }
    const bool is_index = !frames.heads.empty() && frames.heads.front().type == TopicFrame::kIndex;
    const std::size_t marks = state.marks.size();
    const Lsn lsn = host_.admit(segment, Append{segment->key, offset, writer, event_number, records, joined}, pieces,
                                {.frames = &frames});
    // After joined appends, the caller adds the indexes.
    if (!is_index && !joined && state.marks.size() != marks) admit_due_indexes(segment, false);
    return lsn;
}

// Does nothing for an empty frame.
void TopicAdmission::admit_own_frame(const std::shared_ptr<Segment>& segment, ByteView frame) {
    if (frame.empty()) return;
    const Bytes piece{nullptr, frame};
    admit_frames(segment, topic_writer(), 0, {&piece, 1}, {{parse_frame(frame).value()}, {}});
}

void TopicAdmission::admit_due_indexes(const std::shared_ptr<Segment>& segment, bool closing) {
    if (MR_MUTANT("topics.marks_never_fold")) return;
    for (ByteBuffer frame; !(frame = segment->topic->admitted.due_index(closing)).empty();)
        admit_own_frame(segment, frame.view());
}

}  // namespace millrace::container
