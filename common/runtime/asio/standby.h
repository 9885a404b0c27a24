// SPDX-License-Identifier: Apache-2.0
//
// Lets an event loop make a system call that is short as a rule, but hangs while its disk does. If the call takes too
// long, a standby thread runs the loop until the call returns. Go's scheduler treats system calls in the same way.
// Thread rule: the loop. Lifetime: destroy it after the loop's thread has left the loop, and before the io_context.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <thread>

#include "common/base/mutex.h"

namespace boost::asio {
class io_context;
}

namespace millrace {

class Standby {
public:
    // The standby takes over once a call has lasted between one and two of these. It wakes this often while calls come.
    static constexpr std::chrono::milliseconds kTick{10};

    explicit Standby(boost::asio::io_context& io) : io_{io} {}
    ~Standby();

    // Makes the call, unless an earlier one still hangs or the system refuses a further thread.
    // REQUIRES: the caller is a handler of the io_context that has done nothing else, and `call` touches no state of
    // the loop. Other handlers may run meanwhile.
    void cover(const std::function<void()>& call);

private:
    void watch();
    bool is_hanging(std::uint64_t call);

    boost::asio::io_context& io_;
    Mutex mutex_;
    ConditionVariable changed_;
    std::uint64_t calls_ MR_GUARDED_BY(mutex_) = 0;
    bool in_call_ MR_GUARDED_BY(mutex_) = false;
    bool runs_loop_ MR_GUARDED_BY(mutex_) = false;
    bool closed_ MR_GUARDED_BY(mutex_) = false;
    std::thread thread_;
};

}  // namespace millrace
