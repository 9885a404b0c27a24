// SPDX-License-Identifier: Apache-2.0
//
// Admits the operations on the topics of one container (docs/formats/topics.md): partitions, batches, Kafka's
// transactions, cuts and fronts. As in Container, admission is synchronous, and each outcome has a dependency.
// Thread rule: the container's executor. Lifetime: a member of its container.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "common/telemetry/rate_limit.h"
#include "segmentstore/container/acceptance.h"
#include "segmentstore/container/outcomes.h"
#include "segmentstore/container/settlement.h"

namespace millrace::container {

// See topic_outcomes.h.
struct CheckedBatch;
struct CopiedBatches;
struct CopyOutcome;
struct FrontOutcome;
struct OpenTransaction;
struct Partition;
struct ProduceOutcome;
struct ScannedFrames;
struct TransactionOutcome;
class Layout;
class Partitions;

// The calls of Container that topics need.
class TopicHost {
public:
    virtual bool stopped() const = 0;
    virtual std::optional<Status> refusal() const = 0;
    virtual Status absence(std::string_view name) const = 0;
    virtual std::int64_t wall_ms(MonotonicTime now) = 0;
    virtual Lsn admitted() const = 0;
    virtual Lsn admit(const std::shared_ptr<Segment>& segment, Operation::What what, std::span<const Bytes> data = {},
                      Operands operands = {}) = 0;
    virtual Outcome create_named(std::string_view name, const ScalePolicy& policy,
                                 std::optional<TopicCreation> topic) = 0;
    virtual Outcome seal(std::string_view name) = 0;
    virtual void abandon(std::string name) = 0;
    virtual void tier_now() = 0;

protected:
    ~TopicHost() = default;
};

class TopicAdmission {
public:
    TopicAdmission(TopicHost& host, Clock& clock, SegmentTable& table, Settlement& settlement, Gate& gate,
                   bool has_storage)
        : host_{host}, clock_{clock}, table_{table}, settlement_{settlement}, gate_{gate}, has_storage_{has_storage} {}

    // Creates a segment of a partition, and the partition with its first one. A partition has the name of its first
    // segment. kInvalidArgument also says that the name belongs to a segment outside this partition, or that too many
    // are open. kNoSuchSegment: the partition has passed the segment's epoch, so a deposed controller asks.
    Outcome create_in_partition(std::string_view name, const ScalePolicy& policy, const PartitionSpec& spec);
    // Changes the settings of the segment's partition, unless they are not newer. kInvalidArgument: it has none.
    Outcome configure_partition(std::string_view name, const PartitionSettings& settings);
    // Appends a copy of the batch, or all of its pieces in one step, with the first offset filled in.
    ProduceOutcome produce(std::string_view partition, const CheckedBatch& batch);
    // Both may be repeated. A higher number aborts the producer's open transaction, and an end may raise its epoch.
    // TransactionCheck::kTooMany: the begin or the commit waits for a scale, so the caller must repeat it.
    TransactionOutcome begin_transaction(std::string_view partition, const TransactionName& name,
                                         std::int32_t timeout_ms);
    TransactionOutcome end_transaction(std::string_view partition, const TransactionName& name, bool commit);
    // These two answer PartitionQuery's kHold and kRelease. A hold lies only in memory, and ends by itself soon.
    std::int64_t hold_begins(std::string_view partition, std::int64_t passing);
    void release_begins(std::string_view partition, bool was_busy);
    // These two answer kOutlook and kDivert.
    std::int64_t outlook(std::string_view partition);
    std::int64_t divert(std::string_view partition, bool takes_all);
    // Appends the batches, raises the end and stores the note in one step. Only a mirror's copy takes this.
    CopyOutcome copy_batches(std::string_view partition, const CopiedBatches& copied);
    // Raises the partition's start, but cuts no segment. kTruncated: the offset lies beyond the end.
    Outcome raise_start(std::string_view partition, RecordOffset start);
    // Moves each part of the segment's start up to that of `cut`, and deletes a front that this leaves behind.
    // kTruncated: the cut lies beyond the end. REQUIRES: a walk of this segment has found `cut.frame`.
    TruncateOutcome truncate_topic(const Segment& segment, const TopicCut& cut, const HiddenRecords& hidden = {},
                                   EventPosition cleaned_from = {});
    // Creates an empty front, whose frames count from `begin`. Delete it with abandon() if it is not switched to; the
    // next owner does that too.
    FrontOutcome create_front(const Segment& segment, TopicPlace begin);
    // Takes whole frames of any type but an index, whose offsets rise.
    AppendOutcome append_to_front(const Segment& front, std::span<const Bytes> pieces);
    // Seals the front, and waits until long-term storage has all of it. Otherwise a backup could hold the switch and
    // neither copy of the records. Returns kOk, kNoSuchSegment, kFull or kStopped; kConditionFailed once `gives_up`
    // holds.
    Task<Status> finish_front(std::shared_ptr<const Segment> front, std::function<bool()> gives_up = nullptr);
    // Gives the segment this front, or none, moves its start to `cut`, and deletes the old front.
    // kConditionFailed: the start is no longer `expected`, or the segment has a newer front. kInvalidArgument:
    // finish_front() has not succeeded, or the cut lies outside the segment. `log_suffices` allows a front on which
    // finish_front() has given up.
    Outcome switch_front(const Segment& segment, const Segment* front, const TopicCut& expected, const TopicCut& cut,
                         const FrontTimes& times = {}, bool log_suffices = false);

private:
    // Its calls for all segments leave the part that concerns topics to this class.
    friend class Container;

