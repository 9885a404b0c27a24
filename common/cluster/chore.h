// SPDX-License-Identifier: Apache-2.0
//
// A chore is work that an operator asks of all nodes at once (docs/internals/decisions/erasure.md). The request raises
// a counter, and each node reports which value of the counter its work answers. Values; any thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>

#include "common/model/ids.h"

namespace millrace::cluster {

// The records list the chores in this order.
enum class Chore : std::uint8_t {
    kFlush,  // moves the containers' data to long-term storage
    kErase,  // removes the containers' deleted data from their tables, objects and logs
    kSweep,  // follows kErase: removes what that has left on the node's own disk
};
inline constexpr std::array kChores{Chore::kFlush, Chore::kErase, Chore::kSweep};

template <class T>
struct ByChore {
    std::array<T, kChores.size()> all{};

    T& operator[](Chore chore) { return all[static_cast<std::size_t>(chore)]; }
    const T& operator[](Chore chore) const { return all[static_cast<std::size_t>(chore)]; }
    bool operator==(const ByChore&) const = default;
};

struct ChoreReport {
    // The numbers are those of records::NodeReport::Chore::State.
    enum class State : std::uint8_t { kSkipped, kRunning, kDone };

    std::uint64_t request = 0;
    State state = State::kSkipped;       // a node skips the requests from before its start
    std::set<ContainerId> containers{};  // when done: the containers that the work has covered
    // While running: what the work waits for. When done: what it had to leave behind, if anything.
    std::string obstacle{};
    bool operator==(const ChoreReport&) const = default;
};

}  // namespace millrace::cluster
