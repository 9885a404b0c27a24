// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/zookeeper/zookeeper_address.h"

#include <algorithm>

#include "common/metadata/tree_rules.h"
#include "common/metadata/zookeeper/node_names.h"

namespace millrace::metadata {

namespace {

// Quotes only the start of a long address, which is enough to identify it.
Error refuse(std::string_view text, const std::string& why) {
    constexpr std::size_t kShown = 200;
    std::string detail = "ZooKeeper address '" + std::string{text.substr(0, kShown)} +
                         (text.size() > kShown ? "..." : "") + "': " + why +
                         ". Write HOST:PORT[,HOST:PORT...]/PATH, as in zk1:2181,zk2:2181/millrace";
    for (char& c : detail) {
        if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) c = '?';
    }
    return {ErrorCode::kInvalidArgument, std::move(detail)};
}

}  // namespace

Result<ZooKeeperAddress> ZooKeeperAddress::parse(std::string_view text) {
    const std::size_t slash = text.find('/');
    if (slash == std::string_view::npos || slash + 1 == text.size())
        return refuse(text, "the cluster's path is missing");
    ZooKeeperAddress address;
    address.path = text.substr(slash);
    if (address.path.size() > kPathBytesMax) {
        return refuse(text, "the path has " + std::to_string(address.path.size()) + " bytes; at most " +
                                std::to_string(kPathBytesMax));
    }
    if (const Result<void> legal = check_path(address.path); !legal) return refuse(text, legal.error().detail());
    if (const Result<void> legal = check_text(address.path); !legal) return refuse(text, legal.error().detail());
    if (address.path == "/zookeeper" || address.path.starts_with("/zookeeper/")) {
        return refuse(text, "/zookeeper belongs to ZooKeeper itself");
    }

    std::string_view servers = text.substr(0, slash);
    for (;;) {
        const std::size_t comma = std::min(servers.find(','), servers.size());
        const std::string_view one = servers.substr(0, comma);
        if (slash == 0) return refuse(text, "the servers are missing");
        if (one.empty()) return refuse(text, "a server is missing beside a comma");
        Result<Endpoint> server = Endpoint::parse(one);
        if (!server) return refuse(text, server.error().detail());
        if (std::find(address.servers.begin(), address.servers.end(), *server) != address.servers.end()) {
            return refuse(text, "it names " + server->to_string() + " twice");
        }
        address.servers.push_back(std::move(*server));
        if (address.servers.size() > kServersMax) {
            return refuse(text, "it names more than " + std::to_string(kServersMax) + " servers");
        }
        if (comma == servers.size()) return address;
        servers.remove_prefix(comma + 1);
    }
}

std::string ZooKeeperAddress::to_string(const std::vector<Endpoint>& servers) {
    std::string text;
    for (const Endpoint& server : servers) {
        if (!text.empty()) text += ',';
        text += server.to_string();
    }
    return text;
}

}  // namespace millrace::metadata
