// SPDX-License-Identifier: Apache-2.0
#include "server/queues/local_queue_calls.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/kafka/batch.h"
#include "common/model/topic.h"
#include "common/runtime/at_once.h"
#include "common/wire/records.h"
#include "proto/controller/queue_calls.h"

namespace millrace::kafka::queue_service {
namespace {

// Frames take up to four times the room of a batch, and must fit into a reply beside one piece.
constexpr std::size_t kWorkBytesMax = 256 * 1024;
constexpr std::size_t kWorkPieceBytes = rpc::kMaxMessageBytes / 2;
constexpr std::chrono::seconds kLargeWorkKept{10};
constexpr std::chrono::seconds kWorkSearchLimit{2};

std::string work_trouble(const QueueName& name, const Failure& failure) {
    return "partition " + std::to_string(name.index) + " of topic " + name.topic->name +
           " does not serve its queue now" + (failure.message.empty() ? "" : ": " + failure.message);
}

std::string work_frame(Record record) {
    const auto text = [](std::optional<ByteView> bytes) { return bytes ? as_text(*bytes) : wire::NullableText{}; };
    ByteBuffer head;
    wire::RecordHeadWriter writer{head, record.timestamp, text(record.key)};
    while (const auto header = take_header(record.headers)) writer.add({header->key, text(header->value)});
    writer.finish(record.value ? std::optional{record.value->size()} : std::nullopt);
    return std::string{as_text(head)}.append(text(record.value).value_or(""));
}

std::size_t add_records(const QueueName& name, Holder holder, const groups::Window::Slots& slots,
                        records::QueueReply& reply) {
    std::size_t bytes = 0;
    for (const groups::Window::Slot* const slot : slots) {
        records::QueueReply::Record& one = *reply.add_records();
        one.set_topic(name.topic->name);
        one.set_partition(name.index);
        one.set_offset(slot->offset);
        one.set_receipt(Receipt{name.topic->name, name.index, slot->offset, holder}.to_string());
        one.set_frame(work_frame(slot->record()));
        one.set_size(one.frame().size());
        bytes += one.size();
    }
    return bytes;
}

void add_locks(const Taken& taken, records::QueueReply& reply) {
    reply.set_lock_ms(taken.lock.count());
    for (std::size_t range = 0; records::QueueReply::Record & one : *reply.mutable_records()) {
        while (taken.ranges.at(range).last < one.offset()) ++range;
        one.set_deliveries(taken.ranges[range].deliveries);
    }
}

}  // namespace

std::string Receipt::to_string() const {
    return "1:" + topic + ":" + std::to_string(index) + ":" + std::to_string(offset) + ":" + hex_digits(holder, 16);
}

std::optional<Receipt> Receipt::parse(std::string_view text) {
    std::string_view rest = text;
    take_until(rest, ':');
    Receipt receipt{std::string{take_until(rest, ':')}, parse_number<std::int32_t>(take_until(rest, ':')).value_or(-1),
                    parse_number<std::int64_t>(take_until(rest, ':')).value_or(-1), parse_hex_digits(rest).value_or(0)};
    const bool is_legal = check_topic_name(receipt.topic) && receipt.index >= 0 && receipt.offset >= 0 &&
                          receipt.holder != 0 && receipt.to_string() == text;
    return is_legal ? std::optional{std::move(receipt)} : std::nullopt;
}

Task<void> LocalQueueCalls::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
}

Task<records::QueueReply> LocalQueueCalls::answer(Request request) {
    Reply reply;
    if (request.action() == Request::WAIT) {
        co_await wait(request, reply);
    } else if (request.action() == Request::TAKE) {
        co_await take(request, reply);
    } else if (request.action() == Request::SETTLE) {
        co_await settle(request, reply);
    } else if (const auto found = large_.find(request.scope() + "/" + request.items(0).receipt());
               found != large_.end() && request.from() < found->second.frame.size()) {
        reply.add_records()->set_frame(found->second.frame.substr(request.from(), kWorkPieceBytes));
        if (request.from() + kWorkPieceBytes >= found->second.frame.size()) large_.erase(found);
    }
    co_return reply;
}

Task<std::vector<LocalQueueCalls::LoopQueues>> LocalQueueCalls::queues_of(const Request& request, Reply& reply) {
    const ClusterMap cluster = shared_.options.cluster();
    std::vector<QueueName> names;
    for (const std::string& name : request.topics()) {
        const Result<TopicHandle> topic = co_await shared_.topics.find(request.scope(), name);
        if (!topic) reply.set_trouble(topic.error().detail());
        for (std::size_t index = 0; topic && index < (*topic)->partitions.size(); ++index) {
            const ClusterMap::Node* const node = cluster.server_of((*topic)->partitions[index].container.number());
            if (node == nullptr || node->id != cluster.self) continue;
            names.push_back({request.scope(), request.group(), *topic, static_cast<std::int32_t>(index)});
            std::swap(names.back(), names[shared_.main.random.between(0, names.size())]);
        }
    }
    std::vector<LoopQueues> all;
    for (QueueName& name : names) {
        Loop& loop =
            shared_.loops.front()->home_of(name.topic->partitions[static_cast<std::size_t>(name.index)].container);
        const auto known = std::ranges::find(all, &loop, &LoopQueues::loop);
        (known == all.end() ? all.emplace_back(&loop) : *known).names.push_back(std::move(name));
    }
    co_return all;
}

