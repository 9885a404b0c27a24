// SPDX-License-Identifier: Apache-2.0
//
// Reads the parameters and the body of a request to the registry. Each parameter and field of Confluent's protocol
// either takes effect or is refused. Like Confluent's registry, this ignores names that the protocol lacks.
// Thread rule: any thread, while the call waits.
#pragma once

#include <optional>
#include <string>

#include "proto/records/schemas.pb.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

HttpResponse refusal_reply(std::uint32_t code, const std::string& message);

// read_request() has refused every word but true and false.
bool is_set(const Call& call, const std::string& parameter);

// Completes a request that has its action. Returns the refusal of a malformed or unsupported request.
std::optional<HttpResponse> read_request(const Call& call, records::SchemaRequest& request);

}  // namespace millrace::server::rest
