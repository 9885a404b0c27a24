// SPDX-License-Identifier: Apache-2.0
//
// The transactions of all streams (docs/internals/decisions/transactions.md). Starts a coordinator for each stream that
// needs one, and makes scales, seals and deletions wait for them.
// Thread rule: one executor. Lifetime: its close() and the engine's close() must have completed before destruction.
#pragma once

#include "controller/store/change_log.h"
#include "controller/transactions/coordinator.h"
#include "controller/transactions/router.h"
#include "controller/workflow/participant.h"

namespace millrace::controller::transactions {

class Transactions final : public workflow::Participant {
public:
    Transactions(Runtime runtime, store::StreamStore& streams, workflow::Engine& engine, SegmentWork work,
                 Router router);

    // Takes over the unfinished transactions of the streams that this controller holds, now and later.
    // `changes` outlives close().
    void start(store::ChangeFeed& changes);
    void stop();
    Task<void> close();

    Router& router() { return router_; }
    // Returns the stream's coordinator. Use it immediately, because an idle coordinator shuts down.
    std::shared_ptr<Coordinator> of(const StreamName& name);

    Task<Result<bool>> prepare_step(StreamName name, store::StoredStream stream) override;
    Task<Result<Drain>> drain(StreamName name, store::StoredStream stream) override;
    Task<Result<records::StreamRecord>> end_scale(StreamName name, store::StoredStream was,
                                                  records::StreamRecord now) override;
    Task<Result<bool>> rolls_from(StreamName name, std::uint32_t epoch) override;

private:
    Task<void> adopt(store::ChangeFeed& changes);
    Task<Result<void>> gather_commits(StreamName name, store::StoredTransactions state);
    Task<void> pause(std::chrono::nanoseconds time);

    Router router_;
    Context context_;
    std::map<StreamName, std::shared_ptr<Coordinator>> coordinators_;
    std::size_t gathering_ = 0;  // the rolls that wait for more commits
    Signal stopping_;
    Gate gate_;
};

}  // namespace millrace::controller::transactions
