// SPDX-License-Identifier: Apache-2.0
//
// Captures why ZooKeeper is unreachable. The C client reports this only through its log callback, which has no context
// argument. Each session therefore takes the next of kLogs distinct callbacks. This keeps the reasons of different
// sessions apart unless a process has more than kLogs sessions.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace millrace::metadata {

class LibraryLog {
public:
    static constexpr std::size_t kLogs = 16;
    using Callback = void (*)(const char* line);

    LibraryLog();

    // The callback records the reason and logs the line at debug level. Any thread; it may outlive this object.
    Callback callback() const;
    // The latest reason, or empty if nothing has failed yet. Any thread.
    std::string reason() const;

private:
    std::size_t number_;
};

// Extracts "Connection refused" from "...:ZOO_ERROR@...: Socket ... errno=111(Connection refused): ...". Pure.
std::string reason_in(std::string_view line);

}  // namespace millrace::metadata
