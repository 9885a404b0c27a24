// SPDX-License-Identifier: Apache-2.0
#include "server/os/output.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "common/runtime/backoff.h"
#include "server/os/clocks.h"
#include "server/os/files.h"
#include "server/os/signals.h"

namespace millrace {
namespace {

// The longest delay in noticing a stop signal that another thread received.
constexpr int kOutputPollMs = 200;
constexpr std::int64_t kAfterStopNs = 1'000'000'000;

}  // namespace

Output::Output(int descriptor, std::string name) : name_{std::move(name)}, descriptor_{descriptor} {
    struct stat about{};
    if (::fstat(descriptor, &about) != 0) return;  // the first write will report the error
    if (S_ISSOCK(about.st_mode)) kind_ = Kind::kSocket;
    if (!S_ISFIFO(about.st_mode) && ::isatty(descriptor) != 1) return;
    kind_ = Kind::kWaits;
    // A blocked write() could not be cancelled. Setting O_NONBLOCK would affect every process that shares the
    // descriptor, so reopen the pipe or terminal privately.
    const std::string path = "/proc/self/fd/" + std::to_string(descriptor);
    const int fd = ::open(path.c_str(), O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0) return;
    own_ = Descriptor{fd};
    descriptor_ = fd;
    kind_ = Kind::kPlain;
}

std::ptrdiff_t Output::take(std::string_view bytes) const {
    ssize_t wrote = 0;
    if (kind_ == Kind::kSocket) {
        wrote = ::send(descriptor_, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    } else if (kind_ == Kind::kPlain) {
        wrote = ::write(descriptor_, bytes.data(), bytes.size());
    } else {
        // A writable pipe accepts PIPE_BUF bytes without blocking.
        pollfd ready{.fd = descriptor_, .events = POLLOUT, .revents = 0};
        if (::poll(&ready, 1, 0) == 0) return -EAGAIN;
        wrote = ::write(descriptor_, bytes.data(), std::min<std::size_t>(bytes.size(), PIPE_BUF));
    }
    return wrote < 0 ? -errno : wrote;
}

Output::Written Output::write(std::string_view bytes) {
    Written written;
    std::optional<std::int64_t> give_up_ns;
    while (written.bytes < bytes.size()) {
        const std::ptrdiff_t took = take(bytes.substr(written.bytes));
        if (took >= 0) {
            written.bytes += static_cast<std::size_t>(took);
            if (written.bytes == bytes.size()) break;
        } else if (took != -EAGAIN && took != -EINTR) {
            written.result = system_error("cannot write " + name_, static_cast<int>(-took));
            break;
        }
        if (stop_requested()) {
            if (!give_up_ns) give_up_ns = now_ns() + kAfterStopNs;
            if (now_ns() >= *give_up_ns) {
                written.result = Error{ErrorCode::kCancelled, "interrupted while " + name_ + " took nothing"};
                break;
            }
        }
        if (took == -EAGAIN) {
            pollfd waiting{.fd = descriptor_, .events = POLLOUT, .revents = 0};
            ::poll(&waiting, 1, kOutputPollMs);
        }
    }
    return written;
}

bool Output::closed() const {
    pollfd peer{.fd = descriptor_, .events = 0, .revents = 0};
    return ::poll(&peer, 1, 0) > 0 && (peer.revents & (POLLERR | POLLHUP)) != 0;
}

Result<void> Output::drain() const {
    struct stat about{};
    if (::fstat(descriptor_, &about) != 0 || !S_ISFIFO(about.st_mode)) return ok();
    std::int64_t give_up_ns = now_ns() + kAfterStopNs;
    // Poll, because the kernel does not signal when a pipe becomes empty.
    for (Backoff pauses{std::chrono::microseconds{100}, std::chrono::milliseconds{20}};;) {
        const bool abandoned = closed();
        int unread = 0;
        if (::ioctl(descriptor_, FIONREAD, &unread) != 0 || unread == 0) return ok();
        if (abandoned) return system_error("cannot write " + name_, EPIPE);
        if (!stop_requested()) give_up_ns = now_ns() + kAfterStopNs;
        if (now_ns() >= give_up_ns)
            return Error{ErrorCode::kCancelled, "interrupted while " + name_ + " held unread events"};
        sleep_until_ns(now_ns() + pauses.next().count());
    }
}

Result<void> Output::sync() {
    if (::fdatasync(descriptor_) == 0 || errno == EINVAL || errno == EROFS || errno == ENOTSUP) return ok();
    return system_error("cannot write " + name_, errno);
}

Result<void> write_all(int descriptor, std::string_view bytes) { return Output{descriptor}.write(bytes).result; }

}  // namespace millrace
