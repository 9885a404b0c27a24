// SPDX-License-Identifier: Apache-2.0
//
// Answers the calls that show streams to people (docs/protocol/overview.md).
// Thread rule: the controller's executor. Lifetime: the arguments outlive the calls.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/load/rates.h"
#include "common/rpc/rpc.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "controller/store/stream_store.h"
#include "proto/records/overview.pb.h"

namespace millrace::controller {

// Errors: kNotFound, kInvalidArgument.
Task<Result<records::History>> stream_history(store::StreamStore& store, records::HistoryRequest request);

// Any user may ask for rates, so all calls within half a second share one round of calls to the other controllers.
class RatesGatherer {
public:
    // Adds the rates of the `others` to this controller's own, unless the request was forwarded.
    Task<Result<std::string>> gather(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> others, cluster::Rates rates,
                                     std::string body);

private:
    Task<void> refresh(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> others);

    cluster::Rates theirs_;
    std::optional<MonotonicTime> fresh_until_;
    bool asking_ = false;
    Signal answered_;
};

}  // namespace millrace::controller
