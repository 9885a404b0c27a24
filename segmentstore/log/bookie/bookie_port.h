// SPDX-License-Identifier: Apache-2.0
//
// Serves a LedgerStore on a port, in version 3 of BookKeeper's protocol. Requests overlap, and responses leave as they
// become ready. Each request reserves memory for itself and its response. When a connection has used its share, or all
// together the budget, the port stops reading.
// A connection begins on the main loop, which answers a lone event soonest. If it introduces itself as a lane, which
// carries the adds of a busy loop of another node, it moves to the other loop that has the fewest.
// Thread rule: the runtime's executor. Lifetime: close() must have completed before destruction and before the store
// closes.
#pragma once

#include <atomic>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "common/base/buffer_pool.h"
#include "common/runtime/memory_budget.h"
#include "segmentstore/log/bookie/queries.h"
#include "segmentstore/log/bookie/shared_store.h"

namespace millrace::bookie {

class BookiePort {
public:
    static constexpr std::size_t kConnectionsMax = 1024;
    // Lanes come on top, so that they never keep out the connection of a takeover.
    static constexpr std::size_t kLanesMax = 1024;
    // A peer that takes longer to send the rest of a large request, or to read responses, loses its connection.
    static constexpr std::chrono::seconds kStallLimit{10};

    BookiePort(Runtime runtime, std::shared_ptr<SharedStore> store, const BookieOptions& options);

    Task<Result<Endpoint>> listen(Endpoint endpoint);
    // Ends the connections and takes no new ones, without waiting.
    void shut();
    Task<void> close();

private:
    struct Peer;
    using PeerPtr = std::shared_ptr<Peer>;
    using Grant = MemoryBudget::Grant;
    using LaneHost = std::shared_ptr<const std::string>;  // a lane counts as long as this lives
    // The part of the port that belongs to one event loop.
    struct Loop {
        void shut();

        Runtime runtime;
        StoreCalls store;
        std::atomic<std::size_t> connections{0};  // includes the lanes on their way here
        std::vector<PeerPtr> peers{};
        Gate gate{};
    };

    Task<void> accept();
    void start(Loop& loop, std::unique_ptr<ByteStream> stream, Bytes received, LaneHost lane);
    bool place_lane(Peer& peer, ByteView received);
    Task<void> serve(PeerPtr peer, Bytes begun);
    Task<Result<void>> receive(PeerPtr peer, Bytes received);
    Task<Result<void>> receive_large(PeerPtr peer, std::size_t size, ByteView begun);
    Task<Result<void>> dispatch(PeerPtr peer, Bytes frame, Grant grant);
    Task<Result<Grant>> reserve(PeerPtr peer, std::size_t bytes);
    void answer(const PeerPtr& peer, bookkeeper::Request request, Grant grant);
    Task<void> answer(PeerPtr peer, Query query, Grant grant);
    Task<LedgerStore::Found> look_up(LedgerStore& store, Query query) const;
    Task<void> send(PeerPtr peer);
    Clock::TimerId end_if_stalled(const PeerPtr& peer, const char* reason);

    Runtime runtime_;
    const std::shared_ptr<SharedStore> store_;
    const loops::OtherLoops* const others_;
    const BookieId id_;
    const bookkeeper::MasterKey key_;
    MemoryBudget memory_;
    std::mutex frames_mutex_;  // all loops take from the pool
    BufferPool frames_;
    std::unique_ptr<Listener> listener_;
    std::deque<Loop> loops_;  // the main loop is the first
    std::vector<LaneHost::weak_type> lanes_;
    BookieMetrics metrics_;
    Gate gate_;
};

}  // namespace millrace::bookie
