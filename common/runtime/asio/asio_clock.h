// SPDX-License-Identifier: Apache-2.0
//
// The kernel's clocks, plus a heap that multiplexes a shard's timers onto one Asio timer. Most timers are deadlines
// that get cancelled; each costs a hash map entry and no system call.
#pragma once

#include <memory>

#include "common/runtime/clock.h"

namespace boost::asio {
class io_context;
}

namespace millrace {

class AsioClock : public Clock {
public:
    static std::unique_ptr<AsioClock> make(boost::asio::io_context& io);

    // Releases the io_context so that it can be destroyed. Destroys pending timers without firing them.
    virtual void detach() = 0;
};

}  // namespace millrace
