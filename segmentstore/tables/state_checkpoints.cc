// SPDX-License-Identifier: Apache-2.0
//
// Background work that bounds recovery time and space: checkpoints, and the removal of deleted tables and old values.
#include <algorithm>

#include "segmentstore/tables/state.h"

namespace millrace::tables {

namespace {

constexpr std::chrono::seconds kCheckpointRetry{5};
constexpr std::chrono::seconds kTieringTimeout{60};
// A container has no signal for the progress of its tiering.
constexpr std::chrono::milliseconds kCursorPoll{50};
constexpr std::uint64_t kCheckpointStretchMax = 8;
constexpr std::chrono::seconds kRepairCheckEvery{15};
// Quiet tables keep this part of their size as garbage, and these bytes besides.
constexpr std::uint64_t kQuietWastePart = 8;
constexpr std::uint64_t kQuietWasteBytes = 256 * 1024;

}  // namespace

void State::drop(TableId id) {
    if (lost_.erase(id) > 0) checkpoint_due_.notify_all();
    if (!tables_.contains(id)) return;
    deleted_.push_back(id);
    checkpoint_due_.notify_all();
}

// After an expensive checkpoint the next one comes later, so that checkpoints do not dominate the log.
bool State::changelog_is_long() const {
    const std::uint64_t least = shared_.checkpoint_bytes;
    const auto changes = static_cast<std::uint64_t>(admitted_.offset - archive_.checkpointed().offset);
    return changes >= std::clamp(last_checkpoint_bytes_, least, kCheckpointStretchMax * least);
}

void State::erase() {
    erasure_asked_ = true;
    checkpoint_due_.notify_all();
}

void State::add_garbage(std::int64_t bytes) {
    garbage_bytes_ += bytes;
    if (purge_at_ != MonotonicTime::max() || shared_.purge_every.count() == 0) return;
    purge_at_ = shared_.runtime.clock.now() + shared_.purge_every;
    checkpoint_due_.notify_all();
}

Task<void> State::checkpoint_loop() {
    Clock& clock = shared_.runtime.clock;
    MonotonicTime aged = clock.now() + shared_.checkpoint_age;
    while (!failure_ && !container_.stopped()) {
        Result<void> done = ok();
        if (!deleted_.empty()) {
            done = co_await drop_deleted();
        } else if (!lost_.empty()) {
            done = co_await wait_for_repair();
        } else if (archive_.loss()) {
            done = co_await replace_checkpoint();
        } else if (erasure_asked_ || clock.now() >= purge_at_) {
            done = co_await purge();
        } else if (changelog_is_long() || dropped_bytes_ >= shared_.checkpoint_bytes || clock.now() >= aged) {
            done = co_await (admitted_ != archive_.checkpointed() ? replace_checkpoint() : tidy_up());
            if (done) aged = clock.now() + shared_.checkpoint_age;
        } else {
            co_await checkpoint_due_.wait_until(clock, std::min(aged, purge_at_));
        }
        if (done || failure_ || container_.stopped()) continue;
        if (store_->stopped() || !done.error().is(ErrorCode::kNoSpace)) co_return fail(done.error());
        shared_.metrics.failures.add();
        co_await checkpoint_due_.wait_until(clock, clock.now() + kCheckpointRetry);
    }
}

Task<Result<void>> State::replace_checkpoint() {
    Clock& clock = shared_.runtime.clock;
    const Result<void> done = co_await checkpoint();
    // A recovery from long-term storage needs the previous checkpoint until this one is tiered. Freeing space matters
    // more, so do not wait for a storage in trouble or with a full log.
    const container::Lsn end = container_.committed();
    const MonotonicTime limit = clock.now() + kTieringTimeout;
    while (done && !failure_ && !container_.stopped() && container_.cursor().lsn < end &&
           container_.tiering_trouble().empty() && !shared_.credits.log_short() && clock.now() < limit) {
        container_.tier_now();
        co_await checkpoint_due_.wait_until(clock, clock.now() + kCursorPoll);
    }
    archive_.remove_garbage();
    co_return done;
}

// An error makes the owner open the tables again.
Task<Result<void>> State::wait_for_repair() {
    Clock& clock = shared_.runtime.clock;
    const MonotonicTime look = clock.now() + kRepairCheckEvery;
    while (clock.now() < look) {
        co_await checkpoint_due_.wait_until(clock, look);
        if (failure_ || lost_.empty() || !deleted_.empty()) co_return ok();
    }
    if (!co_await archive_.is_repaired()) co_return ok();
    co_return Error{ErrorCode::kUnavailable, "long-term storage has the lost rows again"};
}

// Runs when the tables have been quiet since their checkpoint.
Task<Result<void>> State::tidy_up() {
    archive_.remove_garbage();
    if (garbage_bytes_ == 0) co_return ok();
    MR_CO_TRY(const keyvalue::Statistics statistics, co_await store_->statistics());
    const std::uint64_t live = estimated_file_bytes();
    // Compression can hide garbage from the second estimate, and a restart resets the first.
    const std::uint64_t waste = std::max(std::min(static_cast<std::uint64_t>(garbage_bytes_), statistics.file_bytes),
                                         statistics.file_bytes - std::min(statistics.file_bytes, live));
    if (waste <= live / kQuietWastePart + kQuietWasteBytes) co_return ok();
    co_return co_await purge();
}

Task<Result<void>> State::purge() {
    purging_ = std::exchange(erasure_asked_, false);
    const std::int64_t garbage = std::exchange(garbage_bytes_, 0);
    const MonotonicTime was_due = std::exchange(purge_at_, MonotonicTime::max());
    const Purged purged{admitted_.offset, shared_.runtime.clock.wall_now().time_since_epoch().count()};
    Result<void> done = ok();
    if (garbage > 0) done = co_await rewrite(purged);
    if (!done) {
        erasure_asked_ = erasure_asked_ || purging_;
        garbage_bytes_ += garbage;
        purge_at_ = std::min(purge_at_, was_due);
    }
    purging_ = false;
    co_return done;
}

Task<Result<void>> State::rewrite(Purged purged) {
    MR_CO_TRY_VOID(co_await archive_.wait_for_room());
    MR_CO_TRY_VOID(co_await catch_up());
    {
        const Permits::Permit permit = co_await shared_.maintenance->take();
        if (failure_) co_return *failure_;
        MR_CO_TRY_VOID(co_await store_->compact());
    }
    MR_CO_TRY_VOID(co_await replace_checkpoint());
    // The container may have refused to delete the old checkpoint.
    MR_CO_TRY_VOID(co_await archive_.wait_for_room(0));
    archive_.remove_garbage();
    // The row comes last, because it also vouches for the archive.
    keyvalue::WriteBatch batch;
    batch.put(store_key(0, Family::kPurged), encode_purged(purged));
    co_return co_await store_->write(std::move(batch), keyvalue::Durability::kBuffered);
}

std::uint64_t State::estimated_file_bytes() const {
    std::int64_t live = 0;
    for (const auto& [id, totals] : tables_) live += totals.bytes + totals.keys * kStoredKeyOverhead;
    return static_cast<std::uint64_t>(live);
}

// The drop is a change like any other, so that the local store depends on nothing but the changelog.
Task<Result<void>> State::drop_deleted() {
    if (container_.refusal()) co_return Error{ErrorCode::kNoSpace, "the log has no room"};
    for (const TableId id : std::exchange(deleted_, {})) record({Change::Kind::kDrop, false, id, {}});
    co_return co_await catch_up();
}

Task<Result<std::unique_ptr<keyvalue::PinnedFiles>>> State::pin_files() {
    const Permits::Permit permit = co_await shared_.maintenance->take();
    if (failure_) co_return *failure_;
    MR_CO_TRY(auto pin, co_await store_->pin_files());
    MR_CO_TRY(const keyvalue::Statistics statistics, co_await store_->statistics());
    if (statistics.file_bytes <= 3 * estimated_file_bytes() + shared_.checkpoint_bytes / 32) co_return pin;
    // The files are mostly garbage. The store compacts only while it is written to, so it might keep them forever.
    pin.reset();
    MR_CO_TRY_VOID(co_await store_->compact());
    co_return co_await store_->pin_files();
}

Task<Result<void>> State::checkpoint() {
    const std::uint64_t dropped = dropped_bytes_;
    // A flush on a full disk stops the local store, and with it all reads. Risk that only to free a deleted table's
    // space.
    if (dropped == 0) MR_CO_TRY_VOID(co_await archive_.wait_for_room());
    MR_CO_TRY_VOID(co_await catch_up());
    const Progress progress = written_;
    MR_CO_TRY(const auto pin, co_await pin_files());
    MR_CO_TRY(last_checkpoint_bytes_, co_await archive_.checkpoint(*pin, progress));
    dropped_bytes_ -= dropped;
    shared_.metrics.checkpoints.add();
    co_return ok();
}

}  // namespace millrace::tables
