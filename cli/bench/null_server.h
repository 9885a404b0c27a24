// SPDX-License-Identifier: Apache-2.0
//
// A baseline for data-port benchmarks. It decodes and assembles appends like a segment store, over the same transport,
// but acknowledges them immediately and keeps only each segment's length. Every segment starts out existing and empty,
// and every writer is new.
// Thread rule: the shard's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <unordered_map>

#include "common/base/result.h"
#include "common/runtime/gate.h"
#include "common/runtime/network.h"
#include "common/runtime/runtime.h"
#include "common/transport/connection.h"

namespace millrace::cli {

class NullServer {
public:
    explicit NullServer(Runtime runtime);
    ~NullServer();

    Task<Result<void>> start(Endpoint listen);
    Task<void> close();

    // REQUIRES: started.
    Endpoint local() const { return listener_->local(); }

private:
    class Session;

    Task<void> accept_loop();

    const Runtime runtime_;
    transport::ConnectionResources connections_;
    std::unordered_map<std::string, std::int64_t> lengths_;  // by segment; pointers to the values stay valid
    std::unique_ptr<Listener> listener_;
    std::list<std::unique_ptr<Session>> sessions_;
    Gate gate_;
};

}  // namespace millrace::cli
