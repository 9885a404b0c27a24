// SPDX-License-Identifier: Apache-2.0
//
// The metadata store of a cluster: one session with an Apache ZooKeeper ensemble. docs/formats/zookeeper.md lists its
// nodes. The tree lies below the address's path. "/bookkeeper" is the root of BookKeeper's ledgers, wherever that lies
// in the same ensemble; lists of "/" do not show it, and nodes below it may have more than 1,000 children. Names must
// be UTF-8 text (node_names.h). Nothing is encrypted.
//
// The store reconnects automatically. Until then the session is suspended, and calls fail with an error that names the
// servers and the reason. Expiry is final: open() another store.
//
// Thread rule: the executor of the runtime. The threads of ZooKeeper's client only post to it.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "common/metadata/ensemble_session.h"
#include "common/metadata/zookeeper/server_addresses.h"
#include "common/metadata/zookeeper/zookeeper_address.h"

namespace millrace::metadata {

struct ZooKeeperOptions {
    ZooKeeperAddress address;
    // The path of BookKeeper's ledgers. It must not lie above or below the address's path.
    std::string ledgers = "/ledgers";
    // The ensemble expires a session that is silent for this long. The log reports if the servers grant another time.
    std::chrono::milliseconds session_timeout{10'000};
    // If not empty, the session authenticates as the user "millrace" with ZooKeeper's digest scheme, and protects the
    // nodes that it creates (docs/formats/zookeeper.md).
    std::string password{};
    // If the cluster began without a password, some of its processes may have none. With this option, the session then
    // protects nothing, so that it cannot lock them out.
    bool spares_open_cluster = false;
    // Whether the password also hides new ledgers' nodes, which hold the ledgers' password. Apache's bookies read them.
    std::function<bool()> hides_ledgers = [] { return false; };
    // Copies of the options share these, so a new session can begin while the name service is down.
    std::shared_ptr<KnownAddresses> known_addresses = std::make_shared<KnownAddresses>();
    // Leaves a silent server within about a second, after doubt_server() and while reconnecting. Only for the sole
    // session of a process, because it finds the connection by its address (server_socket.h).
    bool leaves_silent_servers = false;
};

class ZooKeeperMetadataStore final : public EnsembleStore {
public:
    using EnsembleStore::EnsembleStore;

    // Waits for the ensemble until the deadline, and creates the cluster's path. Logs the wait after 5 s and then every
    // minute. The runtime must outlive the store. Errors:
    // - kUnavailable: names the servers and the reason.
    // - kInvalidArgument: the options are invalid.
    // - kUnsupported: the path belongs to another program or a later version.
    // - kClosed: `opening` was stopped.
    // - kPermissionDenied.
    static Task<Result<std::unique_ptr<ZooKeeperMetadataStore>>> open(Runtime runtime, ZooKeeperOptions options,
                                                                      Deadline deadline = Deadline::never(),
                                                                      std::shared_ptr<Opening> opening = nullptr);

    // Whether the password protects the nodes that this session creates.
    bool protects();
};

}  // namespace millrace::metadata
