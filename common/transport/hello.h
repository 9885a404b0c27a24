// SPDX-License-Identifier: Apache-2.0
//
// The handshake of the data port. The client sends Hello, the server answers, and both check that they have a version
// in common (docs/protocol/wire.md, "Hello").
// Thread rule: the connection's executor.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/transport/connection.h"
#include "common/wire/messages.h"

namespace millrace::transport {

// Our clients and servers write wire version 16 and understand versions from 5 on.
inline constexpr wire::Hello kOurHello{.high_version = 16, .low_version = 5};

// kUnsupported names the versions of both sides.
Result<void> check_compatible(const wire::Hello& peer);

// The server's part: answers a Hello. After an error, call close_after_drain() so that the peer gets the answer.
Result<void> answer_hello(Connection& connection, const wire::Hello& peer);

// A Hello that asks for compression, or grants it (docs/protocol/wire.md#compression). Returns a whole frame.
ByteBuffer encode_compressing_hello();
bool is_compressing_hello(ByteView payload);
// Like answer_hello(), for such a Hello. It then makes the connection compress.
Result<void> answer_compressing_hello(Connection& connection, ByteView payload);

// Between the nodes of a cluster, a Hello also has a name (docs/formats/peers.md): first that of the wanted node, and
// in the answer that of the node which answers. Other programs ignore it. Returns a whole frame.
ByteBuffer encode_named_hello(std::string_view name);
// Empty if the Hello has none.
std::string name_in_hello(ByteView payload);
// Like answer_hello(), for a Hello that has a name. kWrongHost: the peer wants another node.
Result<void> answer_named_hello(Connection& connection, ByteView payload, std::string_view own_name);

}  // namespace millrace::transport
