// SPDX-License-Identifier: Apache-2.0
//
// For tests: owners that take one log from each other and change its record at random.
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/runtime.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::ledger {

inline constexpr ContainerId kContendedLog{700};

struct OwnerReport {
    int claims = 0;
    int changes = 0;
    int fenced = 0;
    int unavailable = 0;
};

// Calls `changed` with the record after each successful change, and `fenced` with the last record of a fenced owner.
inline Task<OwnerReport> contend(
    Runtime runtime, LogRecords& records, int changes,
    std::function<void(const LogRecord&)> changed = [](const LogRecord&) {},
    std::function<void(const LogRecord&)> fenced = [](const LogRecord&) {}) {
    OwnerReport report;
    OwnerEpoch epoch{0};
    LedgerId highest{0};
    while (report.changes < changes) {
        co_await sleep_until(runtime.clock,
                             runtime.clock.now() + std::chrono::milliseconds{runtime.random.between(1, 9)});
        Result<std::unique_ptr<OwnedRecord>> claimed = co_await records.claim(kContendedLog, {"a:1", "b:1", "c:1"}, 2);
        if (!claimed) {
            const bool expected = claimed.error().is(ErrorCode::kFenced) || claimed.error().is(ErrorCode::kUnavailable);
            EXPECT_TRUE(expected) << claimed.error().to_string();
            if (!expected) co_return report;
            ++(claimed.error().is(ErrorCode::kFenced) ? report.fenced : report.unavailable);
            continue;
        }
        ++report.claims;
        const std::unique_ptr<OwnedRecord> owned = std::move(*claimed);
        EXPECT_GT(owned->record().epoch, epoch);
        epoch = owned->record().epoch;
        changed(owned->record());
        for (int i = static_cast<int>(runtime.random.between(1, 20)); i > 0; --i) {
            const LogRecord& record = owned->record();
            const log::Index begin = record.end             ? *record.end
                                     : record.has_current() ? record.ledgers.back().first
                                                            : record.first_needed;
            const auto entries = record.has_current() ? runtime.random.between(0, 4) : 0;
            const log::Index next{begin.number() + entries};
            const EntryId last{static_cast<std::int64_t>(entries) + kFirstEntry.number() - 1};
            Result<void> done = ok();
            bool finished = false;
            if (!record.prepared) {
                done = co_await owned->prepare({"b:1", "c:1"}, 2);
                if (done) {
                    EXPECT_GT(record.prepared->id, highest);
                    highest = record.prepared->id;
                }
            } else if (runtime.random.one_in(8)) {
                done = co_await owned->finish(last, entries * 10, next);
                finished = true;
            } else if (runtime.random.one_in(4)) {
                const std::string anchor = std::to_string(runtime.random.next());
                done = co_await owned->truncate(begin, Bytes::copy_of(anchor));
                if (done) EXPECT_EQ(as_text(record.anchor), anchor);
            } else if (runtime.random.one_in(4)) {
                done = co_await owned->confirm();
            } else {
                done = co_await owned->switch_to_prepared(last, entries * 10, next);
                if (done) EXPECT_EQ(record.ledgers.back().first, next);
            }
            if (done) {
                ++report.changes;
                changed(record);
                if (finished) break;
                continue;
            }
            if (done.error().is(ErrorCode::kUnavailable)) {
                ++report.unavailable;
                co_await sleep_until(runtime.clock, runtime.clock.now() + std::chrono::milliseconds{5});
                continue;
            }
            EXPECT_TRUE(done.error().is(ErrorCode::kFenced)) << done.error().to_string();
            fenced(record);
            ++report.fenced;
            break;
        }
    }
    co_return report;
}

}  // namespace millrace::ledger
