// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/mover.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/tiering/window_writer.h"

namespace millrace::tiering {

using container::LogPosition;
using container::WindowTiered;

namespace {

constexpr int kRetryFactorMax = 30;
// Nothing tells a container that another one has freed space.
constexpr int kNoSpaceRetryFactorMax = 10;
// A large snapshot waits until the windows since the last one are this many times its size. Snapshots then add at most
// a quarter to the bytes that tiering writes, and a start replays at most four times as much as the snapshot holds.
constexpr std::uint64_t kWindowBytesPerSnapshotByte = 4;
// The most runs that fit into one operation.
constexpr std::size_t kMaxRuns = (container::kMaxOperationBytes - 1024) / 37;
constexpr std::size_t kWindowPartsMax = 64;
constexpr std::uint64_t kJoinedWindowsMax = 4;
// A smaller window means that room is scarce, so it keeps its size.
constexpr std::uint64_t kJoinedFromBytes = 8 * 1024 * 1024;
// After a slow snapshot, a backlog gets this many times as long for its windows.
constexpr std::chrono::milliseconds kSlowSnapshot{100};
constexpr int kBacklogTimePerSnapshot = 12;
constexpr std::chrono::nanoseconds kBacklogTimeMax = std::chrono::seconds{5};

// A cluster that has lost its logs recovers only what a snapshot covers. Data can just miss one postponed snapshot and
// then wait for the next, so the two waits together must not exceed max_age.
std::chrono::nanoseconds postponed_at_most(const TieringOptions& options) { return options.max_age / 2; }

// A backlog throttles writers only during a move. With many segments, applying a window and taking a snapshot must
// count as moves too: all containers may do so at once, and for long enough that the backlog outgrows the cache.
bool has_long_passes(const container::SegmentTable& table, const TieringOptions& options) {
    constexpr std::uint64_t kSnapshotRowBytes = 256;
    return table.size() * kSnapshotRowBytes >= options.large_snapshot_bytes;
}

// An erasure may wait for a window, for half of its time, for the compactor's next look, for a snapshot and for the
// grace. These limits leave a fifth of its time for the work itself.
TieringOptions fit_into_erasure(TieringOptions options) {
    options.max_age = std::min(options.max_age, options.erase_within / 16);
    options.grace = std::min(options.grace, options.erase_within / 8);
    return options;
}

}  // namespace

Mover::Mover(ContainerId id, const Parts& parts, const TieringOptions& options)
    : parts_{parts},
      options_{fit_into_erasure(options)},
      steps_{parts.container, id, parts.clock},
      turns_{parts.clock, parts.pace, options.turn},
      windows_{options_, parts.pace},
      snapshots_{parts.clock, parts.log, parts.storage, parts.table, steps_, turns_, options_},
      compactor_{{steps_, parts.clock, parts.log, parts.storage, parts.pace, parts.table, parts.metrics,
                  [this] { on_compacted(); }, [this] { return needs_space(); }, [this] { on_no_space(); }},
                 options_} {}

Task<Result<void>> Mover::load_snapshot() {
    MR_CO_TRY_VOID(co_await snapshots_.load());
    windows_.begin_at(parts_.table.cursor());
    snapshot_due_ = snapshots_.lacks_copy();
    co_return ok();
}

void Mover::update_untiered() {
    const std::uint64_t bytes = parts_.table.bytes() - windows_.cursor_bytes();
    parts_.pace.change_untiered(std::exchange(untiered_bytes_, bytes), bytes);
    parts_.metrics.untiered_bytes.set(static_cast<double>(bytes));
    // A recovery from the storage alone finds a window only through a snapshot.
    if (!parts_.container.stopped()) age_.note(parts_.table.bytes(), snapshot_cursor_bytes_);
}

void Mover::leave_pace() {
    parts_.pace.change_untiered(std::exchange(untiered_bytes_, 0), 0);
    age_.clear();
}

void Mover::on_committed(std::optional<LogPosition> end, MonotonicTime now) {
    if (parts_.table.cursor() != windows_.cursor()) {
        windows_.move_cursor(parts_.table.cursor(), now);
        snapshot_due_ = true;
        update_untiered();
    }
    // Usually the next window's snapshot proves that objects are dead. When space is short, that would take too long.
    if (std::exchange(released_, parts_.table.released()) != parts_.table.released() && needs_space()) {
        prove_deaths_soon();
        compactor_.retry_soon();
    }
    if (is_flushing()) wake_.notify_all();
    if (!end || !windows_.add_end(*end, parts_.table.bytes(), now)) return;
    // An idle mover sleeps for max_age at a time. That sleep must begin again with the first byte that waits.
    const bool is_first = untiered_bytes_ == 0;
    parts_.pace.note_commit(now, parts_.table.bytes() - windows_.cursor_bytes() - untiered_bytes_);
    update_untiered();
    if (is_first || windows_.due(tier_now_, now)) wake_.notify_all();
}

void Mover::prove_deaths_soon() {
    proof_due_ = true;
    can_free_space_ = true;
    wake_.notify_all();
}

void Mover::on_no_space() {
    if (!needs_space()) free_space_soon();
    if (!refused_at_bytes_ || !compactor_.is_reclaiming()) refused_at_bytes_ = windows_.cursor_bytes();
    full_until_ = parts_.clock.now() + storage::ObjectStorage::kShortAfterRefusal;
}

void Mover::on_compacted() {
    if (std::exchange(jobs_seen_, compactor_.jobs()) != compactor_.jobs() && needs_space()) {
        can_free_space_ = true;
        // The last job of a series must not fall under a grace.
        if (compactor_.is_reclaiming()) full_until_ = std::max(full_until_, parts_.clock.now() + 5 * options_.retry);
    }
    wake_.notify_all();
}

// Without a reserve, the windows would take all that compaction frees, and its next job might not fit. They get half.
bool Mover::yields(const Windows::End& end) {
    if (!compactor_.is_reclaiming()) {
        if (refused_at_bytes_) refused_at_bytes_ = windows_.cursor_bytes();
        if (parts_.clock.now() >= full_until_) refused_at_bytes_.reset();
        return false;
    }
    if (!refused_at_bytes_ || options_.storage_has_reserve || MR_MUTANT("container.windows_take_all_room"))
        return false;
    return end.bytes - *refused_at_bytes_ > compactor_.reclaimed_bytes() / 2;
}

void Mover::free_space_soon() {
    if (snapshots_.late_removal()) removals_due_ = true;  // a grace ends early
    if (snapshot_postponed_ || snapshots_.awaits_proof()) proof_due_ = true;
    can_free_space_ = removals_due_ || proof_due_;
    wake_.notify_all();
    compactor_.retry_soon();
}

void Mover::tier_now() {
    // The caller repeats this call while it needs space. Each new request also shortens the backoff after a failure.
    retry_soon_ = retry_soon_ || !tier_now_;
    tier_now_ = true;
    turns_.set_hurry(true);
    wake_.notify_all();
}

void Mover::set_space_short(bool is_short) {
    if (is_short) turns_.set_hurry(true);
    if (std::exchange(space_short_, is_short) == is_short) return;
    if (is_short) return free_space_soon();
    proof_due_ = proof_due_ && needs_space();
    retry_soon_ = true;
    wake_.notify_all();
}

std::string Mover::trouble(std::optional<MonotonicTime> log_waits_since) const {
    if (!trouble_.empty() || !progress_at_) return trouble_;
    const auto since = std::min(parts_.clock.now(), log_waits_since.value_or(MonotonicTime::max())) - *progress_at_;
    if (since < options_.stuck_after) return {};
    return "no answer for " + std::to_string(std::chrono::duration_cast<std::chrono::seconds>(since).count()) + " s";
}

void Mover::start(const Executor& executor, Gate* gate) {
    windows_.replay_ended();
    if (gate == nullptr) return;
    parts_.table.spread_windows();
    gate->spawn(executor, [this] { return run(); });
    gate->spawn(executor, [this] { return compactor_.run(); });
    gate->spawn(executor, [this] { return check_.run(); });
    gate->spawn(executor, [this] { return scrubber_.scrub(); });
    gate->spawn(executor, [this] { return scrubber_.watch(); });
}

Task<void> Mover::run() {
    int failures = 0;
    // The end of the sleep that began when the next window had its first bytes. Other wake-ups must not put it off.
    std::optional<MonotonicTime> window_due;
    std::uint64_t windows_seen = 0;
    removals_due_ = anchored().has_value();
    if (!MR_MUTANT("container.forget_late_objects")) {
        snapshots_.expect_late_objects_until(parts_.clock.now() + options_.late_objects);
    }
    while (!parts_.container.stopped()) {
        progress_at_ = parts_.clock.now();
        can_free_space_ = false;
        const std::uint64_t windows_before = windows_moved_;
        const Result<bool> done = co_await do_next();
        progress_at_.reset();
        parts_.container.on_progress();
        retry_soon_ = false;
        if (!done && done.error().is(ErrorCode::kNoSpace) && !parts_.container.full()) on_no_space();
        if (!done) {
            if (parts_.container.stopped() || done.error().is(ErrorCode::kClosed)) co_return;
            if (done.error().is(ErrorCode::kFenced)) co_return parts_.container.on_replaced(done.error());
            co_await wait_after_failure(done.error(), ++failures);
            if (const auto late = snapshots_.late_removal(); late && parts_.clock.now() >= *late) removals_due_ = true;
            continue;
        }
        // A snapshot between two windows that do not fit must not reset the backoff.
        if (!*done || windows_moved_ != windows_before || !needs_space()) failures = 0;
        trouble_.clear();
        if (*done || parts_.container.stopped()) continue;
        steps_.set_idle();
        report_stored_bytes();
        const MonotonicTime now = parts_.clock.now();
        if (std::exchange(windows_seen, windows_moved_) != windows_moved_ || window_due <= now) window_due.reset();
        if (!window_due && untiered_bytes_ > 0) window_due = now + options_.max_age;
        co_await wake_.wait_until(parts_.clock, std::min(next_check_time(), window_due.value_or(MonotonicTime::max())));
        const auto late = snapshots_.late_removal();
        if (late && parts_.clock.now() >= *late) removals_due_ = true;
    }
}

MonotonicTime Mover::next_check_time() const {
    const MonotonicTime now = parts_.clock.now();
    MonotonicTime look = now + options_.max_age;
    if (const auto late = snapshots_.late_removal()) look = std::min(look, std::max(*late, now));
    // A snapshot that is due may have to wait.
    if (const MonotonicTime paused = snapshots_paused_until(); now < paused) return std::min(look, paused);
    if (snapshot_postponed_) look = std::min(look, proved_at_ + postponed_at_most(options_));
    // A full log may keep the previous snapshot from its anchor. A time in the past would then make the mover spin.
    if (proof_due_) look = std::min(look, (snapshots_.unanchored() ? now : proved_at_) + options_.retry);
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
    const int factor_max = error.is(ErrorCode::kNoSpace) ? kNoSpaceRetryFactorMax : kRetryFactorMax;
    const MonotonicTime later = parts_.clock.now() + options_.retry * std::min(failures, factor_max);
    const auto until = [&] { return retry_soon_ || can_free_space_ ? soon : later; };
    while (!parts_.container.stopped() && parts_.clock.now() < until())
        co_await wake_.wait_until(parts_.clock, until());
}

Task<Result<bool>> Mover::do_next() {
    note_wishes();
    // A window or a snapshot that does not fit is due again at once, so the removals cannot wait for their turn.
    if (removals_due_ && needs_space() && anchored() && !MR_MUTANT("container.removals_wait_for_window")) {
        // A return without an error would reset the backoff, so only a full batch returns.
        const Result<void> removed = co_await remove_dead();
        if (removed && removals_due_) co_return true;
        if (parts_.container.stopped()) co_return false;
    }
    // Limit the rate of snapshots, so that one covers a burst of deletions.
    if (proof_due_ && !snapshots_.unanchored() && parts_.clock.now() >= proved_at_ + options_.retry) {
        proof_due_ = false;
        snapshot_due_ = true;
        snapshot_postponed_ = false;
    }
    snapshot_postponed_ = snapshot_postponed_ && snapshot_can_wait();
    const bool is_paused = !snapshots_.unanchored() && parts_.clock.now() < snapshots_paused_until();
    if (snapshot_due_ && !snapshot_postponed_ && !is_paused && !parts_.container.full()) {
        MR_CO_TRY_VOID(co_await take_snapshot());
        co_return true;
    }
    if (const auto end = windows_.due(tier_now_, parts_.clock.now(), window_parts_max(), joined_windows_max());
        end && !parts_.container.full() && !yields(*end)) {
        urgent_window_ = std::exchange(tier_now_, false);
        turns_.set_hurry(urgent_window_ || space_short_);
        Result<void> moved = co_await move_window(*end);
        snapshot_postponed_ = moved && (!urgent_window_ || backlog_goes_first());
        if (moved) {
            compactor_.wake();
            co_return true;
        }
        // The log still needs the space.
        tier_now_ = tier_now_ || urgent_window_;
        // When the storage is full, a snapshot helps: it is small and lets the mover reclaim deleted data.
        snapshot_due_ = snapshot_due_ || (moved.error().is(ErrorCode::kNoSpace) && snapshots_.awaits_proof());
        co_return std::move(moved).error();
    }
    if (!removals_due_) co_return false;
    MR_CO_TRY_VOID(co_await remove_dead());
    co_return true;
}

Task<Result<void>> Mover::remove_dead() {
    removals_due_ = true;
    MR_CO_TRY(removals_due_, co_await snapshots_.remove_dead(needs_space()));
    report_stored_bytes();
    co_return ok();
}

void Mover::report_stored_bytes() {
    if (parts_.container.stopped()) return;
    const container::StoredBytes stored = stored_bytes(parts_.table.objects());
    parts_.metrics.storage_live_bytes.set(static_cast<double>(stored.live));
    parts_.metrics.storage_dead_bytes.set(static_cast<double>(stored.dead));
    parts_.metrics.storage_stored_bytes.set(static_cast<double>(stored.stored));
}

// A small window may still fit into a full storage. Each part adds a run for each segment.
std::size_t Mover::window_parts_max() const {
    if (needs_space()) return 1;
    return std::clamp<std::size_t>(kMaxRuns / 8 / (parts_.table.untiered().size() + 1), 1, kWindowPartsMax);
}

// On a distant storage, the first and last requests of an object take as long as all bytes of a window.
// A storage's reserve has room for the copy of only one window.
std::uint64_t Mover::joined_windows_max() const {
    if (snapshot_took_ < kSlowSnapshot || options_.storage_has_reserve || options_.window_bytes < kJoinedFromBytes ||
        !trouble_.empty())
        return 1;
    const std::uint64_t most = std::min<std::uint64_t>(kJoinedWindowsMax, window_parts_max());
    // An object must stay far below its limit, and writers that wait for room get it before the backlog runs out.
    std::uint64_t bytes = storage::ObjectStorage::kMaxObjectBytes / 16;
    if (tier_now_ && !is_flushing()) bytes = std::min(bytes, untiered_bytes_ / 2);
    return std::clamp<std::uint64_t>(bytes / options_.window_bytes, 1, most);
}

bool Mover::backlog_goes_first() const {
    const MonotonicTime now = parts_.clock.now();
    if (snapshot_took_ < kSlowSnapshot || needs_space() || untiered_bytes_ < options_.window_bytes / 2) return false;
    // Writers that wait for room in the log get it before the backlog runs out.
    const bool log_needs_room = (tier_now_ || urgent_window_) && !is_flushing();
    if (log_needs_room && windows_.cursor_bytes() - snapshot_cursor_bytes_ >= untiered_bytes_) return false;
    const auto time =
        std::min({kBacklogTimePerSnapshot * snapshot_took_, kBacklogTimeMax, postponed_at_most(options_)});
    return now < proved_at_ + time && windows_.due(tier_now_, now);
}

bool Mover::snapshot_can_wait() const {
    if (backlog_goes_first()) return true;
    if (!anchored() || tier_now_ || needs_space() || parts_.clock.now() >= proved_at_ + postponed_at_most(options_))
        return false;
    if (is_flushing() || (erasing_ && compactor_.is_idle())) return false;
    const std::uint64_t moved = windows_.cursor_bytes() - snapshot_cursor_bytes_;
    // A backlog makes windows small, and a snapshot then takes as long as a window. Leave out every second one. Leaving
    // out more would make the journal grow.
    const bool has_backlog = parts_.pace.is_urgent() && windows_.due(false, parts_.clock.now());
    if (has_backlog && windows_moved_ % 2 == 1 && moved < options_.window_bytes) return true;
    const std::uint64_t size = anchored()->body_bytes;
    return size >= options_.large_snapshot_bytes && moved < kWindowBytesPerSnapshotByte * size;
}

Task<Result<void>> Mover::take_snapshot() {
    // The log gets no space from an urgent window until its snapshot is anchored.
    turns_.set_hurry(tier_now_ || urgent_window_ || space_short_);
    const MonotonicTime began = parts_.clock.now();
    std::optional<Pace::Move> move;
    if (has_long_passes(parts_.table, options_)) move.emplace(parts_.pace, parts_.clock.now());
    takes_snapshot_ = true;
    const Result<void> taken = co_await snapshots_.take(windows_.newest().position);
    takes_snapshot_ = false;
    MR_CO_TRY_VOID(taken);
    move.reset();
    snapshot_due_ = false;
    snapshot_cursor_bytes_ = windows_.cursor_bytes();
    if (!parts_.container.stopped()) age_.note(parts_.table.bytes(), snapshot_cursor_bytes_);
    proved_at_ = parts_.clock.now();
    ++snapshots_anchored_;
    MR_CO_TRY_VOID(
        co_await steps_.reached(TieringStep::kAnchored, MR_RARE("container.lingers_with_snapshot_anchored")));
    MR_CO_TRY_VOID(co_await remove_dead());
    snapshot_took_ = parts_.clock.now() - began;
    co_return ok();
}

Task<Result<void>> Mover::move_window(Windows::End end) {
    WindowTiered tiered;
    tiered.cursor = end.position;
    windows_.keep(end);
    std::optional<Pace::Move> move{std::in_place, parts_.pace, parts_.clock.now()};
    const auto on_moved = [&](std::size_t bytes) {
        progress_at_ = parts_.clock.now();
        move->moved(bytes, *progress_at_);
        parts_.container.on_progress();
    };
    WindowWriter window{
        {parts_.container, parts_.table, turns_, [&] { return is_urgent(*move); }, [this] { return stores_plain(); },
         on_moved, [&](std::size_t bytes) { return pause(*move, bytes); }, parts_.clock, parts_.pace},
        end.position,
        window_parts_max() > 1 ? windows_.later_parts(end) : std::vector<log::Index>{}};
    const Result<void> committed = co_await write_and_commit(window, tiered);
    if (!committed && tiered.side_object != container::ObjectId{}) {
        // The next window may need no such object, and a part of this one must not stay.
        steps_.side.use_up();
        parts_.table.objects().abandon(tiered.side_object, next(parts_.table.committed()));
    }
    MR_CO_TRY_VOID(committed);
    move.reset();  // the commit has taken these bytes out of the backlog, and they must not count twice
    if (has_long_passes(parts_.table, options_)) move.emplace(parts_.pace, parts_.clock.now());
    for (turns_.begin(); parts_.table.continue_window(1);) {
        if (turns_.is_over()) co_await turns_.rest();
    }
    move.reset();
    MR_CO_TRY_VOID(
        co_await steps_.reached(TieringStep::kWindowCommitted, MR_RARE("container.lingers_with_window_committed")));
    ++windows_moved_;
    co_return ok();
}

Task<Result<void>> Mover::write_and_commit(WindowWriter& window, WindowTiered& tiered) {
    if (window.has_bytes()) {
        MR_CO_TRY(tiered.object, co_await steps_.data.make(parts_.log.epoch()));
        MR_CO_TRY_VOID(
            co_await steps_.reached(TieringStep::kDataPlanned, MR_RARE("container.lingers_with_data_planned")));
        // Small runs get an object of their own, so that large objects die whole and need no join.
        // On a full storage, the second object could fail again and again, and waste the first each time.
        const bool splits = parts_.clock.now() >= full_until_;
        co_await window.prepare(splits ? options_.large_run_bytes : UINT64_MAX);
        // A window with parts has left the cache, so tiering is far behind.
        tiered.tried_compression = options_.compresses() && !stores_plain() && !window.has_parts();
        MR_CO_TRY(auto writer, co_await fill_object(window, false, tiered));
        const auto store = [&](std::size_t side) {
            return side == 0 ? finish_object(std::move(writer), false, tiered) : write_side(window, tiered);
        };
        if (window.has_side() && window.has_parts()) {
            // A backlog cannot spare the round trips.
            const Executor executor = co_await this_executor();
            MR_CO_TRY_VOID(co_await for_each_at_once(executor, 2, store));
        } else {
            MR_CO_TRY_VOID(co_await store(0));
            if (window.has_side()) MR_CO_TRY_VOID(co_await store(1));
        }
        if (!tiered.tried_compression) steps_.postpone_compression(options_.max_age / 4);
        const auto place = [](const WindowTiered::Run& run) { return std::pair{run.segment, run.offset}; };
        if (!std::ranges::is_sorted(tiered.runs, {}, place)) std::ranges::sort(tiered.runs, {}, place);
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
    WindowTiered operation{tiered.object, tiered.cursor, std::move(tiered.runs), tiered.side_object,
                           tiered.tried_compression};
    MR_CO_TRY_VOID(co_await parts_.container.commit(container::OperationType::kWindowTiered, std::move(operation)));
    parts_.metrics.tiered_bytes.add(bytes);
    co_return ok();
}

Task<Result<void>> Mover::write_side(WindowWriter& window, WindowTiered& tiered) {
    MR_PROBE("container.window_split");
    MR_CO_TRY(tiered.side_object, co_await steps_.side.make(parts_.log.epoch()));
    MR_CO_TRY(auto writer, co_await fill_object(window, true, tiered));
    co_return co_await finish_object(std::move(writer), true, tiered);
}

Task<Result<std::unique_ptr<DataObjectWriter>>> Mover::fill_object(WindowWriter& window, bool side,
                                                                   const WindowTiered& tiered) {
    const container::ObjectId object = side ? tiered.side_object : tiered.object;
    Steps::Plan& plan = side ? steps_.side : steps_.data;
    // An urgent window frees more space in the log than it takes in the storage.
    const storage::Claim claim = urgent_window_ ? storage::Claim::kMakesRoom : storage::Claim::kOrdinary;
    auto created = co_await DataObjectWriter::create(*parts_.storage, steps_.name_of(object), claim);
    if (!created) {
        if (created.error().is(ErrorCode::kAlreadyExists)) plan.use_up();
        co_return std::move(created).error();
    }
    if (tiered.tried_compression) (*created)->compress_on(parts_.pace.compression());
    MR_CO_TRY_VOID(co_await window.write(**created, side));
    co_return std::move(created);
}

Task<Result<void>> Mover::finish_object(std::unique_ptr<DataObjectWriter> writer, bool side, WindowTiered& tiered) {
    const container::ObjectId object = side ? tiered.side_object : tiered.object;
    Steps::Plan& plan = side ? steps_.side : steps_.data;
    // An owner that was replaced must not make an object visible.
    MR_CO_TRY_VOID(co_await parts_.container.prove_ownership());
    plan.use_up();
    Result<ObjectFooter> finished = co_await writer->finish();
    plan.note_finish(object, finished, writer->was_repeated());
    MR_CO_TRY(const ObjectFooter footer, std::move(finished));
    tiered.tried_compression = tiered.tried_compression && writer->is_compressing();
    std::vector<WindowTiered::Run>& runs = tiered.runs;
    runs.reserve(runs.size() + footer.extents.size());
    for (const StoredExtent& extent : footer.extents) {
        runs.push_back({container::SegmentKey{extent.segment}, extent.offset, extent.position, extent.length,
                        extent.crc, side, extent.packed});
    }
    co_return ok();
}

Task<void> Mover::pause(const Pace::Move& move, std::size_t bytes) {
    const MonotonicTime until = parts_.clock.now() + move.pause(bytes);
    while (!parts_.container.stopped() && !is_urgent(move) && parts_.clock.now() < until) {
        co_await wake_.wait_until(parts_.clock, until);
    }
}

}  // namespace millrace::tiering
