// SPDX-License-Identifier: Apache-2.0
//
// An event loop on a thread of its own, which leaves the program's signals alone and gives it its log.
// Thread rule: any thread except that one.
#pragma once

#include <string>

#include "client/bridge/blocking_call.h"
#include "common/runtime/asio/asio_runtime.h"
#include "millrace/client.h"

namespace millrace::client {

class LibraryThread {
public:
    // Without `log`, the thread writes to stderr.
    LibraryThread(std::string name, decltype(ClientOptions::log) log);

    const Home& home() const { return home_; }
    Runtime runtime() { return runtime_.bundle(); }
    // Abandons running work. The destructor does that too.
    void stop();

private:
    ForkWatch fork_watch_;
    AsioRuntime runtime_{AsioRuntimeOptions{.disk_threads = 1, .blocking_threads = 1, .seed = std::nullopt}};
    Home home_{runtime_.executor(), std::thread::id{}};
};

}  // namespace millrace::client
