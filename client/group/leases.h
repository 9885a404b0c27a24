// SPDX-License-Identifier: Apache-2.0
//
// Liveness of C++ readers. A lease is an extra entry in State::distances, which Java readers preserve and ignore. Its
// value changes with every heartbeat (docs/formats/reader-group.md, "Leases"). Pure; any thread.
#pragma once

#include <chrono>

#include "client/group/state.h"

namespace millrace::client::group {

using Millis = std::chrono::milliseconds;

inline constexpr Millis kTakeoverMin{1'000};
inline constexpr Millis kTakeoverMax{3'600'000};

struct Lease {
    Lease(std::string reader, Millis takeover, std::uint64_t session);

    Millis heartbeat_interval() const { return takeover / 10; }
    // The reader stops returning events before the others may evict it, even if their clocks run 10% faster.
    Millis valid_for() const { return takeover * 7 / 10; }
    Millis evict_after() const { return takeover * 8 / 10; }
    // Whether the lease is still in force. False after the reader was removed, even if another reader has taken its
    // name.
    bool holds(const State& state) const;

    std::string reader;
    Millis takeover;
    std::string key;
};

// Includes leases that are no longer in force.
std::vector<Lease> all_leases(const State& state);
std::set<std::string> leased_readers(const State& state);

// `progress`: the offsets that the same record stores.
void add_heartbeat(const State& state, const Lease& lease, const Offsets& progress, Updates& updates);
// Removes a reader and its leases.
void add_removal(const State& state, const std::string& reader, Updates& updates);

// Measures how long each lease has been silent while this process could reach the log.
class FailureDetector {
public:
    // Call whenever the state has changed.
    void observe(const State& state, Millis now);
    // Call after each successful append: it proves that the others could have written too.
    void log_works(Millis now);
    // The shortest heartbeat interval in the group.
    Millis interval() const;
    std::vector<std::string> dead_readers() const;

private:
    struct Watched {
        Lease lease;
        std::int64_t value = 0;
        Millis counted_until{};
        Millis silence{};
    };
    std::map<std::string, Watched> watched_;  // by key
};

}  // namespace millrace::client::group
