// SPDX-License-Identifier: Apache-2.0
//
// Descriptors and files, for code that runs outside the runtime or needs more than its Disk offers. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "common/base/result.h"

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

// Whether the path names a pipe or a socket; "-" means standard input.
bool is_pipe(const std::string& path);

// Reads up to `size` bytes; returns 0 at the end. Polls, so it returns kCancelled soon after stop_requested().
Result<std::size_t> read_some(int descriptor, char* into, std::size_t size);

// An id that distinguishes the directory from all others, even its copies, until the machine reboots.
std::uint64_t place_of(const std::string& directory, const std::string& boot_id);
// The file's creation time in nanoseconds, which no tool can copy. 0: the file system does not keep it.
std::uint64_t birth_of(const std::string& path);
// Puts the working directory before a relative path, and resolves no links. Empty on failure.
std::string absolute_path(const std::string& path);

// Reads a whole file of up to 1 MiB.
Result<std::string> read_small_file(const std::string& path);

}  // namespace millrace
