// SPDX-License-Identifier: Apache-2.0
//
// The routes of a channel that speaks TLS. Each route is one connection that we open and gRPC only uses, so we
// reconnect too. Thread rule and lifetime: as RouteFinder.
#pragma once

#include <memory>

#include "common/rpc/grpc/route.h"
#include "common/tls/options.h"

namespace millrace::rpc {

std::unique_ptr<RouteFinder> make_tls_routes(Runtime runtime, Endpoint server, ChannelOptions options,
                                             tls::Options tls);

// Asks a server that did not understand plain gRPC whether it answers with a TLS record. Takes at most two seconds.
Task<bool> speaks_tls(Runtime runtime, Endpoint server, Deadline deadline);

}  // namespace millrace::rpc
