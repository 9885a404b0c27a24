// SPDX-License-Identifier: Apache-2.0
//
// The calls for the workers of reader groups (docs/formats/workers.md#calls). The controller that holds a group's
// stream runs its workers, but that is only a preference.
// Thread rule: one executor. Lifetime: the arguments outlive it; close() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/rpc/rpc.h"
#include "common/runtime/runtime.h"

namespace millrace::controller {
namespace store {
class StreamStore;
}
namespace bookmarks {
class Bookmarks;
}
namespace tables {
class Lifecycle;
}
namespace transactions {
class Router;
}
}  // namespace millrace::controller

namespace millrace::controller::workers {

class Workers {
public:
    // Also makes `streams` remove the workers' nodes with their group.
    static std::unique_ptr<Workers> create(Runtime runtime, store::StreamStore& streams,
                                           bookmarks::Bookmarks& bookmarks, tables::Lifecycle& tables,
                                           transactions::Router& router);
    virtual ~Workers() = default;

    virtual void serve(std::map<std::string, rpc::Handler>& handlers) = 0;
    // Ends the calls that wait for news.
    virtual void stop() = 0;
    virtual Task<void> close() = 0;
};

}  // namespace millrace::controller::workers
