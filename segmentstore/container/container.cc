// SPDX-License-Identifier: Apache-2.0
//
// Implements admission, commit, startup and shutdown.
#include "segmentstore/container/container.h"

#include <algorithm>
#include <utility>

#include "common/model/copy.h"
#include "common/model/store_attributes.h"
#include "common/runtime/assert_on.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/container/replay.h"
#include "segmentstore/container/transient.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

namespace {

constexpr std::chrono::milliseconds kWallClockEvery{1};
constexpr std::int64_t kClockStepMs = 60'000;

bool legal_segment_name(std::string_view name) {
    return !name.empty() && name.size() <= kMaxSegmentNameBytes &&
           std::all_of(name.begin(), name.end(), [](char c) { return c > ' ' && c < 0x7f; });
}

bool is_offset_attribute(const AttributeId& id) {
    return offset_attribute_number({id.bytes}) >= 0 || id.bytes == first_position_attribute().bytes;
}

}  // namespace

Container::Container(Executor executor, Clock& clock, log::DurableLog& log, AdmissionCredits& credits, DataCache& cache,
                     ContainerOptions options, std::function<void(Error)> on_failed)
    : executor_{std::move(executor)},
      clock_{clock},
      log_{log},
      credits_{credits},
      cache_{cache},
      options_{std::move(options)},
      report_failure_{std::move(on_failed)},
      metrics_{options_.id},
      table_{cache},
      settlement_{options_.id, clock, table_},
      reader_{executor_, options_.id, {clock, log, cache, options_.storage, table_}, settlement_, metrics_, gate_},
      mover_{options_.id, {*this, clock, log, options_.storage, cache.pace(), table_, metrics_}, options_.tiering} {}

Container::~Container() {
    MR_CHECK(gate_.inside() == 0);
    // After close(), the log, storage, cache and credits may already be destroyed.
    if (!closed_) give_back();
}

Task<Result<void>> Container::recover() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    Result<void> replayed = co_await replay_log();
    if (!replayed) replayed = std::move(replayed).error().while_doing("container " + to_string(options_.id));
    if (replayed || options_.read_only || log_.is_exclusive()) co_return replayed;
    // A new owner may have truncated the log and removed objects meanwhile. Report that as fencing, not corruption.
    Result<void> owner = co_await log_.confirm_ownership();
    if (!owner && owner.error().is(ErrorCode::kFenced)) co_return owner;
    co_return replayed;
}

Task<Result<void>> Container::replay_log() {
    MR_CO_TRY_VOID(co_await mover_.load_snapshot());
    const Lsn snapshot = mover_.anchored() ? mover_.anchored()->lsn : Lsn{};
    // The tools that inspect a container look at all its segments.
    if (options_.read_only) MR_CO_TRY_VOID(co_await shelf_loader_.take_back_all());
    Replay replay{options_.id, log_,
                  table_,      shelf_loader_,
                  snapshot,    [this](std::optional<LogPosition> end) { mover_.on_committed(end, clock_.now()); }};
    MR_CO_TRY_VOID(co_await replay.run(executor_, settlement_));
    if (stopped_) co_return Error{ErrorCode::kClosed, "the container stopped"};
    admitted_ = table_.committed();
    wall_ms_ = table_.wall_ms();
    const Anchor anchor = mover_.anchored().value_or(Anchor{});
    table_.objects().take_over(log_.epoch(), anchor.snapshot, admitted_, anchor.copy);
    count_segments();
    LogWriter::Events events{[this](Lsn lsn, std::optional<LogPosition> end) { on_committed(lsn, end); },
                             [this](bool is_full) { on_full(is_full); },
                             [this](Error error) { on_failed(std::move(error)); }, options_.log_refusing};
    events.compresses = options_.tiering.compresses_log;
    writer_ = std::make_unique<LogWriter>(executor_, clock_, log_, std::move(events));
    writer_->start();
    if (!options_.read_only && !log_.is_exclusive()) {
        settlement_.start_proofs(executor_, log_, [this](Error error) { on_failed(std::move(error)); });
    }
    if (log_.has_lost_tail() || options_.is_restored) {
        topics_.skip_lost_offsets();
        if (table_.find(kDoubtNote)) (void)remove(kDoubtNote);
        (void)create_internal(kDoubtNote);
        // The seal tells the group coordinator that producers may have gone on after this state.
        if (options_.is_restored) (void)seal(kDoubtNote);
    }
    if (log_.has_lost_tail()) mover_.flush(false);
    mover_.start(executor_, options_.storage != nullptr && !options_.read_only ? &gate_ : nullptr);
    abandon_transients();
    topics_.abandon_fronts();
    if (options_.storage != nullptr && !options_.read_only)
        gate_.spawn(executor_, [this] { return digest_loader_.run(); });
    co_return ok();
}

