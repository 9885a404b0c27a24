// SPDX-License-Identifier: Apache-2.0
//
// Removes, once, the metadata that a tree of format 3 has kept: the old epochs and watermarks of truncated streams, and
// the records of deleted ones. The controller that leads does this.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <deque>
#include <optional>

#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "controller/workflow/share.h"
#include "controller/workflow/shedding.h"

namespace millrace::controller::workflow {

class Tidying {
public:
    Tidying(Runtime runtime, store::StreamStore& store, Shedding& shedding, const Share& share = Share::everything())
        : runtime_{runtime}, store_{store}, shedding_{shedding}, share_{share} {}

    void start();
    // Makes one attempt. The next one visits only the streams that were busy.
    Task<Result<void>> attempt();
    Task<void> close();

private:
    Task<Result<std::deque<StreamName>>> all_streams();
    Task<Result<void>> tidy(StreamName name);

    const Runtime runtime_;
    store::StreamStore& store_;
    Shedding& shedding_;
    const Share& share_;
    std::optional<std::deque<StreamName>> left_;  // empty until the streams are listed
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::controller::workflow
