// SPDX-License-Identifier: Apache-2.0
#include "server/os/child.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <system_error>

#include "common/base/text.h"

namespace millrace {
namespace {

// A filter of the program's output, as after `exec > >(tee log)`, gets this long to end by itself.
constexpr int kLastOutputMs = 250;

int status_as_in_shell(int status) { return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status); }

std::vector<char*> pointers_to(std::vector<std::string>& texts) {
    std::vector<char*> pointers(texts.size() + 1);
    for (std::size_t i = 0; i < texts.size(); ++i) pointers[i] = texts[i].data();
    return pointers;
}

// When one end of a pipe closes, the kernel signals the owner of the other. A dying process closes them in any order,
// so both ends need this. Unlike PR_SET_PDEATHSIG, it reaches the program's children too.
bool tether_own_group(const Descriptor& end) {
    return ::fcntl(end.number(), F_SETOWN, -::getpgrp()) == 0 && ::fcntl(end.number(), F_SETSIG, SIGKILL) == 0 &&
           ::fcntl(end.number(), F_SETFL, O_ASYNC) == 0;
}

Error cannot_run(const std::string& path, int code) {
    return {ErrorCode::kIo, "cannot run '" + path + "': " + std::generic_category().message(code)};
}

}  // namespace

Result<std::string> find_program(const std::string& name) {
    const char* const folders = std::getenv("PATH");
    const bool is_path = name.find('/') != name.npos;
    for (const std::string_view folder : split(is_path || folders == nullptr ? "/usr/bin:/bin" : folders, ":")) {
        std::string path = is_path ? name : std::string{folder} + "/" + name;
        std::error_code ignored;
        if (std::filesystem::is_regular_file(path, ignored) && ::access(path.c_str(), X_OK) == 0) return path;
    }
    return Error{ErrorCode::kNotFound, "'" + name + "' is no executable file" + (is_path ? "" : " in PATH")};
}

Result<void> leave_duties_of_init() {
    if (::getpid() != 1) return ok();
    // The kernel drops a signal for the first process, unless that handles or blocks it.
    sigset_t passed;
    sigset_t before;
    ::sigemptyset(&passed);
    for (const int number : {SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM}) ::sigaddset(&passed, number);
    std::signal(SIGCHLD, SIG_DFL);
    ::pthread_sigmask(SIG_BLOCK, &passed, &before);
    const pid_t id = ::fork();
    if (id < 0) return Error{ErrorCode::kIo, "cannot start a process: " + std::generic_category().message(errno)};
    if (id == 0) {
        ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
        return ok();
    }
    for (siginfo_t received{};;) {
        // A terminal's signal reaches both processes by itself.
        if (::sigwaitinfo(&passed, &received) > 0 && received.si_signo != SIGCHLD && received.si_code != SI_KERNEL)
            ::kill(id, received.si_signo);
        int status = 0;
        for (pid_t ended = 0; (ended = ::waitpid(-1, &status, WNOHANG)) > 0;) {
            if (ended == id) ::_exit(status_as_in_shell(status));
        }
    }
}

Result<void> Child::start(const std::string& path, std::vector<std::string> arguments, const Variables& variables,
                          std::string_view input) {
    // Unlike a pipe, a file never makes this thread wait for the program.
    const Descriptor file{::memfd_create("input", MFD_CLOEXEC)};
    if (file.number() < 0 || ::pwrite(file.number(), input.data(), input.size(), 0) != std::ssize(input))
        return cannot_run(path, errno);
    return launch(path, std::move(arguments), variables, file, STDIN_FILENO);
}

Result<Descriptor> Child::start_for_output(const std::string& path, std::vector<std::string> arguments) {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return cannot_run(path, errno);
    Descriptor output{ends[0]};
    may_leave_processes_ = true;
    MR_TRY_VOID(launch(path, std::move(arguments), {}, Descriptor{ends[1]}, STDOUT_FILENO));
    return output;
}

