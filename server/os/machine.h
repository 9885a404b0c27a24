// SPDX-License-Identifier: Apache-2.0
//
// The executable's direct use of the operating system: descriptors, clocks, signals and limits. Lower layers reach
// these only through the runtime's interfaces. Any thread unless a function says otherwise.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/telemetry/process_metrics.h"

namespace millrace {

inline constexpr int kStandardInput = 0;
inline constexpr int kStandardOutput = 1;
inline constexpr int kStandardError = 2;

// Reserves the descriptors of closed standard streams (`>&-`). Otherwise the next opened file would take one, and be
// read or written by mistake. Using such a stream still fails with kFailedPrecondition, except that stderr discards its
// output. Runs from .preinit_array, because libraries open files before main().
void keep_standard_streams(int, char**, char**);
// Whether stdout was closed when the process started.
bool standard_output_closed();

// Monotonic nanoseconds.
std::int64_t now_ns();
// Wall-clock milliseconds since 1970.
std::int64_t unix_now_ms();
// Returns at once when `when` has passed.
void sleep_until_ns(std::int64_t when);

// Turns an errno value into an Error with the matching code and a text like "<what>: No such file or directory".
Error system_error(const std::string& what, int number);

// Owns a descriptor.
class Descriptor {
public:
    Descriptor() = default;
    explicit Descriptor(int number, bool owned = true) : number_{number}, owned_{owned} {}
    Descriptor(Descriptor&& other) noexcept;
    Descriptor& operator=(Descriptor&& other) noexcept;
    ~Descriptor();

    int number() const { return number_; }

private:
    int number_ = -1;
    bool owned_ = false;
};

// kNotFound, kPermissionDenied, kIo; names the path.
Result<Descriptor> open_for_reading(const std::string& path);

// Reads up to `size` bytes; returns 0 at the end. Polls, so it returns kCancelled soon after stop_requested().
Result<std::size_t> read_some(int descriptor, char* into, std::size_t size);
// Writes all bytes. Errors: kClosed (broken pipe), kFailedPrecondition (the stream was closed at startup), kNoSpace,
// kIo, kCancelled (see Output).
Result<void> write_all(int descriptor, std::string_view bytes);

// An id that distinguishes the directory from all others, even its copies, until the machine reboots.
std::uint64_t place_of(const std::string& directory, const std::string& boot_id);

// Reads a whole file of up to 1 MiB.
Result<std::string> read_small_file(const std::string& path);
// Returns (name, value) pairs.
std::vector<std::pair<std::string, std::string>> environment_variables();

// Reads this process's statistics from `proc`. Blocks, so do not call it on a shard.
telemetry::ProcessSample sample_process(const std::string& proc = "/proc");

// From now on the first SIGINT or SIGTERM only makes stop_requested() true; a second one ends the
// process as usual.
void catch_stop_signals();
bool stop_requested();

// Makes a broken pipe fail write() instead of killing the process.
void ignore_broken_pipes();
// Raises the limit on open descriptors to the hard limit.
void raise_descriptor_limit();
// Sends READY=1 or STOPPING=1 to systemd if it expects notifications; see sd_notify(3). Ignores failures.
void notify_service_manager(std::string_view state);
// Ends the process without running destructors or handlers.
[[noreturn]] void exit_at_once(int code);

}  // namespace millrace
