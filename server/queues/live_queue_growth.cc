// SPDX-License-Identifier: Apache-2.0
//
// The parts of a live queue and of the service that exchange the unfinished keys of a topic that has gained partitions.
// growth_order.h has the rules.
#include <algorithm>
#include <map>

#include "common/runtime/at_once.h"
#include "common/runtime/crossing.h"
#include "segmentstore/topics/partition_view.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::queue_service {
namespace {

// The pause doubles while the answers stay the same.
constexpr std::chrono::milliseconds kOldKeysPauseMin{16};
constexpr std::chrono::milliseconds kOldKeysPauseMax{512};
// A queue that has just opened gets this long to read.
constexpr std::chrono::milliseconds kOldKeysReadLimit{250};
constexpr std::chrono::seconds kOldKeysSyncLimit{1};
// So many take half of a reply.
constexpr std::size_t kOldKeysOfNodeMax = 100'000;

struct AskedQueue {
    QueueName name;
    std::int64_t end = 0;
};

Task<Failure> list_loop_keys(Subrequest& subrequest, LiveQueues& live, const std::vector<AskedQueue>& asked,
                             std::size_t room, records::KafkaGroups& reply) {
    std::vector<std::pair<QueueHandle, std::int64_t>> queues;
    for (Failure elsewhere; const AskedQueue& one : asked) {
        if (QueueHandle queue = live.open(one.name, elsewhere))
            queues.emplace_back(queue, one.end).first->read_until(one.end);
    }
    const MonotonicTime read_by = subrequest.clock().now() + kOldKeysReadLimit;
    for (const auto& one : queues)
        co_await one.first->wait_for(subrequest, read_by, [&one] { return one.first->has_read_until(one.second); });
    std::map<ContainerId, std::pair<ContainerHandle, records::KafkaGroups>> lists;
    for (const auto& [queue, end] : queues) {
        auto& [container, list] = lists[queue->container()->id()];
        if (queue->list_old_keys(end, room, list)) container = queue->container();
    }
    // After a failover, a record whose verdict was not durable would come again, behind the later ones of its key.
    const Deadline deadline = Deadline::after(subrequest.clock(), kOldKeysSyncLimit);
    for (const auto& [place, one] : lists) {
        const auto& [container, list] = one;
        if (!container) continue;
        if (!co_await subrequest.settle(container, container->fact(container->admitted()), deadline))
            reply.MergeFrom(list);
    }
    co_return Failure{};
}

}  // namespace

void LiveQueue::hold_moved_keys() {
    has_held_ = false;
    window_->hold([this](std::int64_t offset, std::uint64_t key) {
        const bool is_held = order_.holds(offset, key);
        has_held_ = has_held_ || is_held;
        return is_held;
    });
}

bool LiveQueue::is_at_order_limit() const {
    return settings().is_ordered && window_->filled() < readable_end_ && window_->filled() >= order_.limit();
}

bool LiveQueue::waits_for_old_keys() const { return (settings().is_ordered && has_held_) || is_at_order_limit(); }

Task<void> LiveQueue::ask_old_keys() {
    const std::int64_t limit = order_.limit();
    bool has_news = false;
    if (order_.is_outdated()) {
        co_await loop_.shared.topics.refresh();
        const Result<TopicHandle> topic = co_await loop_.shared.topics.find(name_.scope, name_.topic->name);
        if (!is_open()) co_return;
        if (topic) order_.follow_topic(*topic);
        hold_moved_keys();
    }
    if (!order_.topic()->growths.empty()) {
        const auto keys = co_await service_.ask_old_keys(name_.scope, name_.group, order_.topic(), order_.run());
        if (!is_open()) co_return;
        has_news = order_.follow_keys(keys);
        if (has_news) hold_moved_keys();
    }
    // The answer may have let the other partitions read a further generation.
    has_fresh_old_keys_ = !has_news || order_.limit() == limit;
    old_keys_pause_ = has_news ? kOldKeysPauseMin : std::clamp(2 * old_keys_pause_, kOldKeysPauseMin, kOldKeysPauseMax);
    // The queues of one group ask at the same moments, and so share a question.
    old_keys_at_ = now() + old_keys_pause_ - now().time_since_epoch() % old_keys_pause_;
}