Task<void> Container::close() {
    MR_ASSERT_ON(executor_);
    if (closed_) co_return;
    stopped_ = true;
    update_troubled();
    if (writer_) co_await writer_->close();
    co_await settlement_.close();
    reader_.close();
    end();
    co_await gate_.close();
    give_back();
    closed_ = true;
}

// After this call, nothing more commits.
void Container::end() {
    table_.finish_window();
    forget_give_up();
    reader_.stop();
    digest_loader_.stop();
    settlement_.end();
    table_.wake_readers();
    // The table misses a segment whose creation is uncommitted and whose name a newer segment has taken.
    for (std::size_t i = 0; i < pending_.size(); ++i) {
        if (pending_[i].segment) pending_[i].segment->waiting_readers.wake_all();
    }
    credits_.changed().notify_all();
    mover_.wake();
}

// Releases shared resources now, because sessions may keep the container and its segment handles alive for longer.
void Container::give_back() {
    writer_.reset();
    const std::size_t uncommitted = std::exchange(uncommitted_bytes_, 0);
    if (uncommitted > 0 && !MR_MUTANT("container.keep_credits")) credits_.give_back(uncommitted);
    pending_.clear();
    meter_.clear();
    table_.forget_cached();
    cache_.forget_reads(options_.id);
    mover_.leave_pace();
    // The gauges outlive the container, and another node may serve it next.
    for (telemetry::Gauge* gauge :
         {&metrics_.segments, &metrics_.full, &metrics_.untiered_bytes, &metrics_.storage_live_bytes,
          &metrics_.storage_dead_bytes, &metrics_.storage_stored_bytes}) {
        gauge->set(0);
    }
    if (std::exchange(troubled_, false)) credits_.change_troubled(false);
}

std::optional<Status> Container::refusal() const {
    if (stopped_ || options_.read_only || !writer_ || writer_->stopped()) return Status::kStopped;
    if (writer_->full()) return Status::kFull;
    return std::nullopt;
}

std::int64_t Container::wall_ms(MonotonicTime now) {
    // Reading the clock costs as much as the rest of admitting a small append.
    if (wall_ms_ == 0 || now - wall_read_at_ >= kWallClockEvery) {
        // After a small backward step of the clock, hold the time until the clock catches up. Follow a large step,
        // because otherwise one wrong future date would spoil the time index until that date.
        const std::int64_t shown = clock_.wall_now().time_since_epoch().count();
        if (shown > wall_ms_ || shown + kClockStepMs < wall_ms_) wall_ms_ = shown;
        wall_read_at_ = now;
    }
    return wall_ms_;
}

Outcome Container::create(std::string_view name, const ScalePolicy& policy) {
    if (stopped_) return {Status::kStopped, Lsn{}};
    if (!legal_segment_name(name)) return {Status::kInvalidArgument, Lsn{}};
    return create_named(name, policy, topics_.inherited_topic(name));
}

Outcome Container::create_for_append(std::string_view name) {
    const Outcome outcome = create(name, {});
    if (outcome.status == Status::kOk) writer_->hold_back();
    return outcome;
}

