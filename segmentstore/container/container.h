// SPDX-License-Identifier: Apache-2.0
//
// A container: the segments of some hash slots, on one durable log (docs/formats/container.md).
// Admission is synchronous and runs ahead of the log: it decides on the newest admitted state, assigns offsets and
// queues the operation. Every outcome says what it depends on: an operation that must be committed and, if the answer
// comes from memory, a proof that no other owner has taken the log over. It may leave the process once that is
// settled(). Readers see committed bytes only.
//
// The parts: SegmentTable is the state that committed operations have made, LogWriter sends operations to the log,
// Replay rebuilds the state from it, Reader reads, Settlement knows what is settled, tiering::Mover moves bytes to
// long-term storage.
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
#include "segmentstore/container/admission.h"
#include "segmentstore/container/container_metrics.h"
#include "segmentstore/container/container_mutations.h"
#include "segmentstore/container/data_cache.h"
#include "segmentstore/container/load_meter.h"
#include "segmentstore/container/log_writer.h"
#include "segmentstore/container/outcomes.h"
#include "segmentstore/container/reader.h"
#include "segmentstore/container/segment_table.h"
#include "segmentstore/container/settlement.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/mover.h"

namespace millrace::container {

using tiering::TieringOptions;
using tiering::TieringStep;

// The store keeps data of its own in segments with such names. No client can create one, because of the blank.
constexpr bool is_internal_name(std::string_view name) { return name.starts_with("#internal "); }

struct ContainerOptions {
    ContainerId id;
    // Long-term storage; none: everything stays in the log.
    storage::ObjectStorage* storage = nullptr;
    TieringOptions tiering{};
    // See LogWriter::Events::refusing.
    std::function<bool()> log_refusing{};
    // For inspection: nothing is admitted, and nothing moves to long-term storage.
    bool read_only = false;
    ContainerMutations mutations{};
};

class Container final : private tiering::TieredContainer {
public:
    // A disk that is full for less than this has a transient problem, such as a file that could not be created at once:
    // the log writer retries five times meanwhile. New operations wait for this long, and are refused after it.
    static constexpr std::chrono::seconds kFullPatience{1};
    // Admitted operations commit as soon as there is space again. Replies that wait for them are given up after this
    // time without any progress: 25 retries, and clients of a disk that stays full still get an answer within seconds.
    static constexpr std::chrono::seconds kFullGiveUp{5};
    static constexpr std::chrono::seconds kProofEvery = Reader::kProofEvery;
    static constexpr std::chrono::seconds kReadPatience = Reader::kPatience;

    struct Counts {
        std::uint64_t appended_events = 0;  // committed by this process
        std::uint64_t appended_bytes = 0;
        std::size_t segments = 0;
        std::uint64_t windows = 0;    // moved to long-term storage by this process
        std::uint64_t snapshots = 0;  // anchored by this process
    };

    // `on_failed` is called once when the log fails for good: with kFenced when another owner has taken the log over,
    // with any other error when the log itself is broken. Reads of committed bytes go on until close().
    Container(Executor executor, Clock& clock, log::DurableLog& log, AdmissionCredits& credits, DataCache& cache,
              ContainerOptions options, std::function<void(Error)> on_failed);
    ~Container();

    // Replays the log; before anything else. While the log is out of reach this waits, until close() ends it.
    // Errors: kCorrupt, kUnsupported (the detail names the log entry); kFenced, when another owner has taken the log
    // over meanwhile; kClosed.
    Task<Result<void>> recover();
    // Commits what was admitted (unless the disk is full), ends waiting reads, and gives back credits and cache. Does
    // not close the log.
    Task<void> close();

    Outcome create(std::string_view name, const ScalePolicy& policy);
    // REQUIRES: is_internal_name(name).
    Outcome create_internal(std::string_view name) { return create_named(name, {}); }
    Outcome seal(std::string_view name);
    Outcome remove(std::string_view name);
    // While the disk is full, this is the committed state, and depends on no operation.
    InfoOutcome info(std::string_view name) const;