Task<void> LocalQueueCalls::wait(const Request& request, Reply& reply) {
    std::vector<LoopQueues> all = co_await queues_of(request, reply);
    bool has_ended = false;
    const auto wait_on = [&](std::size_t index) -> Task<Result<void>> {
        LoopQueues& own = all[index];
        std::vector<Readiness> found;
        (void)co_await local_.on_loop(*own.loop, [&](Subrequest& subrequest) -> Task<Failure> {
            own.waiting = &subrequest;
            // A cancelled wait still counts its records, or a queue that always fails would hide them.
            if (own.is_cancelled) subrequest.cancel();
            found = co_await wait_for_queues(service_, subrequest, own.names,
                                             subrequest.clock().now() + proto::kQueueWaitMax);
            own.waiting = nullptr;
            co_return Failure{};
        });
        for (const Readiness& one : found) reply.set_ready(reply.ready() + one.ready);
        if (std::exchange(has_ended, true)) co_return ok();
        for (LoopQueues& other : all) {
            if (&other == &own) continue;
            (void)co_await local_.on_loop(*other.loop, [&](Subrequest&) -> Task<Failure> {
                other.is_cancelled = true;
                if (other.waiting != nullptr) other.waiting->cancel();
                co_return Failure{};
            });
        }
        co_return ok();
    };
    (void)co_await for_each_at_once(shared_.main.executor, all.size(), wait_on, all.size());
}

Task<void> LocalQueueCalls::take(const Request& request, Reply& reply) {
    const Holder holder = shared_.main.random.between(1, UINT64_MAX);
    const Deadline deadline = Deadline::after(shared_.main.clock, kWorkSearchLimit);
    Taken taken;
    for (const LoopQueues& own : co_await queues_of(request, reply)) {
        if (!reply.records().empty()) break;
        (void)co_await local_.on_loop(*own.loop, [&](Subrequest& subrequest) -> Task<Failure> {
            for (const QueueName& name : own.names) {
                if (!reply.records().empty() || deadline.passed(subrequest.clock())) break;
                const auto encode = [&](const groups::Window::Slots& slots, std::size_t) {
                    return add_records(name, holder, slots, reply);
                };
                taken = co_await take_from_queue(service_, subrequest, name, holder, request.limit(), kWorkBytesMax,
                                                 encode);
                if (taken.failure) {
                    reply.clear_records();
                    reply.set_trouble(work_trouble(name, taken.failure));
                } else {
                    add_locks(taken, reply);
                }
            }
            co_return Failure{};
        });
    }
    if (reply.records().empty() || reply.records(0).size() <= kWorkPieceBytes) co_return;
    std::string& frame = *reply.mutable_records(0)->mutable_frame();
    const std::string key = request.scope() + "/" + reply.records(0).receipt();
    large_[key] = {std::exchange(frame, frame.substr(0, kWorkPieceBytes)), std::move(taken.grant)};
    gate_.spawn(shared_.main.executor, [this, key]() -> Task<void> {
        if (!gate_.closed())
            co_await closing_.wait_until(shared_.main.clock, shared_.main.clock.now() + kLargeWorkKept);
        large_.erase(key);
    });
}

Task<void> LocalQueueCalls::settle(const Request& request, Reply& reply) {
    struct Part {
        Receipt first;
        std::vector<int> items{};
        std::vector<Settlement> settlements{};
    };
    std::vector<Part> parts;
    std::map<std::pair<std::string, std::int32_t>, std::size_t> places;
    for (const Request::Item& item : request.items()) {
        const Receipt receipt = Receipt::parse(item.receipt()).value();
        const auto [place, is_new] = places.try_emplace({receipt.topic, receipt.index}, parts.size());
        Part& part = is_new ? parts.emplace_back(receipt) : parts[place->second];
        part.items.push_back(reply.outcomes_size());
        part.settlements.push_back({receipt.holder, receipt.offset, static_cast<Settlement::Kind>(item.verdict())});
        reply.add_outcomes(Reply::UNKNOWN);
    }
    (void)co_await for_each_at_once(std::move(parts), [&](Part& part) -> Task<Result<void>> {
        const Result<TopicHandle> topic = co_await shared_.topics.find(request.scope(), part.first.topic);
        const auto index = static_cast<std::size_t>(part.first.index);
        if (!topic || index >= (*topic)->partitions.size()) co_return ok();
        const QueueName name{request.scope(), request.group(), *topic, part.first.index};
        const Failure failure = co_await local_.on_loop(
            shared_.loops.front()->home_of((*topic)->partitions[index].container),
            [&](Subrequest& subrequest) { return settle_in_queue(service_, subrequest, name, part.settlements); });
        if (failure && failure.code != Code::kGroupIdNotFound) co_return ok();
        for (std::size_t i = 0; i < part.items.size(); ++i)
            reply.set_outcomes(part.items[i], !failure && part.settlements[i].was_held ? Reply::DONE : Reply::LOST);
        co_return ok();
    });
}

}  // namespace millrace::kafka::queue_service
