// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/journal/salvage.h"

#include <algorithm>

namespace millrace::log {

namespace {

// Limits the memory that a damaged number on disk can make recovery allocate.
constexpr std::uint64_t kLostEntriesMax = 1 << 22;

}  // namespace

void skip_entries(RecoveredLog& log, Index next) {
    EntryIndex& entries = log.entries;
    if (next <= entries.next()) return;
    if (entries.first() == entries.next() || next.number() - entries.next().number() > kLostEntriesMax) {
        entries.restart_at(next);  // mark_lost_front() restores the places that are still needed
    }
    while (entries.next() < next) entries.push_back({});
}

bool mark_lost_front(RecoveredLog& log) {
    if (log.first >= log.entries.first()) return true;
    if (log.entries.first().number() - log.first.number() > kLostEntriesMax) return false;
    EntryIndex entries{log.first};
    while (entries.next() < log.entries.first()) entries.push_back({});
    while (entries.next() < log.entries.next()) entries.push_back(log.entries.at(entries.next()));
    log.entries = std::move(entries);
    return true;
}

void adopt_state(RecoveredLog& log, const LogStateItem& state) {
    log.epoch = state.epoch;
    log.first = Index{state.first};
    log.anchor = state.anchor;
    log.entries.drop_before(std::min(log.first, log.entries.next()));
    skip_entries(log, Index{state.next});
}

void bridge_gap(RecoveredLog& log, const RecordHeader& record) {
    if (record.type == RecordType::kPromise) return;
    log.epoch = std::max(log.epoch, record.epoch);
    skip_entries(log, Index{record.index});
}

void record_loss(Recovered& recovered) {
    // The lost batches may have raised this epoch too, by one each time. Deriving the new epoch from the file number
    // keeps it distinct from those.
    std::uint64_t epoch = recovered.next_file_seq << 20;
    const auto known = recovered.logs.find(kLossLog);
    if (known != recovered.logs.end()) epoch = std::max(epoch, known->second.epoch + 1);
    for (const TailRecord& record : recovered.tail) {
        if (record.header.log == kLossLog) epoch = std::max(epoch, record.header.epoch + 1);
    }
    recovered.tail.push_back({{.type = RecordType::kPromise, .log = kLossLog, .epoch = epoch}, {}});
}

}  // namespace millrace::log
