// SPDX-License-Identifier: Apache-2.0
//
// A stream client that reads and writes segments of any node, as this node.
// Thread rule: the main loop. Lifetime: the arguments outlive it; close its core before destruction.
#pragma once

#include "client/client_core.h"
#include "server/frontend/job_network.h"
#include "server/topics/control.h"

namespace millrace::kafka::topic_service {

class NodeClient {
public:
    NodeClient(const Runtime& main, const Options& options, Control& control);

    client::ClientCore& core() { return core_; }

private:
    server::rest::JobNetwork network_;
    client::ClientCore core_;
};

}  // namespace millrace::kafka::topic_service
