// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/zookeeper/server_socket.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <filesystem>
#include <system_error>

namespace millrace::metadata {

namespace {

// Unlike getpeername(), SO_PEERNAME also works while a socket connects. It refuses a buffer that is too large.
bool leads_to_one_of(int fd, const std::string& servers) {
    sockaddr_in6 address{};
    auto* const peer = reinterpret_cast<sockaddr*>(&address);
    for (socklen_t size : {socklen_t{sizeof(sockaddr_in6)}, socklen_t{sizeof(sockaddr_in)}}) {
        if (::getsockopt(fd, SOL_SOCKET, SO_PEERNAME, peer, &size) != 0) continue;
        std::array<char, NI_MAXHOST> host{};
        std::array<char, NI_MAXSERV> port{};
        constexpr int kNumeric = NI_NUMERICHOST | NI_NUMERICSERV;
        if (peer->sa_family != AF_INET && peer->sa_family != AF_INET6) return false;
        if (::getnameinfo(peer, size, host.data(), host.size(), port.data(), port.size(), kNumeric) != 0) return false;
        return ("," + servers + ",").find("," + std::string{host.data()} + ":" + port.data() + ",") !=
               std::string::npos;
    }
    return false;
}

}  // namespace

std::uint64_t find_server_socket(const std::string& servers, std::uint64_t shut_down) {
    std::error_code error;
    for (std::filesystem::directory_iterator entry{"/proc/self/fd", error}, end; !error && entry != end;
         entry.increment(error)) {
        const auto number = static_cast<int>(std::strtol(entry->path().filename().c_str(), nullptr, 10));
        // Check before copying: closing the copy of a file's descriptor would release the process's locks on the file.
        if (!leads_to_one_of(number, servers)) continue;
        // The client's thread may close its descriptor at any moment, and another socket may get the number.
        const int copy = ::fcntl(number, F_DUPFD_CLOEXEC, 0);
        if (copy < 0) continue;
        struct stat status{};
        const bool found = leads_to_one_of(copy, servers) && ::fstat(copy, &status) == 0;
        if (found && status.st_ino == shut_down) ::shutdown(copy, SHUT_RDWR);
        ::close(copy);
        if (found) return status.st_ino;
    }
    return 0;
}

}  // namespace millrace::metadata
