// SPDX-License-Identifier: Apache-2.0
//
// Turns gRPC's connection errors into readable messages. gRPC gives the reason only as undocumented text, so
// unrecognised text passes through unchanged. Pure.
#pragma once

#include <string>
#include <string_view>

namespace millrace::rpc {

// "nothing listens at 127.0.0.1:9090 (connection refused)"
std::string connect_failure(const std::string& address, std::string_view library_text);

// Whether the text says that the server answered in another protocol.
bool is_not_grpc(std::string_view library_text);

}  // namespace millrace::rpc
