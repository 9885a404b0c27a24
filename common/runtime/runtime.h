// SPDX-License-Identifier: Apache-2.0
//
// The interfaces to the outside world, which an object receives at construction. runtime/asio implements them on a real
// machine, common/sim in a simulation. They must outlive every holder of this struct.
#pragma once

#include "common/runtime/blocking_pool.h"
#include "common/runtime/clock.h"
#include "common/runtime/deadline.h"
#include "common/runtime/disk.h"
#include "common/runtime/executor.h"
#include "common/runtime/network.h"
#include "common/runtime/random.h"

namespace millrace {

struct Runtime {
    Executor executor;  // the shard's executor
    Clock& clock;
    Disk& disk;
    Network& network;
    Random& random;
    BlockingPool& blocking;
    // For file systems that may hang for minutes, such as NFS: calls here never delay those on `disk`.
    Disk& remote_disk;
};

}  // namespace millrace
