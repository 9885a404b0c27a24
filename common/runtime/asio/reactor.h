// SPDX-License-Identifier: Apache-2.0
//
// Spares an event loop the system calls of Asio's reactor that find nothing. Asio has no public interface for that, so
// reactor.cc, and no other file, uses its namespace `detail`.
#pragma once

namespace boost::asio {
class io_context;
}

namespace millrace {

// Asio polls whenever the handlers that were ready have run, although they have mostly posted further ones. After this
// call, the loop first finishes those, unless its last poll is too long ago. Returns `io`.
// REQUIRES: `io` has had no socket or timer yet.
boost::asio::io_context& poll_sparingly(boost::asio::io_context& io);

}  // namespace millrace
