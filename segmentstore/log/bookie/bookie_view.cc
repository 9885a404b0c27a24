// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie/bookie_view.h"

#include <algorithm>
#include <utility>

#include "segmentstore/log/bookie/ledger_state.h"
#include "segmentstore/log/bookie/ledger_store.h"
#include "segmentstore/log/journal/recovery.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::bookie {

namespace {

struct ScannedEntry {
    EntryName name;
    log::Index index;
    std::uint64_t summary = 0;
};

}  // namespace

Task<Result<std::unique_ptr<BookieView>>> BookieView::open(Runtime runtime, std::string directory,
                                                           Summarize summarize) {
    std::map<std::uint32_t, std::vector<ScannedEntry>> scanned;
    std::map<LedgerId, LedgerOwner> headers;
    log::JournalVariant variant;
    variant.format_version = log::kBookieFormatVersion;
    variant.entry_bytes_max = kEntryBytesMax;
    variant.salvage = true;
    variant.on_entry = [&](std::uint32_t lane, log::Index index, ByteView body) {
        const std::optional<EntryName> name = name_of_entry(body);
        if (!name) return;
        const ByteView payload = body.subspan(bookkeeper::kEntryHeaderBytes);
        scanned[lane].push_back({*name, index, summarize(payload)});
        if (name->id != ledger::kHeaderEntry) return;
        if (const auto header = ledger::decode_header(payload)) {
            headers[name->ledger] = {header->cluster, header->log, header->epoch};
        }
    };
    MR_CO_TRY(log::Recovered recovered, co_await log::recover(runtime, directory, std::move(variant)));
    auto view = std::make_unique<BookieView>(runtime, directory);
    for (log::TailRecord& record : recovered.tail) {
        log::RecoveredLog& lane = recovered.logs[record.header.log];
        if (record.header.type == log::RecordType::kEntry) {
            view->lanes_[record.header.log].tail.emplace_back(std::move(record.body));
        } else if (record.header.type == log::RecordType::kTruncate) {
            lane.first = log::Index{record.header.index};
            lane.anchor = as_text(record.body.view());
        } else if (record.header.type == log::RecordType::kPromise) {
            lane.epoch = record.header.epoch;
        }
    }
    const std::uint64_t loss_epoch = recovered.logs[log::kLossLog].epoch;
    for (auto& [number, found] : recovered.logs) {
        if (number == log::kLossLog) continue;
        Lane& lane = view->lanes_[number];
        lane.proven = std::move(found.entries);
        const log::Index first = std::max(found.first, lane.proven.first());
        const log::Index end{lane.proven.next().number() + lane.tail.size()};
        std::uint64_t intact = 0;
        for (const ScannedEntry& one : std::exchange(scanned[number], {})) {
            if (one.index < first || one.index >= end) continue;
            ++intact;
            Ledger& held = view->ledgers_[one.name.ledger];
            held.last_confirmed = std::max(held.last_confirmed, one.name.last_confirmed);
            if (one.name.id >= ledger::kFirstEntry)
                held.entries.push_back({one.name.id, one.summary, number, one.index});
            if (one.name.id == ledger::kHeaderEntry && headers.contains(one.name.ledger)) {
                held.owner = headers.at(one.name.ledger);
            }
        }
        if (found.anchor.empty()) continue;
        Result<LedgerState> state = decode_state(as_bytes(found.anchor));
        if (!state) co_return std::move(state).error().while_doing(directory);
        Ledger& held = view->ledgers_[state->id];
        if (state->owner) held.owner = state->owner;
        held.damaged = !state->owner || state->lost_entries || state->loss_epoch != loss_epoch ||
                       !recovered.salvaged.empty() || first.number() + intact != end.number();
    }
    co_return std::move(view);
}

Task<Result<Bytes>> BookieView::read(Entry entry) {
    Lane& lane = lanes_.at(entry.lane);
    Bytes block;
    if (lane.proven.contains(entry.index)) {
        MR_CO_TRY(block, co_await reader_.read(lane.proven, entry.index, 0, kEntryBytesMax, lane.sequence));
    } else {
        block = lane.tail.at(entry.index.number() - lane.proven.next().number());
    }
    MR_CO_TRY(bookkeeper::Entry decoded, bookkeeper::decode_entry(block));
    co_return decoded.payload.empty() ? Bytes{} : std::move(decoded.payload.front());
}

}  // namespace millrace::bookie
