// SPDX-License-Identifier: Apache-2.0
//
// Starts a server as a child process, observes it from outside, and ends it. The server dies with its parent.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

namespace millrace::bench {

class ServerProcess {
public:
    // Appends the server's stderr to the file `log`.
    ServerProcess(std::vector<std::string> arguments, std::string log);
    ServerProcess(const ServerProcess&) = delete;
    ServerProcess& operator=(const ServerProcess&) = delete;
    ~ServerProcess();

    // Returns the next line of the server's stdout. Ends the program if the server exits first.
    std::string read_line();
    // Reads stdout until the server exits. The exit code must be 0.
    std::string read_to_end();

    void terminate();  // also waits for the server to exit
    void kill();

    // The user and system time of all the server's threads so far. The resolution is the kernel's clock tick, usually
    // 10 ms.
    double cpu_seconds() const;
    // The same for the first thread, which runs the main event loop.
    double main_thread_cpu_seconds() const;
    std::uint64_t resident_bytes() const;
    // The bytes that the process has written to disk, as counted by the kernel.
    std::uint64_t written_bytes() const;

private:
    void end(int signal);

    const std::string name_;
    const std::string log_;
    pid_t pid_ = -1;
    int out_ = -1;
};

// Parses the port from " segmentstore=HOST:PORT" in the server's ready line.
std::uint16_t segment_store_port(const std::string& ready_line);
// Reserves a loopback port for a server until this process ends.
std::uint16_t free_port();

}  // namespace millrace::bench
