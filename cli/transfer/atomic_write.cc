// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/atomic_write.h"

#include "server/os/clocks.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

constexpr std::int64_t kAtomicRetryPauseNs = 100'000'000;

bool is_outage(const Error& error) { return error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kTimedOut); }

Result<void> outlast_outage(const CommandLine& line, const std::function<Result<void>()>& call) {
    const std::int64_t begin = now_ns();
    const std::int64_t limit = line.client.retry_timeout->count();
    bool warned = false;
    while (true) {
        Result<void> result = call();
        if (result || !is_outage(result.error())) return result;
        const std::int64_t spent = now_ns() - begin;
        if (stop_requested() || (limit > 0 && spent >= limit)) return result;
        if (spent >= line.client.timeout->count() && !std::exchange(warned, true)) {
            remark(line, result.error().detail() + ". Still trying; Ctrl-C ends it");
        }
        sleep_until_ns(now_ns() + kAtomicRetryPauseNs);
    }
}

AtomicOutcome discard_transaction(const CommandLine& line, Transaction& transaction) {
    // Ignore errors: if the abort does not arrive, the transaction expires.
    (void)transaction.abort();
    remark(line, "nothing was written to the stream");
    return AtomicOutcome::kAborted;
}

}  // namespace

AtomicOutcome end_atomic_write(const CommandLine& line, const StreamName& stream, Transaction& transaction,
                               bool complete) {
    if (!complete) return discard_transaction(line, transaction);
    // Ctrl-C also ends the producer of a pipe, which looks like the end of the input.
    const Result<void> committed = stop_requested() ? Error{ErrorCode::kCancelled, "interrupted"}
                                                    : outlast_outage(line, [&] { return transaction.commit(); });
    if (!committed) {
        fail(line, committed.error());
        if (committed.error().fate() == Fate::kNotApplied) return discard_transaction(line, transaction);
        remark(line,
               "the stream gets all of the input or none. Before you write it again, run 'millrace transaction abort " +
                   stream.to_string() + " " + transaction.id().to_string() +
                   "': it succeeds only if the stream got none");
        return AtomicOutcome::kUnknown;
    }
    const auto visible = outlast_outage(line, [&] { return transaction.wait_until_visible(std::chrono::seconds{1}); });
    if (visible) return AtomicOutcome::kVisible;
    fail(line, visible.error());
    // For example, the stream was deleted meanwhile.
    if (!is_outage(visible.error())) return AtomicOutcome::kUnknown;
    remark(line, "the input is committed and will become visible. Do not write it again");
    return AtomicOutcome::kCommitted;
}

}  // namespace millrace::cli
