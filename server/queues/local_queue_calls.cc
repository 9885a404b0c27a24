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
// This holds 2,000 small records, and its frames still fit into one piece.
constexpr std::size_t kWorkInRunsBytesMax = 384 * 1024;
constexpr std::size_t kWorkPieceBytes = rpc::kMaxMessageBytes / 2;
constexpr std::chrono::seconds kLargeWorkKept{10};
constexpr std::chrono::seconds kWorkSearchLimit{2};
constexpr std::chrono::minutes kPlacementLife{1};
// The worker's node names it again with each WAIT. A worker that has gone delays failed records for this long.
constexpr std::chrono::milliseconds kIdleWorkerLife = proto::kQueueWaitMax * 3 / 2;

void note_idle_worker(ReadyQueues& queues, Worker worker, std::uint32_t wait_ms, MonotonicTime now) {
    queues.idle_workers().note(worker, now + std::min(std::chrono::milliseconds{wait_ms}, kIdleWorkerLife), now);
}

std::string work_trouble(const QueueName& name, const Failure& failure) {
    return "partition " + std::to_string(name.index) + " of topic " + name.topic->name +
           " does not serve its queue now" + (failure.message.empty() ? "" : ": " + failure.message);
}

void append_frame(Record record, ByteBuffer& head, std::string& out) {
    const auto text = [](std::optional<ByteView> bytes) { return bytes ? as_text(*bytes) : wire::NullableText{}; };
    head.clear();
    wire::RecordHeadWriter writer{head, record.timestamp, text(record.key)};
    while (const auto header = take_header(record.headers)) writer.add({header->key, text(header->value)});
    writer.finish(record.value ? std::optional{record.value->size()} : std::nullopt);
    out.append(as_text(head)).append(text(record.value).value_or(""));
}

std::size_t add_records(const QueueName& name, Holder holder, const groups::Window::Slots& slots, bool as_runs,
                        records::QueueReply& reply) {
    const std::string before_offset = "1:" + name.topic->name + ":" + std::to_string(name.index) + ":";
    const std::string after_offset = ":" + hex_digits(holder, 16);
    std::size_t bytes = 0;
    ByteBuffer head;
    for (auto next = slots.begin(); next != slots.end();) {
        const auto first = next++;
        std::size_t room = (*first)->size + wire::kRecordFixedBytes;
        for (; as_runs && next != slots.end() && (*next)->offset == (*first)->offset + (next - first) &&
               (*next)->deliveries == (*first)->deliveries;
             ++next)
            room += (*next)->size + wire::kRecordFixedBytes;
        records::QueueReply::Record& run = *reply.add_records();
        run.set_topic(name.topic->name);
        run.set_partition(name.index);
        run.set_offset((*first)->offset);
        run.set_following(static_cast<std::uint32_t>(next - first - 1));
        run.mutable_receipt()->append(before_offset).append(std::to_string(run.offset())).append(after_offset);
        std::string& frames = *run.mutable_frame();
        frames.reserve(room);
        for (const groups::Window::Slot* const slot : std::span{first, next})
            append_frame(slot->record(), head, frames);
        run.set_size(frames.size());
        bytes += frames.size();
    }
    return bytes;
}

// Returns -1 unless the text is the usual spelling of a number, so that a lock has only one receipt.
template <class Number>
Number number_in_receipt(std::string_view text) {
    return text == "0" || (!text.empty() && text.front() > '0') ? parse_number<Number>(text).value_or(-1) : -1;
}

void add_locks(const Taken& taken, records::QueueReply& reply) {
    reply.set_lock_ms(taken.lock.count());
    reply.set_delivery_limit(taken.delivery_limit);
    for (std::size_t range = 0; records::QueueReply::Record& one : *reply.mutable_records()) {
        while (taken.ranges.at(range).last < one.offset()) ++range;
        one.set_deliveries(taken.ranges[range].deliveries);
    }
}

}  // namespace

std::optional<Receipt> Receipt::parse(std::string_view text) {
    if (take_until(text, ':') != "1") return std::nullopt;
    const Receipt receipt{take_until(text, ':'), number_in_receipt<std::int32_t>(take_until(text, ':')),
                          number_in_receipt<std::int64_t>(take_until(text, ':')), parse_hex_digits(text).value_or(0)};
    const auto is_digit = [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); };
    const bool is_legal = check_topic_name(receipt.topic) && receipt.index >= 0 && receipt.offset >= 0 &&
                          receipt.holder != 0 && text.size() == 16 && std::ranges::all_of(text, is_digit);
    return is_legal ? std::optional{receipt} : std::nullopt;
}

Task<void> LocalQueueCalls::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
}

