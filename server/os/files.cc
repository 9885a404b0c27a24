// SPDX-License-Identifier: Apache-2.0
#include "server/os/files.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <functional>
#include <utility>

#include "common/base/text_file.h"
#include "server/os/signals.h"

namespace millrace {
namespace {

// The longest delay before read_some() notices a stop signal that another thread received.
constexpr int kStopPollMs = 200;

// `access`: O_RDONLY or O_WRONLY.
bool opened_for(int descriptor, int access) {
    const int flags = ::fcntl(descriptor, F_GETFL);
    return flags >= 0 && ((flags & O_ACCMODE) == access || (flags & O_ACCMODE) == O_RDWR);
}

}  // namespace

Error system_error(const std::string& what, int number) {
    ErrorCode code = ErrorCode::kIo;
    if (number == ENOENT || number == ENOTDIR) code = ErrorCode::kNotFound;
    if (number == EACCES || number == EPERM || number == EROFS) code = ErrorCode::kPermissionDenied;
    if (number == ENOSPC || number == EDQUOT) code = ErrorCode::kNoSpace;
    if (number == EPIPE) code = ErrorCode::kClosed;
    if (number == EBADF) return Error{ErrorCode::kFailedPrecondition, what + ": it is closed"};
    return Error{code, what + ": " + std::strerror(number)};
}

// Uses raw system calls, because sanitizers intercept libc's functions and are not initialized yet.
__attribute__((disable_sanitizer_instrumentation)) void keep_standard_streams(int, char**, char**) {
    // Open stdin for writing and stdout for reading, so that using them still fails. Each open returns the lowest free
    // descriptor, which is the closed one.
    static constexpr int kFlags[] = {O_WRONLY, O_RDONLY, O_WRONLY};
    for (int descriptor = 0; descriptor < 3; ++descriptor) {
        if (::syscall(SYS_fcntl, descriptor, F_GETFD) < 0)
            ::syscall(SYS_openat, AT_FDCWD, "/dev/null", kFlags[descriptor]);
    }
}

bool standard_output_closed() { return !opened_for(kStandardOutput, O_WRONLY); }

Descriptor::Descriptor(Descriptor&& other) noexcept
    : number_{std::exchange(other.number_, -1)}, owned_{std::exchange(other.owned_, false)} {}

Descriptor& Descriptor::operator=(Descriptor&& other) noexcept {
    std::swap(number_, other.number_);
    std::swap(owned_, other.owned_);
    return *this;
}

Descriptor::~Descriptor() {
    if (owned_ && number_ >= 0) ::close(number_);
}

Result<Descriptor> open_for_reading(const std::string& path) {
    const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0) return system_error("cannot open '" + path + "'", errno);
    Descriptor descriptor{fd};
    struct stat about{};
    if (::fstat(fd, &about) == 0 && S_ISDIR(about.st_mode)) {
        return Error{ErrorCode::kInvalidArgument, "'" + path + "' is a directory, not a file"};
    }
    return descriptor;
}

bool is_pipe(const std::string& path) {
    struct stat about{};
    const int failed = path == "-" ? ::fstat(kStandardInput, &about) : ::stat(path.c_str(), &about);
    return failed == 0 && (S_ISFIFO(about.st_mode) || S_ISSOCK(about.st_mode));
}

Result<std::size_t> read_some(int descriptor, char* into, std::size_t size) {
    while (true) {
        if (stop_requested()) return Error{ErrorCode::kCancelled, "interrupted"};
        pollfd waiting{.fd = descriptor, .events = POLLIN, .revents = 0};
        const int ready = ::poll(&waiting, 1, kStopPollMs);
        // An input that was closed at startup never becomes ready.
        if (ready == 0 && !opened_for(descriptor, O_RDONLY)) return system_error("cannot read the input", EBADF);
        if (ready == 0 || (ready < 0 && errno == EINTR)) continue;
        const ssize_t got = ::read(descriptor, into, size);
        if (got >= 0) return static_cast<std::size_t>(got);
        if (errno == EINTR || errno == EAGAIN) continue;
        return system_error("cannot read the input", errno);
    }
}

std::uint64_t place_of(const std::string& directory, const std::string& boot_id) {
    struct stat about{};
    (void)::stat(directory.c_str(), &about);
    return std::hash<std::string>{}(boot_id + " " + std::to_string(about.st_dev) + " " + std::to_string(about.st_ino));
}

std::uint64_t birth_of(const std::string& path) {
    struct statx about{};
    if (::statx(AT_FDCWD, path.c_str(), 0, STATX_BTIME, &about) != 0 || (about.stx_mask & STATX_BTIME) == 0) return 0;
    return static_cast<std::uint64_t>(about.stx_btime.tv_sec) * 1'000'000'000 + about.stx_btime.tv_nsec;
}

std::string absolute_path(const std::string& path) {
    std::error_code ignored;
    return std::filesystem::absolute(path, ignored).string();
}

Result<std::string> read_small_file(const std::string& path) { return read_whole_file(path, kTextFileBytesMax); }

}  // namespace millrace
