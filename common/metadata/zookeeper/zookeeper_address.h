// SPDX-License-Identifier: Apache-2.0
//
// Where a cluster keeps its metadata: HOST:PORT[,HOST:PORT...]/PATH, as in "zk1:2181,zk2:2181,zk3:2181/millrace". Pure;
// any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/network.h"

namespace millrace::metadata {

struct ZooKeeperAddress {
    static constexpr std::size_t kPathBytesMax = 64;
    static constexpr std::size_t kServersMax = 16;

    std::vector<Endpoint> servers;
    std::string path;  // the cluster's root path; never "/"

    // kInvalidArgument says what is wrong and shows an example.
    static Result<ZooKeeperAddress> parse(std::string_view text);
    std::string to_string() const { return to_string(servers) + path; }
    static std::string to_string(const std::vector<Endpoint>& servers);

    bool operator==(const ZooKeeperAddress&) const = default;
};

}  // namespace millrace::metadata
