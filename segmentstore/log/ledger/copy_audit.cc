// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/copy_audit.h"

#include <algorithm>

#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::ledger {

void CopyAudit::look(const LogRecord& record) {
    if (record.ledgers.empty()) return;
    for (std::size_t i = 0; i + 1 < record.ledgers.size(); ++i) {
        const LedgerRun& run = record.ledgers[i];
        const auto entries = static_cast<std::int64_t>(record.ledgers[i + 1].first.number() - run.first.number());
        const Copy copy{.last = EntryId{kFirstEntry.number() + entries - 1}, .due = clock_.now() + kSettle};
        for (const BookieId& bookie : run.members) members_[bookie].copies.try_emplace(run.id, copy);
    }
    for (auto& [bookie, member] : members_) {
        // A round refers to its member's copies.
        if (member.asking) continue;
        // Truncation removes the ledgers with the lowest ids.
        member.copies.erase(member.copies.begin(), member.copies.lower_bound(record.ledgers.front().id));
        member.asking = std::ranges::any_of(member.copies, [this](const auto& one) { return is_due(one.second); });
        if (member.asking) watch_.spawn([self = shared_from_this(), name = bookie] { return self->ask(name); });
    }
    std::erase_if(members_, [](const auto& one) { return one.second.copies.empty(); });
}

bool CopyAudit::lacks(LedgerId ledger, const BookieId& member) const {
    const auto known = members_.find(member);
    if (known == members_.end()) return false;
    const auto copy = known->second.copies.find(ledger);
    return copy != known->second.copies.end() && copy->second.lacking;
}

bool CopyAudit::is_due(const Copy& copy) const {
    const ConnectionPtr connection = copy.seen_on.lock();
    return clock_.now() >= copy.due && !(connection && connection->is_open());
}

Task<void> CopyAudit::ask(BookieId bookie) {
    Member& member = members_.at(bookie);
    const Result<ConnectionPtr> connection = co_await watch_.connect(bookie);
    bool answers = connection.ok();
    for (auto& [ledger, copy] : member.copies) {
        if (!is_due(copy)) continue;
        copy.due = clock_.now() + kAskAgain;
        if (!answers || watch_.closed()) continue;
        const Result<Entry> last = co_await watch_.read_soon(*connection, ledger, copy.last);
        answers = last || last.error().is(ErrorCode::kNotFound) || last.error().is(ErrorCode::kCorrupt) ||
                  last.error().is(ErrorCode::kIo);
        if (answers) copy.lacking = !last;
        if (last) copy.seen_on = *connection;
    }
    member.asking = false;
}

}  // namespace millrace::ledger
