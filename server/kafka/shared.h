// SPDX-License-Identifier: Apache-2.0
//
// The state that the sessions of the Kafka port share: in the whole process, and on each event loop.
#pragma once

#include <cstddef>
#include <list>
#include <map>
#include <memory>
#include <vector>

#include "common/base/recent.h"
#include "common/kafka/compression.h"
#include "common/runtime/memory_budget.h"
#include "common/runtime/time_slices.h"
#include "common/transport/connection.h"
#include "segmentstore/groups/budget.h"
#include "segmentstore/store/shard.h"
#include "segmentstore/topics/partitions.h"
#include "server/kafka/control.h"
#include "server/kafka/layout_cache.h"
#include "server/kafka/port_metrics.h"
#include "server/kafka/preludes.h"
#include "server/kafka/topic_cache.h"
#include "server/kafka/watched_partitions.h"

namespace millrace::kafka::groups {
class Coordinator;
}  // namespace millrace::kafka::groups

namespace millrace::kafka::port {

class Errands;
class GroupAdmin;
class LiveQueues;
class QueueCommons;
struct Loop;

// Any thread.
struct Shared {
    // The most that a Decompressor holds.
    static constexpr std::size_t kExpansionBytes = kExpandedBytesMax + (std::size_t{9} << 20);
    // Tables and metadata need the other threads of the blocking pool.
    static constexpr std::size_t kExpansionsMax = 3;

    Shared(Runtime main_runtime, Options its_options);

    const Runtime main;
    const Options options;
    const PortMetrics metrics;
    Control control{main, options};
    TopicCache topics{main, control};
    Preludes preludes{*this};
    // Each use has its own budget, so that a storage that hangs delays no reader at the tail and no producer.
    // A request that holds request_memory may wait for reply_memory, but never the other way round.
    MemoryBudget request_memory{options.memory_bytes / 24};
    MemoryBudget reply_memory{options.memory_bytes / 24};
    MemoryBudget produce_memory{options.memory_bytes / 12};
    MemoryBudget fetch_memory{options.memory_bytes / 12};
    MemoryBudget session_memory{options.memory_bytes / 24};
    MemoryBudget cached_memory;
    MemoryBudget read_back_memory;
    MemoryBudget expansion_memory;
    groups::Budget group_budget{options.memory_bytes / 3};
    // Large replies to Metadata without their correlation ids. A key has everything that its reply depends on.
    Mutex encoded_mutex;
    Recent<std::string, Bytes> encoded_metadata MR_GUARDED_BY(encoded_mutex){options.memory_bytes / 64};
    std::shared_ptr<QueueCommons> queues;
    GroupAdmin* admin = nullptr;  // for the main loop
    std::vector<Loop*> loops;     // the store owns them; fixed before the first session
};

// A request for more than the whole budget gets all of it. The grant is empty if the deadline passes first.
Task<MemoryBudget::Grant> take_memory(MemoryBudget& budget, std::size_t bytes, Clock& clock, Deadline deadline);

// Thread rule: its event loop. `shared` and `runtime` are constant.
struct Loop final : segmentstore::SessionFactory {
    Loop(Shared& its_shared, segmentstore::Shard& its_shard) : shared{its_shared}, shard{its_shard} {}

    // The loop that runs this container.
    Loop& home_of(ContainerId container) const { return *shared.loops[shard.commons().loop_of[container.number()]]; }

    std::unique_ptr<segmentstore::ShardSession> make_session(std::unique_ptr<ByteStream> stream) override;
    bool evict_one() override;
    // Loads the container's coordinator, which then finishes its transactions without any client.
    void welcome(const segmentstore::ContainerHandle& container) override;
    Task<void> close() override;
    void forget(const container::Container& closed) override;
    // Kafka's clients learn of a move from their next answer.
    void redirect_writers(ContainerId) override {}

    Shared& shared;
    segmentstore::Shard& shard;
    const Runtime& runtime = shard.runtime();
    // Runs all calls but Produce, whose work in one turn the container's credits and the budgets already bound.
    const Executor sliced = in_time_slices(runtime.executor, runtime.clock);
    topics::Partitions partitions;
    WatchedPartitions watched{runtime, partitions, shared.read_back_memory};
    Permits large_turns{4};  // see Exchange::give_way()
    LayoutCache layouts;
    std::map<ContainerId, std::shared_ptr<groups::Coordinator>> coordinators;
    Decompressor decompressor;                    // use its result before you suspend
    std::list<transport::Connection*> strangers;  // the connections without a login, oldest first
    std::shared_ptr<Errands> errands;
    std::shared_ptr<LiveQueues> queues;
    RateLimit refusals = kPeerLogLimit;
};

}  // namespace millrace::kafka::port
