// SPDX-License-Identifier: Apache-2.0
//
// Implements Disk with POSIX calls on a thread pool. Each call costs one switch to the pool and one back, except
// for the small commits that start on the thread of LoopWrites.
#pragma once

#include <memory>

#include "common/runtime/disk.h"

namespace millrace {

class BlockingPool;
class CommitPriority;
class LoopWrites;

// The direct reads of a disk that gives way make room for the commits of one that goes first.
enum class DiskRank : bool { kGoesFirst, kGivesWay };

// The other arguments outlive the disk and its files. Use the disk from any executor.
// If `loop` is null, all commits go to the pool.
std::unique_ptr<Disk> make_kernel_disk(BlockingPool& pool, LoopWrites* loop, CommitPriority& priority, DiskRank rank);

}  // namespace millrace