    // Takes over (segment, writer): from now on an earlier handle of the same writer is void.
    SetupOutcome setup_append(std::string_view name, WriterId writer);
    // Whether this handle is still the newest of its writer.
    bool owns(const WriterHandle& handle) const;
    // Pieces smaller than this are copied; larger ones keep the memory alive of which they are slices.
    static constexpr std::size_t kCopiedBelow = LogWriter::kCopiedBelow;
    // Appends all pieces as one: contiguous, and wholly or not at all. The event numbers must be above all that were
    // admitted for this writer before. With an `expected_offset`, the segment must have exactly that length: otherwise
    // the outcome is kConditionFailed, and the event numbers are not used up.
    AppendOutcome append(const WriterHandle& handle, const EventNumbers& events, std::span<const Bytes> pieces,
                         std::optional<std::int64_t> expected_offset = {});
    // Appends all of `source` to `target`, changes the target's attributes and deletes the source, in one step.
    MergeOutcome merge(std::string_view target, std::string_view source, std::span<const AttributeChange> changes = {});
    // Deletes a segment for which nobody waits: now, or when a full disk has room again.
    void abandon(std::string name);
    // Removes the bytes before `offset`, which lies in [start offset, length]. Allowed on sealed segments, too.
    TruncateOutcome truncate(std::string_view name, std::int64_t offset);
    // The value is kNoAttributeValue if the attribute was never set.
    AttributeOutcome attribute(std::string_view name, AttributeId id) const;
    // Sets the attribute if its value is `expected`; kConditionFailed otherwise.
    AttributeOutcome set_attribute(std::string_view name, AttributeId id, std::int64_t value, std::int64_t expected);
    // Changes the scale type and the target rate.
    AttributeOutcome set_policy(std::string_view name, const ScalePolicy& policy);
    // The value is the offset behind which all bytes lie that were stored at or after this time.
    AttributeOutcome offset_at(std::string_view name, std::int64_t time_ms) const;
    // See LoadMeter::take().
    bool take_load(bool roll_call, const LoadVisitor& visit) { return !stopped_ && meter_.take(roll_call, visit); }
    // The connection of this handle is gone.
    void release(WriterHandle& handle);

    // Reads, in steps, so that the caller decides where waiting and memory belong.
    ReadCursor open_read(std::string_view name, std::int64_t offset) const { return reader_.open(name, offset); }
    // At most `length` bytes. Never waits: kNotYet and kNotCached say what to wait for.
    ReadOutcome read_now(ReadCursor& cursor, std::size_t length) { return reader_.read_now(cursor, length); }
    // Adds what the cache has behind the data of an outcome, up to `length` bytes in all, in pieces that are not
    // copied. Data can end only because a block of the cache does.
    void read_on(const ReadCursor& cursor, std::size_t length, ReadOutcome& outcome) {
        reader_.read_on(cursor, length, outcome);
    }
    // Wakes `reader` once read_now() would no longer answer kNotYet. REQUIRES: it has just answered that.
    void wait_readable(ReadCursor& cursor, WaitingReader& reader) { reader_.wait_readable(cursor, reader); }
    // Completes then, or when `wait` is cancelled.
    Task<void> wait_readable(ReadCursor& cursor, ReadWait& wait) { return reader_.wait_readable(cursor, wait); }
    // As read_now(), but reads what is not in the cache. `cursor` outlives the call. If the log stays out of reach, the
    // answer is kData without data: the client asks again.
    Task<ReadOutcome> read_back(ReadCursor& cursor, std::size_t length) { return reader_.read_back(cursor, length); }
    // All these steps in one. `wait` outlives the call.
    Task<ReadOutcome> read(std::string name, std::int64_t offset, std::size_t length, ReadWait& wait) {
        return reader_.read(std::move(name), offset, length, wait);
    }

    // See SegmentTable::find(). An answer that rests on the result must wait for fact().
    std::shared_ptr<const Segment> find(std::string_view name) const { return table_.find(name); }
    std::shared_ptr<const Segment> find(SegmentKey key) const { return table_.find(key); }
    Dependency fact(Lsn lsn) const { return settlement_.fact(lsn); }
    // Why nothing can be admitted now, if so.
    std::optional<Status> refusal() const;

