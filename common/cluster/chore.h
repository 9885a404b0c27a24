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
#include <vector>

#include "common/model/ids.h"

namespace millrace::cluster {

// The records list the chores in this order.
enum class Chore : std::uint8_t {
    kFlush,          // moves the containers' data to long-term storage
    kErase,          // removes the containers' deleted data from their tables, objects and logs
    kSweep,          // follows kErase: removes what that has left on the node's own disk
    kCheck,          // compares the containers' states with long-term storage
    kRemoveUnknown,  // removes the unknown objects that the last kCheck has found
    kVerify,         // reads all objects, and then acts as kListLosses
    kListLosses,     // flushes, and names the events that the known damage has destroyed
    kAcceptLosses,   // lets readers skip the events that the last kListLosses has named
};
inline constexpr std::array kChores{Chore::kFlush,         Chore::kErase,  Chore::kSweep,      Chore::kCheck,
                                    Chore::kRemoveUnknown, Chore::kVerify, Chore::kListLosses, Chore::kAcceptLosses};

// The container, epoch and sequence number of an object in long-term storage.
using ObjectNumbers = std::array<std::uint64_t, 3>;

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
    // A name takes about 9 bytes of a registration, which ZooKeeper limits to 1 MB.
    static constexpr std::size_t kUnknownMax = 10'000;
    static constexpr std::size_t kLossesMax = 200;

    std::uint64_t request = 0;
    State state = State::kSkipped;       // a node skips the requests from before its start
    std::set<ContainerId> containers{};  // when done: the containers that the work has covered
    // While running: what the work waits for. When done: what it had to leave behind, if anything.
    std::string obstacle{};
    // When a check is done: the unknown objects, and how many more there are than kUnknownMax.
    std::vector<ObjectNumbers> unknown{};
    std::uint64_t more_unknown = 0;
    // When a list is done: a line for each loss. One more line sums up those beyond kLossesMax.
    std::vector<std::string> losses{};
    bool operator==(const ChoreReport&) const = default;
};

}  // namespace millrace::cluster
