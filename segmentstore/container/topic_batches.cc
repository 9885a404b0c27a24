// SPDX-License-Identifier: Apache-2.0
//
// The part of TopicAdmission that admits Kafka's batches: whole or in pieces from producers, and at given offsets from
// a mirror.
#include <algorithm>
#include <array>
#include <utility>

#include "common/base/binary.h"
#include "common/model/copy.h"
#include "common/model/offset_gap.h"
#include "common/runtime/mutant.h"
#include "segmentstore/container/topic_admission.h"
#include "segmentstore/container/topic_outcomes.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

namespace {

constexpr std::size_t kKafkaHeaderBytes = kFrameHeadBytesMax - kBatchBeginsAt;
constexpr std::size_t kBatchFramesBytesMax = kMaxOperationBytes - kAppendHeadBytes;
// Leaves room for any growth of the partition.
constexpr RecordOffset kCopiedOffsetMax{kTopicNumberMax / 2};

// A batch on its way into a segment. Its head has the fields that Kafka's checksum leaves to the server.
class BatchFrame {
public:
    // Check problem() before any other call.
    BatchFrame(const Bytes& batch, std::int64_t event_bytes, RecordOffset first, Piece piece) {
        if (batch.size() < kKafkaHeaderBytes || batch.size() > kBatchFramesBytesMax - kBatchBeginsAt ||
            event_bytes < 0 || event_bytes > INT32_MAX) {
            problem_ = "the batch is too small or too large";
            return;
        }
        bytes_.reserve(kFrameHeadBytesMax);
        encode_batch_prefix(batch.size(), event_bytes, bytes_, piece);
        BigEndianWriter out{bytes_};
        out.i64(first.number());
        out.bytes(batch.view().subspan(8, 4));
        out.i32(-1);  // the leader's epoch
        out.bytes(batch.view().subspan(16, kKafkaHeaderBytes - 16));
        body_ = batch.view().subspan(kKafkaHeaderBytes);
        const Result<FrameHead> parsed = parse_frame(bytes_.view());
        if (!parsed) {
            problem_ = parsed.error().is(ErrorCode::kUnsupported) ? "only a server may write a control batch"
                                                                  : "the header of the batch contradicts itself";
            return;
        }
        head_ = *parsed;
        if (head_.producer.id >= 0 && (head_.producer.epoch < 0 || head_.producer.sequence < 0))
            problem_ = "the batch has a producer id, but no epoch or no sequence number";
    }

    const char* problem() const { return problem_; }
    const FrameHead& head() const { return head_; }
    // They point into this object and the batch.
    std::array<Bytes, 2> pieces() const { return {Bytes{nullptr, bytes_.view()}, Bytes{nullptr, body_}}; }

private:
    ByteBuffer bytes_;
    ByteView body_;
    FrameHead head_;
    const char* problem_ = nullptr;
};

// Returns no frames unless the pieces add up to the batch, each in another segment.
std::vector<BatchFrame> frames_of_pieces(const CheckedBatch& batch, const FrameHead& whole) {
    std::vector<BatchFrame> frames;
    frames.reserve(batch.pieces.size());
    std::array<bool, Partitions::kOpenSegmentsMax> is_taken{};
    std::int64_t records = 0;
    for (const BatchPiece& piece : batch.pieces) {
        const Piece kind = batch.pieces.size() == 1 ? Piece::kWhole : frames.empty() ? Piece::kFirst : Piece::kLater;
        const BatchFrame& frame = frames.emplace_back(piece.bytes, piece.event_bytes, *whole.offset, kind);
        const FrameHead& head = frame.head();
        if (frame.problem() != nullptr || piece.segment >= std::min(batch.layout->segments().size(), is_taken.size()) ||
            std::exchange(is_taken[piece.segment], true) || head.producer != whole.producer ||
            head.is_transactional() != whole.is_transactional() ||
            (kind == Piece::kLater ? head.offsets >= whole.offsets : head.offsets != whole.offsets)) {
            return {};
        }
        records += head.records;
    }
    if (records != whole.records) frames.clear();
    return frames;
}

}  // namespace

std::shared_ptr<const Layout> TopicAdmission::layout_of(std::string_view name, const Partition& partition,
                                                        std::optional<SegmentKey> horizon) {
    if (partition.open.empty()) return nullptr;
    auto& memos = table_.topics().memos;
    auto memo = memos.find(name);
    if (memo == memos.end()) memo = memos.try_emplace(std::string{name}).first;
    const auto [entry, is_new] = memo->second.layouts.try_emplace(horizon);
    if (!is_new) return entry->second;
    if (std::optional<Layout> layout = Layout::of(partition.spec.keys, partition.open, horizon))
        entry->second = std::make_shared<const Layout>(std::move(*layout));
    return entry->second;
}

