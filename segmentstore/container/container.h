// SPDX-License-Identifier: Apache-2.0
//
// A container stores the segments of some hash slots in one durable log (docs/formats/container.md).
// Admission is synchronous and runs ahead of the log: it checks a request against the newest admitted state, assigns
// offsets and queues the operation. Every outcome has a dependency: an operation that must commit and, if the answer
// comes from memory, a proof that no other owner has taken over the log. The caller may send the outcome to a client
// once the dependency is settled(). Readers see committed bytes only.
//
// SegmentTable holds the committed state, LogWriter sends operations to the log, Replay rebuilds the state from the
// log, Reader serves reads, Settlement tracks dependencies, and tiering::Mover moves bytes to long-term storage.
// TopicAdmission has the rules of topics.
//
// Thread rule: everything on one executor.
// Lifetime: close() must have completed before destruction. Log, storage, credits and cache must live until then, and
// may be destroyed before the container. After close() every call is still allowed and answers kStopped. The segments
// may be opened again, by another Container on another log object.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/fifo.h"
#include "common/base/result.h"
#include "common/model/ids.h"
#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "segmentstore/container/acceptance.h"
#include "segmentstore/container/admission.h"
#include "segmentstore/container/digest_loader.h"
#include "segmentstore/container/load_meter.h"
#include "segmentstore/container/log_writer.h"
#include "segmentstore/container/outcomes.h"
#include "segmentstore/container/reader.h"
#include "segmentstore/container/recall.h"
#include "segmentstore/container/settlement.h"
#include "segmentstore/container/topic_admission.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/container_metrics.h"
#include "segmentstore/state/data_cache.h"
#include "segmentstore/state/segment_table.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/mover.h"
#include "segmentstore/tiering/shelf_loader.h"

namespace millrace::container {

using tiering::Ticket;
using tiering::TieringOptions;
using tiering::TieringStep;

struct ContainerOptions {
    ContainerId id;
    // Long-term storage. If null, all data stays in the log.
    storage::ObjectStorage* storage = nullptr;
    TieringOptions tiering{};
    // See LogWriter::Events::refusing.
    std::function<bool()> log_refusing{};
    // For inspection: nothing is admitted, and nothing moves to long-term storage.
    bool read_only = false;
    // The log comes from a backup, so clients may have seen later records.
    bool is_restored = false;
};

// A container's log at the moment of a backup.
struct MomentCut {
    OwnerEpoch epoch{};
    Lsn lsn{};
    log::Index first{};
    log::Index end{};
    Bytes data{};  // the anchor, or entries that were read
};

class Container final : private tiering::TieredContainer, private TopicHost {
public:
    // A disk that is full for less than this counts as a transient error, such as a delay in creating a file. The log
    // writer retries five times meanwhile. New operations wait this long; then the container refuses them.
    static constexpr std::chrono::seconds kFullDiskWaitMax{1};
    // Sessions abandon waiting replies after this long without progress (25 retries), so clients get an answer within
    // seconds even if the disk stays full. The admitted operations still commit as soon as there is space.
    static constexpr std::chrono::seconds kFullGiveUp{5};
    static constexpr std::chrono::seconds kProofEvery = Reader::kProofEvery;
    static constexpr std::chrono::seconds kReadRetryMax = Reader::kMaxWait;
    static constexpr std::chrono::milliseconds kHoldMax{500};

    struct Counts {
        std::uint64_t appended_events = 0;  // committed by this process
        std::uint64_t appended_bytes = 0;
        std::size_t segments = 0;
        std::uint64_t windows = 0;      // moved to long-term storage by this process
        std::uint64_t snapshots = 0;    // the snapshots that this process has anchored
        std::uint64_t compactions = 0;  // the jobs that this process has completed
    };

    // `on_failed` is called once when the log fails for good: with kFenced when another owner has taken the log over,
    // with any other error when the log itself is broken. Reads of committed bytes keep working until close().
    Container(Executor executor, Clock& clock, log::DurableLog& log, AdmissionCredits& credits, DataCache& cache,
              ContainerOptions options, std::function<void(Error)> on_failed);
    ~Container();

