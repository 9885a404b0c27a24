// SPDX-License-Identifier: Apache-2.0
//
// The state that the groups, the queues and the Kafka port share: in the whole process, and on each event loop.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "common/kafka/compression.h"
#include "common/runtime/memory_budget.h"
#include "common/runtime/time_slices.h"
#include "segmentstore/groups/budget.h"
#include "segmentstore/store/shard.h"
#include "segmentstore/topics/partitions.h"
#include "server/topics/control.h"
#include "server/topics/failure.h"
#include "server/topics/preludes.h"
#include "server/topics/topic_cache.h"

namespace millrace::kafka::groups {
class Coordinator;
class MarkerChannel;
}  // namespace millrace::kafka::groups

namespace millrace::kafka::topic_service {

struct Loop;

// A request or a reply up to this size needs no grant. The limit on connections bounds the sum of small ones.
inline constexpr std::size_t kFreeBytes = 128 * 1024;
// Partitions::fetch() needs this much besides its result.
inline constexpr std::size_t kReadExtraBytes = 1 << 20;

// Gives access to the controller, to the topics' metadata and to preludes, and holds the budgets for reading records.
// Thread rule: any loop.
struct Shared {
    Shared(Runtime main_runtime, Options its_options)
        : main{std::move(main_runtime)}, options{std::move(its_options)} {}

    const Runtime main;
    const Options options;
    Control control{main, options};
    TopicCache topics{main, control};
    Preludes preludes{*this};
    // Each use has its own budget, so that a storage that hangs delays no reader at the tail.
    MemoryBudget cached_memory{options.memory_bytes / 8};
    MemoryBudget read_back_memory{options.memory_bytes / 6};
    groups::Budget group_budget{options.memory_bytes / 3};
    std::atomic<bool> has_coordinators{false};  // some loop has started one
    std::vector<Loop*> loops;                   // by number; the store owns them; fixed before the first request
};

// Reads the partitions of one event loop's containers, and holds the coordinators of those containers.
// Thread rule: its event loop. Any loop may read the constant members.
struct Loop {
    Loop(Shared& its_shared, segmentstore::Shard& its_shard, std::size_t its_number)
        : shared{its_shared}, shard{its_shard}, number{its_number} {}

    // The loop that runs this container.
    Loop& home_of(ContainerId container) const { return *shared.loops[shard.commons().loop_of[container.number()]]; }

    Shared& shared;
    segmentstore::Shard& shard;
    const std::size_t number;
    const Runtime& runtime = shard.runtime();
    // Runs all calls but Produce, whose work in one turn the container's credits and the budgets already bound.
    const Executor sliced = in_time_slices(runtime.executor, runtime.clock);
    topics::Partitions partitions;
    std::map<ContainerId, std::shared_ptr<groups::Coordinator>> coordinators;
    groups::MarkerChannel* marker_channel = nullptr;  // for those coordinators
    Decompressor decompressor;                        // use its result before you suspend
    RateLimit refusals = kPeerLogLimit;
};

// A request for more than the whole budget gets all of it. The grant is empty if the deadline passes first.
Task<MemoryBudget::Grant> take_memory(MemoryBudget& budget, std::size_t bytes, Clock& clock, Deadline deadline);

// Calls Partitions::fetch() once `grant` has memory for it, and leaves in the grant what pays for the result. The
// caller may have taken bytes_max and kReadExtraBytes already. The status is kNotCached if no memory came within a
// second.
Task<topics::Fetched> fetch_paid(topics::Partitions& partitions, topics::ContainerHandle container,
                                 std::string partition, topics::FetchRequest request, MemoryBudget& budget,
                                 Clock& clock, MemoryBudget::Grant& grant);

// Calls `search` for each number below `count`. Up to kSearchesAtOnce / `parts` calls wait for long-term storage side
// by side, as far as the memory for reading back allows. Thread rule: any loop.
inline constexpr std::size_t kSearchesAtOnce = 64;
Task<void> search_at_once(Shared& shared, std::size_t count, std::size_t parts,
                          std::function<Task<void>(std::size_t)> search);

// Translates an answer of the partitions, and logs damage. Thread rule: `loop`.
Failure failure_of(const topics::Answer& answer, Loop& loop);

}  // namespace millrace::kafka::topic_service
