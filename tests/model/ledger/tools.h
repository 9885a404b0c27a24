// SPDX-License-Identifier: Apache-2.0
//
// Models BookKeeper's own tools, which know nothing of the log's record. They recover a ledger by the Java client's
// rules, as BookKeeper's shell and automatic recovery do, and they copy closed ledgers to other bookies.
#pragma once

#include <cstdint>

#include "tests/model/ledger/bookie.h"

namespace millrace::model {

struct World;

// Recovers one ledger after another, one request at a time, and may die between any two.
class Recoverer {
public:
    void act(World& world);

private:
    enum class State : std::uint8_t { kIdle, kAsking, kReading, kWriting, kClosing };

    void begin(World& world);
    void ask(World& world);
    void read(World& world);
    void write(World& world);
    void close(World& world);
    // Picks a member that has not answered yet. Returns -1 if that member is unavailable now.
    int next_member(World& world, Members answered) const;
    int coverage() const;

    State state_ = State::kIdle;
    int ledger_ = -1;
    int version_ = 0;
    Members members_ = 0;  // replacements reach the znode only when the ledger is closed
    Members answered_ = 0;
    int entry_ = 0;
    Copy copy_;
};

// Copies a closed ledger to a bookie that takes the place of a member.
void copy_ledger(World& world);

}  // namespace millrace::model