Result<void> Child::launch(const std::string& path, std::vector<std::string> arguments, const Variables& variables,
                           const Descriptor& descriptor, int standard) {
    std::vector<std::string> environment;
    for (char* const* entry = environ; *entry != nullptr; ++entry) {
        if (std::string_view rest = *entry; !variables.contains(std::string{take_until(rest, '=')}))
            environment.emplace_back(*entry);
    }
    for (const auto& [name, value] : variables) {
        if (value) environment.push_back(name + "=" + *value);
    }
    const std::vector<char*> argv = pointers_to(arguments);
    const std::vector<char*> envp = pointers_to(environment);
    sigset_t none;
    ::sigemptyset(&none);
    // If the parent has left this signal ignored, the kernel discards exit statuses.
    std::signal(SIGCHLD, SIG_DFL);
    const pid_t parent = ::getpid();
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return cannot_run(path, errno);
    tether_ = {Descriptor{ends[0]}, Descriptor{ends[1]}};
    // The child reports a failure through a pipe, because vfork() shares no memory under emulators and sanitizers.
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return cannot_run(path, errno);
    const Descriptor report{ends[0]};
    // posix_spawn() cannot ask for a signal at the parent's death, and fork() runs the handlers of all libraries.
    // NOLINTBEGIN(clang-analyzer-security.insecureAPI.vfork,clang-analyzer-unix.Vfork)
    const pid_t id = ::vfork();
    if (id == 0) {
        std::signal(SIGPIPE, SIG_DFL);
        ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
        const bool has_group = standard == STDOUT_FILENO ? ::setsid() >= 0 : ::setpgid(0, 0) == 0;
        if (has_group && ::prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && ::getppid() == parent &&
            ::dup2(descriptor.number(), standard) >= 0) {
            // A sandbox may lack these calls, and the program must still run there.
            (void)(tether_own_group(tether_[0]) && tether_own_group(tether_[1]));
            ::syscall(SYS_close_range, STDERR_FILENO + 1, ends[1] - 1, 0);
            ::syscall(SYS_close_range, ends[1] + 1, ~0U, 0);
            ::execvpe(path.c_str(), argv.data(), envp.data());
        }
        const int cause = errno;
        (void)::write(ends[1], &cause, sizeof cause);
        ::_exit(127);
    }
    // NOLINTEND(clang-analyzer-security.insecureAPI.vfork,clang-analyzer-unix.Vfork)
    id_ = id;
    int code = id < 0 ? errno : 0;
    ::close(ends[1]);
    while (::read(report.number(), &code, sizeof code) < 0 && errno == EINTR) {
    }
    if (code == ENOENT && ::access(path.c_str(), F_OK) == 0) {
        return Error{ErrorCode::kIo, "cannot run '" + path +
                                         "': its interpreter does not exist. Correct its first line, and if its lines "
                                         "end with CRLF, save it with LF"};
    }
    if (code != 0) return cannot_run(path, code);
    // Without this descriptor, wait() only notices the end later.
    ended_ = Descriptor{static_cast<int>(::syscall(SYS_pidfd_open, id, 0))};
    return ok();
}

std::optional<int> Child::wait(std::chrono::milliseconds at_most) {
    pollfd ended{ended_.number(), POLLIN, 0};
    ::poll(&ended, 1, static_cast<int>(at_most.count()));
    int status = 0;
    if (::waitpid(id_, &status, WNOHANG | WUNTRACED) != id_) return std::nullopt;
    if (WIFSTOPPED(status)) {
        stop_ = WSTOPSIG(status) == SIGTTIN || WSTOPSIG(status) == SIGTTOU ? Stop::kForTerminal : Stop::kBySignal;
        return std::nullopt;
    }
    if (status != 0 || !may_leave_processes_) {
        for (int left = kLastOutputMs; left > 0 && status == 0 && ::kill(-id_, 0) == 0; left -= 2)
            ::poll(nullptr, 0, 2);
        ::kill(-id_, SIGKILL);
    }
    for (const Descriptor& end : tether_) ::fcntl(end.number(), F_SETFL, 0);
    id_ = -1;
    return status_as_in_shell(status);
}

void Child::terminate(std::chrono::milliseconds at_most) {
    if (id_ <= 0) return;
    ::kill(-id_, SIGTERM);
    pollfd ended{ended_.number(), POLLIN, 0};
    ::poll(&ended, 1, static_cast<int>(at_most.count()));
}

void Child::resume_parent_at(std::chrono::nanoseconds when) {
    sigevent event{};
    event.sigev_notify = SIGEV_SIGNAL;
    event.sigev_signo = SIGCONT;
    if (timer_t made{}; !alarm_ && ::timer_create(CLOCK_MONOTONIC, &event, &made) == 0) alarm_ = made;
    const auto seconds = std::chrono::floor<std::chrono::seconds>(when);
    const itimerspec once{{}, {seconds.count(), (when - seconds).count()}};
    // A sandbox may lack timers, and the program must still run there.
    if (alarm_) ::timer_settime(*alarm_, TIMER_ABSTIME, &once, nullptr);
}

Child::~Child() {
    if (alarm_) ::timer_delete(*alarm_);
    if (id_ <= 0) return;
    ::kill(-id_, SIGKILL);
    ::kill(id_, SIGKILL);  // it may have left its group
    while (::waitpid(id_, nullptr, 0) < 0 && errno == EINTR) {
    }
}

}  // namespace millrace
