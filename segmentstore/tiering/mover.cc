// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/mover.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/container/merges.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::tiering {

using container::LogPosition;
using container::Segment;
using container::WindowTiered;

namespace {

constexpr std::size_t kPieceBytes = 1024 * 1024;
// The bytes written between two pauses. The value is small because other writers wait for the same disk.
constexpr std::size_t kEvenWriteBytes = 256 * 1024;
constexpr int kRetryFactorMax = 30;
// A large snapshot waits until the windows since the last one are this many times its size. Snapshots then add at most
// a quarter to the bytes that tiering writes, and a start replays at most four times as much as the snapshot holds.
constexpr std::uint64_t kWindowBytesPerSnapshotByte = 4;
// The most runs that fit into one operation.
constexpr std::size_t kMaxRuns = (container::kMaxOperationBytes - 1024) / 32;

// A cluster that has lost its logs recovers only what a snapshot covers. Data can just miss one postponed snapshot and
// then wait for the next, so the two waits together must not exceed max_age.
std::chrono::nanoseconds postponed_at_most(const TieringOptions& options) { return options.max_age / 2; }

}  // namespace

Mover::Mover(ContainerId id, const Parts& parts, const TieringOptions& options)
    : parts_{parts},
      options_{options},
      steps_{parts.container, id, parts.clock},
      windows_{options_, parts.pace},
      snapshots_{parts.clock, parts.log, parts.storage, parts.table, steps_, options_} {}

Task<Result<void>> Mover::load_snapshot() {
    MR_CO_TRY_VOID(co_await snapshots_.load());
    windows_.begin_at(parts_.table.cursor());
    co_return ok();
}

void Mover::update_untiered() {
    const std::uint64_t bytes = parts_.table.bytes() - windows_.cursor_bytes();
    parts_.pace.change_untiered(std::exchange(untiered_bytes_, bytes), bytes);
    parts_.metrics.untiered_bytes.set(static_cast<double>(bytes));
}

void Mover::leave_pace() { parts_.pace.change_untiered(std::exchange(untiered_bytes_, 0), 0); }

void Mover::on_committed(std::optional<LogPosition> end, MonotonicTime now) {
    if (parts_.table.cursor() != windows_.cursor()) {
        windows_.move_cursor(parts_.table.cursor(), now);
        snapshot_due_ = true;
        update_untiered();
    }
    // Usually the next window's snapshot proves that objects are dead. When space is short, that would take too long.
    if (std::exchange(released_, parts_.table.released()) != parts_.table.released() &&
        (space_short_ || storage_full_)) {
        prove_deaths_soon();
    }
    if (!end || !windows_.add_end(*end, parts_.table.bytes(), now)) return;
    // An idle mover sleeps for max_age at a time. That sleep must begin again with the first byte that waits.
    const bool is_first = untiered_bytes_ == 0;
    update_untiered();
    if (is_first || windows_.due(tier_now_, now)) wake_.notify_all();
}

void Mover::prove_deaths_soon() {
    proof_due_ = true;
    retry_soon_ = true;
    wake_.notify_all();
}

void Mover::tier_now() {
    // The caller repeats this call while it needs space. Each new request also shortens the backoff after a failure.
    retry_soon_ = retry_soon_ || !tier_now_;
    tier_now_ = true;
    wake_.notify_all();
}

void Mover::set_space_short(bool is_short) {
    if (std::exchange(space_short_, is_short) == is_short) return;
    if (is_short && !snapshot_postponed_ && !snapshots_.awaits_proof()) return;
    proof_due_ = is_short;
    retry_soon_ = true;
    wake_.notify_all();
}

std::string Mover::trouble() const {
    if (!trouble_.empty() || !progress_at_) return trouble_;
    const auto since = parts_.clock.now() - *progress_at_;
    if (since < options_.stuck_after) return {};
    return "no answer for " + std::to_string(std::chrono::duration_cast<std::chrono::seconds>(since).count()) + " s";
}

void Mover::start(const Executor& executor, Gate* gate) {
    windows_.replay_ended();
    if (gate != nullptr) gate->spawn(executor, [this] { return run(); });
}

Task<void> Mover::run() {
    int failures = 0;
    removals_due_ = anchored().has_value();
    if (!parts_.log.is_exclusive() && !MR_MUTANT("container.forget_late_objects")) {
        snapshots_.expect_late_objects_until(parts_.clock.now() + options_.late_objects);
    }
    while (!parts_.container.stopped()) {
        progress_at_ = parts_.clock.now();
        const Result<bool> done = co_await do_next();
        progress_at_.reset();
        parts_.container.on_progress();
        retry_soon_ = false;
        storage_full_ = !done && done.error().is(ErrorCode::kNoSpace) && !parts_.container.full();
        if (!done) {
            if (parts_.container.stopped() || done.error().is(ErrorCode::kClosed)) co_return;
            if (done.error().is(ErrorCode::kFenced)) co_return parts_.container.on_replaced(done.error());
            co_await wait_after_failure(done.error(), ++failures);
            continue;
        }
        failures = 0;
        trouble_.clear();
        if (*done || parts_.container.stopped()) continue;
        steps_.set_idle();
        co_await wake_.wait_until(parts_.clock, next_check_time());
        const auto late = snapshots_.late_removal();
        if (late && parts_.clock.now() >= *late) removals_due_ = true;
    }
}

