// SPDX-License-Identifier: Apache-2.0
#include "server/os/signals.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <cstddef>
#include <cstdlib>

#include "server/os/files.h"

namespace millrace {
namespace {

std::atomic<bool> stop_flag{false};

void note_stop(int) { stop_flag.store(true, std::memory_order_relaxed); }

}  // namespace

void catch_stop_signals() {
    struct sigaction action{};
    action.sa_handler = note_stop;
    action.sa_flags = static_cast<int>(SA_RESETHAND);
    ::sigaction(SIGINT, &action, nullptr);
    ::sigaction(SIGTERM, &action, nullptr);
}

bool stop_requested() { return stop_flag.load(std::memory_order_relaxed); }

void ignore_broken_pipes() { std::signal(SIGPIPE, SIG_IGN); }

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
