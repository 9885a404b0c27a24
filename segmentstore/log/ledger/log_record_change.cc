// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/log_record_change.h"

#include <algorithm>
#include <utility>

namespace millrace::ledger {

namespace {

using Kind = NodeChange::Kind;

void drop_prepared(LogChange& change) {
    LogRecord& record = change.next.record;
    if (record.prepared) change.nodes.push_back({Kind::kRemove, std::move(*record.prepared)});
    record.prepared.reset();
}

// Closes the current ledger, or removes it if it holds no log entries.
void end_current(LogChange& change, EntryId last, std::uint64_t ledger_bytes) {
    LogRecord& record = change.next.record;
    if (!record.has_current()) return;
    if (last >= kFirstEntry) {
        change.nodes.push_back({Kind::kClose, record.ledgers.back(), last, ledger_bytes});
        return;
    }
    change.nodes.push_back({Kind::kRemove, std::move(record.ledgers.back())});
    record.ledgers.pop_back();
}

}  // namespace

LogChange claim(const StoredRecord& now, std::string owner, LedgerId ledger, std::vector<BookieId> members,
                std::uint32_t ack_quorum) {
    StoredRecord raised = now;
    raised.record.epoch = next(raised.record.epoch);
    raised.record.owner = std::move(owner);
    return prepare(raised, ledger, std::move(members), ack_quorum);
}

LogChange prepare(const StoredRecord& now, LedgerId ledger, std::vector<BookieId> members, std::uint32_t ack_quorum) {
    LogChange change{now, {}};
    drop_prepared(change);
    LogRecord& record = change.next.record;
    record.prepared = LedgerRun{.id = ledger,
                                .epoch = record.epoch,
                                .first = log::Index{},
                                .members = std::move(members),
                                .ack_quorum = ack_quorum};
    change.next.highest = ledger;
    change.nodes.push_back({Kind::kCreate, *record.prepared});
    return change;
}

LogChange switch_to_prepared(const StoredRecord& now, EntryId last, std::uint64_t ledger_bytes, log::Index first) {
    LogChange change{now, {}};
    LogRecord& record = change.next.record;
    if (record.has_current() && record.ledgers.back().first <= first) end_current(change, last, ledger_bytes);
    for (; !record.ledgers.empty() && record.ledgers.back().first >= first; record.ledgers.pop_back())
        change.nodes.push_back({Kind::kRemove, std::move(record.ledgers.back())});
    record.prepared->first = first;
    change.nodes.push_back({Kind::kKeep, *record.prepared});
    record.ledgers.push_back(std::move(*record.prepared));
    record.prepared.reset();
    record.end.reset();
    return change;
}

LogChange truncate(const StoredRecord& now, log::Index first_needed, Bytes anchor) {
    LogChange change{now, {}};
    LogRecord& record = change.next.record;
    record.first_needed = std::max(record.first_needed, first_needed);
    record.anchor = std::move(anchor);
    record.lost_tail = false;
    std::vector<LedgerRun>& ledgers = record.ledgers;
    while (!ledgers.empty()) {
        const std::optional<log::Index> end = ledgers.size() > 1 ? std::optional{ledgers[1].first} : record.end;
        if (!end || *end > record.first_needed) break;
        change.nodes.push_back({Kind::kRemove, std::move(ledgers.front())});
        ledgers.erase(ledgers.begin());
    }
    return change;
}

LogChange finish(const StoredRecord& now, EntryId last, std::uint64_t ledger_bytes, log::Index next) {
    LogChange change{now, {}};
    end_current(change, last, ledger_bytes);
    drop_prepared(change);
    change.next.record.end = next;
    change.next.record.owner.clear();
    return change;
}

}  // namespace millrace::ledger
