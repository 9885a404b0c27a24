// SPDX-License-Identifier: Apache-2.0
//
// TCP through Asio's epoll reactor.
#pragma once

#include <memory>

#include "common/runtime/clock.h"
#include "common/runtime/network.h"

namespace boost::asio {
class io_context;
}

namespace millrace {

class BlockingPool;

// `resolver` runs the host name lookups. All arguments must outlive the network.
std::unique_ptr<Network> make_asio_network(boost::asio::io_context& io, Clock& clock, BlockingPool& resolver);

// Makes a stream of such a network belong to `loop`, the executor of another AsioRuntime. Returns false if it cannot;
// the stream may then be closed. REQUIRES: no call is outstanding.
bool move_socket(ByteStream& stream, const Executor& loop);

}  // namespace millrace
