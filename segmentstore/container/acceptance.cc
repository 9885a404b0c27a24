// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/acceptance.h"

#include <algorithm>
#include <utility>

#include "common/model/copy.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

namespace {

Error misfit(std::string what) { return {ErrorCode::kCorrupt, std::move(what)}; }

// Has the rules that all kinds of segment share.
struct SegmentRules {
    Result<void> operator()(const CreateSegment& create) const {
        change.type = OperationType::kCreateSegment;
        if (create.segment.number() == lsn.number()) return ok();
        return misfit("it creates segment " + to_string(create.segment) + " at LSN " + to_string(lsn) +
                      "; operations are missing or duplicated");
    }

    Result<void> operator()(const Append& append) const {
        change.type = OperationType::kAppend;
        if (state().sealed) return misfit("an append after its seal");
        if (append.offset != state().length) return wrong_length("an append at offset ", append.offset);
        std::int64_t& last = change.segment->attributes[append.writer].value;
        if (append.event_number <= last && !(change.segment->topic && append.writer == topic_writer())) {
            return misfit("event " + std::to_string(append.event_number) + " of writer " + append.writer.to_string() +
                          " after event " + std::to_string(last));
        }
        state().length += static_cast<std::int64_t>(change.data_bytes);
        change.attribute = append.writer;
        change.value = last = append.event_number;
        return ok();
    }

    Result<void> operator()(const SealSegment& seal) const {
        change.type = OperationType::kSealSegment;
        if (std::exchange(state().sealed, true)) return misfit("sealed twice");
        if (seal.length != state().length) return wrong_length("sealed at length ", seal.length);
        return ok();
    }

    Result<void> operator()(const DeleteSegment&) const {
        change.type = OperationType::kDeleteSegment;
        state().deleted = true;
        return ok();
    }

    Result<void> operator()(const TruncateSegment& truncate) const {
        change.type = OperationType::kTruncateSegment;
        // Only a copy skips ahead, but a policy changes at its commit, so admission may have seen the older one.
        const std::int64_t highest = state().length == 0 ? kCopyStartMax : state().length;
        const bool moves = truncate.start_offset > state().start_offset && truncate.start_offset <= highest;
        if (!moves && !truncate.topic) {
            return misfit("truncated to offset " + std::to_string(truncate.start_offset) + ", it has " +
                          std::to_string(state().start_offset) + " to " + std::to_string(state().length));
        }
        change.start_offset = state().start_offset = truncate.start_offset;
        state().length = std::max(state().length, truncate.start_offset);
        return ok();
    }

    Result<void> operator()(const SetAttribute& set) const {
        change.type = OperationType::kSetAttribute;
        if (state().sealed) return misfit("an attribute set after its seal");
        change.attribute = set.attribute;
        change.value = change.segment->attributes[set.attribute].value = set.value;
        return ok();
    }

    Result<void> operator()(const MergeSegment& merge) const {
        change.type = OperationType::kMergeSegment;
        if (state().sealed) return misfit("a merge after its seal");
        if (source == change.segment.get() || merge.offset != state().length ||
            merge.length != source->admitted.length || source->admitted.start_offset != 0) {
            return misfit("a merge of " + std::to_string(merge.length) + " bytes of '" + source->name + "' at offset " +
                          std::to_string(merge.offset) + " does not fit the two segments");
        }
        state().length += merge.length;
        for (const auto& [id, value] : merge.attributes) change.segment->attributes[id].value = value;
        change.merge = std::make_unique<MergeSegment>(merge);
        return ok();
    }

    Result<void> operator()(const WindowTiered& tiered) const {
        change.type = OperationType::kWindowTiered;
        if (tiered.cursor.index >= table.cursor().index && tiered.cursor.lsn < lsn) return ok();
        return misfit("it moves the log's cursor to entry " + to_string(tiered.cursor.index));
    }

    Result<void> operator()(const ObjectPlanned&) const { return accept_as(OperationType::kObjectPlanned); }
    Result<void> operator()(const ConfigurePartition&) const { return accept_as(OperationType::kConfigurePartition); }
    Result<void> operator()(const ChangePartition&) const { return accept_as(OperationType::kChangePartition); }

    Result<void> accept_as(OperationType type) const {
        change.type = type;
        return ok();
    }
    Error wrong_length(const char* what, std::int64_t length) const {
        return misfit(what + std::to_string(length) + ", its length is " + std::to_string(state().length));
    }
    Segment::Admitted& state() const { return change.segment->admitted; }

    Lsn lsn;
    const Segment* source;
    const SegmentTable& table;
    TableChange& change;
};

const SegmentFrames* admitted_frames(const Segment* segment) {
    return segment != nullptr && segment->topic ? &segment->topic->admitted : nullptr;
}

Result<void> accept_in_topic(const Operation& operation, Operands operands, SegmentTable& table, TableChange& change) {
    Segment& segment = *change.segment;
    const SegmentFrames* const merged = admitted_frames(operands.source);
    if (!segment.topic && merged == nullptr && !is_topic_operation(operation.what)) return ok();
    if (change.type == OperationType::kSetAttribute) return ok();
    if (is_topic_operation(operation.what)) {
        // The decoder of these operations limits their fields.
        ByteBuffer encoded;
        encode_operation(operation, {}, encoded);
        if (const auto decoded = decode_operation(encoded.view()); !decoded) return decoded.error();
    }
    Partitions& partitions = table.topics().admitted;
    Result<TopicChange> checked =
        check_topic_change(operation.what, operands.frames != nullptr ? std::move(*operands.frames) : ScannedFrames{},
                           admitted_frames(&segment), merged, partitions);
    if (!checked) return std::move(checked).error();
    if (!segment.topic) segment.topic = std::make_shared<TopicSegment>();
    apply_topic_change(*checked, change.wall_ms, {segment.key, segment.name, segment.topic->admitted}, partitions);
    change.topic = std::make_shared<TopicChange>(std::move(*checked));
    return ok();
}

}  // namespace

Result<void> accept_operation(const Operation& operation, Lsn lsn, Operands operands, SegmentTable& table,
                              TableChange& change) {
    change.wall_ms = operation.wall_ms;
    Result<void> accepted = std::visit(SegmentRules{lsn, operands.source, table, change}, operation.what);
    if (!change.segment) return accepted;
    if (accepted) accepted = accept_in_topic(operation, operands, table, change);
    if (!accepted) return std::move(accepted).error().while_doing("segment '" + change.segment->name + "'");
    change.segment->admitted.newest = lsn;
    change.segment->admitted.last_modified_ms = operation.wall_ms;
    return ok();
}

}  // namespace millrace::container
