// SPDX-License-Identifier: Apache-2.0
//
// The event loops that a server runs beside its main loop, for the connections of its data port.
// Thread rule: the main loop. Lifetime: outlives the segment store; close() must have completed before destruction.
#pragma once

#include <memory>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/runtime.h"

namespace millrace {
class AsioRuntime;
}
namespace millrace::loops {
class Spreader;
}

namespace millrace::cli {

struct ServerSettings;

class EventLoops {
public:
    EventLoops();
    ~EventLoops();

    // Starts the loops, and returns a runtime whose listeners spread their connections over them. With only one loop,
    // returns `runtime` unchanged. Call it at most once.
    Result<Runtime> start(const Runtime& runtime, const ServerSettings& settings);
    // Waits until the loops have released all connections, and stops the loops.
    Task<void> close();

private:
    std::unique_ptr<loops::Spreader> spreader_;
    std::vector<std::unique_ptr<AsioRuntime>> others_;
};

}  // namespace millrace::cli
