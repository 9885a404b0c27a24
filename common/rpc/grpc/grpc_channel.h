// SPDX-License-Identifier: Apache-2.0
//
// A generic gRPC client. Thread rule: as Channel, on the runtime's executor.
#pragma once

#include <memory>

#include "common/rpc/grpc/grpc_rpc.h"
#include "common/rpc/grpc/poller.h"
#include "common/rpc/rpc.h"
#include "common/runtime/runtime.h"

namespace millrace::rpc {

// `poller` polls a client completion queue. Channels share it.
std::unique_ptr<Channel> make_grpc_channel(Runtime runtime, std::shared_ptr<Poller> poller, Endpoint target,
                                           const GrpcOptions& options);

}  // namespace millrace::rpc
