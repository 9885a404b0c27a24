// SPDX-License-Identifier: Apache-2.0
#include "server/node/ledger_collector.h"

#include <algorithm>
#include <utility>

#include "common/runtime/beat.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/ledger/log_records.h"

namespace millrace::server {
namespace {

using ledger::LedgerId;
using ledger::LedgerRun;
using ledger::LogRecord;

constexpr std::chrono::milliseconds kUrgentPause{100};

bool names(const LogRecord& record, LedgerId ledger) {
    return (record.prepared && record.prepared->id == ledger) ||
           std::ranges::count(record.ledgers, ledger, &LedgerRun::id) > 0;
}

bool names_newer(const LogRecord& record, LedgerId ledger) {
    return (record.prepared && record.prepared->id > ledger) ||
           (!record.ledgers.empty() && record.ledgers.back().id > ledger);
}

}  // namespace

LedgerCollector::LedgerCollector(Runtime runtime, metadata::Sessions& sessions, bookie::Bookie& bookie,
                                 CollectorOptions options)
    : runtime_{runtime}, sessions_{sessions}, bookie_{bookie}, options_{std::move(options)} {
    gate_.spawn(runtime_.executor, [this] { return run(); });
}

void LedgerCollector::speed_up() {
    is_urgent_ = true;
    urgent_round_done_ = false;
    wake_.notify_all();
}

Task<void> LedgerCollector::close() {
    gate_.shut();
    wake_.notify_all();
    co_await gate_.close();
}

Task<void> LedgerCollector::run() {
    while (!gate_.closed()) {
        const bool urgent = is_urgent_;
        co_await collect();
        urgent_round_done_ = urgent;
        if (gate_.closed()) co_return;
        co_await wake_.wait_until(runtime_.clock, next_beat(runtime_.clock, is_urgent_ ? kUrgentPause : kEvery));
    }
}

Task<void> LedgerCollector::collect() {
    // With the same ledgers and the same records, a round would find as little as the last one.
    const std::uint64_t changes = bookie_.status().changes;
    if (std::exchange(*seen_, changes) == changes && was_clean_) {
        ++clean_rounds_;
        co_return;
    }
    was_clean_ = false;
    std::vector<bookie::HeldLedger> held = bookie_.ledgers();
    std::erase_if(held, [this](const auto& one) { return one.owner && one.owner->cluster != options_.cluster; });
    std::set<ContainerId> present;
    for (const bookie::HeldLedger& one : held)
        if (one.owner) present.insert(one.owner->log);
    for (const ContainerId log : present) co_await read_record(log);
    present_ = std::move(present);

    std::vector<LedgerId> ownerless;
    for (const bookie::HeldLedger& one : held)
        if (!one.owner) ownerless.push_back(one.id);
    bool is_clean = ownerless.empty() && std::ranges::all_of(present_, [this](ContainerId log) {
                        return *logs_[log].is_watched && !logs_[log].unreadable_since;
                    });
    std::vector<LedgerId> garbage = co_await sift_ownerless(std::move(ownerless));
    for (const bookie::HeldLedger& one : held) {
        if (!one.owner) continue;
        const std::optional<LogRecord>& record = logs_[one.owner->log].record;
        if (record && is_garbage(one.id, *record)) garbage.push_back(one.id);
    }

    // Overlapping removals share their syncs. The next round repeats one that fails.
    Gate removing;
    for (const LedgerId ledger : garbage) {
        removing.spawn(runtime_.executor, [this, ledger, &is_clean]() -> Task<void> {
            const Result<void> removed = co_await bookie_.remove(ledger);
            if (removed) MR_PROBE("cluster.ledger_collected");
            is_clean = is_clean && removed;
        });
    }
    co_await removing.close();
    if (is_clean) ++clean_rounds_;
    was_clean_ = is_clean;
}

Task<void> LedgerCollector::read_record(ContainerId id) {
    Log& log = logs_[id];  // map elements have stable addresses
    if (*log.is_watched || gate_.closed()) co_return;
    const auto is_watched = std::make_shared<bool>(true);
    metadata::ReadOptions watch{.watcher = [is_watched, seen = seen_](const metadata::WatchEvent&) {
        *is_watched = false;
        seen->reset();
    }};
    Result<LogRecord> record = co_await ledger::read_log_record(sessions_.current(), id, std::move(watch));
    if (record) {
        log = {.record = std::move(*record), .is_watched = is_watched, .unreadable_since = {}, .error = {}};
        co_return;
    }
    const Error& error = record.error();
    const bool is_damaged = error.is(ErrorCode::kCorrupt) || error.is(ErrorCode::kUnsupported);
    // ZooKeeper has returned a damaged record, so the watch is set.
    if (is_damaged) log.is_watched = is_watched;
    if (!is_damaged && !error.is(ErrorCode::kNotFound)) co_return;
    log.unreadable_since = log.unreadable_since.value_or(runtime_.clock.now());
    log.error = error.detail();
}

bool LedgerCollector::is_garbage(LedgerId ledger, const LogRecord& record) const {
    if (MR_MUTANT("collector.absence_is_evidence")) return !names(record, ledger);
    if (MR_MUTANT("collector.keeps_only_current")) return !record.ledgers.empty() && ledger < record.ledgers.back().id;
    return !names(record, ledger) && names_newer(record, ledger);
}

// A takeover that fences a ledger which this bookie has lost leaves one without a header. Any log may own it, so all
// records must disown it, and they must be younger than the ledger.
Task<std::vector<LedgerId>> LedgerCollector::sift_ownerless(std::vector<LedgerId> ledgers) {
    const MonotonicTime now = runtime_.clock.now();
    std::map<LedgerId, MonotonicTime> since;
    for (const LedgerId ledger : ledgers) since[ledger] = ownerless_since_.try_emplace(ledger, now).first->second;
    ownerless_since_ = std::move(since);
    std::erase_if(ledgers, [&](LedgerId ledger) { return now - ownerless_since_[ledger] < kLagMax; });
    if (ledgers.empty()) co_return ledgers;
    for (const LedgerId ledger : ledgers) ownerless_since_[ledger] = now;

    std::set<LedgerId> overtaken;
    for (std::uint32_t log = 0; log < options_.logs; ++log) {
        metadata::ReadOptions latest{.freshness = metadata::Freshness::kLatest};
        const Result<LogRecord> record =
            co_await ledger::read_log_record(sessions_.current(), ContainerId{log}, std::move(latest));
        if (!record || gate_.closed()) co_return std::vector<LedgerId>{};
        std::erase_if(ledgers, [&](LedgerId ledger) { return names(*record, ledger); });
        for (const LedgerId ledger : ledgers)
            if (names_newer(*record, ledger)) overtaken.insert(ledger);
    }
    std::erase_if(ledgers, [&](LedgerId ledger) { return !overtaken.contains(ledger); });
    co_return ledgers;
}

bool LedgerCollector::is_written_to(const ledger::BookieId& member) const {
    const auto has_member = [&member](const LedgerRun& run) { return std::ranges::count(run.members, member) > 0; };
    return !urgent_round_done_ || std::ranges::any_of(present_, [&](ContainerId log) {
        const std::optional<LogRecord>& record = logs_.at(log).record;
        return record && ((record->has_current() && has_member(record->ledgers.back())) ||
                          (record->prepared && has_member(*record->prepared)));
    });
}

std::string LedgerCollector::trouble() const {
    if (was_clean_) return "";
    for (const ContainerId id : present_) {
        const Log& log = logs_.at(id);
        if (!log.unreadable_since || runtime_.clock.now() - *log.unreadable_since < kLagMax) continue;
        return "the bookie keeps the ledgers of log " + to_string(id) +
               ", because ZooKeeper has no readable record of that log: " + log.error;
    }
    return "";
}

}  // namespace millrace::server