void LiveQueue::read_until(std::int64_t end) {
    if (std::exchange(wanted_end_, std::max(wanted_end_, end)) < end) notify();
}

bool LiveQueue::has_read_until(std::int64_t end) const {
    if (!is_open()) return !is_asking();
    return window_->filled() >= end || (!is_reading_ && !next_read(false));
}

bool LiveQueue::list_old_keys(std::int64_t end, std::size_t& room, records::KafkaGroups& reply) {
    if (!is_open() || !settings().is_ordered || container_->refusal() || !follow_partition()) return false;
    (void)store();
    // A recovery may have lost the records before the end.
    const std::int64_t stored_end = topics::PartitionView{*container_, partition().name}.end.number();
    const groups::Window::Keys keys = window_->unfinished_keys(end);
    records::KafkaGroups::OldKeys& list = *reply.add_old_keys();
    list.set_index(name_.index);
    list.set_nonce(order_.run().nonce);
    list.set_reset(order_.run().reset);
    list.set_known_until(keys.known_until >= stored_end ? end : keys.known_until);
    for (const auto& [offset, key] : keys.firsts) {
        if (room == 0) {
            list.set_known_until(std::min(list.known_until(), offset));
            break;
        }
        --room;
        list.add_keys(key);
        list.add_offsets(offset);
    }
    return true;
}

Task<std::shared_ptr<const OldKeys>> QueueService::ask_old_keys(std::string scope, std::string group, TopicHandle topic,
                                                                GroupRun run) {
    const auto put = [&]() -> Task<OldKeys> {
        records::KafkaGroupsRequest request;
        request.set_action(records::KafkaGroupsRequest::FIND_OLD_KEYS);
        request.set_scope(scope);
        request.set_group(group);
        records::KafkaGroup::Topic& named = *request.add_topics();
        named.set_name(topic->name);
        named.set_id(topic->id);
        for (const std::int64_t end : topic->growths.back()) {
            records::KafkaGroup::Partition& partition = *named.add_partitions();
            partition.set_index(named.partitions_size() - 1);
            partition.set_offset(end);
        }
        records::KafkaGroups answers;
        if (!is_shut_) answers = co_await admin_.ask_all(std::move(request));
        co_return OldKeys::of(*topic, run, answers);
    };
    co_return co_await on(shared_.main.executor,
                          [&] { return old_keys_.ask({scope, group, topic->id, topic->partitions.size(), run}, put); });
}

Task<records::KafkaGroups> QueueService::find_old_keys(records::KafkaGroupsRequest request) {
    records::KafkaGroups reply;
    if (request.topics().empty() || !check_topic_name(request.topics(0).name())) co_return reply;
    const records::KafkaGroup::Topic& named = request.topics(0);
    const Result<TopicHandle> found = co_await shared_.topics.find(request.scope(), named.name());
    if (!found || found.value()->id != named.id()) co_return reply;
    const TopicHandle& topic = *found;
    std::map<Loop*, std::vector<AskedQueue>> asked;
    for (const records::KafkaGroup::Partition& one : named.partitions()) {
        if (one.index() < 0 || one.index() >= std::ssize(topic->partitions)) continue;
        const ContainerId place = topic->partitions[static_cast<std::size_t>(one.index())].container;
        asked[&shared_.loops.front()->home_of(place)].push_back(
            {{request.scope(), request.group(), topic, one.index()}, one.offset()});
    }
    (void)co_await for_each_at_once(shared_.loops, [&](Loop* loop) -> Task<Result<void>> {
        if (!asked.contains(loop)) co_return ok();
        records::KafkaGroups part;
        (void)co_await local_.on_loop(*loop, [&](Subrequest& subrequest) {
            return list_loop_keys(subrequest, queues_on(*loop), asked.at(loop), kOldKeysOfNodeMax / asked.size(), part);
        });
        reply.MergeFrom(part);
        co_return ok();
    });
    co_return reply;
}

}  // namespace millrace::kafka::queue_service
