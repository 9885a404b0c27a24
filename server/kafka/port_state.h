// SPDX-License-Identifier: Apache-2.0
//
// The state that the sessions of the Kafka port share: in the whole process, and on each event loop.
#pragma once

#include <algorithm>
#include <cstddef>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "common/base/recent.h"
#include "common/transport/connection.h"
#include "server/kafka/layout_cache.h"
#include "server/kafka/port_metrics.h"
#include "server/kafka/session_table.h"
#include "server/kafka/share_session.h"
#include "server/kafka/watched_partitions.h"

namespace millrace::kafka::group_service {
class GroupAdmin;
}
namespace millrace::kafka::queue_service {
class QueueService;
}

namespace millrace::kafka::port {

struct PortLoop;

// Holds the budgets for requests and replies, and leads to the groups and the queues. Thread rule: any loop.
struct PortState {
    // The most that a Decompressor holds.
    static constexpr std::size_t kExpansionBytes = kExpandedBytesMax + (std::size_t{9} << 20);
    // Tables and metadata need the other threads of the blocking pool.
    static constexpr std::size_t kExpansionsMax = 3;

    // The arguments must outlive this object.
    PortState(Shared& its_shared, group_service::GroupAdmin& its_admin, queue_service::QueueService& its_queues)
        : shared{its_shared}, admin{its_admin}, queues{its_queues} {}

    // Returns an entry for SegmentStoreOptions::ports, which must follow the one that makes the loops. The first
    // listener has no name. The clients of a further one get each node's address for the listener of that name.
    segmentstore::Port listener(Endpoint listen, std::string name);
    // Only that loop may use the result.
    PortLoop& on(const Loop& loop) const { return *loops[loop.number]; }

    Shared& shared;
    group_service::GroupAdmin& admin;  // for the main loop
    queue_service::QueueService& queues;
    const PortMetrics metrics;
    // Each use has its own budget, so that a storage that hangs delays no producer.
    // A request that holds request_memory may wait for reply_memory, but never the other way round.
    MemoryBudget request_memory{shared.options.memory_bytes / 24};
    MemoryBudget reply_memory{shared.options.memory_bytes / 24};
    MemoryBudget produce_memory{shared.options.memory_bytes / 12};
    MemoryBudget fetch_memory{shared.options.memory_bytes / 12};
    MemoryBudget session_memory{shared.options.memory_bytes / 24};
    MemoryBudget expansion_memory{std::min(shared.options.memory_bytes / 15, kExpansionsMax* kExpansionBytes)};
    SessionTable<KeptFetchSession> fetch_sessions;
    SessionTable<ShareSession> share_sessions;
    // Large replies to Metadata without their correlation ids. A key has everything that its reply depends on.
    Mutex encoded_mutex;
    Recent<std::string, Bytes> encoded_metadata MR_GUARDED_BY(encoded_mutex){shared.options.memory_bytes / 64};
    std::vector<PortLoop*> loops;  // the store owns them; fixed before the first session
};

// Makes the sessions of one event loop, and holds their caches. Thread rule: that loop.
struct PortLoop final : segmentstore::SessionFactory {
    PortLoop(PortState& its_port, Loop& its_loop) : port{its_port}, loop{its_loop} {}

    std::unique_ptr<segmentstore::ShardSession> make_session(std::unique_ptr<ByteStream> stream) override;
    bool evict_one() override;
    Task<void> close() override { return watched.close(); }
    void forget(const container::Container&) override {}
    // Kafka's clients learn of a move from their next answer.
    void redirect_writers(ContainerId) override {}

    PortState& port;
    Loop& loop;
    WatchedPartitions watched{loop.runtime, loop.partitions, loop.shared.read_back_memory};
    Permits large_turns{4};  // see Exchange::give_way()
    LayoutCache layouts;
    std::list<transport::Connection*> strangers;  // the connections without a login, oldest first
};

}  // namespace millrace::kafka::port
