// SPDX-License-Identifier: Apache-2.0
#include "client/bridge/library_thread.h"

#include <csignal>
#include <utility>

#include "common/telemetry/thread_log.h"

namespace millrace::client {

// All other threads descend from this one, and inherit its mask. So the program's signals reach only its own threads.
LibraryThread::LibraryThread(std::string name, decltype(ClientOptions::log) log) {
    sigset_t blocked;
    sigset_t before;
    ::sigfillset(&blocked);
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS, SIGPROF})
        ::sigdelset(&blocked, fault);
    ::pthread_sigmask(SIG_BLOCK, &blocked, &before);
    runtime_.start_thread(std::move(name));
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    const auto prepare = [&log]() -> Task<Result<std::thread::id>> {
        if (log) {
            log_line::thread_observer() = [log = std::move(log)](log_line::Level level, std::string_view line) {
                log(static_cast<LogLevel>(level), line);
            };
        }
        co_return std::this_thread::get_id();
    };
    home_.thread = block_on<std::thread::id>(home_, prepare).value();
}

void LibraryThread::stop() {
    runtime_.stop();
    runtime_.join();
}

}  // namespace millrace::client
