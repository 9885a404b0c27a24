// SPDX-License-Identifier: Apache-2.0
//
// Catches stop signals, notifies systemd, and ends the process. Any thread.
#pragma once

#include <string_view>

namespace millrace {

// From now on the first SIGINT or SIGTERM only makes stop_requested() true; a second one ends the
// process as usual.
void catch_stop_signals();
bool stop_requested();

// Makes a broken pipe fail write() instead of killing the process.
void ignore_broken_pipes();
// Sends READY=1 or STOPPING=1 to systemd if it expects notifications; see sd_notify(3). Ignores failures.
void notify_service_manager(std::string_view state);
// Ends the process without running destructors or handlers.
[[noreturn]] void exit_at_once(int code);

}  // namespace millrace
