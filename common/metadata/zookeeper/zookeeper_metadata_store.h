// SPDX-License-Identifier: Apache-2.0
//
// The metadata store of a cluster: one session with an Apache ZooKeeper ensemble. docs/formats/zookeeper.md lists its
// nodes. The tree lies below the address's path. "/bookkeeper" is the root of BookKeeper's ledgers, wherever that lies
// in the same ensemble; lists of "/" do not show it, and nodes below it may have more than 1,000 children. Names must
// be UTF-8 text (node_names.h). Nothing is encrypted.
//
// A lost connection comes back by itself. While it is away the session is suspended, and calls fail with a sentence
// that names the servers and the reason. An expired session stays so: open() another store.
//
// Thread rule: the executor of the runtime. The threads of ZooKeeper's client only post to it.
#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "common/metadata/ensemble_session.h"
#include "common/metadata/zookeeper/zookeeper_address.h"

namespace millrace::metadata {

struct ZooKeeperOptions {
    ZooKeeperAddress address;
    // Where BookKeeper keeps its ledgers: neither below the address's path nor above it.
    std::string ledgers = "/ledgers";
    // The ensemble ends a session that it has not heard for so long. Servers may insist on more or less.
    std::chrono::milliseconds session_timeout{10'000};
};

class ZooKeeperMetadataStore final : public EnsembleStore {
public:
    using EnsembleStore::EnsembleStore;

    // Waits for the ensemble until the deadline, and says so in the log after 5 s and then every minute. Makes the
    // cluster's path. kUnavailable names the servers and the reason; kInvalidArgument: the options; kUnsupported: the
    // path belongs to another program, or to a later version; kPermissionDenied; kClosed: `opening` was stopped. The
    // runtime outlives the store.
    static Task<Result<std::unique_ptr<ZooKeeperMetadataStore>>> open(Runtime runtime, ZooKeeperOptions options,
                                                                      Deadline deadline = Deadline::never(),
                                                                      std::shared_ptr<Opening> opening = nullptr);
};

}  // namespace millrace::metadata