Outcome Container::create_named(std::string_view name, const ScalePolicy& policy, std::optional<TopicCreation> topic) {
    if (const auto existing = table_.find(name); existing && !existing->admitted.deleted) {
        return {Status::kAlreadyExists, fact(existing->admitted.newest)};
    }
    if (table_.may_be_shelved(name)) return {Status::kNotRecalled, Lsn{}};
    if (const auto refused = refusal()) return {*refused, Lsn{}};
    const SegmentKey key{next(admitted_).number()};
    const auto segment = table_.add(std::string{name}, key, policy);
    return {Status::kOk, done(admit(segment, CreateSegment{key, segment->name, policy, std::move(topic)}))};
}

Outcome Container::seal(std::string_view name) {
    if (stopped_) return {Status::kStopped, Lsn{}};
    const auto segment = table_.find(name);
    if (!segment) return {absence(name), fact(Lsn{})};
    if (segment->admitted.deleted) return {Status::kNoSuchSegment, fact(segment->admitted.newest)};
    if (segment->admitted.sealed) return {Status::kSealed, fact(segment->admitted.newest)};
    if (const auto refused = refusal()) return {*refused, Lsn{}};
    if (segment->topic && !topics_.end_transactions_in(*segment)) return {Status::kConditionFailed, Lsn{}};
    if (segment->topic) topics_.admit_due_indexes(segment, true);
    return {Status::kOk, done(admit(segment, SealSegment{segment->key, segment->admitted.length}))};
}

Outcome Container::remove(std::string_view name) {
    if (stopped_) return {Status::kStopped, Lsn{}};
    const auto segment = table_.find(name);
    if (!segment) return {absence(name), fact(Lsn{})};
    if (segment->admitted.deleted) return {Status::kNoSuchSegment, fact(segment->admitted.newest)};
    if (const auto refused = refusal()) return {*refused, Lsn{}};
    const Lsn lsn = admit(segment, DeleteSegment{segment->key});
    if (segment->topic) topics_.remove_front(*segment, segment->topic->admitted.front);
    return {Status::kOk, done(lsn)};
}

InfoOutcome Container::info(std::string_view name) const {
    if (stopped_) return {};
    InfoOutcome outcome;
    const auto segment = table_.find(name);
    if (!segment && table_.may_be_shelved(name)) {
        outcome.status = Status::kNotRecalled;
        return outcome;
    }
    if (full()) {
        // Admitted operations may take long to commit, so answer from the committed state.
        if (!segment || !segment->committed.exists) {
            outcome.status = Status::kNoSuchSegment;
            outcome.depends_on = fact(Lsn{});
            return outcome;
        }
        return {Status::kOk,
                fact(Lsn{}),
                segment->committed.sealed,
                segment->visible_length(),
                segment->visible_start(),
                segment->committed.last_modified_ms,
                segment->policy};
    }
    outcome.status = segment && !segment->admitted.deleted ? Status::kOk : Status::kNoSuchSegment;
    outcome.depends_on = fact(segment ? segment->admitted.newest : Lsn{});
    if (outcome.status == Status::kOk) {
        outcome.sealed = segment->admitted.sealed;
        outcome.length = admitted_visible_length(*segment);
        outcome.start_offset =
            segment->topic ? segment->topic->admitted.start.event.number() : segment->admitted.start_offset;
        outcome.last_modified_ms = segment->admitted.last_modified_ms;
        outcome.policy = segment->policy;
    }
    return outcome;
}

bool Container::must_recall(std::string_view name, std::span<const AttributeId> ids) const {
    if (!stopped_ && table_.may_be_shelved(name)) return true;
    const auto segment = stopped_ || ids.empty() ? nullptr : table_.find(name);
    return segment && std::ranges::any_of(ids, [&](const AttributeId& id) { return recall_.is_needed(*segment, id); });
}

Task<Result<void>> Container::recall(std::string name, std::vector<AttributeId> ids) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    Result<void> recalled = ok();
    if (table_.may_be_shelved(name)) {
        Recall::Work lend = [this, name] { return shelf_loader_.lend(name); };
        recalled = co_await recall_.run(std::move(lend));
    }
    if (const auto segment = table_.find(name); recalled && segment && !ids.empty())
        recalled = co_await recall_.run(segment, std::move(ids));
    // A new owner may have removed the object.
    if (!recalled && recalled.error().is(ErrorCode::kCorrupt)) MR_CO_TRY_VOID(co_await prove_ownership());
    co_return recalled;
}

