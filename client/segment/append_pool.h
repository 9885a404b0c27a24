// SPDX-License-Identifier: Apache-2.0
//
// The append connections that all writers of a client share. Reads use other connections (SegmentPool), because a store
// that throttles appends stops reading from their connection.
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <memory>
#include <vector>

#include "common/model/ids.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/transport/connection_options.h"

namespace millrace::client {

class AppendConnection;

class AppendPool {
public:
    // The limit on writer ids over one connection's lifetime. A store closes a connection that uses more than 4,096.
    static constexpr std::size_t kWritersMax = 4000;

    AppendPool(Runtime runtime, transport::ConnectionResources& resources) : runtime_{runtime}, resources_{resources} {}

    // Returns a connection that accepts the writer; it may still be connecting. The pointer is valid until the caller
    // suspends, and while the caller's flow is attached. Errors: kClosed.
    Result<AppendConnection*> connection_for(const Endpoint& store, const WriterId& writer, Deadline connect_by);

    // For tests: a lower limit for new connections.
    void set_writers_max(std::size_t writers) { writers_max_ = writers; }

    Task<void> close();

private:
    AppendConnection* open(const Endpoint& store, Deadline connect_by);

    Runtime runtime_;
    transport::ConnectionResources& resources_;
    std::size_t writers_max_ = kWritersMax;
    std::vector<std::shared_ptr<AppendConnection>> connections_;  // oldest first
    Gate gate_;
};

}  // namespace millrace::client
