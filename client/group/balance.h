// SPDX-License-Identifier: Apache-2.0
//
// Decides how many segments a reader should hold. Pure; any thread.
#pragma once

#include "client/group/leases.h"

namespace millrace::client::group {

// Whether a Java reader holds more than its share, or a finished segment. It releases segments only at checkpoints.
bool java_reader_needs_checkpoint(const State& state);

// The shares of all readers add up to the active segments and differ by at most one. The readers that hold the most get
// the larger shares, so that as few segments as possible move. A Java reader that does not claim its share may be dead,
// so the others take that share over.
class Balancer {
public:
    // REQUIRES: the reader is in the group.
    std::size_t target(const State& state, const std::string& reader, Millis now);

private:
    // A Java reader's state at the time when unassigned segments appeared.
    struct Offer {
        std::size_t held = 0;
        std::int64_t distance = 0;
        Millis since{};
        bool stalled = false;
    };
    std::map<std::string, Offer> offers_;  // by reader
};

}  // namespace millrace::client::group
