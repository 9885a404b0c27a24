// SPDX-License-Identifier: Apache-2.0
//
// Writes changes to the local store, and loads rows from it.
#include "segmentstore/tables/state.h"

#include <algorithm>

namespace millrace::tables {

void State::fail(Error error) {
    if (failure_) return;
    // A stopped store answers kUnavailable, which hides the cause.
    failure_ = store_ ? store_->stopped().value_or(error) : std::move(error);
    archive_.cancel();
    write_due_.notify_all();
    wrote_.notify_all();
    checkpoint_due_.notify_all();
    on_failed_();
}

State::Table State::table(TableId id) const {
    const auto found = tables_.find(id);
    return found == tables_.end() ? Table{} : found->second;
}

Task<Result<void>> State::fetch(Keys keys) {
    MR_CO_TRY_VOID(co_await wait_written(hot_.evicted_through()));
    shared_.metrics.cold_keys.add(keys.size());
    for (std::span rest{keys}; !rest.empty();) {
        const auto part = rest.first(std::min(rest.size(), keyvalue::kMultiGetKeysMax));
        rest = rest.subspan(part.size());
        std::vector<std::string> wanted;
        wanted.reserve(part.size());
        for (const auto& [id, key] : part) wanted.push_back(store_key(id, Family::kRow, key));
        MR_CO_TRY(const auto found, co_await store_->multi_get(std::move(wanted)));
        for (std::size_t i = 0; i < part.size(); ++i) {
            const std::optional<std::string>& stored = found[i];
            MR_CO_TRY(const Row row, stored ? decode_row(*stored) : Result<Row>{Row{}});
            hot_.set(part[i].first, part[i].second, row.stamp, row.value, 0);
        }
    }
    co_return ok();
}

void State::add_item(Change& change, std::string_view key, std::string_view value) {
    const Stamp put{table(change.table).length + std::ssize(change.items), static_cast<std::uint32_t>(value.size())};
    const Stamp stamp = change.kind == Change::Kind::kPut ? put : Stamp{};
    change.items.push_back({key, value, hot_.set(change.table, key, stamp, value, admitted_.offset + 1)});
}

container::Lsn State::record(const Change& change) {
    const bool was_long = changelog_is_long();
    scratch_.clear();
    encode_change(change, scratch_);
    Progress after = admitted_;
    after.advance(scratch_);
    const container::Lsn lsn = archive_.append_change(scratch_);
    apply(change, lsn);
    admitted_ = after;
    shared_.metrics.changed_keys.add(change.items.size());
    if (batch_.bytes() >= kBatchBytes) write_due_.notify_all();
    if (!was_long && changelog_is_long()) checkpoint_due_.notify_all();
    return lsn;
}

void State::apply(const Change& change, container::Lsn lsn) {
    if (change.kind == Change::Kind::kDrop) {
        batch_.remove_range(store_key(change.table, Family::kFirst), store_key(change.table + 1, Family::kFirst));
        batch_.remove(store_key(0, Family::kTotals, change.table));
        dropped_bytes_ += static_cast<std::uint64_t>(table(change.table).bytes);
        add_garbage(table(change.table).bytes + kStoredKeyOverhead);
        tables_.erase(change.table);
        changed_.erase(change.table);
        return;
    }
    Table& changed = tables_[change.table];
    changed.newest = lsn;
    changed_.insert(change.table);
    if (const std::optional<Receipt>& outcome = change.receipt)
        keep_receipt(
            {change.table, outcome->writer, outcome->sequence, admitted_.offset, changed.length, outcome->verdicts});
    for (const Change::Item& item : change.items) apply_item(change, item, changed);
}

void State::keep_receipt(Receipt receipt) {
    const auto key_of = [](const Receipt& one) {
        return store_key(0, Family::kReceipt,
                         store_key(one.table, Family::kReceipt, static_cast<std::uint64_t>(one.writer)));
    };
    batch_.put(key_of(receipt), encode_receipt(receipt));
    if (const std::optional<Receipt> evicted = receipts_.add(std::move(receipt))) batch_.remove(key_of(*evicted));
}

void State::apply_item(const Change& change, const Change::Item& item, Totals& totals) {
    const auto key_in = [&](Family family) { return store_key(change.table, family, item.key); };
    const auto version_key = [&](std::int64_t version) {
        return store_key(change.table, Family::kVersion, static_cast<std::uint64_t>(version));
    };
    const std::int64_t version = totals.length++;
    const bool is_large = item.value.size() > kInlineValueBytesMax;
    if (item.replaced.exists() || change.kind == Change::Kind::kRemove)
        add_garbage(std::ssize(item.key) + item.replaced.value_bytes + kStoredKeyOverhead);
    if (item.replaced.exists()) {
        --totals.keys;
        totals.bytes -= std::ssize(item.key) + item.replaced.value_bytes;
        if (change.has_deltas) batch_.remove(version_key(item.replaced.version));
        if (item.replaced.is_large() && !is_large) batch_.remove(key_in(Family::kLargeValue));
        if (change.kind == Change::Kind::kRemove) batch_.remove(key_in(Family::kRow));
    }
    if (change.kind == Change::Kind::kRemove) return;
    ++totals.keys;
    totals.bytes += std::ssize(item.key) + std::ssize(item.value);
    scratch_.clear();
    encode_row(version, item.value, scratch_);
    batch_.put(key_in(Family::kRow), as_text(scratch_));
    if (is_large) batch_.put(key_in(Family::kLargeValue), item.value);
    if (change.has_deltas) batch_.put(version_key(version), item.key);
}

// Rows, totals and progress form one batch, so a crash leaves the local store at the end of some change.
Task<Result<void>> State::write_batch() {
    const Progress progress = admitted_;
    for (const TableId id : changed_) batch_.put(store_key(0, Family::kTotals, id), encode_totals(id, table(id)));
    changed_.clear();
    batch_.put(store_key(0, Family::kProgress), encode_progress(progress));
    const Result<void> written = co_await store_->write(std::exchange(batch_, {}), keyvalue::Durability::kBuffered);
    if (!written) {
        fail(written.error());
        co_return failure_.value();
    }
    written_ = progress;
    wrote_.notify_all();
    co_return ok();
}

Task<void> State::write_loop() {
    while (!failure_) {
        if (batch_.bytes() < kBatchBytes && awaited_ <= written_.offset) {
            co_await write_due_.wait();
        } else if (!co_await write_batch()) {
            co_return;
        }
    }
}

Task<Result<void>> State::wait_written(std::int64_t offset) {
    awaited_ = std::max(awaited_, offset);
    while (!failure_ && written_.offset < offset) {
        write_due_.notify_all();
        co_await wrote_.wait();
    }
    if (failure_) co_return *failure_;
    co_return ok();
}

}  // namespace millrace::tables
