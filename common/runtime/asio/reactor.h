// SPDX-License-Identifier: Apache-2.0
//
// Spares an event loop the system calls of Asio's reactor that find nothing. Asio has no public interface for that, so
// reactor.cc, and no other file, uses its namespace `detail`.
#pragma once

#include "common/base/unique_function.h"

namespace boost::asio {
class io_context;
}

namespace millrace {

// Asio polls whenever the handlers that were ready have run, although they have mostly posted further ones. After this
// call, the loop first finishes those, unless its last poll is too long ago. Returns `io`.
// REQUIRES: `io` has had no socket or timer yet.
boost::asio::io_context& poll_sparingly(boost::asio::io_context& io);

// Calls `signalled` on the loop after each write to this eventfd, which nobody needs to read. It must not run other
// handlers. Returns false if the kernel watches no more descriptors.
bool on_each_edge(boost::asio::io_context& io, int eventfd, UniqueFunction<void()> signalled);

}  // namespace millrace
