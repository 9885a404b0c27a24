// SPDX-License-Identifier: Apache-2.0
//
// Serves a LedgerStore on a port, in version 3 of BookKeeper's protocol. Requests overlap, and responses leave as they
// become ready. Each request reserves memory for itself and its response. When a connection has used its share, or all
// together the budget, the port stops reading.
// Thread rule: the runtime's executor. Lifetime: close() must have completed before destruction and before the store
// closes.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/runtime/memory_budget.h"
#include "segmentstore/log/bookie/ledger_store.h"
#include "segmentstore/log/bookie/queries.h"

namespace millrace::bookie {

class BookiePort {
public:
    static constexpr std::size_t kConnectionsMax = 1024;
    // A peer that takes longer to send the rest of a large request, or to read responses, loses its connection.
    static constexpr std::chrono::seconds kStallLimit{10};

    BookiePort(Runtime runtime, LedgerStore& store, BookieId id, bookkeeper::MasterKey key, std::size_t memory_bytes);

    Task<Result<Endpoint>> listen(Endpoint endpoint);
    // Ends the connections and takes no new ones, without waiting.
    void shut();
    Task<void> close();

private:
    struct Peer;
    using PeerPtr = std::shared_ptr<Peer>;
    using Grant = MemoryBudget::Grant;

    Task<void> accept();
    Task<void> serve(PeerPtr peer);
    Task<Result<void>> receive(PeerPtr peer);
    Task<Result<void>> receive_large(PeerPtr peer, std::size_t size, ByteView begun);
    Task<Result<void>> dispatch(PeerPtr peer, Bytes frame, Grant grant);
    Task<Result<Grant>> reserve(PeerPtr peer, std::size_t bytes);
    Task<std::vector<Bytes>> answer(bookkeeper::Request request);
    Task<Bytes> answer(PeerPtr peer, Query query);
    Task<void> send(PeerPtr peer);
    Clock::TimerId end_if_stalled(const PeerPtr& peer, const char* reason);

    Runtime runtime_;
    LedgerStore& store_;
    const BookieId id_;
    const bookkeeper::MasterKey key_;
    MemoryBudget memory_;
    std::unique_ptr<Listener> listener_;
    std::vector<PeerPtr> peers_;
    BookieMetrics metrics_;
    Gate gate_;
};

}  // namespace millrace::bookie
