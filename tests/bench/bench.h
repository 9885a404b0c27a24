// SPDX-License-Identifier: Apache-2.0
//
// Helpers for the benchmarks: times, and what the kernel counts for a server.
#pragma once

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

namespace millrace::bench {

using SteadyClock = std::chrono::steady_clock;

inline double seconds_between(SteadyClock::time_point from, SteadyClock::time_point to) {
    return std::chrono::duration<double>(to - from).count();
}

// Returns the result of a system call, or ends the program if the call failed.
template <class T>
T checked(T result) {
    if (result < 0) {
        std::perror(program_invocation_short_name);
        std::exit(1);
    }
    return result;
}

// REQUIRES: not empty.
inline double median(std::vector<double> values) {
    std::sort(values.begin(), values.end());
    const std::size_t middle = values.size() / 2;
    return values.size() % 2 == 1 ? values[middle] : (values[middle - 1] + values[middle]) / 2;
}

// The user and system time of a process so far, in steps of the kernel's clock tick, usually 10 ms.
inline double cpu_seconds(pid_t pid) {
    std::ifstream file{"/proc/" + std::to_string(pid) + "/stat"};
    std::string text;
    checked(std::getline(file, text) ? 0 : -1);
    // The second field is the command's name, which may contain any character. The times are fields 14 and 15.
    std::istringstream fields{text.substr(text.rfind(')') + 1)};
    for (int field = 3; field < 14; ++field) fields >> text;
    double user = 0, system = 0;
    fields >> user >> system;
    return (user + system) / static_cast<double>(::sysconf(_SC_CLK_TCK));
}

}  // namespace millrace::bench