MonotonicTime Mover::next_check_time() const {
    const MonotonicTime now = parts_.clock.now();
    MonotonicTime look = now + options_.max_age;
    if (const auto late = snapshots_.late_removal()) look = std::min(look, std::max(*late, now));
    if (snapshot_postponed_) look = std::min(look, proved_at_ + postponed_at_most(options_));
    if (proof_due_) look = std::min(look, proved_at_ + options_.retry);
    return look;
}

Task<void> Mover::wait_after_failure(const Error& error, int failures) {
    steps_.set_idle();
    parts_.metrics.tiering_failures.add();
    trouble_ = error.to_string();
    if (failures == 1 || failures % 10 == 0) {
        MR_LOG_WARN("not moved to long-term storage; will try again", {"container", to_string(steps_.id())},
                    {"attempt", failures}, {"reason", trouble_});
    }
    const MonotonicTime soon = parts_.clock.now() + options_.retry;
    const MonotonicTime later = parts_.clock.now() + options_.retry * std::min(failures, kRetryFactorMax);
    while (!parts_.container.stopped() && parts_.clock.now() < (retry_soon_ ? soon : later)) {
        co_await wake_.wait_until(parts_.clock, retry_soon_ ? soon : later);
    }
}

Task<Result<bool>> Mover::do_next() {
    // Limit the rate of snapshots, so that one covers a burst of deletions.
    if (proof_due_ && !snapshots_.unanchored() && parts_.clock.now() >= proved_at_ + options_.retry) {
        proof_due_ = false;
        snapshot_due_ = true;
        snapshot_postponed_ = false;
    }
    snapshot_postponed_ = snapshot_postponed_ && snapshot_can_wait();
    if (snapshot_due_ && !snapshot_postponed_ && !parts_.container.full()) {
        MR_CO_TRY_VOID(co_await take_snapshot());
        co_return true;
    }
    if (const auto end = windows_.due(tier_now_, parts_.clock.now()); end && !parts_.container.full()) {
        urgent_window_ = std::exchange(tier_now_, false);
        Result<void> moved = co_await move_window(*end);
        snapshot_postponed_ = moved && !urgent_window_;
        if (moved) co_return true;
        // The log still needs the space.
        tier_now_ = tier_now_ || urgent_window_;
        // When the storage is full, a snapshot helps: it is small and lets the mover reclaim deleted data.
        snapshot_due_ = snapshot_due_ || (moved.error().is(ErrorCode::kNoSpace) && snapshots_.awaits_proof());
        co_return std::move(moved).error();
    }
    if (!removals_due_) co_return false;
    MR_CO_TRY(removals_due_, co_await snapshots_.remove_dead());
    co_return true;
}

bool Mover::snapshot_can_wait() const {
    if (!anchored() || tier_now_ || space_short_ || parts_.clock.now() >= proved_at_ + postponed_at_most(options_))
        return false;
    const std::uint64_t size = anchored()->body_bytes;
    return size >= options_.large_snapshot_bytes &&
           windows_.cursor_bytes() - snapshot_cursor_bytes_ < kWindowBytesPerSnapshotByte * size;
}

Task<Result<void>> Mover::take_snapshot() {
    MR_CO_TRY_VOID(co_await snapshots_.take(windows_.newest().position));
    snapshot_due_ = false;
    snapshot_cursor_bytes_ = windows_.cursor_bytes();
    proved_at_ = parts_.clock.now();
    ++snapshots_anchored_;
    MR_CO_TRY_VOID(
        co_await steps_.reached(TieringStep::kAnchored, MR_RARE("container.lingers_with_snapshot_anchored")));
    removals_due_ = true;
    MR_CO_TRY(removals_due_, co_await snapshots_.remove_dead());
    co_return ok();
}