ProduceOutcome TopicAdmission::produce(std::string_view name, const CheckedBatch& batch) {
    if (host_.stopped()) return {};
    const TopicTable& topics = table_.topics();
    const Partition* const partition = topics.admitted.find(name);
    if (partition == nullptr) return {Status::kNoSuchSegment, fact(topics.newest)};
    const auto invalid = [](const char* problem) {
        return ProduceOutcome{.status = Status::kInvalidArgument, .problem = problem};
    };
    const BatchFrame whole{batch.bytes, batch.event_bytes, partition->end, Piece::kWhole};
    if (whole.problem() != nullptr) return invalid(whole.problem());
    const FrameHead& head = whole.head();
    if (head.records != head.offsets) return invalid("the header of the batch contradicts itself");

    auto [sequence, first] = partition->check(head);
    if (sequence == SequenceCheck::kUnknownProducer && batch.is_oldest_open) sequence = SequenceCheck::kNext;
    if (sequence == SequenceCheck::kDuplicate) {
        // The original may still be on its way to the log.
        const Lsn original = MR_MUTANT("topics.duplicate_does_not_wait") ? Lsn{} : topics.newest;
        return {Status::kOk, fact(original), sequence, first, partition->start};
    }
    // No reader reaches a successor before the seal, so only a diverted transaction writes there.
    std::shared_ptr<const Layout> layout = layout_of(name, *partition, {});
    if (const auto open = partition->transactions.find(head.producer.id);
        layout && open != partition->transactions.end()) {
        // An older version may have begun the transaction in the successors.
        const auto is_ahead = [&layout](const OpenTransaction::Part& part) { return !layout->has(part.segment); };
        if (std::ranges::any_of(open->second.parts, is_ahead) || is_diverted(name, *partition, open->second) ||
            MR_MUTANT("topics.transaction_takes_newest"))
            layout = layout_of(name, *partition, open->second.horizon);
    }
    if (!layout) return {Status::kSealed, fact(topics.newest)};
    const std::shared_ptr<Segment> oldest = table_.find(layout->segments().front().name);
    if (is_copy(oldest->policy)) return invalid(kIsACopy);
    if (sequence != SequenceCheck::kNext)
        return {Status::kConditionFailed, fact(topics.newest), sequence, RecordOffset{-1}, partition->start};
    if (const auto refused = host_.refusal()) return {*refused};

    if (layout->segments().size() == 1) {
        const Lsn lsn = admit_frames(oldest, topic_writer(), 0, whole.pieces(), {{head}, {}});
        return {Status::kOk, done(lsn), sequence, first, partition->start};
    }
    const bool is_current = batch.layout == layout || (batch.layout && *batch.layout == *layout) ||
                            (batch.layout && MR_MUTANT("topics.any_layout_is_current") &&
                             batch.layout->segments().size() <= layout->segments().size());
    if (!is_current) return {.status = Status::kNotDivided, .layout = std::move(layout)};
    const std::vector<BatchFrame> frames = frames_of_pieces(batch, head);
    if (frames.empty()) return invalid("the pieces of the batch do not add up");
    std::vector<std::shared_ptr<Segment>> marked;
    Lsn lsn;
    for (std::size_t i = 0; i < frames.size(); ++i) {
        std::shared_ptr<Segment> segment = table_.find(layout->segments()[batch.pieces[i].segment].name);
        const std::size_t marks = segment->topic->admitted.marks.size();
        lsn = admit_frames(segment, topic_writer(), 0, frames[i].pieces(), {{frames[i].head()}, {}},
                           i + 1 < frames.size());
        if (segment->topic->admitted.marks.size() > marks) marked.push_back(std::move(segment));
    }
    for (const std::shared_ptr<Segment>& segment : marked) admit_due_indexes(segment, false);
    return {Status::kOk, done(lsn), sequence, first, partition->start, "", std::move(layout)};
}

std::optional<Lsn> TopicAdmission::admit_partition_change(const Partition& partition, PartitionChange change) {
    std::shared_ptr<Segment> segment;
    if (!partition.open.empty())
        segment = table_.find(partition.open.front().name);
    else if (!partition.segments.empty())
        segment = table_.find(partition.segments.back());
    if (!segment) return std::nullopt;
    change.number = partition.changes + 1;
    return host_.admit(segment, ChangePartition{segment->key, std::move(change)});
}

// These operations precede the plan of the snapshot with which the log forgets its loss.
void TopicAdmission::skip_lost_offsets() {
    for (const auto& [name, partition] : table_.topics().admitted.all()) {
        if (partition.open.empty()) continue;
        // A mirror brings the lost records of a copy again, at their offsets. But a finish may be lost too, with the
        // records of the writers that followed it.
        if (!is_copy(table_.find(partition.open.front().name)->policy))
            leave_gap(partition);
        else
            admit_partition_change(partition, {.kind = PartitionChange::Kind::kOweGap});
    }
}

