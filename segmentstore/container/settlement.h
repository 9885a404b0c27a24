// SPDX-License-Identifier: Apache-2.0
//
// Decides when an outcome is settled, which means that a client may see it. The operations it depends on must be
// committed. An answer from memory also needs a later proof that this owner still owns the log.
// Thread rule: the container's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "common/runtime/backoff.h"
#include "common/runtime/clock.h"
#include "common/runtime/mutant.h"
#include "common/runtime/signal.h"
#include "segmentstore/container/outcomes.h"
#include "segmentstore/container/ownership.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/segment_table.h"

namespace millrace::container {

inline constexpr Backoff kUnreachableLogBackoff{std::chrono::milliseconds{20}, std::chrono::seconds{1}};

class Settlement {
public:
    Settlement(ContainerId container, Clock& clock, const SegmentTable& table)
        : container_{container}, clock_{clock}, table_{table} {}
    Settlement(const Settlement&) = delete;
    Settlement& operator=(const Settlement&) = delete;

    // From now on, answers from memory need proof. Not called for a log that nobody else can take over.
    void start_proofs(const Executor& executor, log::DurableLog& log, std::function<void(Error)> on_lost);
    Task<void> close();

    // The dependency for the outcome of operation `lsn`.
    Dependency done(Lsn lsn) const { return MR_MUTANT("container.reply_without_waiting") ? Lsn{} : lsn; }
    // The dependency for an answer from memory that reflects the state after operation `lsn`.
    Dependency fact(Lsn lsn) const {
        const bool alone = !ownership_ || MR_MUTANT("container.answer_without_proof");
        return {done(lsn).lsn, alone ? OwnershipCheck{} : ownership_->ask()};
    }
    bool settled(const Dependency& on) const {
        return on.lsn <= table_.committed() && (on.check == OwnershipCheck{} || ownership_->passed(on.check));
    }
    // Waits until `on` is settled. Returns false if the container ends first.
    Task<bool> wait_settled(Dependency on);
    // Waits for proof that this owner held the log at the time of the call. Returns false if the container ends first.
    Task<bool> prove_ownership() { return wait_settled(fact(Lsn{})); }
    bool needs_proof() const { return ownership_ != nullptr; }

    // See Container.
    void add_listener(CommitListener& listener);
    void remove_listener(CommitListener& listener) { std::erase(listeners_, &listener); }
    // Notifies waiters and listeners that more dependencies are settled.
    void notify_settled();
    void notify_full();
    // Records that nothing more will be committed.
    void end();
    bool ended() const { return ended_; }
    // Returns early when the container ends.
    Task<void> pause(std::chrono::nanoseconds length);

private:
    const ContainerId container_;
    Clock& clock_;
    const SegmentTable& table_;
    std::unique_ptr<Ownership> ownership_;
    std::vector<CommitListener*> listeners_;
    Signal changed_;
    bool ended_ = false;
};

}  // namespace millrace::container
