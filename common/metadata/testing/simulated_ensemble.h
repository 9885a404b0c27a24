// SPDX-License-Identifier: Apache-2.0
//
// Simulates a ZooKeeper ensemble at its worst. A leader orders the writes; followers apply them later and answer reads.
// Each session connects to one follower. The seed decides these faults, all of which correct code survives:
// - Messages are delayed, and stay in order only within a connection.
// - Followers lag, so reads are stale. A session never goes back in time, even at another follower.
// - Connections break before a request arrives, before its write takes effect, or before its reply arrives.
// - Watch events, and the replies after them, are late. After a reconnect, a watch reports only the net change.
// - Sessions expire while their owner is unaware and continues to read.
// The client side shares its code with the real ZooKeeper store (ensemble_session.h).
//
//     metadata::SimulatedEnsemble ensemble{world.executor(), world.clock(), world.fork_seed(), {...}};
//     auto session = world.run([&] { return ensemble.open(node.runtime()); });
//
// Thread rule: all executors run on one thread. Lifetime: destroy the sessions first.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/metadata/ensemble_session.h"
#include "common/runtime/runtime.h"

namespace millrace::metadata {

// Deliberate bugs, to check that the tests detect them.
enum class Defect : std::uint8_t {
    kNone,
    kDropsWatch,          // occasionally drops an event
    kForgetsWatches,      // does not report changes that a session missed while disconnected
    kAnswersBeforeEvent,  // replies overtake events
    kIgnoresExpectedVersion,
    kTearsMulti,           // omits a multi's last operation
    kResurrectsEphemeral,  // an ended session's ephemeral node reappears later
    kLeavesEphemeral,      // an ended session's ephemeral node stays
    kSkipsSync,            // Freshness::kLatest returns the follower's possibly stale state
    kGoesBackInTime,       // a session connects to a follower that lags behind what it has seen
    kLosesSlot,            // the nonce of a write is not stored with it
    kAppliesLate,          // a write from a broken connection can take effect after the session has reconnected
};
inline constexpr std::size_t kDefectCount = 12;
std::string_view to_string(Defect defect);

// A *_one_in value of N means a probability of 1/N; 0 means never.
struct SimulatedOptions {
    std::size_t followers = 3;
    // The one-way latency of a message.
    std::chrono::microseconds latency_min{20};
    std::chrono::microseconds latency_max{300};
    // A follower applies a write up to lag_max late. Later writes wait for it.
    std::uint32_t lag_one_in = 0;
    std::chrono::milliseconds lag_max{100};
    // An event or reply is up to delay_max late. Later messages wait for it.
    std::uint32_t delay_one_in = 0;
    std::chrono::milliseconds delay_max{100};
    // The connection breaks around the time that a request is served.
    std::uint32_t break_one_in = 0;
    // The longest time until the client can reconnect.
    std::chrono::milliseconds reconnect_max{200};
    // The session expires around the time that a request is served. The client finds out up to unaware_max later.
    std::uint32_t expire_one_in = 0;
    std::chrono::milliseconds unaware_max{200};
    // A disconnected session expires after this time. With `heartbeats`, so does the session of a paused process.
    std::chrono::milliseconds session_timeout{6000};
    bool heartbeats = false;
    Defect defect = Defect::kNone;

    // Draws a random mix of faults. Expires sessions only if `expiry` is set.
    static SimulatedOptions hostile(Random& random, bool expiry = false);
};

class SimulatedMetadataStore final : public EnsembleStore {
public:
    using EnsembleStore::EnsembleStore;
    // Simulates a crash: the store sends nothing more, and all calls end. The test must still call close().
    void die();
};

class SimulatedEnsemble {
public:
    class Servers;

    // `clock` and the executor must outlive the ensemble.
    SimulatedEnsemble(Executor executor, Clock& clock, std::uint64_t seed, SimulatedOptions options = {});
    ~SimulatedEnsemble();

    // kUnavailable: no session opened within a minute, or it expired at once.
    Task<Result<std::unique_ptr<SimulatedMetadataStore>>> open(Runtime runtime);

    // May be changed at any time.
    SimulatedOptions& options();
    // Turns off random faults.
    void calm();
    // Breaks the session's connection now. The client reconnects after `at_least` or later.
    void disconnect(SessionId session, std::chrono::nanoseconds at_least = {});
    // Expires the session now. Its owner finds out after `unaware`.
    void expire(SessionId session, std::chrono::nanoseconds unaware = {});
    // Writes an existing node's value again, with this version. Versions wrap after kLastVersion, as ZooKeeper's do.
    void set_version(const std::string& path, Version version);

    // These show the leader's state, without any lag.
    const Node* peek(const std::string& path) const;
    std::vector<std::string> paths() const;
    std::optional<ChangeId> applied(Nonce nonce) const;
    // The change that ended the session; empty while the session is alive.
    std::optional<ChangeId> ended(SessionId session) const;
    ChangeId last_change() const;
    // The requests that sessions have sent, without pings.
    std::uint64_t requests() const;
    // Fault counts, so that a test can check that faults occurred.
    std::uint64_t breaks() const;
    std::uint64_t unheard() const;  // writes that took effect but whose reply was lost

private:
    std::shared_ptr<Servers> servers_;
};

}  // namespace millrace::metadata