Task<Result<void>> Mover::move_window(Windows::End end) {
    WindowTiered tiered;
    tiered.cursor = end.position;
    windows_.keep(end);
    Pace::Move move{parts_.pace, parts_.clock.now()};
    if (auto ranges = ranges_before(end.position, 1); !ranges.empty()) {
        MR_CO_TRY(tiered.object, co_await steps_.data.make(parts_.log.epoch()));
        MR_CO_TRY_VOID(
            co_await steps_.reached(TieringStep::kDataPlanned, MR_RARE("container.lingers_with_data_planned")));
        // Segments may have been deleted, truncated or appended to meanwhile.
        ranges = ranges_before(end.position);
        MR_CO_TRY(tiered.runs, co_await write_object(tiered.object, std::move(ranges), move));
        MR_CO_TRY_VOID(
            co_await steps_.reached(TieringStep::kDataStored, MR_RARE("container.lingers_with_data_stored")));
    } else {
        steps_.data.use_up();  // a planned object is dead once this window is committed
    }
    if (parts_.container.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    if (tiered.runs.size() > kMaxRuns) {
        co_return Error{ErrorCode::kTooLarge, "a window of " + std::to_string(tiered.runs.size()) + " extents"};
    }
    const auto bytes = std::accumulate(tiered.runs.begin(), tiered.runs.end(), std::uint64_t{0},
                                       [](std::uint64_t sum, const auto& run) { return sum + run.length; });
    MR_CO_TRY_VOID(co_await parts_.container.commit(container::OperationType::kWindowTiered, std::move(tiered)));
    MR_CO_TRY_VOID(
        co_await steps_.reached(TieringStep::kWindowCommitted, MR_RARE("container.lingers_with_window_committed")));
    ++windows_moved_;
    parts_.metrics.tiered_bytes.add(bytes);
    co_return ok();
}

std::vector<Mover::Range> Mover::ranges_before(const LogPosition& end, std::size_t enough) const {
    std::vector<Range> ranges;
    const auto& untiered = parts_.table.untiered();
    for (std::size_t i = 0; i < untiered.size() && ranges.size() < enough; ++i) {
        container::prefetch_ahead(untiered, i);
        const std::shared_ptr<Segment>& segment = untiered[i];
        if (segment->committed.deleted || is_merged_by(*segment, end.lsn)) continue;
        Range range{segment, std::max(segment->tiered.end(), segment->committed.start_offset),
                    segment->extents.begin_of(end.index)};
        for (const container::TieredExtent& adopted : adoptable_extents(*segment, end.lsn)) {
            if (range.begin < adopted.offset) ranges.push_back({segment, range.begin, adopted.offset});
            range.begin = std::max(range.begin, adopted.end());
        }
        if (range.begin < range.end) ranges.push_back(range);
    }
    std::ranges::sort(ranges, {}, [](const Range& range) { return std::pair{range.segment->key, range.begin}; });
    return ranges;
}

Task<Result<std::vector<WindowTiered::Run>>> Mover::write_object(container::ObjectId object, std::vector<Range> ranges,
                                                                 Pace::Move& move) {
    // An urgent window frees more space in the log than it takes in the storage.
    const storage::Claim claim = urgent_window_ ? storage::Claim::kMakesRoom : storage::Claim::kOrdinary;
    auto created = co_await DataObjectWriter::create(*parts_.storage, steps_.name_of(object), claim);
    if (!created) {
        if (created.error().is(ErrorCode::kAlreadyExists)) steps_.data.use_up();
        co_return std::move(created).error();
    }
    const auto writer = std::move(*created);
    std::size_t since_pause = 0;
    for (const auto& [segment, begin, end] : ranges) {
        for (std::int64_t at = begin; at < end;) {
            if (since_pause >= kEvenWriteBytes && !is_urgent(move)) {
                MR_CO_TRY_VOID(co_await writer->hand_over());
                co_await pause(move, std::exchange(since_pause, 0));
            }
            if (parts_.container.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
            const auto wanted = std::min<std::size_t>(kPieceBytes, static_cast<std::size_t>(end - at));
            const std::shared_ptr<Segment> source = segment;
            MR_CO_TRY(const Bytes data, co_await parts_.container.read_committed(source, at, wanted));
            if (data.empty()) {  // nobody needs bytes that were deleted or truncated meanwhile
                if (source->committed.deleted) break;
                at = source->committed.start_offset;
                continue;
            }
            std::vector<Bytes> pieces{data};
            MR_CO_TRY_VOID(co_await writer->add(source->key.number(), source->name, at, std::move(pieces)));
            at += static_cast<std::int64_t>(data.size());
            since_pause += data.size();
            container::mark_moved(*source, at);
            progress_at_ = parts_.clock.now();
            move.moved(data.size(), *progress_at_);
            parts_.container.on_progress();
        }
    }
    // An owner that was replaced must not make an object visible.
    MR_CO_TRY_VOID(co_await parts_.container.prove_ownership());
    steps_.data.use_up();
    MR_CO_TRY(const ObjectFooter footer, co_await writer->finish());
    std::vector<WindowTiered::Run> runs;
    runs.reserve(footer.extents.size());
    for (const StoredExtent& extent : footer.extents) {
        runs.push_back(
            {container::SegmentKey{extent.segment}, extent.offset, extent.position, extent.length, extent.crc});
    }
    co_return runs;
}

Task<void> Mover::pause(const Pace::Move& move, std::size_t bytes) {
    const MonotonicTime until = parts_.clock.now() + move.pause(bytes);
    while (!parts_.container.stopped() && !is_urgent(move) && parts_.clock.now() < until) {
        co_await wake_.wait_until(parts_.clock, until);
    }
}

}  // namespace millrace::tiering
