// SPDX-License-Identifier: Apache-2.0
#include "client/table/iterator.h"

#include <algorithm>

#include "client/keyed/slot_format.h"
#include "client/keyed/state_rows.h"
#include "common/base/binary.h"
#include "common/runtime/at_once.h"

namespace millrace::client::table {

namespace {

// A caller often wants only the first entries, so the pages of a partition begin small and double.
constexpr std::int32_t kFirstPageEntries = 16;

// Counting more timers than this would make a table's description slow.
constexpr std::size_t kCountedTimersMax = 10'000;

class MergingIterator final : public TableIterator {
public:
    MergingIterator(std::shared_ptr<TableCore> core, std::vector<Span> spans, TableScan scan)
        : client_owner_{core->client().owner.lock()},
          core_{std::move(core)},
          scan_{std::move(scan)},
          page_entries_max_{std::clamp(8192 / static_cast<std::int32_t>(spans.size() + 1), 4, 1024)} {
        for (Span& span : spans) drained_.push_back(std::make_unique<Cursor>(Cursor{std::move(span), {}}));
    }

    Result<std::optional<TableEntry>> next() override {
        for (;;) {
            if (!drained_.empty()) MR_TRY_VOID(block_on<void>(core_->home(), [this] { return refill(); }));
            std::optional<TableEntry> row = pop();
            if (!row) return row;
            // Workers of version 0.7 keep their uncommitted changes in such rows, in a table without a group.
            if (row->key.primary.size() >= keyed::kSlotKeyBytes && row->key.primary.starts_with("#millrace/")) continue;
            MR_TRY(row, core_->layout().shown(std::move(*row), scan_));
            if (row) return row;
        }
    }

    Task<Result<void>> refill() {
        const auto fetch_one = [this](std::size_t index) { return fetch(*drained_[index]); };
        MR_CO_TRY_VOID(co_await for_each_at_once(core_->home().executor, drained_.size(), fetch_one));
        for (auto& cursor : std::exchange(drained_, {})) {
            if (cursor->page.empty()) continue;
            heap_.push_back(std::move(cursor));
            std::ranges::push_heap(heap_, later);
        }
        co_return ok();
    }

    // REQUIRES: no cursor is drained.
    std::optional<TableEntry> pop() {
        if (heap_.empty()) return std::nullopt;
        std::ranges::pop_heap(heap_, later);
        std::vector<TableEntry>& page = heap_.back()->page;
        std::optional<TableEntry> entry{std::move(page.back())};
        page.pop_back();
        if (page.empty()) {
            drained_.push_back(std::move(heap_.back()));
            heap_.pop_back();
        } else {
            std::ranges::push_heap(heap_, later);
        }
        return entry;
    }

private:
    struct Cursor {
        Span unread;
        std::vector<TableEntry> page;  // in descending order
        bool ended = false;
        std::int32_t page_entries = kFirstPageEntries;
    };

    static bool later(const std::unique_ptr<Cursor>& a, const std::unique_ptr<Cursor>& b) {
        return a->page.back().key > b->page.back().key;
    }

    Task<Result<void>> fetch(Cursor& cursor) {
        // If a refill fails for one cursor, the other cursors keep the pages that they got.
        if (cursor.ended || !cursor.page.empty()) co_return ok();
        const std::int32_t count = std::min(cursor.page_entries, page_entries_max_);
        // A hashed row has its real key in its value.
        const bool is_hashed =
            core_->layout().shows_states() && cursor.unread.from.starts_with(keyed::kHashedRowPrefix);
        MR_CO_TRY(cursor.page, co_await core_->page(cursor.unread, count, scan_.keys_only && !is_hashed));
        cursor.page_entries = 2 * count;
        std::string last = cursor.unread.to;
        if (!cursor.page.empty()) last = cursor.page.back().key.primary + cursor.page.back().key.secondary;
        cursor.ended = last == cursor.unread.to;
        if (!cursor.ended) cursor.unread.from = key_after(std::move(last));
        std::ranges::reverse(cursor.page);
        co_return ok();
    }

    const std::shared_ptr<void> client_owner_;
    const std::shared_ptr<TableCore> core_;
    const TableScan scan_;
    const std::int32_t page_entries_max_;
    std::vector<std::unique_ptr<Cursor>> heap_;  // the smallest key on top
    std::vector<std::unique_ptr<Cursor>> drained_;
};

}  // namespace

std::string key_after(std::string key) {
    const std::size_t length = key.size();
    key.resize(key.find_last_not_of('\xff') + 1);
    key.back() = static_cast<char>(static_cast<unsigned char>(key.back()) + 1);
    key.resize(length, '\0');
    return key;
}

Result<std::unique_ptr<TableIterator>> make_iterator(std::shared_ptr<TableCore> core, const TableScan& scan) {
    MR_TRY(auto spans, core->layout().spans(scan));
    return std::unique_ptr<TableIterator>{std::make_unique<MergingIterator>(std::move(core), std::move(spans), scan)};
}

Task<Result<std::vector<TableEntry>>> first_keys(std::shared_ptr<TableCore> core, std::vector<Span> spans,
                                                 std::size_t count) {
    MergingIterator merged{std::move(core), std::move(spans), {.keys_only = true}};
    std::vector<TableEntry> entries;
    while (entries.size() < count) {
        MR_CO_TRY_VOID(co_await merged.refill());
        std::optional<TableEntry> entry = merged.pop();
        if (!entry) break;
        entries.push_back(std::move(*entry));
    }
    co_return entries;
}

Task<Result<std::uint64_t>> count_entries(std::shared_ptr<TableCore> core) {
    MR_CO_TRY(const std::uint64_t rows, co_await core->size());
    if (!core->layout().shows_states()) co_return rows;
    // The slots and the rows of version 0.7 lie between the due rows and the hashed ones.
    const Layout stored = core->layout().rows();
    MR_CO_TRY(auto spans,
              stored.spans({.from = std::string{keyed::kSlotPrefix}, .to = std::string{keyed::kHashedRowPrefix}}));
    MR_CO_TRY(const auto slots, co_await first_keys(core, std::move(spans), SIZE_MAX));
    MR_CO_TRY(spans, stored.spans({.prefix = std::string{keyed::kTimerRowPrefix}}));
    MR_CO_TRY(const auto first, co_await first_keys(core, std::move(spans), kCountedTimersMax));
    std::uint64_t timers = first.size();
    if (first.size() == kCountedTimersMax) {
        // Their names are hashes, so the last one tells which share of them has been counted.
        const std::string_view hash = std::string_view{first.back().key.primary}.substr(keyed::kTimerRowPrefix.size());
        timers = (timers << 32) / (BigEndianReader{as_bytes(hash)}.u32() + 1ULL);
    }
    // Each timer row has a due row.
    co_return rows - std::min<std::uint64_t>(rows, slots.size() + 2 * timers);
}

}  // namespace millrace::client::table
