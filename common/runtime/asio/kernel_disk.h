// SPDX-License-Identifier: Apache-2.0
//
// Implements Disk with POSIX calls on a thread pool. Each call costs one switch to the pool and one back.
#pragma once

#include <memory>

#include "common/runtime/disk.h"

namespace millrace {

class BlockingPool;
class CommitPriority;

// The direct reads of a disk that gives way make room for the commits of one that goes first.
enum class DiskRank : bool { kGoesFirst, kGivesWay };

// The pool and `priority` outlive the disk and its files. Use the disk from any executor.
std::unique_ptr<Disk> make_kernel_disk(BlockingPool& pool, CommitPriority& priority, DiskRank rank);

}  // namespace millrace