    // Replays the log. Call this first. Waits while the log is unreachable, unless close() cancels the wait.
    // Errors: kCorrupt, kUnsupported (the detail names the log entry); kFenced, when another owner has taken the log
    // over meanwhile; kClosed.
    Task<Result<void>> recover();
    // Commits admitted operations (unless the disk is full), ends waiting reads, and releases credits and cache memory.
    // Does not close the log.
    Task<void> close();

    Outcome create(std::string_view name, const ScalePolicy& policy);
    // Like create(), for a segment whose first append is about to follow. Both then share one write of the log.
    Outcome create_for_append(std::string_view name);
    // REQUIRES: is_internal_name(name).
    Outcome create_internal(std::string_view name) { return create_named(name, {}); }
    // kConditionFailed: a Kafka transaction still uses the segment, so call again.
    Outcome seal(std::string_view name) override;
    Outcome remove(std::string_view name);
    // While the disk is full, this returns the committed state, so the outcome waits for no operation.
    InfoOutcome info(std::string_view name) const;

    // Past writers and old time marks may lie in long-term storage only. Before a call that uses a writer's id or an
    // attribute, call recall() while must_recall() holds, and do not suspend afterwards. Otherwise the call answers
    // kNotRecalled. For offset_at(), the id is offset_at_attribute(). Internal segments need no recall of attributes.
    // A shelved segment needs a recall before any call that names it, even without ids.
    bool must_recall(std::string_view name, std::span<const AttributeId> ids) const;
    // Errors: kCorrupt (the data is lost); others are transient.
    Task<Result<void>> recall(std::string name, std::vector<AttributeId> ids);
    // The memory of the filters that spare a new writer the recall.
    std::uint64_t filter_bytes() const { return table_.digests().filter_bytes(); }
    // Starts a recall without waiting for it, unless many are running.
    void begin_recall(std::string name, std::vector<AttributeId> ids);

    // Sets up the writer on the segment, and invalidates its earlier handles for that segment.
    SetupOutcome setup_append(std::string_view name, WriterId writer);
    // Whether this is still the writer's newest handle.
    bool owns(const WriterHandle& handle) const;
    // Appends a copy of all pieces, contiguously and atomically. The event numbers must be above all that were admitted
    // for this writer before. With an `expected_offset`, the segment must have exactly that length: otherwise the
    // outcome is kConditionFailed, and the event numbers are not used up.
    AppendOutcome append(const WriterHandle& handle, const EventNumbers& events, std::span<const Bytes> pieces,
                         std::optional<std::int64_t> expected_offset = {});
    // Appends all of `source` to `target`, changes the target's attributes and deletes the source, in one step.
    MergeOutcome merge(std::string_view target, std::string_view source, std::span<const AttributeChange> changes = {});
    // Deletes a segment without reporting an outcome. On a full disk, defers the deletion until there is space.
    void abandon(std::string name) override;
    // Removes the bytes before `offset`, which lies in [start offset, length]. Allowed on sealed segments, too.
    TruncateOutcome truncate(std::string_view name, std::int64_t offset);
    // The value is kNoAttributeValue if the attribute was never set.
    AttributeOutcome attribute(std::string_view name, AttributeId id) const;
    // Sets the attribute if its value is `expected`; kConditionFailed otherwise.
    AttributeOutcome set_attribute(std::string_view name, AttributeId id, std::int64_t value, std::int64_t expected);
    // Changes the scale type and the target rate.
    AttributeOutcome set_policy(std::string_view name, const ScalePolicy& policy);
    // Returns an offset such that all bytes stored at or after `time_ms` lie at or after it.
    AttributeOutcome offset_at(std::string_view name, std::int64_t time_ms) const;
    bool may_use(Feature feature) const { return allows(options_.tiering.level(), feature); }
    // See LoadMeter::take().
    bool take_load(bool roll_call, const LoadVisitor& visit) { return !stopped_ && meter_.take(roll_call, visit); }
    // Adds bytes that go to a client to the load.
    void count_served(std::string_view segment, std::size_t bytes) { meter_.note_read(segment, bytes); }
    // Call this when the handle's connection has closed.
    void release(WriterHandle& handle);

