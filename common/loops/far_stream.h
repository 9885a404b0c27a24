// SPDX-License-Identifier: Apache-2.0
//
// A stream that the main loop uses while another loop, the far loop, does its work. Private to this room.
//
// The far loop reads into the caller's memory and writes from it, so the crossing copies nothing and reads nothing
// ahead. Only try_write() copies, which spares small replies the wait for an answer.
#pragma once

#include <memory>
#include <string>

#include "common/loops/courier.h"
#include "common/runtime/network.h"

namespace millrace::loops {

// The two directions between the main loop and one far loop.
struct Route {
    Route(const Executor& main, const Executor& far_loop) : far{far_loop}, out{main, far}, back{far, main} {}

    const Executor far;
    Courier out;   // only the main loop uses it
    Courier back;  // only the far loop uses it
};

// A stream that stands in for another one.
class Proxy : public ByteStream {
public:
    virtual const ByteStream& inner() const = 0;
};

// `stream` already belongs to the far loop, and `peer` is its peer(). After the proxy's destruction the far loop
// destroys `stream`, and then `gone` runs on the main loop. `route` must live until then.
std::unique_ptr<Proxy> make_far_stream(Route& route, std::unique_ptr<ByteStream> stream, std::string peer,
                                       UniqueFunction<void()> gone);

}  // namespace millrace::loops