Task<records::QueueReply> LocalQueueCalls::answer(const Request& request) {
    Reply reply;
    if (request.action() == Request::WAIT) {
        co_await wait(request, reply);
    } else if (request.action() == Request::TAKE) {
        co_await take(request, reply);
    } else if (request.action() == Request::SETTLE) {
        co_await settle(request, reply);
    } else if (request.action() != Request::REST) {
        co_await change_all(request, reply);
    } else if (const auto found = large_.find(request.scope() + "/" + request.items(0).receipt());
               found != large_.end() && request.from() < found->second.frame.size()) {
        reply.add_records()->set_frame(found->second.frame.substr(request.from(), kWorkPieceBytes));
        if (request.from() + kWorkPieceBytes >= found->second.frame.size()) large_.erase(found);
    }
    co_return reply;
}

Task<std::vector<LocalQueueCalls::LoopQueues>> LocalQueueCalls::queues_of(const Request& request, Reply& reply) {
    const ClusterMap cluster = shared_.options.cluster();
    std::vector<TopicHandle> topics;
    for (const std::string& name : request.topics()) {
        const Result<TopicHandle> topic = co_await shared_.topics.find(request.scope(), name);
        if (topic)
            topics.push_back(*topic);
        else
            reply.set_trouble(topic.error().detail());
    }
    const MonotonicTime now = shared_.main.clock.now();
    if (now >= tidy_at_) {
        tidy_at_ = now + kPlacementLife;
        std::erase_if(placements_, [now](const auto& one) { return one.second.used_at + kPlacementLife < now; });
    }
    Placement& placement = placements_[{request.scope(), request.group()}];
    placement.used_at = now;
    if (placement.topics != topics || placement.servers != cluster.servers) {
        std::map<Loop*, std::vector<QueueName>> names;
        for (const TopicHandle& topic : topics) {
            for (std::size_t index = 0; index < topic->partitions.size(); ++index) {
                const ContainerId place = topic->partitions[index].container;
                const ClusterMap::Node* const node = cluster.server_of(place.number());
                if (node == nullptr || node->id != cluster.self) continue;
                names[&shared_.loops.front()->home_of(place)].push_back(
                    {request.scope(), request.group(), topic, static_cast<std::int32_t>(index)});
            }
        }
        placement.topics = std::move(topics);
        placement.servers = cluster.servers;
        for (Loop* const loop : shared_.loops) {
            LoopQueues& own = placement.loops[loop->number];
            if (!own.ready) own = {loop, nullptr, std::make_shared<ReadyQueues>(service_)};
            own.names = std::make_shared<const std::vector<QueueName>>(std::move(names[loop]));
        }
    }
    std::vector<LoopQueues> all;
    for (const auto& [number, own] : placement.loops) {
        if (own.names->empty()) continue;
        all.push_back(own);
        std::swap(all.back(), all[shared_.main.random.between(0, all.size())]);
    }
    co_return all;
}

