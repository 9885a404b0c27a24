// SPDX-License-Identifier: Apache-2.0
//
// The engine for simulations. It keeps rows in memory and flushes them to the runtime's Disk, so it sees the SimDisk's
// seeded crashes, errors, damage and latency. Without a log, a batch reaches the disk only at flush() or in a random
// background flush; a crash drops the rest.
// Thread rule: the executor of the runtime.
#pragma once

#include <cstdint>
#include <memory>

#include "common/keyvalue/keyvalue.h"

namespace millrace::keyvalue {

// Planted bugs that tests of a store, or of code built on one, must catch.
struct FakeBugs {
    bool keeps_dropped_batch = false;  // a background flush skips a batch but writes the next one
    bool splits_batch = false;         // a background flush writes only half of its last batch
    bool flushes_later = false;        // flush() returns at once and flushes in the background
};

struct FakeOptions {
    // One write in this many starts a background flush up to a random batch. 0 disables that.
    std::uint64_t flush_one_in = 8;
    // The fake merges its files when it has more than this many.
    std::size_t files_most = 6;
    FakeBugs bugs;
};

std::shared_ptr<Engine> make_fake_engine(FakeOptions options = {});

}  // namespace millrace::keyvalue
