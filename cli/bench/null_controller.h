// SPDX-License-Identifier: Apache-2.0
//
// The controller for a NullServer. It reports that every stream exists and has one segment on that server, which is all
// that writers need. Thread rule: the shard's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <memory>

#include "common/rpc/rpc.h"

namespace millrace::cli {

class NullController {
public:
    // `segment_store` is the address that the controller reports for every segment.
    static Task<Result<std::unique_ptr<NullController>>> start(rpc::Rpc& rpc, Endpoint listen, Endpoint segment_store);

    explicit NullController(std::unique_ptr<rpc::Server> server) : server_{std::move(server)} {}
    Endpoint local() const { return server_->local(); }
    Task<void> close(Deadline deadline) { return server_->close(deadline); }

private:
    const std::unique_ptr<rpc::Server> server_;
};

}  // namespace millrace::cli
