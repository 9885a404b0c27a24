// SPDX-License-Identifier: Apache-2.0
#include "client/bridge/contact_log.h"

#include <set>

#include "common/telemetry/thread_log.h"

namespace millrace::client {

namespace {

// Each client has a thread of its own.
thread_local std::set<std::string> lost_servers;

}  // namespace

void log_lost(const std::string& server, const Error& reason) {
    if (log_line::thread_observer() && !reason.is(ErrorCode::kClosed) && lost_servers.insert(server).second)
        MR_LOG_WARN("a server is out of reach", {"server", server}, {"reason", reason.detail()});
}

void log_reached(const std::string& server) {
    if (lost_servers.erase(server) > 0) MR_LOG_INFO("a server answers again", {"server", server});
}

}  // namespace millrace::client