    // Whether an outcome with this dependency may leave.
    bool settled(const Dependency& on) const { return settlement_.settled(on); }
    bool committed(Lsn lsn) const { return lsn <= table_.committed(); }
    Lsn committed() const { return table_.committed(); }
    Lsn admitted() const { return admitted_; }
    // `listener` hears of every commit until its on_committed() says that it waits no more, it is removed, or
    // on_stopped() was called: at once, before this returns, if the container will commit nothing more. REQUIRES: it is
    // not listening already.
    void add_listener(CommitListener& listener) { settlement_.add_listener(listener); }
    void remove_listener(CommitListener& listener) { settlement_.remove_listener(listener); }
    // Completes when the dependency is settled, or with false when the container stops first.
    Task<bool> wait_settled(Dependency on);

    bool full() const override { return writer_ && writer_->full(); }
    // When a full disk is no longer a transient problem; empty when it is not full.
    std::optional<MonotonicTime> refuses_from() const;
    // The disk is full, and not just for a moment.
    bool refuses() const { return full() && clock_.now() >= *refuses_from(); }
    bool stopped() const override { return stopped_; }
    // The bytes of operations that are admitted and not committed, and since when the oldest of them waits.
    std::size_t uncommitted_bytes() const { return uncommitted_bytes_; }
    std::optional<MonotonicTime> uncommitted_since() const {
        return pending_.empty() ? std::nullopt : std::optional{pending_.front().admitted_at};
    }

    // The log needs room: whatever there is moves to long-term storage soon, however little.
    void tier_now() { mover_.tier_now(); }
    // Whether a disk is short of space. If so, the space of deleted data is given back at once instead of with the next
    // window.
    void space_is_short(bool is_short) { mover_.set_space_short(is_short); }
    // Why nothing moves to long-term storage: the last attempt failed, or this one has made no progress for
    // TieringOptions::stuck_after. Empty: all is well.
    std::string tiering_trouble() const { return mover_.trouble(); }
    TieringStep tiering_step() const { return mover_.step(); }

    ContainerId id() const { return options_.id; }
    Counts counts() const;
    // Committed segments, sorted by key.
    std::vector<std::shared_ptr<const Segment>> segments() const { return table_.sorted_by_key(); }
    // What the committed state knows of long-term storage.
    const ObjectTable& objects() const { return table_.objects(); }
    // From here on the log is needed.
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
    Outcome create_named(std::string_view name, const ScalePolicy& policy);
    std::int64_t wall_ms(MonotonicTime now);
    Lsn admit(OperationType type, const std::shared_ptr<Segment>& segment, Operation::What what,
              std::span<const Bytes> data, std::int32_t event_count);

    Task<Result<void>> replay_log();
    void abandon_transients();
    void on_committed(Lsn lsn, std::optional<LogPosition> end);
    void count_append(const PendingOperation& append, MonotonicTime now);
    void count_segments();
    void on_full(bool full);
    void give_up_replies();
    void forget_give_up();
    void on_failed(Error error);
    // After each change of full() or stopped().
    void update_troubled();
    void end();
    void give_back();

    // For the mover.
    Task<Result<void>> commit(OperationType type, Operation::What what) override;
    Task<Result<void>> prove_ownership() override;
    Task<Result<Bytes>> read_committed(std::shared_ptr<Segment> segment, std::int64_t offset,
                                       std::size_t length) override;
    void on_progress() override;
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
    tiering::Mover mover_;
    std::unique_ptr<LogWriter> writer_;  // from recover() to close()

    // Admission.
    Lsn admitted_;
    Fifo<PendingOperation> pending_;  // admitted and not committed
    std::size_t uncommitted_bytes_ = 0;
    std::uint64_t last_owner_ = 0;
    std::int64_t wall_ms_ = 0;
    MonotonicTime wall_read_at_;
    // Memory of admit(), allocated once.
    ByteBuffer head_;
    std::vector<OperationPart> parts_;
    std::vector<Extent> extents_;

    Counts counts_;
    MonotonicTime full_since_;  // while full(): when the log's last progress ended
    std::optional<Clock::TimerId> give_up_timer_;
    bool stopped_ = false;   // admits nothing
    bool failed_ = false;    // has reported it
    bool troubled_ = false;  // as the credits know it
    bool closed_ = false;    // has given back everything that others own
};

}  // namespace millrace::container
