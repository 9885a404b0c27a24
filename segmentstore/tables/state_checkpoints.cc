// SPDX-License-Identifier: Apache-2.0
//
// Background work that bounds recovery time and space: checkpoints, and the removal of deleted tables.
#include <algorithm>

#include "segmentstore/tables/state.h"

namespace millrace::tables {

namespace {

constexpr std::chrono::seconds kCheckpointRetry{5};
constexpr std::chrono::seconds kTieringTimeout{60};
// A container has no signal for the progress of its tiering.
constexpr std::chrono::milliseconds kCursorPoll{50};
constexpr std::uint64_t kCheckpointStretchMax = 8;
// A generous estimate of the bytes that the local store adds to each key.
constexpr std::int64_t kStoredKeyOverhead = 64;

}  // namespace

void State::drop(TableId id) {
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

Task<void> State::checkpoint_loop() {
    Clock& clock = shared_.runtime.clock;
    MonotonicTime aged = clock.now() + shared_.checkpoint_age;
    while (!failure_ && !container_.stopped()) {
        Result<void> done = ok();
        if (!deleted_.empty()) {
            done = co_await drop_deleted();
        } else if (changelog_is_long() || dropped_bytes_ >= shared_.checkpoint_bytes || clock.now() >= aged) {
            if (admitted_ != archive_.checkpointed()) {
                done = co_await checkpoint();
                // A recovery from long-term storage needs the previous checkpoint until this one is tiered. Freeing
                // space matters more, so do not wait for a storage in trouble or with a full log.
                const container::Lsn end = container_.committed();
                const MonotonicTime limit = clock.now() + kTieringTimeout;
                while (done && !failure_ && !container_.stopped() && container_.cursor().lsn < end &&
                       container_.tiering_trouble().empty() && !shared_.credits.log_short() && clock.now() < limit) {
                    container_.tier_now();
                    co_await checkpoint_due_.wait_until(clock, clock.now() + kCursorPoll);
                }
            }
            archive_.remove_garbage();
            if (done) aged = clock.now() + shared_.checkpoint_age;
        } else {
            co_await checkpoint_due_.wait_until(clock, aged);
        }
        if (done || failure_ || container_.stopped()) continue;
        if (store_->stopped() || !done.error().is(ErrorCode::kNoSpace)) co_return fail(done.error());
        shared_.metrics.failures.add();
        co_await checkpoint_due_.wait_until(clock, clock.now() + kCheckpointRetry);
    }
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
    std::int64_t live = 0;
    for (const auto& [id, totals] : tables_) live += totals.bytes + totals.keys * kStoredKeyOverhead;
    if (statistics.file_bytes <= 3 * static_cast<std::uint64_t>(live) + shared_.checkpoint_bytes / 32) co_return pin;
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
