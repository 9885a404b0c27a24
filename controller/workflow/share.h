// SPDX-License-Identifier: Apache-2.0
//
// The streams for which one controller runs retention and writes watermarks. Shares only avoid duplicate work. It is
// safe for two controllers to claim the same stream, because a compare-and-set decides every change. This class is the
// share of a single server; controller/server/cluster_share.h divides the streams of a cluster.
// Thread rule: one executor.
#pragma once

#include "common/base/result.h"
#include "common/model/segment_name.h"
#include "common/runtime/task.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::workflow {

class Share {
public:
    // Has no state, so any thread may use it.
    static Share& everything() {
        static Share share;
        return share;
    }
    virtual ~Share() = default;

    virtual bool holds(const StreamName& /*stream*/) const { return true; }
    // Whether holds() is false for every stream.
    virtual bool is_empty() const { return false; }
    // Whether this controller keeps the age clock (controller/retention/age_clock.h).
    virtual bool leads() const { return true; }
    // Asks the controller that keeps the clock for its present value.
    virtual Task<Result<records::AgeClockRecord>> leaders_age_clock() {
        co_return Error{ErrorCode::kUnavailable, "a single server has no leader"};
    }
};

}  // namespace millrace::controller::workflow
