// SPDX-License-Identifier: Apache-2.0
//
// A fake bookie behind a port: real frames on the runtime's network, simulated or not.
// Thread rule: the runtime's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <memory>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/network.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/ledger/testing/fake_bookie.h"

namespace millrace::ledger::testing {

class FakeBookieServer {
public:
    FakeBookieServer(Runtime runtime, std::shared_ptr<FakeBookie> bookie)
        : runtime_{runtime}, bookie_{std::move(bookie)} {}

    Task<Result<void>> listen(Endpoint endpoint);
    // With the real port where 0 was asked for.
    Endpoint local() const { return listener_->local(); }
    // Corrupts one response in `one_in`. 0: none.
    void damage_responses(std::uint32_t one_in) { damage_one_in_ = one_in; }
    // Ends every connection. Call it even for a process that has died.
    Task<void> close();

private:
    struct Peer {
        std::unique_ptr<ByteStream> stream;
        std::uint64_t life = 0;  // FakeBookie::life() at connect time; a restarted bookie ignores old connections
        Permits writing{1};
    };

    Task<void> accept();
    Task<void> serve(std::shared_ptr<Peer> peer);
    Task<void> answer(std::shared_ptr<Peer> peer, bookkeeper::Request request);
    void damage(ByteBuffer& frame);
    static Task<bool> read_whole(ByteStream& stream, MutableByteView into);

    Runtime runtime_;
    const std::shared_ptr<FakeBookie> bookie_;
    std::unique_ptr<Listener> listener_;
    std::uint32_t damage_one_in_ = 0;
    std::vector<std::weak_ptr<Peer>> peers_;
    Gate gate_;
};

}  // namespace millrace::ledger::testing
