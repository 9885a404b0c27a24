// SPDX-License-Identifier: Apache-2.0
//
// The shards of a process. Each is one thread with its own event loop and Runtime. An object stays on the shard that
// created it. Use on() (common/runtime/crossing.h) to send a batch of work to another shard, at one post each way. A
// small machine has only one shard, because a round trip between idle loops costs more than most of the work.
// Lifetime: as AsioRuntime, for each shard.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "common/runtime/asio/asio_runtime.h"

namespace millrace {

// One shard per processor, minus one processor for the disk and other blocking threads. At least one shard.
std::size_t default_shards();

class Shards {
public:
    // 1 .. 256 shards. Shard 0 belongs to the thread that calls run_main(); the others start at once.
    explicit Shards(std::size_t count = default_shards(), AsioRuntimeOptions each = {});
    Shards(const Shards&) = delete;
    Shards& operator=(const Shards&) = delete;
    // Stops and joins all shards. Their work must already have ended.
    ~Shards();

    std::size_t count() const { return shards_.size(); }
    // Any thread. REQUIRES: shard < count().
    Runtime bundle(std::size_t shard);
    AsioRuntime& shard(std::size_t shard);

    // Runs `main` on shard 0, on the calling thread; returns its result once it has ended.
    int run_main(UniqueFunction<Task<int>()> main);

private:
    std::vector<std::unique_ptr<AsioRuntime>> shards_;
};

}  // namespace millrace
