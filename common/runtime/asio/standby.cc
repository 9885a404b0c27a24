// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/standby.h"

#include <pthread.h>

#include <system_error>

#include <boost/asio/io_context.hpp>

namespace millrace {

Standby::~Standby() {
    {
        const MutexLock lock{mutex_};
        closed_ = true;
    }
    changed_.notify_all();
    if (thread_.joinable()) thread_.join();
}

void Standby::cover(const std::function<void()>& call) {
    {
        const MutexLock lock{mutex_};
        if (runs_loop_) return;
        try {
            if (!thread_.joinable()) thread_ = std::thread{[this] { watch(); }};
        } catch (const std::system_error&) {
            return;
        }
        ++calls_;
        in_call_ = true;
    }
    changed_.notify_all();
    call();
    const MutexLock lock{mutex_};
    in_call_ = false;
    while (runs_loop_) changed_.wait(mutex_);
}

void Standby::watch() {
    ::pthread_setname_np(::pthread_self(), "mr-standby");
    for (std::uint64_t seen = 0;;) {
        {
            const MutexLock lock{mutex_};
            while (calls_ == seen && !closed_) changed_.wait(mutex_);
            if (closed_) return;
            seen = calls_;
        }
        std::this_thread::sleep_for(kTick);
        // The loop's own thread cannot post the news of its return, because Asio keeps a handler's posts until it ends.
        while (is_hanging(seen)) io_.run_one_for(std::chrono::milliseconds{1});
    }
}

// Takes the loop over if so, and otherwise hands it back.
bool Standby::is_hanging(std::uint64_t call) {
    const MutexLock lock{mutex_};
    runs_loop_ = in_call_ && calls_ == call && !io_.stopped();
    if (!runs_loop_) changed_.notify_all();
    return runs_loop_;
}

}  // namespace millrace
