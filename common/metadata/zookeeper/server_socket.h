// SPDX-License-Identifier: Apache-2.0
//
// The socket of ZooKeeper's client. That client waits two thirds of the session timeout for a silent server, and has no
// safe call that leaves one sooner. Once its socket is shut down, it moves the session to the next server.
// Thread rule: any thread.
#pragma once

#include <cstdint>
#include <string>

namespace millrace::metadata {

// Finds a socket of this process that is connected or connecting to one of `servers` (ServerAddresses::list()). Returns
// its inode, which identifies it; 0 if there is none. Shuts the socket down if its inode is `shut_down`.
std::uint64_t find_server_socket(const std::string& servers, std::uint64_t shut_down = 0);

}  // namespace millrace::metadata