    // Topics (docs/formats/topics.md). On a topic's segment, the calls above take and return event positions, and the
    // reads below use stored positions. append() takes only whole events and records. truncate() answers kNotLocated
    // for a position between the start and the end: look it up, and call truncate_topic(). The segments of transactions
    // and large events belong to the topic of their parent.
    TopicAdmission& topics() { return topics_; }
    // See ShelfLoader::lend_offsets(). It has the errors of recall().
    Task<Result<tiering::ShelvedSegments>> recall_offsets(std::string partition, RecordOffset from,
                                                          std::int64_t time_ms);
    // The committed partitions. An answer based on them must wait for fact().
    const Partitions& partitions() const;

    // Starts a read. Reading has separate steps so that the caller controls waiting and memory use.
    ReadCursor open_read(std::string_view name, std::int64_t offset) const { return reader_.open(name, offset); }
    // At most `length` bytes. Never waits: kNotYet and kNotCached say what to wait for.
    ReadOutcome read_now(ReadCursor& cursor, std::size_t length) { return reader_.read_now(cursor, length); }
    // Extends the outcome with the cached bytes that follow its data, up to `length` bytes in total, without copying.
    // This is useful because read_now() may stop at the end of a cache block.
    void read_on(const ReadCursor& cursor, std::size_t length, ReadOutcome& outcome) {
        reader_.read_on(cursor, length, outcome);
    }
    // Wakes `reader` once read_now() would no longer answer kNotYet. REQUIRES: it has just answered that.
    void wait_readable(ReadCursor& cursor, WaitingReader& reader) { reader_.wait_readable(cursor, reader); }
    // Completes when read_now() would no longer answer kNotYet, or when `wait` is cancelled.
    Task<void> wait_readable(ReadCursor& cursor, ReadWait& wait) { return reader_.wait_readable(cursor, wait); }
    // Like read_now(), but loads data that is not cached. `cursor` must outlive the call. If the log stays unreachable,
    // returns kData with no data, and the client retries.
    Task<ReadOutcome> read_back(ReadCursor& cursor, std::size_t length) { return reader_.read_back(cursor, length); }
    // Offers the calls that replay many segments side by side.
    Reader& reader() { return reader_; }
    // Combines all the read steps above. `wait` must outlive the call.
    Task<ReadOutcome> read(std::string name, std::int64_t offset, std::size_t length, ReadWait& wait) {
        return reader_.read(std::move(name), offset, length, wait);
    }

    // See SegmentTable::find(). An answer based on the result must wait for fact().
    std::shared_ptr<const Segment> find(std::string_view name) const { return table_.find(name); }
    std::shared_ptr<const Segment> find(SegmentKey key) const { return table_.find(key); }
    Dependency fact(Lsn lsn) const { return settlement_.fact(lsn); }
    // Returns the reason why the container admits nothing now, or empty if it admits operations.
    std::optional<Status> refusal() const override;

    // Whether an outcome with this dependency may be sent to a client.
    bool settled(const Dependency& on) const { return settlement_.settled(on); }
    bool committed(Lsn lsn) const { return lsn <= table_.committed(); }
    Lsn committed() const { return table_.committed(); }
    Lsn admitted() const override { return admitted_; }
    // Notifies `listener` of every commit until its on_committed() returns false, it is removed, or it gets
    // on_stopped(). If the container will commit nothing more, calls on_stopped() before returning.
    // REQUIRES: `listener` is not registered yet.
    void add_listener(CommitListener& listener) { settlement_.add_listener(listener); }
    void remove_listener(CommitListener& listener) { settlement_.remove_listener(listener); }
    // Completes when the dependency is settled, or with false when the container stops first.
    Task<bool> wait_settled(Dependency on);