Task<void> LocalQueueCalls::wait(const Request& request, Reply& reply) {
    std::vector<LoopQueues> all = co_await queues_of(request, reply);
    bool has_ended = false;
    const auto wait_on = [&](std::size_t index) -> Task<Result<void>> {
        LoopQueues& own = all[index];
        std::size_t ready = 0;
        (void)co_await local_.on_loop(*own.loop, [&](Subrequest& subrequest) -> Task<Failure> {
            own.waiting = &subrequest;
            // A cancelled wait still counts its records, or a queue that always fails would hide them.
            if (own.is_cancelled) subrequest.cancel();
            own.ready->follow(*own.loop, own.names);
            for (const Request::Idle& one : request.idle())
                note_idle_worker(*own.ready, one.worker(), one.wait_ms(), subrequest.clock().now());
            ready = co_await own.ready->wait(subrequest, subrequest.clock().now() + proto::kQueueWaitMax);
            own.waiting = nullptr;
            co_return Failure{};
        });
        reply.set_ready(reply.ready() + ready);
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

Task<Taken> LocalQueueCalls::take_on_loop(Subrequest& subrequest, const LoopQueues& own, const Request& request,
                                          Holder holder, Reply& reply) {
    const Deadline deadline = Deadline::after(subrequest.clock(), kWorkSearchLimit);
    own.ready->follow(*own.loop, own.names);
    for (std::size_t left = own.ready->size(); left > 0 && !deadline.passed(subrequest.clock()); --left) {
        const std::optional<QueueName> name = own.ready->next(*own.loop);
        if (!name) break;
        const auto encode = [&](const groups::Window::Slots& slots, std::size_t) {
            return add_records(*name, holder, slots, request.takes_runs(), reply);
        };
        const std::size_t bytes_max = request.takes_runs() ? kWorkInRunsBytesMax : kWorkBytesMax;
        Taken taken = co_await take_from_queue(service_, subrequest, *name, holder, request.worker(), request.limit(),
                                               bytes_max, encode);
        if (taken.failure) {
            reply.clear_records();
            reply.set_trouble(work_trouble(*name, taken.failure));
            if (!taken.may_have_locked) continue;
            // The locks may have reached the log of a container that has stopped since.
            reply.set_ready(1);
            break;
        } else if (!reply.records().empty()) {
            add_locks(taken, reply);
            own.ready->idle_workers().forget(request.worker());
            co_return taken;
        }
    }
    note_idle_worker(*own.ready, request.worker(), request.wait_ms(), subrequest.clock().now());
    co_return Taken{};
}

Task<void> LocalQueueCalls::take(const Request& request, Reply& reply) {
    const Holder holder = request.holder() != 0 ? request.holder() : shared_.main.random.between(1, UINT64_MAX);
    const std::vector<LoopQueues> all = co_await queues_of(request, reply);
    Taken taken;
    auto next = all.begin();
    const auto take_next = [&](Subrequest& subrequest) -> Task<void> {
        taken = co_await take_on_loop(subrequest, *next++, request, holder, reply);
    };
    if (!request.items().empty()) co_await settle(request, reply, all.empty() ? nullptr : next->loop, take_next);
    for (auto own = next; own != all.end() && reply.records().empty() && reply.ready() == 0; ++own) {
        (void)co_await local_.on_loop(*own->loop, [&](Subrequest& subrequest) -> Task<Failure> {
            taken = co_await take_on_loop(subrequest, *own, request, holder, reply);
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

Task<void> LocalQueueCalls::settle(const Request& request, Reply& reply, const Loop* loop,
                                   std::function<Task<void>(Subrequest&)> before_sync) {
    struct Part {
        Receipt first;
        std::vector<int> items{};
        std::vector<Settlement> settlements{};
    };
    std::vector<Part> parts;
    std::map<std::pair<std::string_view, std::int32_t>, std::size_t> places;
    for (const Request::Item& item : request.items()) {
        using enum Settlement::Kind;
        const Receipt receipt = Receipt::parse(item.receipt()).value();
        const auto [place, is_new] = places.try_emplace({receipt.topic, receipt.index}, parts.size());
        Part& part = is_new ? parts.emplace_back(receipt) : parts[place->second];
        part.items.push_back(reply.outcomes_size());
        const auto kind = static_cast<Settlement::Kind>(item.verdict());
        const auto uncounted = item.passes_on() ? kPassOn : kUndelivered;
        part.settlements.push_back(
            {receipt.holder, receipt.offset, kind == kRelease && item.is_uncounted() ? uncounted : kind,
             std::min<groups::Time>(groups::Time{item.pause_ms()}, proto::kQueuePauseMax), item.following()});
        reply.add_outcomes(Reply::UNKNOWN);
    }
    const bool is_single = parts.size() == 1;
    (void)co_await for_each_at_once(std::move(parts), [&](Part& part) -> Task<Result<void>> {
        const Result<TopicHandle> topic = co_await shared_.topics.find(request.scope(), std::string{part.first.topic});
        const auto index = static_cast<std::size_t>(part.first.index);
        if (!topic || index >= (*topic)->partitions.size()) co_return ok();
        const QueueName name{request.scope(), request.group(), *topic, part.first.index};
        Loop& home = shared_.loops.front()->home_of((*topic)->partitions[index].container);
        const Failure failure = co_await local_.on_loop(home, [&](Subrequest& subrequest) {
            return settle_in_queue(service_, subrequest, name, part.settlements,
                                   is_single && &home == loop ? before_sync : nullptr);
        });
        if (failure && failure.code != Code::kGroupIdNotFound) co_return ok();
        for (auto item = part.items.begin(); const Settlement& run : part.settlements) {
            const Reply::Outcome done = run.following > 0 ? Reply::RUN_DONE : Reply::DONE;
            reply.set_outcomes(*item++, !failure && run.was_held ? done : Reply::LOST);
        }
        co_return ok();
    });
}

Task<void> LocalQueueCalls::change_all(const Request& request, Reply& reply) {
    const bool abandons = request.action() == Request::ABANDON;
    const auto picks = [&](LiveQueue& queue) {
        if (abandons) return queue.has_locks(request.holder());
        records::KafkaQueue status;
        queue.describe(status);
        return status.unreported() > 0;
    };
    const auto step = [&](LiveQueue& queue) {
        if (abandons)
            queue.settle(request.holder(), 0, INT64_MAX, LiveQueue::Outcome::kUndelivered);
        else
            queue.mark_reported();
    };
    for (const LoopQueues& own : co_await queues_of(request, reply)) {
        const Failure failure = co_await local_.on_loop(*own.loop, [&](Subrequest& subrequest) {
            own.ready->follow(*own.loop, own.names);
            return own.ready->step_in_all(subrequest, picks, step);
        });
        if (failure) reply.set_trouble("a partition does not serve its queue now");
    }
}

}  // namespace millrace::kafka::queue_service
