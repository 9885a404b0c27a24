// SPDX-License-Identifier: Apache-2.0
//
// The queues of one process (docs/internals/decisions/queues.md). It has these duties:
//   - It knows the running queues of each event loop, and counts their memory.
//   - It asks the coordinators for the terms of share groups. The queues of one group share a question.
//   - It writes dead letters.
//   - It reports the statuses of queues to the groups, and as metrics.
// Thread rule: any loop; the methods of QueueStatuses, drop_writers() and close() on the main loop.
// Lifetime: close() must have completed before destruction.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "common/telemetry/metrics.h"
#include "server/queues/dead_letters.h"
#include "server/queues/growth_order.h"
#include "server/queues/share_terms.h"
#include "server/queues/shared_questions.h"

namespace millrace::client {
class WriterCore;
}

namespace millrace::kafka::topic_service {
class NodeClient;
}

namespace millrace::kafka::queue_service {

class LiveQueues;

struct QueueMetrics {
    telemetry::Counter& delivered =
        telemetry::counter("millrace_queues_delivered_records_total", "Records sent to the workers of share groups");
    telemetry::Counter& dead =
        telemetry::counter("millrace_queues_dead_records_total",
                           "Records given up after a rejection, at the delivery limit, or by a deletion");
    telemetry::Counter& deleted = telemetry::counter(
        "millrace_queues_deleted_records_total", "Records that were deleted before a share group had finished them");
    telemetry::Gauge& memory =
        telemetry::gauge("millrace_queues_memory_bytes", "Estimated memory of the records in the windows of queues");
};

class QueueService final : public QueueStatuses {
public:
    using Terms = std::shared_ptr<const Result<ShareTerms>>;

    // The arguments must outlive this object.
    QueueService(Shared& shared, LocalGroups& local, GroupAdmin& admin);
    ~QueueService();

    // Call this for each loop in order, before the first request. The store owns the queues.
    void add_loop(LiveQueues& live) { loops_.push_back(&live); }
    // Only that loop may use the result.
    LiveQueues& queues_on(const Loop& loop) const { return *loops_[loop.number]; }

    // queue_status.cc has these.
    Task<records::KafkaGroups> describe(records::KafkaGroupsRequest request) override;
    Task<void> add_statuses(records::KafkaGroups& reply, bool is_described) override;
    Task<void> sweep() override;
    void publish(const records::KafkaGroups& groups) override;
    static void describe_metrics();

    // The answer is to a question that was put after this call began. Callers share it.
    Task<Terms> ask_terms(std::string scope, std::string group);
    // Likewise, from all nodes. REQUIRES: the topic has a growth.
    Task<std::shared_ptr<const OldKeys>> ask_old_keys(std::string scope, std::string group, TopicHandle topic,
                                                      GroupRun run);
    Task<records::KafkaGroups> find_old_keys(records::KafkaGroupsRequest request) override;
    // Fails unless the topic exists, and takes dead letters.
    Task<Result<TopicHandle>> find_letter_topic(std::string scope, std::string name);
    // Writes to the partition with the source's number, modulo their count. Returns once all are durable. After an
    // error, some may be.
    Task<Result<void>> write(TopicHandle topic, std::int32_t source, std::vector<DeadLetter> letters);

    // For all windows together. They are caches, so they use the memory that the groups leave free.
    std::size_t window_bytes_max() const;

    // Makes the calls above fail soon.
    Task<void> shut();
    // Stops the writers that nobody has used for ten minutes.
    Task<void> drop_writers();
    Task<void> close();

    const QueueMetrics metrics;
    // One record always fits into each of these, but only once on the node.
    MemoryBudget record_memory;  // for the records that exceed the limits of their windows
    MemoryBudget letter_memory;
    std::atomic<std::size_t> queues{0};
    // The windows with records, with and without workers.
    std::atomic<std::size_t> busy_windows{0};
    std::atomic<std::size_t> idle_windows{0};
    std::atomic<std::size_t> window_bytes{0};
    std::atomic<std::uint64_t> last_session{0};

private:
    struct Writer {
        std::shared_ptr<client::WriterCore> core;
        MonotonicTime used_at{};
    };

    Task<Result<void>> write_here(const Topic& topic, std::int32_t source, std::vector<DeadLetter>& letters);

    Shared& shared_;
    LocalGroups& local_;
    GroupAdmin& admin_;
    std::vector<LiveQueues*> loops_;
    // Only the main loop uses the following members.
    SharedQuestions<std::pair<std::string, std::string>, Result<ShareTerms>> terms_;
    // By scope, group, the topic's id and its count of partitions.
    SharedQuestions<std::tuple<std::string, std::string, std::uint64_t, std::size_t, GroupRun>, OldKeys> old_keys_;
    std::unique_ptr<NodeClient> client_;
    // By the topic's id and count of partitions, because a writer that meets new partitions routes by key.
    std::map<std::pair<std::uint64_t, std::size_t>, Writer> writers_;
    bool is_shut_ = false;
    Signal written_;
};

}  // namespace millrace::kafka::queue_service
