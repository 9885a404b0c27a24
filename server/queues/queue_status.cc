// SPDX-License-Identifier: Apache-2.0
//
// The part of QueueService that gathers the statuses of queues, and sweeps them.
#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "common/runtime/at_once.h"
#include "segmentstore/state/partitions.h"
#include "server/queues/live_queue.h"
#include "server/queues/queue_admin.h"

namespace millrace::kafka::queue_service {
namespace {

using QueuesRequest = records::KafkaGroupsRequest;
using StoredQueues = std::map<groups::GroupKey, std::string>;  // with the names of their topics

// A person gets a status with fewer details rather than a long wait.
constexpr std::chrono::seconds kQueueStatusLimit{2};
constexpr std::chrono::seconds kQueueRefreshLimit{10};

// Lists the stored queues that are not running, and removes those of deleted topics.
void find_resting_queues(Subrequest& subrequest, const LiveQueues& live, const QueuesRequest& request,
                         StoredQueues& found) {
    for (const auto& [place, coordinator] : subrequest.loop().coordinators) {
        const ContainerHandle container = subrequest.find(place);
        if (!container || coordinator->is_stopped()) continue;
        for (const groups::GroupKey& key : coordinator->queue_keys(request.scope(), request.group())) {
            if (live.find(key)) continue;
            groups::Queue& queue = *coordinator->find_queue(key);
            if (container->partitions().find(queue.head().partition) != nullptr) {
                found.emplace(key, queue.head().topic);
            } else if (!container->refusal()) {
                queue.remove();
                (void)coordinator->store_queue(key, false);
            }
        }
    }
}

Task<Failure> describe_loop_queues(Subrequest& subrequest, LiveQueues& live, const QueuesRequest& request,
                                   const std::vector<QueueName>& names, records::KafkaGroups& reply) {
    const bool asks = request.action() == QueuesRequest::REFRESH_QUEUES;
    const Deadline deadline = Deadline::after(subrequest.clock(), asks ? kQueueRefreshLimit : kQueueStatusLimit);
    for (Failure elsewhere; const QueueName& name : names) (void)live.open(name, elsewhere);
    std::vector<QueueHandle> queues;
    for (auto one = live.all().lower_bound({request.scope(), request.group()}); one != live.all().end(); ++one) {
        if (!request.scope().empty() && one->first.scope != request.scope()) break;
        if (!request.group().empty() && one->first.id != request.group()) break;
        if (asks && request.force()) one->second->force();
        queues.emplace_back(one->second)->catch_up(asks);
    }
    std::map<ContainerId, ContainerHandle> containers;
    for (const QueueHandle& queue : queues) {
        co_await queue->wait_for(subrequest, deadline.when(),
                                 [&] { return asks ? !queue->is_asking() : queue->has_status(); });
        // A queue that opens later asks by itself.
        if (!queue->is_open()) continue;
        if (asks && !queue->has_fresh_terms())
            co_return queue->terms_failure() ? queue->terms_failure()
                                             : Failure{Code::kRequestTimedOut, "a queue cannot reach its group"};
        containers[queue->container()->id()] = queue->container();
        if (!asks) queue->describe(*reply.add_queues());
    }
    std::vector<container::Dependency> proofs;
    for (const auto& [place, container] : containers)
        proofs.push_back(container->fact(asks ? container->admitted() : container::Lsn{}));
    const Deadline proof_by = Deadline::after(subrequest.clock(), asks ? kQueueRefreshLimit : kQueueStatusLimit);
    for (auto proof = proofs.begin(); const auto& [place, container] : containers) {
        if (Failure failure = co_await subrequest.settle(container, *proof++, proof_by)) co_return failure;
    }
    co_return Failure{};
}

QueuesRequest queues_request(QueuesRequest::Action action, const std::string& scope, const std::string& group) {
    QueuesRequest request;
    request.set_action(action);
    request.set_scope(scope);
    request.set_group(group);
    return request;
}

void add_queue_to(records::KafkaQueue& sum, const records::KafkaQueue& one) {
    sum.set_waiting(sum.waiting() + one.waiting());
    sum.set_locked(sum.locked() + one.locked());
    sum.set_dying(sum.dying() + one.dying());
    sum.set_dead(sum.dead() + one.dead());
    sum.set_dropped(sum.dropped() + one.dropped());
    sum.set_deleted(sum.deleted() + one.deleted());
    sum.set_unreported(sum.unreported() + one.unreported());
    sum.set_paused(sum.paused() + one.paused());
    sum.set_failing(sum.failing() + one.failing());
    sum.set_delivery_limit(std::max(sum.delivery_limit(), one.delivery_limit()));
    sum.set_workable(sum.workable() + one.workable());
    sum.set_oldest_age_ms(std::max(sum.oldest_age_ms(), one.oldest_age_ms()));
    if (sum.trouble().empty()) sum.set_trouble(one.trouble());
}

std::int64_t lag_in(const records::KafkaQueue& queue) { return queue.waiting() + queue.locked() + queue.dying(); }

// Sets lag_unknown if a partition has no status.
Task<void> join_queues(Shared& shared, records::KafkaGroup& group, const std::vector<records::KafkaQueue>& queues,
                       bool is_described) {
    std::map<groups::PartitionKey, const records::KafkaQueue*> by_partition;
    for (const records::KafkaQueue& one : queues) by_partition[{one.topic_id(), one.index()}] = &one;
    group.clear_queue();
    group.mutable_queue()->set_blocking_offset(-1);
    group.set_lag_unknown(false);
    for (records::KafkaGroup::Topic& topic : *group.mutable_topics()) {
        const Result<TopicHandle> known = co_await shared.topics.find(group.scope(), topic.name());
        if (known ? known.value()->id != topic.id() : !known.error().is(ErrorCode::kNotFound))
            group.set_lag_unknown(true);
        if (!known || known.value()->id != topic.id()) continue;
        std::map<std::int32_t, records::KafkaGroup::Partition> partitions;
        for (auto& one : std::exchange(*topic.mutable_partitions(), {})) partitions[one.index()] = std::move(one);
        for (std::int32_t index = 0; index < std::ssize(known.value()->partitions); ++index) {
            const records::KafkaQueue* const queue = by_partition[{topic.id(), index}];
            queue != nullptr ? add_queue_to(*group.mutable_queue(), *queue) : group.set_lag_unknown(true);
            if (!is_described) continue;
            records::KafkaGroup::Partition& partition = *topic.add_partitions() = partitions[index];
            partition.set_index(index);
            partition.set_offset(queue != nullptr ? queue->start() : -1);
            partition.set_end(queue != nullptr ? queue->end() : -1);
            partition.set_lag(queue != nullptr ? lag_in(*queue) : -1);
            if (queue == nullptr) continue;
            *partition.mutable_queue() = *queue;
            for (const records::KafkaGroup::Member& member : group.members()) {
                if (queue->blocking_holder() == 0) break;
                if (holder_of(member.id()) == queue->blocking_holder()) partition.set_member(member.id());
            }
        }
    }
    group.set_lag(lag_in(group.queue()));
}

void publish_queues(const records::KafkaGroups& groups) {
    std::vector<const records::KafkaGroup*> shown;
    for (const records::KafkaGroup& group : groups.groups()) {
        if (group.has_queue() && !group.lag_unknown()) shown.push_back(&group);
    }
    std::ranges::sort(shown, std::greater{}, &records::KafkaGroup::lag);
    shown.resize(std::min(shown.size(), LocalGroups::kSeriesMax));
    const auto publish = [&](const char* name, const std::string& help, auto field, double unit = 1) {
        std::vector<std::pair<telemetry::Labels, double>> series;
        for (const records::KafkaGroup* const group : shown) {
            series.push_back({{{"group", group->scope() + "/" + escaped_group_id(group->id())}},
                              static_cast<double>((group->queue().*field)()) / unit});
        }
        telemetry::replace_gauges(name, help + "; for the 1,000 largest lags among this node's groups", series);
    };
    using Status = records::KafkaQueue;
    publish("millrace_groups_workable_records", "Ready and locked records of a share group, so the workers it can use",
            &Status::workable);
    publish("millrace_groups_locked_records", "Records that the workers of a share group hold", &Status::locked);
    publish("millrace_groups_dying_records", "Records of a share group that wait for their dead letters",
            &Status::dying);
    publish("millrace_groups_dead_records", "Records that a share group has given up since its last reset",
            &Status::dead);
    publish("millrace_groups_oldest_record_seconds", "Age of a share group's oldest unfinished record",
            &Status::oldest_age_ms, 1000);
}

}  // namespace

Task<records::KafkaGroups> QueueService::describe(records::KafkaGroupsRequest request) {
    if (request.holds() || request.action() == QueuesRequest::RETRY_QUEUES)
        co_return co_await administer_queues(shared_, local_, *this, std::move(request));
    StoredQueues resting;
    std::map<Loop*, std::vector<QueueName>> names;
    for (Loop* const loop : shared_.loops) {
        (void)co_await local_.on_loop(*loop, [&](Subrequest& subrequest) -> Task<Failure> {
            find_resting_queues(subrequest, queues_on(*loop), request, resting);
            co_return Failure{};
        });
        names[loop];
    }
    const auto add = [&](QueueName name) {
        const ContainerId place = name.topic->partitions[static_cast<std::size_t>(name.index)].container;
        names[&shared_.loops.front()->home_of(place)].push_back(std::move(name));
    };
    const Deadline deadline = Deadline::after(shared_.main.clock, kQueueStatusLimit);
    for (const auto& [key, name] : resting) {
        if (deadline.passed(shared_.main.clock)) break;
        const Result<TopicHandle> topic = co_await shared_.topics.find(key.scope, name);
        if (topic && topic.value()->id == key.queue->topic_id &&
            key.queue->index < std::ssize(topic.value()->partitions))
            add({key.scope, key.id, *topic, key.queue->index});
    }
    for (const records::KafkaGroup::Topic& named : request.topics()) {
        if (!check_topic_name(named.name()) || deadline.passed(shared_.main.clock)) continue;
        const Result<TopicHandle> topic = co_await shared_.topics.find(request.scope(), named.name());
        for (std::int32_t index = 0; topic && index < std::ssize(topic.value()->partitions); ++index)
            add({request.scope(), request.group(), *topic, index});
    }
    records::KafkaGroups reply;
    if (resting.empty() && request.topics().empty() && queues == 0) co_return reply;
    (void)co_await for_each_at_once(shared_.loops, [&](Loop* loop) -> Task<Result<void>> {
        records::KafkaGroups part;
        const Failure failure = co_await local_.on_loop(*loop, [&](Subrequest& subrequest) {
            return describe_loop_queues(subrequest, queues_on(*loop), request, names.at(loop), part);
        });
        failure ? reply.add_troubles("a node's queues do not answer: " + failure.message) : reply.MergeFrom(part);
        co_return ok();
    });
    // The caller knows these names, and they would fill the reply about a group with thousands of partitions.
    for (records::KafkaQueue& one : *reply.mutable_queues()) {
        if (request.group().empty()) break;
        one.clear_scope();
        one.clear_group();
        one.clear_topic();
    }
    // Another node then asks for the missing groups one by one.
    for (std::size_t bytes = reply.ByteSizeLong(); request.forwarded() && bytes > rpc::kMaxMessageBytes / 8 * 7;
         reply.mutable_queues()->RemoveLast())
        bytes -= reply.queues().rbegin()->ByteSizeLong();
    co_return reply;
}

Task<void> QueueService::add_statuses(records::KafkaGroups& reply, bool is_described) {
    std::vector<records::KafkaGroup*> sharing;
    std::set<std::string> scopes;
    for (records::KafkaGroup& group : *reply.mutable_groups()) {
        if (group.type() == "share") scopes.insert(sharing.emplace_back(&group)->scope());
    }
    std::map<std::pair<std::string, std::string>, std::vector<records::KafkaQueue>> known;
    bool asks_each = true;
    if (sharing.size() > 1) {
        records::KafkaGroups all = co_await admin_.ask_all(
            queues_request(QueuesRequest::QUEUES, scopes.size() == 1 ? *scopes.begin() : "", ""));
        for (records::KafkaQueue& one : *all.mutable_queues())
            known[{one.scope(), one.group()}].push_back(std::move(one));
        asks_each = all.troubles().empty();
    }
    const Deadline deadline = Deadline::after(shared_.main.clock, kQueueStatusLimit);
    const auto join = [&](records::KafkaGroup* group) -> Task<Result<void>> {
        co_await join_queues(shared_, *group, known[{group->scope(), group->id()}], is_described);
        if (!group->lag_unknown() || !asks_each || deadline.passed(shared_.main.clock)) co_return ok();
        // This begins the queues that no worker has asked for yet.
        QueuesRequest request = queues_request(QueuesRequest::QUEUES, group->scope(), group->id());
        for (const auto& topic : group->topics()) request.add_topics()->set_name(topic.name());
        const records::KafkaGroups own = co_await admin_.ask_all(std::move(request));
        co_await join_queues(shared_, *group, {own.queues().begin(), own.queues().end()}, is_described);
        co_return ok();
    };
    (void)co_await for_each_at_once(std::move(sharing), join, 16);
}

void QueueService::publish(const records::KafkaGroups& groups) { publish_queues(groups); }

Task<void> QueueService::sweep() {
    (void)co_await describe(queues_request(QueuesRequest::QUEUES, "", ""));
    metrics.memory.set(static_cast<double>(window_bytes));
    co_await drop_writers();
}

void QueueService::describe_metrics() {
    const QueueMetrics registered;
    records::KafkaGroups example;
    example.add_groups()->mutable_queue();
    publish_queues(example);
}

}  // namespace millrace::kafka::queue_service
