// SPDX-License-Identifier: Apache-2.0
//
// Runs another program, without a shell. It has a process group of its own, so a terminal's Ctrl-C does not reach it.
// The kernel kills that group if this process ends before the program, even by SIGKILL.
// Thread rule: the thread that has started it. The kernel kills the program when that thread ends.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/os/files.h"

namespace millrace {

// Searches PATH unless the name has a slash. Errors: kNotFound.
Result<std::string> find_program(const std::string& name);

// As the first process of a container, this forks, and only the new process returns. The first one collects orphans,
// passes signals on, and ends with the other's status. REQUIRES: the process has no further thread. Errors: kIo.
Result<void> leave_duties_of_init();

class Child {
public:
    // A variable without a value is removed from the environment.
    using Variables = std::map<std::string, std::optional<std::string>>;

    Child() = default;
    Child(const Child&) = delete;
    Child& operator=(const Child&) = delete;
    // Kills the program's process group, unless wait() has seen its end.
    ~Child();

    // Call it once. `arguments` begin with the program's name. A script without `#!` runs in sh. Errors: kIo.
    Result<void> start(const std::string& path, std::vector<std::string> arguments, const Variables& variables,
                       std::string_view input);
    // Like start(), but the program shares this process's input, and the result reads its output. The program has no
    // terminal, because the kernel would suspend a background process that asks for a password there.
    Result<Descriptor> start_for_output(const std::string& path, std::vector<std::string> arguments);
    // Sends SIGTERM to the program's process group, and waits this long for the program. The destructor does the rest.
    void terminate(std::chrono::milliseconds at_most);
    // Returns the exit status, or 128 plus the number of a signal. Returns nothing while the program runs.
    // This kills the rest of the program's process group, unless a program of start_for_output() has succeeded.
    std::optional<int> wait(std::chrono::milliseconds at_most);
    // Whether wait() has seen the program stop since the last call, and why.
    enum class Stop : std::uint8_t { kNone, kBySignal, kForTerminal };
    Stop take_stop() { return std::exchange(stop_, Stop::kNone); }
    // Ctrl-Z and SIGSTOP suspend this process, but not the program. The kernel then resumes this process at `when`, a
    // time of now_ns(), so that it can kill the program. Each call replaces the previous one, and may precede start().
    void resume_parent_at(std::chrono::nanoseconds when);

private:
    // `descriptor` becomes the program's `standard` stream.
    Result<void> launch(const std::string& path, std::vector<std::string> arguments, const Variables& variables,
                        const Descriptor& descriptor, int standard);

    int id_ = -1;
    bool may_leave_processes_ = false;
    Stop stop_ = Stop::kNone;
    Descriptor ended_;
    std::array<Descriptor, 2> tether_;  // a pipe that kills the process group when it closes
    std::optional<timer_t> alarm_;
};

}  // namespace millrace
