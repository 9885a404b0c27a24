// SPDX-License-Identifier: Apache-2.0
//
// Some releases of ZooKeeper can lose a committed write (docs/operate/zookeeper.md). Its client protocol has no
// version, so this asks with the command "srvr", which no setting of a server turns off.
// Thread rule: the runtime's executor. Lifetime: all calls have ended before destruction.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/metadata/zookeeper/server_addresses.h"
#include "common/runtime/runtime.h"

namespace millrace::metadata {

// Returns the version in an answer to "srvr" if that server can lose writes, and an empty string if it cannot.
// Returns nothing if the answer names no version, as during an election.
std::optional<std::string> unsafe_version_in(std::string_view answer);

class ServerVersions {
public:
    // `addresses` are those that a session with these servers has found.
    ServerVersions(Runtime runtime, std::vector<Endpoint> servers, std::shared_ptr<const KnownAddresses> addresses)
        : runtime_{runtime}, servers_{std::move(servers)}, addresses_{std::move(addresses)} {}

    // kFailedPrecondition: a server has a faulty version. Waits some seconds if no server tells its version.
    Task<Result<void>> admit_new_cluster();
    // Call it once a minute. It asks only once an hour while all servers are known to be good.
    Task<void> refresh();
    // Names the faulty servers, or says that no version is known. A silent server keeps its last answer.
    std::string risk() const;

private:
    Task<void> ask_all();
    std::string fault() const;

    const Runtime runtime_;
    const std::vector<Endpoint> servers_;
    const std::shared_ptr<const KnownAddresses> addresses_;
    std::map<std::string, std::string> unsafe_versions_;  // by server, for each that has answered
    std::optional<MonotonicTime> asked_at_;
};

}  // namespace millrace::metadata