Task<Result<tiering::ShelvedSegments>> Container::recall_offsets(std::string partition, RecordOffset from,
                                                                 std::int64_t time_ms) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    // The work may outlive this call.
    const auto found = std::make_shared<tiering::ShelvedSegments>();
    Recall::Work lend = [this, found, partition, from, time_ms]() -> Task<Result<void>> {
        MR_CO_TRY(*found, co_await shelf_loader_.lend_offsets(partition, from, time_ms));
        co_return ok();
    };
    const Result<void> recalled = co_await recall_.run(std::move(lend));
    // A new owner may have removed the object.
    if (!recalled && recalled.error().is(ErrorCode::kCorrupt)) MR_CO_TRY_VOID(co_await prove_ownership());
    if (!recalled) co_return recalled.error();
    co_return std::move(*found);
}

const Partitions& Container::partitions() const { return table_.topics().committed; }

void Container::begin_recall(std::string name, std::vector<AttributeId> ids) {
    gate_.spawn(executor_, [this, name = std::move(name), ids = std::move(ids)]() -> Task<void> {
        if (!recall_.is_busy()) (void)co_await recall(name, ids);
    });
}

Task<Result<tiering::StorageFindings>> Container::check_storage() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    co_return co_await mover_.check().check();
}

Task<Result<std::vector<storage::ObjectName>>> Container::unknown_objects() {
    MR_CO_TRY(tiering::StorageFindings findings, co_await check_storage());
    co_return std::move(findings.unknown);
}

Task<Result<void>> Container::remove_unknown(std::vector<storage::ObjectName> confirmed) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    co_return co_await mover_.check().remove_unknown(std::move(confirmed));
}

SetupOutcome Container::setup_append(std::string_view name, WriterId writer) {
    SetupOutcome outcome;
    if (stopped_) return outcome;
    const auto segment = table_.find(name);
    outcome.depends_on = fact(segment ? segment->admitted.newest : Lsn{});
    if (!segment || segment->admitted.deleted) {
        outcome.status = absence(name);
        return outcome;
    }
    if (recall_.lacks(*segment, writer)) {
        outcome.status = Status::kNotRecalled;
        return outcome;
    }
    Attribute& record = segment->attributes[writer];
    record.owner = ++last_owner_;
    outcome.status = Status::kOk;
    outcome.last_event_number = record.value;
    outcome.handle.segment_ = segment;
    outcome.handle.writer_ = writer;
    outcome.handle.owner_ = record.owner;
    return outcome;
}

bool Container::owns(const WriterHandle& handle) const {
    if (!handle) return false;
    const auto record = handle.segment_->attributes.find(handle.writer_);
    return record != handle.segment_->attributes.end() && record->second.owner == handle.owner_;
}

AppendOutcome Container::append(const WriterHandle& handle, const EventNumbers& events, std::span<const Bytes> pieces,
                                std::optional<std::int64_t> expected_offset) {
    if (stopped_ || !handle) return {};
    const std::shared_ptr<Segment>& segment = handle.segment_;
    prefetch(segment.get());
    const auto record = segment->attributes.find(handle.writer_);
    if (record == segment->attributes.end() || record->second.owner != handle.owner_) {
        return {Status::kInvalidEventNumber, Lsn{}, 0};  // a newer set-up took over; set-ups are not logged
    }
    const Lsn newest = segment->admitted.newest;
    if (segment->admitted.deleted) return {Status::kNoSuchSegment, fact(newest), 0};
    if (segment->admitted.sealed) return {Status::kSealed, fact(newest), 0};
    // A reused event number means that the event is already stored.
    if (std::min(events.first, events.last) <= record->second.value)
        return {Status::kInvalidEventNumber, fact(newest), 0};
    // The writer sets up again, and then learns the reason.
    if (is_copy(segment->policy) != is_mirror(handle.writer_) && !is_transient(segment->name) &&
        !MR_MUTANT("mirror.copy_takes_any_writer")) {
        return {Status::kInvalidEventNumber, fact(newest), 0};
    }
    if (segment->topic) return topics_.append_events(segment, handle.writer_, events, pieces, expected_offset);
    if (expected_offset && *expected_offset != segment->admitted.length) {
        return {Status::kConditionFailed, fact(newest), segment->admitted.length, record->second.value};
    }
    std::size_t data_bytes = 0;
    for (const Bytes& piece : pieces) data_bytes += piece.size();
    if (data_bytes > kMaxOperationBytes - kAppendHeadBytes) return {Status::kInvalidArgument, Lsn{}, 0};
    if (segment->admitted.length + static_cast<std::int64_t>(data_bytes) > kMaxTransientBytes &&
        is_transient(segment->name)) {
        return {Status::kInvalidArgument, Lsn{}, 0};
    }
    if (const auto refused = refusal()) return {*refused, Lsn{}, 0};

    const std::int64_t offset = segment->admitted.length;
    const Lsn lsn = admit(segment, Append{segment->key, offset, handle.writer_, events.last, events.count}, pieces);
    return {Status::kOk, done(lsn), segment->admitted.length};
}

