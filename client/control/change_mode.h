// SPDX-License-Identifier: Apache-2.0
//
// Decides what the changing calls of a client do. The clients of one command share it, and server::Review sets it.
// Thread rule: any thread.
#pragma once

#include <atomic>
#include <cstdint>

namespace millrace::client {

struct ChangeMode {
    // A change goes to the server as a dry run, or fails if it has none.
    std::atomic<bool> is_dry_run = false;
    // The next change at the controller uses this ticket, and fails if that is outdated. Creations leave it for the
    // next.
    std::atomic<std::uint64_t> ticket = 0;
};

}  // namespace millrace::client