void TopicAdmission::finish_copy(const Segment& segment) {
    const Partition* const partition = table_.topics().admitted.find(segment.topic->admitted.partition);
    if (partition != nullptr && partition->owes_gap && !partition->open.empty()) leave_gap(*partition);
}

void TopicAdmission::leave_gap(const Partition& partition) {
    const RecordOffset end{offset_behind_gap(partition.end.number(), clock_.wall_now().time_since_epoch().count())};
    admit_partition_change(partition, {.kind = PartitionChange::Kind::kSkip, .start = partition.end, .end = end});
}

CopyOutcome TopicAdmission::copy_batches(std::string_view name, const CopiedBatches& copied) {
    if (host_.stopped()) return {};
    const TopicTable& topics = table_.topics();
    const Partition* const partition = topics.admitted.find(name);
    if (partition == nullptr) return {Status::kNoSuchSegment, fact(topics.newest)};
    const auto state = [partition](Status status, const Dependency& on) {
        return CopyOutcome{status, on, "", partition->start, partition->end, partition->note};
    };
    const auto invalid = [&](const char* problem) {
        return CopyOutcome{Status::kInvalidArgument, fact(topics.newest), problem};
    };
    if (copied.expected_end < RecordOffset{0}) return state(Status::kConditionFailed, fact(topics.newest));
    if (partition->open.empty()) return {Status::kSealed, fact(topics.newest)};
    const std::shared_ptr<Segment> segment = table_.find(partition->open.front().name);
    if (!is_copy(segment->policy)) return invalid(kIsNoCopy);
    if (copied.expected_end != partition->end && !MR_MUTANT("topics.copy_ignores_the_end"))
        return state(Status::kConditionFailed, fact(topics.newest));
    if (copied.new_end > kCopiedOffsetMax || copied.note.size() > PartitionChange::kNoteBytesMax)
        return invalid("the new end is too great, or the note too long");

    std::vector<BatchFrame> frames;
    frames.reserve(copied.batches.size());
    std::vector<Bytes> pieces;
    ScannedFrames scanned;
    RecordOffset end = partition->end;
    std::int64_t bytes = 0;
    std::vector<PartitionChange> gaps;
    const auto note_gap = [&](RecordOffset next) {
        if (next - end >= kRecoveryOffsetGap)
            gaps.push_back({.kind = PartitionChange::Kind::kSkip, .start = end, .end = next});
    };
    for (const CheckedBatch& batch : copied.batches) {
        const RecordOffset first{BigEndianReader{batch.bytes.view()}.i64()};
        const BatchFrame& frame = frames.emplace_back(batch.bytes, batch.event_bytes, first, Piece::kWhole);
        if (frame.problem() != nullptr) return invalid(frame.problem());
        if (frame.head().producer.id >= 0) return invalid("a copied batch must not name a producer");
        if (first < end) return invalid("a batch begins below the end of the partition");
        note_gap(first);
        end = first + frame.head().offsets;
        bytes += frame.head().stored_bytes;
        std::ranges::copy(frame.pieces(), std::back_inserter(pieces));
        scanned.heads.push_back(frame.head());
    }
    if (copied.new_end < end) return invalid("the new end lies below the last batch, or below the present end");
    if (std::cmp_greater(bytes, kBatchFramesBytesMax)) return invalid("the batches are too large together");
    const std::string& note = copied.note.empty() ? partition->note : copied.note;
    const bool changes = copied.new_end > end || note != partition->note;
    if (frames.empty() && !changes) return state(Status::kOk, fact(topics.newest));
    if (const auto refused = host_.refusal()) return {*refused};
    if (!frames.empty()) admit_frames(segment, topic_writer(), 0, pieces, std::move(scanned), changes);
    if (changes) admit_partition_change(*partition, {.end = copied.new_end, .note = note});
    note_gap(copied.new_end);
    for (const PartitionChange& gap : gaps) admit_partition_change(*partition, gap);
    admit_due_indexes(segment, false);
    return state(Status::kOk, done(host_.admitted()));
}

Outcome TopicAdmission::raise_start(std::string_view name, RecordOffset start) {
    if (host_.stopped()) return {};
    const TopicTable& topics = table_.topics();
    const Partition* const partition = topics.admitted.find(name);
    if (partition == nullptr) return {Status::kNoSuchSegment, fact(topics.newest)};
    if (start > partition->end) return {Status::kTruncated, fact(topics.newest)};
    if (start <= partition->start) return {Status::kOk, fact(topics.newest)};
    if (const auto refused = host_.refusal()) return {*refused, Lsn{}};
    const std::optional<Lsn> lsn =
        admit_partition_change(*partition, {.start = start, .end = partition->end, .note = partition->note});
    return {Status::kOk, lsn ? done(*lsn) : fact(topics.newest)};
}

}  // namespace millrace::container
