// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/ledger_end.h"

#include <algorithm>

#include "common/base/check.h"
#include "common/runtime/mutant.h"

namespace millrace::ledger {

namespace {

// An acknowledged entry is on at least `ack_quorum` members. If this many lack an entry, it was never acknowledged.
std::size_t coverage(std::size_t members, std::uint32_t ack_quorum) {
    MR_CHECK(ack_quorum > 0 && ack_quorum <= members);
    return members - ack_quorum + 1;
}

std::uint64_t payload_bytes(const Entry& entry) {
    std::uint64_t bytes = 0;
    for (const Bytes& piece : entry.payload) bytes += piece.size();
    return bytes;
}

}  // namespace

LedgerEnd::LedgerEnd(std::size_t members, std::uint32_t ack_quorum)
    : members_(members),
      needed_{std::max<std::size_t>(1, coverage(members, ack_quorum) - (MR_MUTANT("ledger.coverage_low") ? 1 : 0))} {}

void LedgerEnd::answered_last(std::size_t member, const Entry& last) {
    members_[member].last = last.id;
    found(last);
}

void LedgerEnd::answered_nothing(std::size_t member) {
    if (!MR_MUTANT("ledger.no_is_witness")) return;
    members_[member].last = kNoEntry;
    members_[member].original = true;
}

void LedgerEnd::has_header(std::size_t member, std::uint32_t window) {
    members_[member].original = true;
    window_ = std::max(window_, window);
}

void LedgerEnd::found(const Entry& entry) {
    highest_ = std::max(highest_, entry.id);
    if (entry.id >= kFirstEntry) found_.emplace(entry.id, entry);
}

void LedgerEnd::lacks(std::size_t member, EntryId entry) { members_[member].lacks.insert(entry); }

void LedgerEnd::reconnected(std::size_t member) {
    if (!MR_MUTANT("ledger.witness_forever")) members_[member] = {};
}

bool LedgerEnd::may_have(std::size_t member, EntryId entry) const {
    return members_[member].last && *members_[member].last >= entry && !is_lacking(member, entry);
}

std::size_t LedgerEnd::witnesses() const {
    std::size_t count = 0;
    for (std::size_t i = 0; i < members_.size(); ++i) count += is_witness(i) ? 1 : 0;
    return count;
}

std::size_t LedgerEnd::needed() const {
    return std::min(needed_, static_cast<std::size_t>(std::ranges::count(members_, false, &Member::lost)));
}

void LedgerEnd::fix_base() {
    MR_CHECK(covered() && base_ == kNoEntry);
    base_ = std::max(kMarkEntry, EntryId{highest_.number() - window_});
}

EntryId LedgerEnd::next_unknown() const {
    EntryId entry = next(base_);
    while (is_found(entry)) entry = next(entry);
    return entry;
}

bool LedgerEnd::missing(EntryId entry) const {
    std::size_t count = 0;
    for (std::size_t i = 0; i < members_.size(); ++i) count += is_witness(i) && is_lacking(i, entry) ? 1 : 0;
    return count >= needed();
}

std::vector<Entry> LedgerEnd::tail() const {
    std::vector<Entry> entries;
    const EntryId end = next_unknown();
    for (auto found = found_.upper_bound(base_); found != found_.end() && found->first < end; ++found)
        entries.push_back(found->second);
    return entries;
}

std::optional<std::uint64_t> LedgerEnd::bytes_at_base() const {
    if (base_ < kFirstEntry) return kEmptyLedgerBytes;
    if (const auto at = found_.find(base_); at != found_.end()) return at->second.ledger_bytes;
    const auto after = found_.find(next(base_));
    if (after == found_.end()) return std::nullopt;
    return after->second.ledger_bytes - payload_bytes(after->second);
}

}  // namespace millrace::ledger