    bool full() const override { return writer_ && writer_->full(); }
    // The time from which a full disk makes the container refuse operations. Empty if the disk is not full.
    std::optional<MonotonicTime> refuses_from() const;
    // Whether the disk has been full long enough for the container to refuse operations.
    bool refuses() const { return full() && clock_.now() >= *refuses_from(); }
    bool stopped() const override { return stopped_; }
    // The size of the admitted but uncommitted operations, and the time when the oldest began to wait.
    std::size_t uncommitted_bytes() const { return uncommitted_bytes_; }
    std::optional<MonotonicTime> uncommitted_since() const {
        return pending_.empty() ? std::nullopt : std::optional{pending_.front().admitted_at};
    }

    // Frees log space: moves all untiered data to long-term storage soon, however little there is.
    void tier_now() override { mover_.tier_now(); }
    // Starts to move all that is committed now to long-term storage and a snapshot, and out of the log.
    Ticket flush() { return mover_.flush(false); }
    // Like flush(), and then removes all bytes that are dead now from long-term storage, without a grace.
    Ticket erase_now() { return mover_.flush(true); }
    // Describes the work that remains for the ticket, and what holds it up. Empty once the work is done.
    std::string missing(const Ticket& ticket) const { return mover_.missing(ticket); }
    // See tiering::StorageCheck. missing() answers from memory, so a flush is proven only by a check that follows it.
    Task<Result<tiering::StorageFindings>> check_storage();
    Task<Result<std::vector<storage::ObjectName>>> unknown_objects();
    Task<Result<void>> remove_unknown(std::vector<storage::ObjectName> confirmed);
    const tiering::StorageCheck& storage_check() const { return mover_.check(); }
    // Hold a pass while a call of the scrubber or of the storage waits. REQUIRES: the container has a storage.
    Result<Gate::Pass> enter() { return gate_.enter(); }
    tiering::Scrubber& scrubber() { return mover_.scrubber(); }
    const tiering::Scrubber& scrubber() const { return mover_.scrubber(); }
    storage::ObjectStorage& storage() { return *options_.storage; }
    // The accepted losses. Valid until the caller suspends.
    const Losses& losses(SegmentKey segment) const { return table_.damage().losses(segment); }
    StoredBytes stored_bytes() const { return container::stored_bytes(table_.objects()); }
    // Describes the last failure of compaction, or an object that it cannot read. Empty if there is neither.
    std::string compaction_trouble() const { return mover_.compactor().trouble(); }
    // Call this after the cache's budget has shrunk, which can make a window due.
    void review_tiering() { mover_.wake(); }
    // Sets whether a disk is low on space. If so, the mover reclaims deleted data without waiting for the next window.
    void space_is_short(bool is_short) { mover_.set_space_short(is_space_short_ = is_short); }
    bool is_space_short() const { return is_space_short_; }
    // Describes why tiering is stalled: the last attempt failed, or the current one has made no progress for
    // TieringOptions::stuck_after. Empty if tiering is healthy.
    std::string tiering_trouble() const { return mover_.trouble(uncommitted_since()); }
    TieringStep tiering_step() const { return mover_.step(); }

    // The steps of a moment (docs/formats/backup.md#the-moment), in their order. Defined in container_moments.cc.
    // Fails while a snapshot is under way. No further one begins.
    Result<MomentCut> prepare_moment(std::uint64_t moment);
    // Shows no further commit for up to kHoldMax.
    Result<MomentCut> hold_commits(std::uint64_t moment);
    // Returns the last operation that was shown before the call, with a proof of ownership.
    Task<Result<MomentCut>> release_commits(std::uint64_t moment);
    // Returns about a megabyte of the entries, each behind its size.
    Task<Result<MomentCut>> read_tail(std::uint64_t moment, log::Index first, log::Index end);
    void end_moment(std::uint64_t moment);

