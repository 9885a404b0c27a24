// SPDX-License-Identifier: Apache-2.0
//
// State that all parts of a client share: the runtime, the controller client, segment locations and pooled connections.
// Works on a real or simulated runtime.
// Thread rule: executor-confined, except what is constant after construction.
// Lifetime: close() must have completed before destruction; it outlives writers and readers.
#pragma once

#include <chrono>
#include <memory>
#include <vector>

#include "client/access/tokens.h"
#include "client/bridge/blocking_call.h"
#include "client/bridge/drains.h"
#include "client/control/controller_client.h"
#include "client/segment/append_pool.h"
#include "client/segment/retry.h"
#include "client/segment/segment_pool.h"
#include "client/writer/topic_answers.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"

namespace millrace::client {

struct Timeouts {
    std::chrono::nanoseconds connect{};
    std::chrono::nanoseconds retry{};  // 0 means no limit
};

class ClientCore {
public:
    // `home.thread` runs the runtime's executor. `rpc` outlives this object.
    ClientCore(Runtime runtime_in, Home home_in, rpc::Rpc& rpc, std::vector<Endpoint> controllers, Timeouts timeouts_in)
        : runtime{runtime_in},
          home{home_in},
          timeouts{timeouts_in},
          controller{runtime_in, rpc, std::move(controllers), timeouts_in.connect} {}
    // Uses one fixed controller.
    ClientCore(Runtime runtime_in, Home home_in, std::unique_ptr<rpc::Channel> channel, Endpoint controller_address,
               Timeouts timeouts_in)
        : runtime{runtime_in},
          home{home_in},
          timeouts{timeouts_in},
          controller{runtime_in, std::move(channel), std::move(controller_address), timeouts_in.connect} {}

    // Returns the retry policy for one segment. `connected_before`: the segment's writer or reader has already reached
    // a store.
    Retry segment_retry(bool connected_before) const {
        if (connected_before) return {runtime.clock, timeouts.retry, timeouts.retry};
        return {runtime.clock, timeouts.connect, timeouts.retry, kFailoverAllowance};
    }

    // Fails all calls, also later ones. close() must still follow.
    Task<void> abandon() {
        drains.give_up_all();
        locations.shut();
        co_await controller.close();
        co_await pool.close();
    }

    Task<void> close() {
        // A writer that has run out of time may still be calling the controller, and the gate would wait for that.
        if (!co_await drains.finish_all()) co_await controller.close();
        gate.shut();
        co_await pool.close();
        co_await appends.close();
        co_await gate.close();
        co_await controller.close();
        co_await locations.close();
        co_await tokens.close();
    }

    const Runtime runtime;
    const Home home;
    const Timeouts timeouts;
    ControllerClient controller;
    Locations locations{runtime, controller};
    Tokens tokens{runtime, controller};
    // Needs no memory limit, because writers and readers limit their own bytes in flight. Receive buffers are pooled:
    // the allocator returns large blocks to the kernel, and faulting them in again costs more than filling them.
    transport::ConnectionResources connections{.received = {}, .pool = BufferPool{}, .counters = {}};
    SegmentPool pool{runtime, locations, tokens, connections};
    AppendPool appends{runtime, connections};
    TopicAnswers topic_answers;
    // Tracks background work that outlives its owner.
    Gate gate;
    Drains drains{runtime.clock, home, gate, timeouts.connect};
    // Owns this object and its thread, if it belongs to a Client. A writer shares it, and so may outlive that Client.
    std::weak_ptr<void> owner;
};

}  // namespace millrace::client