TruncateOutcome Container::truncate(std::string_view name, std::int64_t offset) {
    if (stopped_) return {};
    const auto segment = table_.find(name);
    if (!segment) return {absence(name), fact(Lsn{}), 0};
    const Lsn newest = segment->admitted.newest;
    if (segment->admitted.deleted) return {Status::kNoSuchSegment, fact(newest), 0};
    if (segment->topic) return topics_.truncate_events(*segment, EventPosition{offset});
    const std::int64_t start = segment->admitted.start_offset;
    // An empty copy begins where its source does.
    const bool may_skip = is_copy(segment->policy) && segment->admitted.length == 0 && !segment->admitted.sealed;
    const std::int64_t highest = may_skip ? kCopyStartMax : segment->admitted.length;
    if (offset < start || offset > highest) return {Status::kTruncated, fact(newest), start};
    if (offset == start) return {Status::kOk, fact(newest), start};
    if (const auto refused = refusal()) return {*refused, Lsn{}, start};
    return {Status::kOk, done(admit(segment, TruncateSegment{segment->key, offset})), offset};
}

AttributeOutcome Container::attribute(std::string_view name, AttributeId id) const {
    if (stopped_) return {};
    const auto segment = table_.find(name);
    if (!segment) return {absence(name), fact(Lsn{})};
    const Dependency since = fact(segment->admitted.newest);
    if (segment->admitted.deleted) return {Status::kNoSuchSegment, since};
    if (segment->topic && is_offset_attribute(id)) return topics_.partition_offset(*segment, id);
    if (recall_.lacks(*segment, id)) return {Status::kNotRecalled, Lsn{}};
    const auto found = segment->attributes.find(id);
    return {Status::kOk, since, found == segment->attributes.end() ? kNoAttributeValue : found->second.value};
}

AttributeOutcome Container::set_attribute(std::string_view name, AttributeId id, std::int64_t value,
                                          std::int64_t expected) {
    if (stopped_) return {};
    const auto segment = table_.find(name);
    if (!segment || segment->admitted.deleted || recall_.lacks(*segment, id)) return attribute(name, id);
    if (segment->topic && is_offset_attribute(id)) {
        AttributeOutcome computed = topics_.partition_offset(*segment, id);
        computed.status = Status::kConditionFailed;
        return computed;
    }
    const auto found = segment->attributes.find(id);
    const std::int64_t present = found == segment->attributes.end() ? kNoAttributeValue : found->second.value;
    if (segment->admitted.sealed) return {Status::kSealed, fact(segment->admitted.newest), present};
    if (present != expected) return {Status::kConditionFailed, fact(segment->admitted.newest), present};
    if (const auto refused = refusal()) return {*refused, Lsn{}, present};
    const Lsn lsn = admit(segment, SetAttribute{segment->key, id, value});
    segment->attributes[id].set_at = lsn;
    return {Status::kOk, done(lsn), value};
}

