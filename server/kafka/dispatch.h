// SPDX-License-Identifier: Apache-2.0
//
// The table of the calls that the port serves and advertises. Any thread.
#pragma once

#include <cstdint>

#include "server/kafka/exchange.h"

namespace millrace::kafka::port {

enum class Manner : std::uint8_t {
    kAlone,        // it needs a login, and runs while no other request of the connection does
    kBeforeLogin,  // like kAlone, but anybody may send it
    kPipelined,    // it needs a login, and begins once the one before it has called let_next_begin()
};

struct Service {
    Call call;
    Manner manner;
    // Decodes the body, runs the handler and encodes its reply. An error ends the connection.
    Task<Result<Frame>> (*run)(Exchange& exchange, Bytes body);
};

// Null if the port does not serve this version of the call. It serves every version of ApiVersions, so that a newer
// client learns which ones to use.
const Service* find_service(const RequestHeader& header);

}  // namespace millrace::kafka::port
