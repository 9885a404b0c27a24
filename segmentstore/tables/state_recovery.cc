// SPDX-License-Identifier: Apache-2.0
//
// Brings the local store up to the end of the changelog, and closes it.
#include "common/telemetry/log.h"
#include "segmentstore/tables/state.h"

namespace millrace::tables {

std::string State::directory() const { return shared_.directory + "/" + to_string(container_.id()); }

Task<Result<void>> State::open(bool rebuild) {
    MR_CO_TRY_VOID(co_await archive_.load());
    bool usable = false;
    if (!rebuild) {
        const Result<void> opened = co_await open_store();
        if (opened) {
            MR_CO_TRY(usable, co_await store_matches_changelog());
        } else if (opened.error().is(ErrorCode::kNoSpace)) {
            co_return opened;  // a new copy would need even more space
        }
    }
    if (!usable) {
        MR_LOG_INFO("tables are rebuilt from their checkpoint", {"directory", directory()});
        co_await close_store();
        MR_CO_TRY_VOID(co_await shared_.engine.destroy(shared_.runtime, directory()));
        if (const Result<void> restored = co_await archive_.restore(directory()); !restored) {
            // A partial copy would keep a disk full that the streams need, too.
            (void)co_await shared_.engine.destroy(shared_.runtime, directory());
            co_return restored;
        }
        MR_CO_TRY_VOID(co_await open_store());
        MR_CO_TRY(usable, co_await store_matches_changelog());
        if (!usable) co_return Error{ErrorCode::kCorrupt, "the table checkpoint does not match the changelog"};
    }
    MR_CO_TRY_VOID(co_await replay());
    for (const auto& [id, totals] : tables_) {
        const auto segment = container_.find(container::SegmentKey{id});
        if (!segment || segment->admitted.deleted) deleted_.push_back(id);
    }
    archive_.remove_garbage();
    gate_.spawn(shared_.runtime.executor, [this] { return write_loop(); });
    gate_.spawn(shared_.runtime.executor, [this] { return checkpoint_loop(); });
    co_return ok();
}

Task<Result<void>> State::open_store() {
    // The log throttles writers before the disk is full. Reads depend on writes to this store, so it must not refuse
    // any.
    keyvalue::StoreOptions options{.directory = directory(), .keep_free_bytes = 0};
    MR_CO_TRY(store_, co_await shared_.engine.open(shared_.runtime, std::move(options)));
    MR_CO_TRY(const auto progress, co_await store_->get(store_key(0, Family::kProgress)));
    MR_CO_TRY(written_, progress ? decode_progress(*progress) : Result<Progress>{Progress{}});
    admitted_ = written_;
    tables_.clear();
    const std::string prefix = store_key(0, Family::kTotals);
    for (std::optional<std::string> next = prefix; next;) {
        MR_CO_TRY(keyvalue::Page page, co_await store_->scan(*next, keyvalue::end_of_prefix(prefix)));
        for (const keyvalue::Row& row : page.rows) {
            MR_CO_TRY(const auto totals, decode_totals(row.value));
            tables_[totals.first] = {totals.second, {}};
        }
        next = std::move(page.next);
    }
    co_return ok();
}

// The local store may be too old, hold changes that were never committed, or belong to the history that a restored
// backup has replaced. The checksum of the changelog detects the last two.
Task<Result<bool>> State::store_matches_changelog() {
    if (written_.offset > archive_.end()) co_return false;
    Progress progress = archive_.checkpointed();
    while (progress.offset < written_.offset) {
        MR_CO_TRY(const Bytes piece, co_await archive_.read_changes(progress.offset, written_.offset));
        progress.advance(piece);
        co_await yield();
    }
    co_return progress == written_;
}

Task<Result<void>> State::replay() {
    const std::int64_t end = archive_.end();
    ByteBuffer unapplied;
    Change change;
    while (admitted_.offset + std::ssize(unapplied) < end) {
        MR_CO_TRY(const Bytes piece, co_await archive_.read_changes(admitted_.offset + std::ssize(unapplied), end));
        shared_.metrics.replayed_bytes.add(piece.size());
        unapplied.append(piece);
        ByteView rest = unapplied.view();
        for (;;) {
            MR_CO_TRY(const std::size_t size, decode_change(rest, change));
            if (size == 0) break;
            apply(change, {});
            admitted_.advance(rest.first(size));
            rest = rest.subspan(size);
        }
        unapplied.erase(unapplied.begin(), unapplied.end() - std::ssize(rest));
        MR_CO_TRY_VOID(co_await write_batch());
    }
    if (!unapplied.empty()) co_return Error{ErrorCode::kCorrupt, "the changelog of the tables ends within a change"};
    co_return ok();
}

Task<void> State::close_store() {
    if (store_) co_await store_->close();
    store_.reset();
}

Task<void> State::close() {
    fail({ErrorCode::kClosed, "the tables are closed"});
    co_await gate_.close();
    co_await close_store();
}

}  // namespace millrace::tables
