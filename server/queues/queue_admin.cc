// SPDX-License-Identifier: Apache-2.0
#include "server/queues/queue_admin.h"

#include "common/runtime/at_once.h"
#include "proto/controller/ticket.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::queue_service {
namespace {

// The change that follows ends the suspension, unless its node dies.
constexpr std::chrono::seconds kSuspensionMax{10};

// It reads the stored state, because a queue that cannot open may have locks, and one without memory has none.
Task<std::optional<std::int64_t>> suspend_and_count_locks(QueueService& service, Subrequest& subrequest,
                                                          const QueueName& name, ContainerHandle container) {
    const std::shared_ptr<groups::Coordinator> coordinator = coordinator_of(subrequest.loop(), container);
    co_await coordinator->wait_until_loaded(subrequest.clock().now() + LiveQueue::kStepLimit);
    if (!coordinator->is_loaded() || coordinator->is_stopped()) co_return std::nullopt;
    Failure ignored;
    if (const QueueHandle queue = service.queues_on(subrequest.loop()).open(name, ignored))
        queue->suspend(subrequest.clock().now() + kSuspensionMax);
    const groups::Queue* const stored = coordinator->find_queue(LiveQueues::key_of(name));
    co_return stored != nullptr ? stored->locked() : 0;
}

}  // namespace

Task<records::KafkaGroups> administer_queues(Shared& shared, LocalGroups& local, QueueService& service,
                                             records::KafkaGroupsRequest request) {
    records::KafkaGroups reply;
    const ClusterMap cluster = shared.options.cluster();
    std::vector<QueueName> names;
    std::map<groups::PartitionKey, proto::Ticket> tickets;
    co_await shared.topics.refresh();
    for (const records::KafkaGroup::Topic& named : request.topics()) {
        if (!check_topic_name(named.name())) continue;
        for (const auto& one : named.partitions()) tickets[{named.id(), one.index()}] = one.ticket();
        const Result<TopicHandle> topic = co_await shared.topics.find(request.scope(), named.name());
        for (std::size_t index = 0; topic && index < (*topic)->partitions.size(); ++index) {
            const ClusterMap::Node* const node = cluster.server_of((*topic)->partitions[index].container.number());
            if (node != nullptr && node->id == cluster.self)
                names.push_back({request.scope(), request.group(), *topic, static_cast<std::int32_t>(index)});
        }
    }
    const auto visit = [&](const QueueName& name) -> Task<Result<void>> {
        const ContainerId place = name.topic->partitions[static_cast<std::size_t>(name.index)].container;
        std::optional<std::int64_t> locks = 0;
        std::optional<LiveQueue::Retried> retried = LiveQueue::Retried{};
        proto::Ticket ticket = tickets[{name.topic->id, name.index}];
        const auto retry = [&](LiveQueue& queue) {
            if (request.only_checks())
                ticket = queue.retry_ticket();
            else
                retried = queue.retry(ticket);
        };
        const auto work = [&](Subrequest& subrequest) -> Task<Failure> {
            if (!request.holds()) co_return co_await change_queue(service, subrequest, name, retry);
            const ContainerHandle container = subrequest.find(place);
            if (container) locks = co_await suspend_and_count_locks(service, subrequest, name, container);
            co_return container&& locks ? Failure{} : not_leader();
        };
        if (co_await local.on_loop(shared.loops.front()->home_of(place), work)) co_return ok();
        if (!retried) {
            if (reply.troubles().empty()) reply.add_troubles("a queue has moved, or another retry has come first");
            co_return ok();
        }
        records::KafkaQueue& queue = *reply.add_queues();
        if (request.only_checks()) {
            queue.set_topic(name.topic->name);
            queue.set_ticket(ticket);
        }
        queue.set_topic_id(name.topic->id);
        queue.set_index(name.index);
        queue.set_locked(*locks);
        reply.set_retried(reply.retried() + retried->retried);
        reply.set_not_retried(reply.not_retried() + retried->not_retried);
        if (retried->left > 0 && reply.troubles().empty())
            reply.add_troubles("the groups have no memory for more records until the workers have caught up");
        co_return ok();
    };
    (void)co_await for_each_at_once(std::move(names), visit);
    co_return reply;
}

}  // namespace millrace::kafka::queue_service
