// SPDX-License-Identifier: Apache-2.0
//
// An in-process Millrace server for tests. It runs the metadata store, segment store and controller on one shard, with
// a temporary directory that lives as long as the object. stop() and start() keep ports and data, as a restarted server
// does.
// Thread rule: the test's thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "common/runtime/runtime.h"

namespace millrace::testing {

class LocalCluster {
public:
    LocalCluster();
    ~LocalCluster();

    // Aborts on failure, because a test cannot run without its server.
    void start();
    void stop();

    // Returns "127.0.0.1:port". The address stays the same after a restart.
    std::string controller() const;

private:
    struct Server;

    std::string directory_;
    std::uint16_t controller_port_ = 0;
    std::uint16_t segment_store_port_ = 0;
    std::unique_ptr<Server> server_;
};

}  // namespace millrace::testing
