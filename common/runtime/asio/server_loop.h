// SPDX-License-Identifier: Apache-2.0
//
// Makes an event loop of a server cheaper for small requests: it polls sparingly, and starts its own commits. Both rest
// on Asio's private reactor (reactor.h). Clients do without, because a program may build them with its own Boost.
#pragma once

#include <memory>

namespace boost::asio {
class io_context;
}

namespace millrace {

class LoopWrites;

// For AsioRuntimeOptions::tune_loop. REQUIRES: `io` has had no socket or timer yet.
std::unique_ptr<LoopWrites> tune_server_loop(boost::asio::io_context& io);

}  // namespace millrace