AttributeOutcome Container::set_policy(std::string_view name, const ScalePolicy& policy) {
    const AttributeId id{policy_attribute().bytes};
    const std::shared_ptr<Segment> segment = stopped_ || refusal() ? nullptr : table_.find(name);
    if (segment && segment->topic && is_copy(segment->policy) && !is_copy(policy)) topics_.finish_copy(*segment);
    return set_attribute(name, id, policy.packed(), attribute(name, id).value);
}

AttributeOutcome Container::offset_at(std::string_view name, std::int64_t time_ms) const {
    const InfoOutcome found = info(name);
    if (found.status != Status::kOk) return {found.status, found.depends_on};
    const auto segment = table_.find(name);
    const bool is_cleaned = segment->first_position() < segment->visible_start();
    const std::int64_t first = is_cleaned ? segment->first_position() : found.start_offset;
    return {Status::kOk, found.depends_on, std::max(recall_.offset_at(*segment, time_ms), first)};
}

void Container::release(WriterHandle& handle) {
    if (!handle) return;
    const auto record = handle.segment_->attributes.find(handle.writer_);
    if (record != handle.segment_->attributes.end() && record->second.owner == handle.owner_) {
        record->second.owner = 0;
        // An entry without a value hides the value in a past run.
        if (record->second.value == kNoEventNumber && table_.is_at_rest(record->second) &&
            handle.segment_->past.empty())
            handle.segment_->attributes.erase(record);
    }
    handle = {};
}

Lsn Container::admit(const std::shared_ptr<Segment>& segment, Operation::What what, std::span<const Bytes> data,
                     Operands operands) {
    const MonotonicTime now = clock_.now();
    Operation operation{wall_ms(now), std::move(what)};
    admitted_ = next(admitted_);
    if (segment && segment->committed.sealed) table_.take_back(segment->key, operation.wall_ms);

    PendingOperation& pending = pending_.emplace_back();
    pending.lsn = admitted_;
    pending.segment = segment;
    pending.admitted_at = now;
    for (const Bytes& piece : data) pending.data_bytes += piece.size();
    const Result<void> accepted = accept_operation(operation, admitted_, operands, table_, pending);
    // A stop costs one restart. In the log, the operation would halt the container at every start, on every node.
    if (!accepted) MR_LOG_ERROR("a replay would refuse this operation", {"reason", accepted.error().to_string()});
    MR_CHECK(accepted.ok());
    if (pending.topic) topics_.on_admitted(pending, admitted_);

    parts_.clear();
    const std::size_t pieces_before = table_.pieces.size();
    pending.bytes = writer_->add(admitted_, operation, data, parts_, table_.pieces);
    pending.pieces = table_.pieces.size() - pieces_before;
    if (const auto* append = std::get_if<Append>(&operation.what)) {
        extents_.clear();
        append_extents(*append, parts_, extents_);
        pending.extents = extents_.size();
        for (const Extent& extent : extents_) table_.extents.push_back(extent);
        pending.event_count = append->event_count;
    } else if (pending.merge) {
        pending.merge_entry = parts_.front().entry;
    } else if (!segment) {
        pending.of_storage = std::make_unique<Operation>(std::move(operation));
    }
    credits_.take(pending.bytes);
    uncommitted_bytes_ += pending.bytes;
    return admitted_;
}

void Container::on_committed(Lsn lsn, std::optional<LogPosition> end) {
    MR_CHECK(lsn > table_.committed() && lsn <= admitted_);
    std::vector<std::shared_ptr<Segment>> readable;
    std::size_t bytes = 0;
    const std::size_t segments = table_.size();
    const MonotonicTime now = clock_.now();
    while (!pending_.empty() && pending_.front().lsn <= lsn) {
        PendingOperation& operation = pending_.front();
        if (operation.merge) readable.push_back(table_.find(operation.merge->source));
        table_.apply(operation, operation.lsn);
        if (operation.type == OperationType::kAppend) count_append(operation, now);
        meter_.note(operation, operation.event_count);
        bytes += operation.bytes;
        if (operation.segment && !operation.segment->waiting_readers.empty())
            readable.push_back(std::move(operation.segment));
        pending_.pop_front();
    }
    uncommitted_bytes_ -= bytes;
    if (table_.size() != segments) count_segments();
    mover_.on_committed(end, now);
    for (const auto& segment : readable) segment->wake_readers();
    credits_.give_back(bytes);
    settlement_.notify_settled();
}

