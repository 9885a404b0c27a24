// SPDX-License-Identifier: Apache-2.0
#include "server/os/machine.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <sstream>
#include <utility>

namespace millrace {
namespace {

constexpr std::int64_t kNanosPerSecond = 1'000'000'000;
// The longest delay before read_some() notices a stop signal that another thread received.
constexpr int kStopPollMs = 200;

std::atomic<bool> stop_flag{false};

void note_stop(int) { stop_flag.store(true, std::memory_order_relaxed); }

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

std::int64_t unix_now_ms() {
    timespec t{};
    ::clock_gettime(CLOCK_REALTIME, &t);
    return t.tv_sec * 1000 + t.tv_nsec / 1'000'000;
}

std::int64_t now_ns() {
    timespec t{};
    ::clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * kNanosPerSecond + t.tv_nsec;
}

void sleep_until_ns(std::int64_t when) {
    const timespec t{.tv_sec = when / kNanosPerSecond, .tv_nsec = when % kNanosPerSecond};
    while (::clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, nullptr) == EINTR) {
        if (stop_requested()) return;
    }
}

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

Result<std::string> read_small_file(const std::string& path) {
    constexpr std::size_t kSmallFileBytesMax = 1024 * 1024;
    MR_TRY(const Descriptor file, open_for_reading(path));
    std::string contents(kSmallFileBytesMax + 1, '\0');
    std::size_t have = 0;
    while (have < contents.size()) {
        const ssize_t got = ::read(file.number(), contents.data() + have, contents.size() - have);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) return system_error("cannot read '" + path + "'", errno);
        if (got == 0) break;
        have += static_cast<std::size_t>(got);
    }
    if (have > kSmallFileBytesMax) return Error{ErrorCode::kTooLarge, "'" + path + "' is larger than 1 MiB"};
    contents.resize(have);
    return contents;
}

std::vector<std::pair<std::string, std::string>> environment_variables() {
    std::vector<std::pair<std::string, std::string>> variables;
    for (char** entry = ::environ; entry != nullptr && *entry != nullptr; ++entry) {
        const std::string_view text{*entry};
        const std::size_t equals = text.find('=');
        if (equals == std::string_view::npos) continue;
        variables.emplace_back(text.substr(0, equals), text.substr(equals + 1));
    }
    return variables;
}

namespace {

// Reads a kernel file, whose size is not known in advance. Empty on failure.
std::string kernel_file(const std::string& path) {
    auto contents = read_small_file(path);
    return contents ? std::move(*contents) : std::string{};
}

std::optional<double> count_descriptors(const std::string& directory, std::optional<double> most) {
    DIR* opened = ::opendir(directory.c_str());
    // EMFILE means that all descriptors are in use.
    if (opened == nullptr) return errno == EMFILE ? most : std::nullopt;
    int count = -1;  // excludes the descriptor of this listing
    while (const dirent* entry = ::readdir(opened)) {
        if (entry->d_name[0] != '.') ++count;
    }
    ::closedir(opened);
    return count;
}

}  // namespace

telemetry::ProcessSample sample_process(const std::string& proc) {
    telemetry::ProcessSample sample;
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) == 0) sample.descriptors_max = static_cast<double>(limit.rlim_cur);
    sample.open_descriptors = count_descriptors(proc + "/self/fd", sample.descriptors_max);
    // The second field is a name in parentheses that may contain anything, so search for the last ')'.
    const std::string stat = kernel_file(proc + "/self/stat");
    const std::size_t name_end = stat.rfind(')');
    if (name_end == std::string::npos || stat.size() <= name_end + 4) return sample;
    std::vector<double> fields(3);  // indexed from 1; the first three fields are not parsed
    std::istringstream rest{stat.substr(name_end + 4)};
    for (double field = 0; rest >> field;) fields.push_back(field);
    if (fields.size() < 24) return sample;
    const auto field = [&fields](std::size_t number) { return fields[number - 1]; };
    const auto ticks = static_cast<double>(::sysconf(_SC_CLK_TCK));
    sample.cpu_seconds = (field(14) + field(15)) / ticks;
    sample.threads = field(20);
    sample.virtual_bytes = field(23);
    sample.resident_bytes = field(24) * static_cast<double>(::sysconf(_SC_PAGESIZE));
    // Field 22 is the process's start time, in ticks since boot.
    const std::string boot = kernel_file(proc + "/stat");
    if (const std::size_t line = boot.find("\nbtime "); line != std::string::npos) {
        sample.start_time_seconds = std::strtod(boot.c_str() + line + 7, nullptr) + field(22) / ticks;
    }
    return sample;
}

void catch_stop_signals() {
    struct sigaction action{};
    action.sa_handler = note_stop;
    action.sa_flags = static_cast<int>(SA_RESETHAND);
    ::sigaction(SIGINT, &action, nullptr);
    ::sigaction(SIGTERM, &action, nullptr);
}

bool stop_requested() { return stop_flag.load(std::memory_order_relaxed); }

void ignore_broken_pipes() { std::signal(SIGPIPE, SIG_IGN); }

void raise_descriptor_limit() {
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
    limit.rlim_cur = limit.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &limit);
}

void notify_service_manager(std::string_view state) {
    const char* path = std::getenv("NOTIFY_SOCKET");
    if (path == nullptr) return;
    const std::string_view name{path};
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    if (name.empty() || name.size() >= sizeof address.sun_path) return;
    name.copy(address.sun_path, name.size());
    // An abstract name, which begins with a zero byte, is written with an @.
    if (name.front() == '@') address.sun_path[0] = '\0';
    const Descriptor socket{::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
    const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
    (void)::sendto(socket.number(), state.data(), state.size(), MSG_NOSIGNAL,
                   reinterpret_cast<const sockaddr*>(&address), length);
}

void exit_at_once(int code) { ::_exit(code); }

}  // namespace millrace
