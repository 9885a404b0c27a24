// SPDX-License-Identifier: Apache-2.0
//
// Keeps a little of a node's disk free. ZooKeeper may share that disk, exits when a write finds no space, and is needed
// to free any. Millrace's own writes leave kLeftFree. When other programs take that too, the node releases a part of a
// reserve file (docs/formats/reserve.md).
// Thread rule: one executor. Lifetime: the disk outlives the object and its calls.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "common/runtime/reserve_file.h"

namespace millrace::server {

class Headroom {
public:
    static constexpr std::uint64_t kLeftFree = 16 * 1024 * 1024;
    static constexpr std::uint64_t kReserveBytes = 16 * 1024 * 1024;
    // Released at once, when less than half of it is free.
    static constexpr std::uint64_t kStepBytes = 2 * 1024 * 1024;
    static constexpr std::chrono::seconds kCheckEvery{1};

    Headroom(Disk& disk, const std::string& directory)
        : disk_{disk}, directory_{directory}, reserve_{disk, directory, "reserve", 0} {}

    Task<void> start();
    // A program that keeps writing takes all that is released. So this leaves half of the reserve to later starts.
    Task<void> check() { return keep(reserve_.bytes() / 2); }

private:
    Task<void> keep(std::uint64_t floor);

    Disk& disk_;
    const std::string directory_;
    ReserveFile reserve_;
};

}  // namespace millrace::server
