// SPDX-License-Identifier: Apache-2.0
//
// The event loops that a server runs beside its main loop, for its segment store.
// Thread rule: the main loop. Lifetime: outlives the segment store. The destructor stops the loops.
#pragma once

#include <memory>

#include "common/base/result.h"
#include "common/runtime/other_loops.h"

namespace millrace {
class LoopGroup;
}

namespace millrace::server {

struct ServerSettings;

class EventLoops {
public:
    EventLoops();
    ~EventLoops();

    // Starts the loops, and returns the value for SegmentStoreOptions::loops. Call it at most once.
    Result<const loops::OtherLoops*> start(const Runtime& main, const ServerSettings& settings, bool has_bookie);

private:
    std::unique_ptr<LoopGroup> group_;
    loops::OtherLoops loops_;
};

}  // namespace millrace::server
