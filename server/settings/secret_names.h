// SPDX-License-Identifier: Apache-2.0
//
// The names of the files in a secrets directory (docs/formats/secrets.md).
#pragma once

#include <string>
#include <string_view>

#include "server/os/secret_files.h"

namespace millrace::server::secrets {

// The default secrets directory, inside the data directory.
inline constexpr std::string_view kDirectory = "secrets";

inline constexpr std::string_view kCa = "ca.pem";
inline constexpr std::string_view kCaKey = "ca.key";
inline constexpr std::string_view kNode = "node.pem";
inline constexpr std::string_view kNodeKey = "node.key";
inline constexpr std::string_view kTokenKey = "token.key";
inline constexpr std::string_view kUsers = "users";
inline constexpr std::string_view kUsersKey = "users.key";
inline constexpr std::string_view kAdminPassword = "admin.password";
inline constexpr std::string_view kAdminProfile = "admin.profile";
inline constexpr std::string_view kZooKeeperPassword = "zookeeper.password";

// The common name in the certificates that Millrace issues to servers.
inline constexpr std::string_view kNodeName = "millrace-node";

// Returns `secrets_dir`, or else the default inside `data_dir`. Empty if both are empty.
inline std::string directory_of(const std::string& secrets_dir, const std::string& data_dir) {
    return !secrets_dir.empty() || data_dir.empty() ? secrets_dir : path_in(data_dir, kDirectory);
}

}  // namespace millrace::server::secrets
