// SPDX-License-Identifier: Apache-2.0
//
// Delays new transactions of Pravega's Java client after an eviction. That client trusts a store's address for 20
// seconds, and retries a dead one after 1, 11, 31 and 51 seconds. A transaction that begins right after a fast failover
// would therefore wait longer than one that begins after the dead node's session, when most addresses have expired.
// The hold lasts one session timeout, or until the node is back and can redirect the client.
// Thread rule: one executor. Lifetime: the view outlives it, and it outlives its calls.
#pragma once

#include <chrono>
#include <map>
#include <set>
#include <vector>

#include "common/cluster/view.h"
#include "common/rpc/rpc.h"

namespace millrace::server {

class TransactionHold {
public:
    TransactionHold(Clock& clock, cluster::View& view, std::chrono::nanoseconds session_timeout)
        : clock_{clock}, view_{view}, session_timeout_{session_timeout} {}

    // Call this after every change of the view, and several times a second.
    void follow();
    // Lets all waiting calls go on.
    void release();

    // Whether wait() may delay this call of createTransaction.
    static bool concerns(const rpc::Request& create);
    // Waits while a segment of the stream is held, or its store does not answer. `look_up` answers getCurrentSegments
    // and getURI.
    Task<void> wait(const rpc::Handler& look_up, rpc::Request create);

private:
    struct Hold {
        std::set<ContainerId> containers;  // those of the evicted node
        MonotonicTime until;
    };

    Clock& clock_;
    cluster::View& view_;
    const std::chrono::nanoseconds session_timeout_;
    metadata::Version map_version_ = metadata::kAnyVersion;
    cluster::ContainerMap map_;  // of that version
    std::map<cluster::NodeId, Hold> holds_;
};

}  // namespace millrace::server
