// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/steps.h"

#include "common/runtime/mutant.h"

namespace millrace::tiering {

// Steps normally follow each other quickly. A simulation sometimes lingers, so that crashes and takeovers land between
// them.
Task<Result<void>> Steps::reached(TieringStep step, bool linger) {
    constexpr std::chrono::milliseconds kLinger{20};
    last_ = step;
    if (linger) co_await sleep_for(clock_, kLinger);
    if (container_.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    co_return ok();
}

// Retries reuse the name. Otherwise a storage outage would fill the log with plans.
Task<Result<container::ObjectId>> Steps::Plan::make(OwnerEpoch epoch) {
    if (planned_) co_return *planned_;
    const container::ObjectId id{epoch, steps_.next_sequence_++};
    MR_CO_TRY_VOID(co_await steps_.container_.commit(container::OperationType::kObjectPlanned,
                                                     container::ObjectPlanned{id, snapshot_, aside_}));
    if (steps_.container_.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    planned_ = id;
    co_return id;
}

void Steps::Plan::note_finish(container::ObjectId id, const Error* error, bool was_repeated) {
    if (was_repeated || (error != nullptr && error->fate() == Fate::kUnknown)) {
        if (!MR_MUTANT("container.forget_failed_writes")) steps_.writes_in_doubt[id] = steps_.clock_.now();
    } else if (error != nullptr && error->is(ErrorCode::kNoSpace)) {
        planned_ = id;  // a full storage must not fill the log with plans either
    }
}

}  // namespace millrace::tiering
