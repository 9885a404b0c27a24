// SPDX-License-Identifier: Apache-2.0
//
// Serialises calls on an OwnedRecord for independent callers.
// Thread rule: one executor. Lifetime: shared by the calls that are under way.
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "common/runtime/clock.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::ledger {

class RecordKeeper {
public:
    using Call = UniqueFunction<Task<Result<void>>(OwnedRecord&)>;

    RecordKeeper(Clock& clock, std::unique_ptr<OwnedRecord> record) : clock_{clock}, record_{std::move(record)} {}

    const LogRecord& record() const { return record_->record(); }

    // kUnavailable [not applied]: an earlier call was still waiting for ZooKeeper at `max_wait`.
    Task<Result<void>> call(Call call, std::chrono::nanoseconds max_wait = std::chrono::seconds{2}) {
        const MonotonicTime latest = clock_.now() + max_wait;
        while (busy_ && !closed_) {
            if (clock_.now() >= latest)
                co_return Error{ErrorCode::kUnavailable, "ZooKeeper has not answered an earlier request"};
            co_await free_.wait_until(clock_, latest);
        }
        if (closed_) co_return Error{ErrorCode::kClosed, "the log is closed"};
        busy_ = true;
        Result<void> result = co_await call(*record_);
        busy_ = false;
        free_.notify_all();
        co_return result;
    }

    bool busy() const { return busy_; }
    // Completes when the next call would begin at once.
    Task<void> idle() {
        while (busy_ && !closed_) co_await free_.wait();
    }

    // Ends the call that is in progress, and every later one.
    void close() {
        if (std::exchange(closed_, true)) return;
        record_->close();
        free_.notify_all();
    }

private:
    Clock& clock_;
    const std::unique_ptr<OwnedRecord> record_;
    bool busy_ = false;
    bool closed_ = false;
    Signal free_;
};

}  // namespace millrace::ledger