void Container::count_append(const PendingOperation& append, MonotonicTime now) {
    counts_.appended_events += static_cast<std::uint64_t>(append.event_count);
    counts_.appended_bytes += append.data_bytes;
    if (append.event_count == 0 && is_internal_name(append.segment->name)) return;
    metrics_.appended_events.add(static_cast<std::uint64_t>(append.event_count));
    metrics_.appended_bytes.add(append.data_bytes);
    metrics_.append_seconds.observe(std::chrono::duration<double>(now - append.admitted_at).count());
}

void Container::count_segments() { metrics_.segments.set(static_cast<double>(counts().segments)); }

Container::Counts Container::counts() const {
    Counts counts = counts_;
    counts.segments = table_.size() + table_.shelves().segments() - (table_.find(kDoubtNote) ? 1 : 0);
    counts.windows = mover_.windows_moved();
    counts.snapshots = mover_.snapshots_anchored();
    counts.compactions = mover_.compactor().jobs();
    return counts;
}

Task<bool> Container::wait_settled(Dependency on) {
    const auto pass = gate_.enter();
    if (!pass) co_return settled(on);
    co_return co_await settlement_.wait_settled(on);
}

void Container::update_troubled() {
    const bool troubled = full() || stopped_;
    if (std::exchange(troubled_, troubled) != troubled) credits_.change_troubled(troubled);
}

void Container::on_full(bool full) {
    update_troubled();
    metrics_.full.set(full ? 1 : 0);
    credits_.changed().notify_all();
    mover_.wake();
    forget_give_up();
    if (!full) return;
    full_since_ = clock_.now();
    give_up_timer_ = clock_.schedule(full_since_ + kFullGiveUp, executor_, [this] { give_up_replies(); });
}

std::optional<MonotonicTime> Container::refuses_from() const {
    if (!full()) return std::nullopt;
    return full_since_ + kFullDiskWaitMax;
}

void Container::forget_give_up() {
    if (give_up_timer_) clock_.cancel(*give_up_timer_);
    give_up_timer_.reset();
}

void Container::give_up_replies() {
    give_up_timer_.reset();
    settlement_.notify_full();
}

void Container::on_failed(Error error) {
    // Both the log writer and the ownership check may report the failure.
    if (std::exchange(failed_, true)) return;
    if (writer_) writer_->resume_reports();
    stopped_ = true;
    update_troubled();
    end();
    if (report_failure_) report_failure_(std::move(error).while_doing("container " + to_string(options_.id)));
}

Task<Result<void>> Container::commit(OperationType, Operation::What what) {
    const Error closed{ErrorCode::kClosed, "the container stopped"};
    if (const auto refused = refusal()) {
        co_return *refused == Status::kFull
            ? Error{ErrorCode::kNoSpace,
                    "the log has no room for appends: a disk is full, or long-term storage lags behind"}
            : closed;
    }
    const Lsn lsn = admit(nullptr, std::move(what));
    if (!co_await settlement_.wait_settled(lsn)) co_return closed;
    co_return ok();
}

Task<Result<void>> Container::prove_ownership() {
    if (co_await settlement_.prove_ownership()) co_return ok();
    co_return Error{ErrorCode::kClosed, "the container stopped"};
}

Task<Result<Bytes>> Container::read_entry(log::Index index) {
    Result<Bytes> body = co_await read_whole_entry(log_, index);
    if (stopped_) co_return Error{ErrorCode::kClosed, "the container stopped"};
    if (body) co_return body;
    // A new owner may have truncated the log. A log on bookies reports such an entry as damage.
    if (body.error().is(ErrorCode::kNotFound) || body.error().is(ErrorCode::kCorrupt))
        MR_CO_TRY_VOID(co_await prove_ownership());
    co_return std::move(body).error().while_doing("read back log entry " + to_string(index));
}

void Container::on_progress() {
    if (credits_.available()) credits_.changed().notify_all();
}

}  // namespace millrace::container
