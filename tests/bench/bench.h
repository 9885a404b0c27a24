// SPDX-License-Identifier: Apache-2.0
//
// Helpers for the benchmarks: raw socket calls, and what the kernel counts for a server.
#pragma once

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>
#include <utility>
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

inline int connect_loopback(std::uint16_t port) {
    const int fd = checked(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(port);
    checked(::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address));
    const int one = 1;
    checked(::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one));
    return fd;
}

// REQUIRES: not empty.
inline double median(std::vector<double> values) {
    std::sort(values.begin(), values.end());
    const std::size_t middle = values.size() / 2;
    return values.size() % 2 == 1 ? values[middle] : (values[middle - 1] + values[middle]) / 2;
}

enum class Threads { kAll, kMain };

// The user and system time of a process so far, in steps of the kernel's clock tick, usually 10 ms. A server's main
// thread runs its main event loop.
inline double cpu_seconds(pid_t pid, Threads threads = Threads::kAll) {
    const std::string id = std::to_string(pid);
    std::ifstream file{"/proc/" + id + (threads == Threads::kMain ? "/task/" + id : "") + "/stat"};
    std::string text;
    checked(std::getline(file, text) ? 0 : -1);
    // The second field is the command's name, which may contain any character. The times are fields 14 and 15.
    std::istringstream fields{text.substr(text.rfind(')') + 1)};
    for (int field = 3; field < 14; ++field) fields >> text;
    double user = 0, system = 0;
    fields >> user >> system;
    return (user + system) / static_cast<double>(::sysconf(_SC_CLK_TCK));
}

// The bytes that a process has written to disk.
inline std::uint64_t written_bytes(pid_t pid) {
    std::ifstream file{"/proc/" + std::to_string(pid) + "/io"};
    for (std::string name, value; file >> name >> value;) {
        if (name == "write_bytes:") return std::stoull(value);
    }
    std::fprintf(stderr, "/proc/%d/io has no write_bytes\n", pid);
    std::exit(1);
}

}  // namespace millrace::bench
