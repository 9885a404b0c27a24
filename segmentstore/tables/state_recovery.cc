// SPDX-License-Identifier: Apache-2.0
//
// Brings the local store up to the end of the changelog, and closes it.
#include <algorithm>

#include "common/base/text.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/erasure_timer.h"
#include "segmentstore/tables/changelog_names.h"
#include "segmentstore/tables/state.h"

namespace millrace::tables {

std::string State::directory() const { return shared_.directory_of(container_.id()); }

Task<Result<void>> State::open(bool rebuild) {
    Result<void> recovered = co_await recover(rebuild);
    if (!recovered && is_archive_loss(recovered.error())) recovered = co_await recover_remainder();
    MR_CO_TRY_VOID(recovered);
    if (archive_.loss() && lost_.empty()) {
        MR_LOG_WARN("tables replace their damaged checkpoint", {"container", container_.id().number()},
                    {"damage", archive_.loss()->error});
    }
    for (const auto& [id, totals] : tables_) {
        const auto segment = container_.find(container::SegmentKey{id});
        if (!segment || segment->admitted.deleted) deleted_.push_back(id);
    }
    archive_.remove_garbage();
    gate_.spawn(shared_.runtime.executor, [this] { return write_loop(); });
    gate_.spawn(shared_.runtime.executor, [this] { return checkpoint_loop(); });
    co_return ok();
}

bool State::is_archive_loss(const Error& error) const {
    return !failure_ && archive_.loss() && error.is(archive_.loss()->error.code());
}

Task<Result<void>> State::recover(bool rebuild) {
    const Result<void> loaded = co_await archive_.load();
    if (!loaded && !archive_.loss()) co_return loaded;
    bool usable = false;
    if (!rebuild) {
        const Result<void> opened = co_await open_store();
        if (opened) {
            MR_CO_TRY(usable, co_await can_use_local_store());
        } else if (opened.error().is(ErrorCode::kNoSpace)) {
            co_return opened;  // a new copy would need even more space
        }
    }
    if (!usable) {
        if (archive_.loss()) co_return archive_.loss()->error;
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
    MR_CO_TRY_VOID(co_await load_purged());
    co_return co_await replay();
}

// The only owner validated its local store before it added to the changelog, so it needs no proof when that is lost.
Task<Result<bool>> State::can_use_local_store() {
    const Result<bool> matches = co_await store_matches_changelog();
    if (matches && (*matches || !archive_.loss())) co_return matches;
    if (!matches && !is_archive_loss(matches.error())) co_return matches;
    MR_CO_TRY(const auto partial, co_await store_->get(store_key(0, Family::kPartial)));
    co_return shared_.is_only_owner && !partial && written_.offset >= archive_.begin() &&
        written_.offset <= archive_.end();
}

// Builds a local store of the tables that need none of the lost bytes. Its checksum starts anew, so it never matches
// the old checkpoint.
Task<Result<void>> State::recover_remainder() {
    MR_CO_TRY(const Archive::Remainder remainder, co_await archive_.find_remainder());
    // A node cannot always prove that its local store is current, but that store may be the last intact copy.
    const Archive::Loss& gap = *archive_.loss();
    const bool has_lost_rows = gap.segment == kChangelog ? written_.offset > gap.offset
                                                         : written_.offset > 0 && written_.offset >= archive_.begin();
    if (store_ && !shared_.is_only_owner && has_lost_rows && remainder.lost_through != 0) {
        MR_CO_TRY(const auto partial, co_await store_->get(store_key(0, Family::kPartial)));
        if (!partial) {
            co_return Error{gap.error.code(),
                            "long-term storage has lost rows of tables, and '" + directory() +
                                "' may be their last copy. Restore the object, or move that directory aside to go on "
                                "without those tables. " +
                                gap.error.to_string()};
        }
    }
    co_await close_store();
    MR_CO_TRY_VOID(co_await shared_.engine.destroy(shared_.runtime, directory()));
    MR_CO_TRY_VOID(co_await open_store());
    batch_ = {};
    changed_.clear();
    batch_.put(store_key(0, Family::kPartial), "");
    admitted_ = {remainder.offset, 0};
    lost_through_ = remainder.lost_through;
    MR_CO_TRY_VOID(co_await write_batch());
    MR_CO_TRY_VOID(co_await replay());
    for (const auto& segment : container_.segments()) {
        if (segment->policy.is_table() && !segment->admitted.deleted && segment->key.number() <= lost_through_)
            lost_.insert(segment->key.number());
    }
    if (!lost_.empty()) MR_LOG_ERROR("tables are lost", {"container", container_.id().number()}, {"reason", loss()});
    co_return ok();
}

std::string State::loss() const {
    constexpr std::size_t kNamesMax = 3;
    if (lost_.empty()) return {};
    std::vector<std::string> names;
    for (auto id = lost_.begin(); id != lost_.end() && names.size() < kNamesMax; ++id) {
        if (const auto segment = container_.find(container::SegmentKey{*id}))
            names.push_back("'" + segment->name + "'");
    }
    const std::string more =
        lost_.size() > kNamesMax ? " and " + std::to_string(lost_.size() - kNamesMax) + " more" : "";
    return "long-term storage has lost the rows of " + join(names, ", ") + more +
           ". Restore the object, or delete these tables. " + archive_.loss()->error.to_string();
}

// The changes since the last purge may have left garbage of any amount.
Task<Result<void>> State::load_purged() {
    MR_CO_TRY(const auto row, co_await store_->get(store_key(0, Family::kPurged)));
    const Result<Purged> decoded = row ? decode_purged(*row) : Result<Purged>{Purged{}};
    const Purged purged = decoded ? *decoded : Purged{};
    if (purged.offset >= archive_.end()) co_return ok();
    garbage_bytes_ = 1;
    if (shared_.purge_every.count() == 0) co_return ok();
    Clock& clock = shared_.runtime.clock;
    const std::chrono::milliseconds age{clock.wall_now().time_since_epoch().count() - purged.wall_ms};
    const bool is_recent = age.count() >= 0 && age < std::chrono::floor<std::chrono::milliseconds>(shared_.purge_every);
    purge_at_ = log::ErasureTimer{shared_.purge_every, clock.now()}.due();
    if (is_recent) purge_at_ = std::max(purge_at_, clock.now() + shared_.purge_every - age);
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
    receipts_ = {};
    MR_CO_TRY_VOID(co_await scan_own_rows(Family::kTotals, [this](std::string_view row) -> Result<void> {
        MR_TRY(const auto totals, decode_totals(row));
        tables_[totals.first] = {totals.second, {}};
        return ok();
    }));
    co_return co_await scan_own_rows(Family::kReceipt, [this](std::string_view row) -> Result<void> {
        MR_TRY(Receipt receipt, decode_receipt(row));
        receipts_.add(std::move(receipt));
        return ok();
    });
}

Task<Result<void>> State::scan_own_rows(Family family, std::function<Result<void>(std::string_view)> take) {
    const std::string prefix = store_key(0, family);
    for (std::optional<std::string> next = prefix; next;) {
        MR_CO_TRY(keyvalue::Page page, co_await store_->scan(*next, keyvalue::end_of_prefix(prefix)));
        for (const keyvalue::Row& row : page.rows) MR_CO_TRY_VOID(take(row.value));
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
            if (change.table > lost_through_) apply(change, {});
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
