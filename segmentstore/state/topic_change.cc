// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/topic_change.h"

#include "common/model/store_attributes.h"

namespace millrace::container {

namespace {

Error topic_mismatch(std::string what) { return {ErrorCode::kCorrupt, std::move(what)}; }

// The lowest offset that the segment's next record may have.
RecordOffset first_free_offset(const SegmentFrames& frames, const Partitions& partitions) {
    return frames.role == TopicRole::kPartition ? partitions.find(frames.partition)->end : frames.end.offset;
}

Result<TopicChange> read_creation(const CreateSegment& create, const Partitions& partitions) {
    const TopicCreation& creation = *create.topic;
    if (creation.role == TopicRole::kPartition) {
        const std::string name = partition_name(create.name, creation.spec);
        const Partition* const partition = partitions.find(name);
        if (name.empty() || (partition != nullptr && partition->end != creation.begin.offset))
            return topic_mismatch("its creation does not fit its partition");
    }
    return TopicChange{.type = OperationType::kCreateSegment, .creation = creation};
}

Result<TopicChange> read_partition_change(const PartitionChange& change, const Partition& partition) {
    const bool is_open = partition.transactions.contains(change.transaction.producer);
    if (change.number != partition.changes + 1 || (change.kind < PartitionChange::Kind::kRaise && is_open) ||
        (change.kind == PartitionChange::Kind::kBegin && partition.open.empty())) {
        return topic_mismatch("a change does not fit its partition");
    }
    return TopicChange{.type = OperationType::kChangePartition, .partition = change};
}

}  // namespace

WriterId topic_writer() {
    static const WriterId id{tagged_attribute("mr-topic", 0).bytes};
    return id;
}

const char* topic_merge_problem(const SegmentFrames* target, const SegmentFrames* source) {
    if (target == nullptr && source == nullptr) return nullptr;
    if (target == nullptr || source == nullptr) return "only one of the two segments belongs to a topic";
    if (source->role != TopicRole::kTransaction && source->role != TopicRole::kLargeEvent)
        return "a topic merges only the segments of transactions and large events";
    if (target->role != TopicRole::kPartition && target->role != TopicRole::kTransaction)
        return "the target takes no merges";
    return source->unfinished.exists() ? "the source ends inside an event" : nullptr;
}

bool is_topic_operation(const Operation::What& what) {
    const auto* const create = std::get_if<CreateSegment>(&what);
    const auto* const truncate = std::get_if<TruncateSegment>(&what);
    return (create != nullptr && create->topic) || (truncate != nullptr && truncate->topic) ||
           std::holds_alternative<ConfigurePartition>(what) || std::holds_alternative<ChangePartition>(what);
}

Result<ScannedFrames> scan_append(std::span<const Bytes> pieces, const SegmentFrames& frames) {
    return frames.role == TopicRole::kLargeEvent ? scan_large_events(pieces, frames.unfinished) : scan_frames(pieces);
}

Result<void> check_append(const ScannedFrames& appended, const SegmentFrames& frames, const Partitions& partitions) {
    const RecordOffset free = first_free_offset(frames, partitions);
    TopicPlace place = frames.end;
    for (const FrameHead& head : appended.heads) {
        MR_TRY_VOID(check_frame_at(place, head));
        if (head.offset && frames.role == TopicRole::kTransaction)
            return topic_mismatch("a transaction names an offset");
        // In a partition, the first piece of a batch has taken the offsets of all. A front has only its own piece.
        const bool has_offsets = head.piece == Piece::kLater && frames.role == TopicRole::kPartition;
        if (has_offsets ? place_after(place, head).offset > free : head.offsets > 0 && first_offset(place, head) < free)
            return topic_mismatch("an append repeats offset " + to_string(first_offset(place, head)));
        place = place_after(place, head);
    }
    return ok();
}

Result<TopicChange> read_topic_change(const Operation::What& what, const Bytes& data, const SegmentFrames* frames,
                                      const SegmentFrames* source, const Partitions& partitions) {
    ScannedFrames appended;
    if (frames != nullptr && std::holds_alternative<Append>(what)) {
        MR_TRY(appended, scan_append({&data, 1}, *frames));
    }
    return check_topic_change(what, std::move(appended), frames, source, partitions);
}

Result<TopicChange> check_topic_change(const Operation::What& what, ScannedFrames appended, const SegmentFrames* frames,
                                       const SegmentFrames* source, const Partitions& partitions) {
    if (const auto* create = std::get_if<CreateSegment>(&what)) return read_creation(*create, partitions);
    if (frames == nullptr) return topic_mismatch("it is not a topic's segment");
    if (std::holds_alternative<Append>(what)) {
        MR_TRY_VOID(check_append(appended, *frames, partitions));
        return TopicChange{.type = OperationType::kAppend, .frames = std::move(appended)};
    }
    if (std::holds_alternative<MergeSegment>(what)) {
        if (const char* problem = topic_merge_problem(frames, source)) return topic_mismatch(problem);
        if (source->end.offset > RecordOffset{0} && frames->end.offset < first_free_offset(*frames, partitions))
            return topic_mismatch("a merge repeats offset " + to_string(frames->end.offset));
        return TopicChange{.type = OperationType::kMergeSegment, .source = source};
    }
    if (std::holds_alternative<SealSegment>(what)) return TopicChange{.type = OperationType::kSealSegment};
    if (std::holds_alternative<DeleteSegment>(what)) return TopicChange{.type = OperationType::kDeleteSegment};
    if (std::holds_alternative<SetAttribute>(what)) return TopicChange{.type = OperationType::kSetAttribute};
    if (frames->role != TopicRole::kPartition) return topic_mismatch("it is not a partition's segment");
    if (const auto* configure = std::get_if<ConfigurePartition>(&what))
        return TopicChange{.type = OperationType::kConfigurePartition, .settings = configure->settings};
    if (const auto* changing = std::get_if<ChangePartition>(&what))
        return read_partition_change(changing->change, *partitions.find(frames->partition));
    const std::optional<TopicTruncation>& truncation = std::get<TruncateSegment>(what).topic;
    if (!truncation || truncation->number != frames->truncations + 1 || !frames->may_cut(truncation->cut) ||
        truncation->cut.offset > first_free_offset(*frames, partitions)) {
        return topic_mismatch("a truncation does not fit its frames");
    }
    return TopicChange{.type = OperationType::kTruncateSegment, .truncation = *truncation};
}

void apply_topic_change(const TopicChange& change, std::int64_t wall_ms, TopicTarget target, Partitions& partitions) {
    using enum OperationType;
    SegmentFrames& frames = target.frames;
    if (change.type == kCreateSegment) frames = SegmentFrames::created(target.name, change.creation);
    if (change.type == kMergeSegment) frames.adopt(*change.source, wall_ms);
    if (change.type == kTruncateSegment) frames.truncate(change.truncation);
    if (change.type == kAppend) {
        for (const FrameHead& head : change.frames.heads) frames.advance(head, wall_ms);
        frames.unfinished = change.frames.unfinished;
    }
    if (frames.role != TopicRole::kPartition) return;
    switch (change.type) {
        case kCreateSegment:
            return partitions.add_segment(target.key, target.name, change.creation);
        case kSealSegment:
            return partitions.seal_segment(target.key, target.name, frames);
        case kDeleteSegment:
            return partitions.remove_segment(target.key, target.name, frames);
        case kConfigurePartition:
            return partitions.configure(frames.partition, change.settings);
        case kChangePartition:
            return partitions.change(frames.partition, change.partition, wall_ms);
        case kAppend:
        case kMergeSegment:
        case kTruncateSegment:
            return partitions.follow(target.key, frames, change.frames.heads, wall_ms);
        case kSetAttribute:
        case kObjectPlanned:
        case kWindowTiered:
            return;
    }
}

}  // namespace millrace::container