    Dependency fact(Lsn lsn) const { return settlement_.fact(lsn); }
    Dependency done(Lsn lsn) const { return settlement_.done(lsn); }

    std::optional<TopicCreation> inherited_topic(std::string_view name) const;
    // Returns null if the segment is deleted.
    std::shared_ptr<Segment> admitted_segment(const Segment& segment) const;
    void on_admitted(const TableChange& change, Lsn lsn);
    Lsn admit_frames(const std::shared_ptr<Segment>& segment, WriterId writer, std::int64_t event_number,
                     std::span<const Bytes> pieces, ScannedFrames frames, bool joined = false);
    void admit_own_frame(const std::shared_ptr<Segment>& segment, ByteView frame);
    void admit_due_indexes(const std::shared_ptr<Segment>& segment, bool closing);
    Lsn admit_cut(const std::shared_ptr<Segment>& segment, TopicTruncation truncation);
    ByteBuffer due_stamp(const Segment& segment, bool needs_time);
    AppendOutcome append_events(const std::shared_ptr<Segment>& segment, WriterId writer, const EventNumbers& events,
                                std::span<const Bytes> pieces, std::optional<std::int64_t> expected_position);
    TruncateOutcome truncate_events(const Segment& segment, EventPosition position);
    AttributeOutcome partition_offset(const Segment& segment, AttributeId id) const;
    void remove_front(const Segment& segment, SegmentKey front);
    void abandon_fronts();
    void skip_lost_offsets();
    // Call this before a segment of a mirror's copy gets an ordinary policy.
    void finish_copy(const Segment& segment);
    void leave_gap(const Partition& partition);
    bool is_late_creation(std::string_view name, const Partition& partition) const;

    // Defined in topic_batches.cc.
    // Returns null if some keys have no open segment.
    std::shared_ptr<const Layout> layout_of(std::string_view name, const Partition& partition,
                                            std::optional<SegmentKey> horizon);
    // Returns nothing if the partition has no segment in memory that could carry the operation.
    std::optional<Lsn> admit_partition_change(const Partition& partition, PartitionChange change);

    // Defined in topic_transactions.cc.
    Lsn admit_end(const Partition& partition, OpenTransaction transaction, bool commit);
    // Whether the transaction's next batch goes to the successors of a scale.
    bool is_diverted(std::string_view name, const Partition& partition, const OpenTransaction& transaction);
    bool has_successors(std::string_view name, const Partition& partition);
    // Returns false if the segment's seal must wait.
    bool end_transactions_in(const Segment& segment);

    TopicHost& host_;
    Clock& clock_;
    SegmentTable& table_;
    Settlement& settlement_;
    Gate& gate_;
    const bool has_storage_;
    RateLimit hash_warnings_{std::chrono::minutes{1}, 10};
};

}  // namespace millrace::container