    ContainerId id() const { return options_.id; }
    OwnerEpoch epoch() const { return log_.epoch(); }
    Counts counts() const;
    // Committed segments, sorted by key. This omits the shelved ones, unless the container is read-only.
    std::vector<std::shared_ptr<const Segment>> segments() const { return table_.sorted_by_key(); }
    const Shelves& shelves() const { return table_.shelves(); }
    // The objects in long-term storage, according to the committed state, without the members of indexes.
    const ObjectTable& objects() const { return table_.objects(); }
    // The oldest log position that the container still needs.
    const LogPosition& cursor() const { return table_.cursor(); }
    std::optional<ObjectId> anchored_snapshot() const {
        const auto& anchor = mover_.anchored();
        return anchor ? std::optional{anchor->snapshot} : std::nullopt;
    }

private:
    struct PendingOperation : TableChange {
        Lsn lsn;
        std::int32_t event_count = 0;
        MonotonicTime admitted_at;
    };

    Dependency done(Lsn lsn) const { return settlement_.done(lsn); }
    // The status for a name that the table does not find.
    Status absence(std::string_view name) const override {
        return table_.may_be_shelved(name) ? Status::kNotRecalled : Status::kNoSuchSegment;
    }
    Outcome create_named(std::string_view name, const ScalePolicy& policy,
                         std::optional<TopicCreation> topic = {}) override;
    std::int64_t wall_ms(MonotonicTime now) override;
    // Changes the admitted state, and queues the operation. REQUIRES: accept_operation() takes it.
    Lsn admit(const std::shared_ptr<Segment>& segment, Operation::What what, std::span<const Bytes> data = {},
              Operands operands = {}) override;

    Task<Result<void>> replay_log();
    void abandon_transients();
    void on_committed(Lsn lsn, std::optional<LogPosition> end);
    void count_append(const PendingOperation& append, MonotonicTime now);
    void count_segments();
    void on_full(bool full);
    void give_up_replies();
    void forget_give_up();
    void on_failed(Error error);
    // Call this after each change of full() or stopped().
    void update_troubled();
    void end();
    void give_back();

    // The mover calls the following methods.
    Task<Result<void>> commit(OperationType type, Operation::What what) override;
    Task<Result<void>> prove_ownership() override;
    Task<Result<Bytes>> read_entry(log::Index index) override;
    void on_progress() override;
    void set_note(const std::string& name, bool exists) override {
        exists ? (void)create_internal(name) : abandon(name);
    }
    void on_replaced(Error error) override { on_failed(std::move(error)); }

    const Executor executor_;
    Clock& clock_;
    log::DurableLog& log_;
    AdmissionCredits& credits_;
    DataCache& cache_;
    const ContainerOptions options_;
    const std::function<void(Error)> report_failure_;
    ContainerMetrics metrics_;
    Gate gate_;

    SegmentTable table_;
    LoadMeter meter_{table_};
    Settlement settlement_;
    Reader reader_;
    Recall recall_{executor_, clock_, options_.id, options_.storage, table_.digests(), gate_};
    DigestLoader digest_loader_{{options_.id, clock_, options_.storage, cache_.pace(), table_, recall_},
                                options_.tiering};
    tiering::ShelfLoader shelf_loader_{{*this, options_.id, clock_, options_.storage, &cache_, table_}};
    tiering::Mover mover_;
    TopicAdmission topics_{*this, clock_, table_, settlement_, gate_, options_.storage != nullptr};
    std::unique_ptr<LogWriter> writer_;  // exists from recover() until close()

    // Admission state.
    Lsn admitted_;
    Fifo<PendingOperation> pending_;  // admitted and not committed
    std::size_t uncommitted_bytes_ = 0;
    std::uint64_t last_owner_ = 0;
    std::uint64_t held_for_ = 0;  // the moment of the last hold
    std::int64_t wall_ms_ = 0;
    MonotonicTime wall_read_at_;
    // Scratch buffers that admit() reuses.
    std::vector<OperationPart> parts_;
    std::vector<Extent> extents_;

    Counts counts_;
    MonotonicTime full_since_;  // while full(): when the log stopped making progress
    std::optional<Clock::TimerId> give_up_timer_;
    bool is_space_short_ = false;
    bool stopped_ = false;   // the container admits nothing more
    bool failed_ = false;    // the failure was reported
    bool troubled_ = false;  // the value last reported to the credits
    bool closed_ = false;    // all borrowed resources are released
};

}  // namespace millrace::container
