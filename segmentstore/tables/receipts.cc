// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tables/receipts.h"

#include "segmentstore/container/container.h"
#include "segmentstore/tables/changelog_names.h"

namespace millrace::tables {

std::int64_t ticket_of(const container::Container& container) {
    const auto changelog = container.find(kChangelog);
    return changelog ? changelog->committed.length : 0;
}

const Receipt* Receipts::find(TableId table, std::int64_t writer) const {
    const auto found = offsets_.find({table, writer});
    return found == offsets_.end() ? nullptr : &by_offset_.at(found->second);
}

// Only an eviction removes a writer, so the set is full from the first one on.
bool Receipts::is_complete_from(std::int64_t offset) const {
    return by_offset_.size() < kMax || offset >= by_offset_.begin()->first;
}

std::optional<Receipt> Receipts::add(Receipt receipt) {
    const std::int64_t offset = receipt.offset;
    const auto [place, is_new] = offsets_.try_emplace({receipt.table, receipt.writer}, offset);
    if (!is_new) by_offset_.erase(std::exchange(place->second, offset));
    by_offset_.emplace(offset, std::move(receipt));
    if (by_offset_.size() <= kMax) return std::nullopt;
    Receipt oldest = std::move(by_offset_.extract(by_offset_.begin()).mapped());
    offsets_.erase({oldest.table, oldest.writer});
    return oldest;
}

}  // namespace millrace::tables
