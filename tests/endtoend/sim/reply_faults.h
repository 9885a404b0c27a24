// SPDX-License-Identifier: Apache-2.0
//
// A network wrapper that loses, delays or duplicates single replies of segment stores, as the seed decides. The
// underlying network breaks connections at any byte, but that seldom loses exactly one reply and never duplicates one.
// - Lost: the store executed the request. The connection goes silent and breaks within late_max, as if the store or the
//   link had died. Requests sent meanwhile still arrive.
// - Late: the reply and all after it are delayed by up to late_max, so a caller's deadline may expire first.
// - Doubled: the frame arrives again, at once or after the next frame. TCP does not do this, but a client must survive
//   a store that does.
// Faults affect only this process's outgoing connections, which must carry frames of docs/protocol/wire.md.
// Thread rule: the world's thread. Lifetime: outlives its streams; `inner` and `clock` outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "common/runtime/clock.h"
#include "common/runtime/network.h"
#include "common/runtime/random.h"
#include "common/runtime/runtime.h"

namespace millrace::testing {

// A value of N means a chance of one in N; 0 means never. Changes apply to all connections at once.
struct ReplyFaults {
    std::uint32_t lose_one_in = 0;
    std::uint32_t late_one_in = 0;
    std::chrono::milliseconds late_max{3000};
    std::uint32_t double_one_in = 0;
    std::function<bool(ByteView frame)> lose_if{};

    // Turns all faults off.
    void heal() { *this = ReplyFaults{}; }
};

class NetworkWithReplyFaults final : public Network {
public:
    NetworkWithReplyFaults(Network& inner, Clock& clock, std::uint64_t seed, std::shared_ptr<const ReplyFaults> faults)
        : inner_{inner}, clock_{clock}, random_{seed}, faults_{std::move(faults)} {}

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override {
        return inner_.resolve(std::move(host), deadline);
    }
    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override;
    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override {
        return inner_.listen(std::move(endpoint));
    }

private:
    Network& inner_;
    Clock& clock_;
    SeededRandom random_;
    const std::shared_ptr<const ReplyFaults> faults_;
};

// Returns a copy of the runtime that uses another network.
inline Runtime with_network(const Runtime& runtime, Network& network) {
    return {runtime.executor, runtime.clock,    runtime.disk,       network,
            runtime.random,   runtime.blocking, runtime.remote_disk};
}

}  // namespace millrace::testing
