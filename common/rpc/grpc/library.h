// SPDX-License-Identifier: Apache-2.0
//
// Helpers shared by the gRPC server and channel. Any thread.
#pragma once

namespace millrace::rpc {

// Our server adds this trailer to RESOURCE_EXHAUSTED when it refused a call without effect. gRPC itself returns the
// same code without that guarantee.
inline constexpr const char* kRefusedKey = "millrace-refused";
// Our TLS server adds this trailer to an UNAVAILABLE of its own, which says nothing bad about the connection.
inline constexpr const char* kAnsweredKey = "millrace-answered";

// Sends gRPC's messages to our log instead of stderr. Only the first call in a process has an effect.
void redirect_library_log();

}  // namespace millrace::rpc
