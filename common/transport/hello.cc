// SPDX-License-Identifier: Apache-2.0
#include "common/transport/hello.h"

#include <string>
#include <utility>

namespace millrace::transport {

Result<void> check_compatible(const wire::Hello& peer) {
    if (peer.low_version <= kOurHello.high_version && peer.high_version >= kOurHello.low_version) return ok();
    return Error{ErrorCode::kUnsupported, "the peer speaks wire versions " + std::to_string(peer.low_version) + " to " +
                                              std::to_string(peer.high_version) + ", we " +
                                              std::to_string(kOurHello.low_version) + " to " +
                                              std::to_string(kOurHello.high_version)};
}

Result<void> answer_hello(Connection& connection, const wire::Hello& peer) {
    ByteBuffer bytes;
    wire::encode(kOurHello, bytes);
    connection.send(std::move(bytes));
    return check_compatible(peer);
}

}  // namespace millrace::transport
