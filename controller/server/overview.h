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

namespace millrace::controller {

// Takes a records::HistoryRequest and returns a records::History. Errors: kNotFound, kInvalidArgument.
Task<Result<std::string>> stream_history(store::StreamStore& store, std::string body);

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
