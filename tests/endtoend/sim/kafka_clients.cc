// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/kafka_clients.h"

#include <algorithm>
#include <deque>

#include "common/kafka/batch_builder.h"
#include "common/runtime/rare.h"
#include "common/wire/event.h"

namespace millrace::testing {

using namespace kafka;

namespace {

// A partition remembers so many batches of a producer.
constexpr std::size_t kBatchesInFlight = 5;

class IdempotentProducer {
public:
    explicit IdempotentProducer(KafkaCaller& caller) : caller_{caller}, queues_(caller.scene.partitions) {}

    Task<void> run();

private:
    struct Batch {
        std::vector<std::string> values;
        Bytes bytes;
        TopicChecker::Bounds before;
        bool is_acknowledged = false;
    };
    struct Queue {
        std::deque<Batch> batches;  // from the oldest without an acknowledgement
        std::int32_t next_sequence = 0;
    };

    bool is_idle() const {
        return std::ranges::all_of(queues_, [](const Queue& queue) { return queue.batches.empty(); });
    }
    Task<void> begin_anew();
    void add_batch(std::int32_t partition);
    Task<void> send_to(std::string node);
    void take(const ProduceResponse::Partition& answer, std::size_t place);

    KafkaCaller& caller_;
    KafkaScene& scene_ = caller_.scene;
    Random& random_ = caller_.random;
    std::int64_t id_ = kNoProducer;
    std::vector<Queue> queues_;  // by partition
};

Task<void> IdempotentProducer::run() {
    while (!scene_.is_over && (scene_.is_writing || !is_idle())) {
        if (id_ == kNoProducer || (is_idle() && random_.one_in(40))) {
            co_await begin_anew();
            continue;
        }
        for (std::uint64_t more = scene_.is_writing ? random_.between(1, 7) : 0; more > 0; --more)
            add_batch(caller_.any_partition());
        for (std::int32_t partition = 0; partition < scene_.partitions; ++partition) {
            if (queues_[partition].batches.empty()) continue;
            const std::string leader = co_await caller_.find_leader(partition);
            if (!leader.empty()) co_await send_to(leader);
        }
        co_await caller_.pause(0, random_.one_in(3) ? 1500 : 20);
    }
}

// As after a restart of the application.
Task<void> IdempotentProducer::begin_anew() {
    co_await caller_.pause(10, 400);
    const auto reply = co_await caller_.call<InitProducerIdResponse>(caller_.any_node(), InitProducerIdRequest{});
    if (!reply || !caller_.accepts(Call::kInitProducerId, reply->error_code, {Code::kCoordinatorLoadInProgress}))
        co_return;
    id_ = reply->producer_id;
    scene_.topic.saw_producer_id(caller_.name, id_);
    for (Queue& queue : queues_) queue.next_sequence = 0;
}

void IdempotentProducer::add_batch(std::int32_t partition) {
    Queue& queue = queues_[partition];
    if (queue.batches.size() == kBatchesInFlight) return;
    std::vector<std::string> values(random_.between(1, 5));
    for (std::string& value : values) value = scene_.topic.next_value(caller_.name + "." + std::to_string(partition));
    const BatchHeader header{.compression = static_cast<Compression>(random_.one_in(8) ? random_.between(1, 5) : 0),
                             .producer_id = id_,
                             .producer_epoch = 0,
                             .base_sequence = queue.next_sequence};
    queue.next_sequence += static_cast<std::int32_t>(values.size());
    const Bytes bytes = scene_.is_elastic ? keyed_batch_of(values, header) : kafka::testing::batch_of(values, header);
    queue.batches.push_back({values, bytes, scene_.topic.known(partition)});
}

// Each request has at most one batch for each partition, and all requests leave before the first reply is read.
Task<void> IdempotentProducer::send_to(std::string node) {
    KafkaCaller::Client* const client = co_await caller_.connect(node);
    if (client == nullptr) co_return;
    std::vector<std::size_t> places;
    for (std::size_t place = 0; place < kBatchesInFlight; ++place) {
        ProduceRequest request{
            .acks = -1, .timeout_ms = random_.one_in(4) ? 1000 : 30'000, .topic_data = {{KafkaScene::kTopic}}};
        for (std::int32_t partition = 0; partition < scene_.partitions; ++partition) {
            const std::deque<Batch>& batches = queues_[partition].batches;
            if (caller_.leads(node, partition) && place < batches.size() && !batches[place].is_acknowledged)
                request.topic_data[0].partition_data.push_back({partition, {batches[place].bytes}});
        }
        if (request.topic_data[0].partition_data.empty()) continue;
        client->send(request);
        places.push_back(place);
        if (random_.one_in(4)) co_await caller_.pause(0, 5);
    }
    for (const std::size_t place : places) {
        if (scene_.has_faults && random_.one_in(40)) {
            MR_PROBE("endtoend.producer_hung_up");
            co_await caller_.pause(0, 5);
            co_await caller_.drop(node);
            break;
        }
        const auto reply = co_await caller_.receive<ProduceResponse>(node);
        if (!reply) break;
        for (const auto& answer : reply->responses.at(0).partition_responses) take(answer, place);
    }
    for (Queue& queue : queues_) {
        while (!queue.batches.empty() && queue.batches.front().is_acknowledged) queue.batches.pop_front();
    }
}

void IdempotentProducer::take(const ProduceResponse::Partition& answer, std::size_t place) {
    std::deque<Batch>& batches = queues_.at(answer.index).batches;
    const auto batch = batches.begin() + static_cast<std::ptrdiff_t>(place);
    if (answer.error_code == Code::kOutOfOrderSequenceNumber &&
        !std::ranges::all_of(batches.begin(), batch, &Batch::is_acknowledged)) {
        MR_PROBE("endtoend.batch_followed_a_refused_one");
        return;
    }
    if (answer.error_code == Code::kRequestTimedOut) MR_PROBE("endtoend.batch_has_unknown_outcome");
    if (answer.error_code != Code::kNone && answer.base_offset != -1) caller_.complain("an error came with an offset");
    if (!caller_.accepts(Call::kProduce, answer.error_code,
                         {Code::kNotLeaderOrFollower, Code::kRequestTimedOut, Code::kKafkaStorageError}))
        return;
    batch->is_acknowledged = true;
    std::int64_t offset = answer.base_offset;
    scene_.topic.saw_end(caller_.name, answer.index, batch->before, offset);
    for (const std::string& value : batch->values) scene_.topic.saw_record(caller_.name, answer.index, offset++, value);
}

// Returns the offset after the records.
std::int64_t take_records(KafkaCaller& caller, const FetchResponse::Partition& answer, std::int64_t next) {
    const auto records = kafka::testing::records_of(answer);
    if (!records) {
        caller.complain("a fetch returned a bad batch: " + records.error().detail());
        return next;
    }
    for (const kafka::testing::FetchedRecord& record : *records) {
        caller.scene.topic.saw_record(caller.name, answer.partition_index, record.offset, record.value);
        // In a prelude, an event has the offset of its last byte.
        const bool is_old = TopicChecker::is_in_prelude(record.offset);
        if (is_old) MR_PROBE("endtoend.prelude_was_read");
        const auto takes = static_cast<std::int64_t>(is_old ? wire::kEventHeaderBytes + record.value.size() : 1);
        if (record.offset >= next + takes)
            caller.scene.topic.saw_skip(caller.name, answer.partition_index, next, record.offset);
        next = std::max(next, record.offset + 1);
    }
    if (next > answer.high_watermark && !records->empty()) caller.complain("a fetch went beyond the high watermark");
    return next;
}

// Returns the new positions of the partitions that have an answer.
Task<Positions> fetch_once(KafkaCaller& caller, std::string node, Positions asked, std::int32_t wait_ms) {
    TopicChecker& topic = caller.scene.topic;
    FetchRequest request{.max_wait_ms = wait_ms, .min_bytes = 1, .topics = {{KafkaScene::kTopic}}};
    std::map<std::int32_t, TopicChecker::Bounds> before;
    for (const auto& [partition, offset] : asked) {
        before[partition] = topic.known(partition);
        request.topics[0].partitions.push_back({.partition = partition,
                                                .fetch_offset = offset,
                                                .partition_max_bytes = caller.random.one_in(4) ? 500 : 1 << 20});
    }
    Positions next;
    const auto reply = co_await caller.call<FetchResponse>(node, request, std::chrono::milliseconds{wait_ms});
    if (!reply || !caller.accepts(Call::kFetch, reply->error_code, {})) co_return next;
    const auto& answers = reply->responses.at(0).partitions;
    // Records do not wait for a proof of ownership, so the bounds that come with them may be old.
    const bool is_proven = std::ranges::all_of(answers, [](const auto& one) { return one.records.parts.empty(); });
    for (const FetchResponse::Partition& answer : answers) {
        const std::int32_t partition = answer.partition_index;
        if (answer.error_code == Code::kOffsetOutOfRange) {
            MR_PROBE("endtoend.consumer_was_out_of_range");
            topic.saw_out_of_range(caller.name, partition, asked.at(partition));
            next[partition] = kFromStart;
        } else if (caller.accepts(Call::kFetch, answer.error_code,
                                  {Code::kNotLeaderOrFollower, Code::kKafkaStorageError})) {
            const TopicChecker::Bounds floor = is_proven ? before[partition] : TopicChecker::Bounds{};
            topic.saw_start(caller.name, partition, floor, answer.log_start_offset);
            topic.saw_end(caller.name, partition, floor, answer.high_watermark);
            next[partition] = take_records(caller, answer, asked.at(partition));
        }
    }
    co_return next;
}

}  // namespace

Bytes keyed_batch_of(const std::vector<std::string>& values, const BatchHeader& header) {
    ByteBuffer out;
    BatchBuilder builder{out, header};
    for (const std::string& value : values)
        builder.append(1000, as_bytes(TopicChecker::key_of(value)), as_bytes(value));
    builder.finish();
    return Bytes{std::move(out)};
}

Task<void> produce(KafkaCaller& caller) {
    IdempotentProducer producer{caller};
    co_await producer.run();
}

Task<std::optional<std::int64_t>> ask_offset(KafkaCaller& caller, std::string node, std::int32_t partition,
                                             std::int64_t which) {
    const ListOffsetsRequest request{.topics = {{caller.topic, {{.partition_index = partition, .timestamp = which}}}}};
    const auto reply = co_await caller.call<ListOffsetsResponse>(node, request);
    if (!reply) co_return std::nullopt;
    const ListOffsetsResponse::Partition& answer = reply->topics.at(0).partitions.at(0);
    if (!caller.accepts(Call::kListOffsets, answer.error_code, {Code::kNotLeaderOrFollower, Code::kRequestTimedOut}))
        co_return std::nullopt;
    co_return answer.offset;
}

Task<std::optional<std::int64_t>> list_offset(KafkaCaller& caller, std::string node, std::int32_t partition,
                                              std::int64_t which) {
    TopicChecker& topic = caller.scene.topic;
    const TopicChecker::Bounds before = topic.known(partition);
    const std::optional<std::int64_t> offset = co_await ask_offset(caller, node, partition, which);
    if (offset && which == kLatestOffset)
        topic.saw_end(caller.name, partition, before, *offset);
    else if (offset)
        topic.saw_start(caller.name, partition, before, *offset);
    co_return offset;
}

Task<void> consume(KafkaCaller& caller, Positions& positions) {
    while (!caller.scene.is_over) {
        co_await caller.pause(1, caller.random.one_in(4) ? 1000 : 50);
        if (positions.empty()) continue;
        const auto chosen = static_cast<std::ptrdiff_t>(caller.random.between(0, positions.size()));
        const auto [first, first_offset] = *std::next(positions.begin(), chosen);
        const std::string node = co_await caller.find_leader(first);
        if (node.empty()) continue;
        Positions asked{{first, first_offset}};
        Positions next;
        if (first_offset == kFromStart) {
            next[first] = (co_await list_offset(caller, node, first, kEarliestOffset)).value_or(kFromStart);
        } else {
            for (const auto& [partition, offset] : positions) {
                if (caller.leads(node, partition) && offset != kFromStart) asked[partition] = offset;
            }
            next = co_await fetch_once(caller, node, asked, 500);
        }
        for (const auto& [partition, offset] : next) {
            const auto position = positions.find(partition);
            if (position != positions.end() && position->second == asked.at(partition)) position->second = offset;
        }
    }
}

Task<void> jump_around(KafkaCaller& caller) {
    while (caller.scene.is_writing) {
        co_await caller.pause(100, 2000);
        const std::int32_t partition = caller.any_partition();
        const std::string node = co_await caller.find_leader(partition);
        if (node.empty()) continue;
        if (!co_await list_offset(caller, node, partition, kEarliestOffset)) continue;
        const auto [start, end] = caller.scene.topic.known(partition);
        if (end <= start) continue;
        const Positions anywhere{{partition, static_cast<std::int64_t>(caller.random.between(start, end))}};
        co_await fetch_once(caller, node, anywhere, 0);
    }
}

Task<void> delete_records(KafkaCaller& caller, TopicChecker& topic, std::vector<const Positions*> readers,
                          std::string stream_reader) {
    while (caller.scene.has_faults) {
        co_await caller.pause(100, 6000);
        const std::int32_t partition = caller.any_partition();
        const std::string node = co_await caller.find_leader(partition);
        if (node.empty() || !caller.scene.has_faults) continue;
        const TopicChecker::Bounds before = topic.known(partition);
        std::int64_t offset = before.end;
        for (const Positions* const reader : readers) offset = std::min(offset, reader->at(partition));
        if (!stream_reader.empty()) offset = std::min(offset, topic.first_unseen(stream_reader, partition));
        // This often cuts a batch.
        offset = std::max<std::int64_t>(0, offset - static_cast<std::int64_t>(caller.random.between(0, 10)));
        const std::int64_t start = topic.will_delete_before(partition, offset);
        const DeleteRecordsRequest request{{{caller.topic, {{partition, offset}}}}, 3000};
        const auto reply = co_await caller.call<DeleteRecordsResponse>(node, request);
        if (!reply) continue;
        const DeleteRecordsResponse::Partition& answer = reply->topics.at(0).partitions.at(0);
        if (caller.accepts(Call::kDeleteRecords, answer.error_code,
                           {Code::kNotLeaderOrFollower, Code::kRequestTimedOut, Code::kKafkaStorageError})) {
            MR_PROBE("endtoend.records_deleted");
            topic.saw_start(caller.name, partition, {std::max(before.start, start)}, answer.low_watermark);
        }
    }
}

Task<void> question(KafkaCaller& caller, std::string node, std::vector<KafkaGroup*> groups) {
    while (!caller.scene.is_over) {
        co_await caller.pause(10, caller.scene.has_faults ? 500 : 3000);
        const std::int32_t partition = caller.any_partition();
        const std::uint64_t choice = caller.random.between(0, 3);
        if (choice == 0) {
            co_await list_offset(caller, node, partition, caller.random.one_in(4) ? kEarliestOffset : kLatestOffset);
        } else if (choice == 1) {
            const Positions end{{partition, caller.scene.topic.known(partition).end}};
            co_await fetch_once(caller, node, end, 0);
        } else {
            co_await fetch_offsets(caller, node, *groups[caller.random.between(0, groups.size())]);
        }
    }
}

}  // namespace millrace::testing
