// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/source_reader.h"

#include <algorithm>

#include "common/base/binary.h"
#include "common/base/text.h"

namespace millrace::mirror {
namespace {

constexpr int kFirstRecordWaitMs = 20;
// Each record counts kRecordWeight beyond its bytes.
constexpr std::size_t kReadBytesMax = 4 * 1024 * 1024;
constexpr std::size_t kRecordWeight = 100;
constexpr std::size_t kSchemaIdsMax = 64;
// Each claim holds one batch of the source in memory.
constexpr std::size_t kClaimsAtOnce = 64;
constexpr int kWitnessPatienceMs = 5000;
constexpr int kWitnessStepMaxMs = 32;

// A user may tune `defaults`, but the copy's correctness depends on the rest.
Result<std::unique_ptr<KafkaClient>> open_consumer(const Librdkafka& library, KafkaSettings defaults,
                                                   const KafkaSettings& given, KafkaSettings own) {
    defaults.insert(defaults.end(), given.begin(), given.end());
    own.insert(own.end(), {{"isolation.level", "read_committed"},
                           {"auto.offset.reset", "error"},
                           {"enable.partition.eof", "true"},
                           {"enable.auto.commit", "false"},
                           {"auto.commit.enable", "false"},
                           {"allow.auto.create.topics", "false"},
                           {"check.crcs", "true"}});
    return KafkaClient::open(library, defaults, own);
}

std::optional<ByteView> nullable_view(const void* bytes, std::size_t size) {
    return bytes != nullptr ? std::optional{ByteView{static_cast<const std::byte*>(bytes), size}} : std::nullopt;
}

// The record's headers lie in `scratch`.
Result<kafka::Record> record_in(const Librdkafka& rd, const rd_kafka_message_t& message, ByteBuffer& scratch,
                                rd_kafka_timestamp_type_t* time_type) {
    kafka::Record record{.timestamp = rd.message_timestamp(&message, time_type),
                         .key = nullable_view(message.key, message.key_len),
                         .value = nullable_view(message.payload, message.len)};
    rd_kafka_headers_t* headers = nullptr;
    const auto code = rd.message_headers(&message, &headers);
    if (code == RD_KAFKA_RESP_ERR__NOENT) return record;
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) {
        return Error{ErrorCode::kCorrupt, "librdkafka cannot read the headers of the record at offset " +
                                              std::to_string(message.offset) + ": " + rd.err2str(code)};
    }
    scratch.clear();
    const char* name = nullptr;
    const void* value = nullptr;
    for (std::size_t size = 0, i = 0; rd.header_get_all(headers, i, &name, &value, &size) == RD_KAFKA_RESP_ERR_NO_ERROR;
         ++i) {
        kafka::append_header(scratch, name, nullable_view(value, size));
        ++record.headers.count;
    }
    record.headers.bytes = scratch.view();
    return record;
}

void note_schema(const std::optional<ByteView>& bytes, std::vector<std::uint32_t>& ids) {
    if (!bytes || bytes->size() < 5 || bytes->front() != std::byte{0} || ids.size() == kSchemaIdsMax) return;
    const std::uint32_t id = BigEndianReader{bytes->subspan(1)}.u32();
    if (std::ranges::find(ids, id) == ids.end()) ids.push_back(id);
}

}  // namespace

Result<std::unique_ptr<SourceReader>> SourceReader::open(const Librdkafka& library, const KafkaSettings& given) {
    // The library refuses a fetch that is smaller than the largest message.
    std::int64_t fetch_bytes = 4 * 1024 * 1024;
    for (const auto& [name, value] : given) {
        if (name == "message.max.bytes")
            fetch_bytes = std::max(fetch_bytes, parse_number<std::int64_t>(value).value_or(0));
    }
    // All partitions share one queue, so its limits and one answer of each broker bound the memory.
    const KafkaSettings defaults{{"fetch.wait.max.ms", "100"},
                                 {"fetch.max.bytes", std::to_string(fetch_bytes)},
                                 {"fetch.error.backoff.ms", "200"},
                                 {"queued.min.messages", "100000"},
                                 {"queued.max.messages.kbytes", "16384"}};
    MR_TRY(auto client, open_consumer(library, defaults, given, {}));
    return std::make_unique<SourceReader>(std::move(client));
}

SourceReader::SourceReader(std::unique_ptr<KafkaClient> client)
    : client_{std::move(client)}, queue_{client_->rd.queue_new(client_->handle()), client_->rd.queue_destroy} {}

SourceReader::~SourceReader() {
    for (const auto& [key, cursor] : cursors_) client_->rd.consume_stop(key.first, key.second);
}

void SourceReader::obey(const PartitionName& partition, const Order& order, Deliveries& out) {
    const Librdkafka& rd = client_->rd;
    const Key key{client_->topic(partition.topic), partition.index};
    // The library then drops all that it has queued for the partition.
    if (cursors_.erase(key) > 0) rd.consume_stop(key.first, key.second);
    if (!order.from) return;
    Delivery first{partition, order.number};
    if (rd.consume_start_queue(key.first, key.second, *order.from, queue_.get()) == 0) {
        cursors_.try_emplace(key, std::move(first), *order.from);
        return;
    }
    first.fault = client_->error_of(rd.last_error(), "read the source");
    out.all.push_back(std::move(first));
}

std::size_t SourceReader::take(Cursor& cursor, const rd_kafka_message_t& message, Deliveries& out) {
    const Librdkafka& rd = client_->rd;
    std::optional<Error>& fault = cursor.next.fault;
    // The library may skip a batch after its error, so nothing that follows one counts.
    if (fault) return 0;
    if (message.err == RD_KAFKA_RESP_ERR_NO_ERROR) {
        rd_kafka_timestamp_type_t time_type{};
        const Result<kafka::Record> record = record_in(rd, message, headers_, &time_type);
        const Result<void> added =
            record ? cursor.packer.add(message.offset, *record, time_type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME)
                   : record.error();
        if (!added) {
            fault = added.error();
            return 0;
        }
        note_schema(record->key, out.schema_ids);
        note_schema(record->value, out.schema_ids);
        return message.key_len + message.len + record->headers.bytes.size();
    }
    if (message.err == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
        cursor.packer.skip_to(message.offset);
    } else if (message.err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET) {
        fault = Error{ErrorCode::kTruncated, "the source lacks the offset " + std::to_string(cursor.packer.position())};
    } else {
        const Error error = client_->error_of(message.err, "read the source");
        fault = error.is(ErrorCode::kUnavailable)
                    ? Error{error.code(), "cannot read the source: " + std::string{rd.message_errstr(&message)}}
                    : error;
    }
    return 0;
}

SourceReader::Deliveries SourceReader::read(const std::map<PartitionName, Order>& orders) {
    const Librdkafka& rd = client_->rd;
    Deliveries out;
    client_->forget_errors();
    for (const auto& [partition, order] : orders) obey(partition, order, out);
    client_->find_leaders();
    std::vector<std::map<Key, Cursor>::iterator> touched;
    auto current = cursors_.end();
    std::size_t bytes = 0;
    while (bytes < kReadBytesMax) {
        const RdOwned<rd_kafka_message_t> message{rd.consume_queue(queue_.get(), bytes == 0 ? kFirstRecordWaitMs : 0),
                                                  rd.message_destroy};
        if (!message) break;
        bytes += kRecordWeight;
        const Key key{message->rkt, message->partition};
        if (current == cursors_.end() || current->first != key) current = cursors_.find(key);
        if (current == cursors_.end()) continue;
        if (!std::exchange(current->second.has_news, true)) touched.push_back(current);
        bytes += take(current->second, *message, out);
    }
    if (bytes >= kReadBytesMax || !orders.empty()) client_->wake();
    for (const auto& place : touched) {
        Cursor& cursor = place->second;
        cursor.has_news = false;
        Delivery& delivery = out.all.emplace_back(cursor.next);
        delivery.run = cursor.packer.take();
        if (!delivery.fault) continue;
        obey(delivery.partition, {}, out);
        if (!delivery.fault->is(ErrorCode::kTruncated)) continue;
        const Result<Bounds> bounds = client_->bounds(delivery.partition);
        if (bounds) {
            delivery.bounds = *bounds;
        } else {
            delivery.fault = bounds.error();
        }
    }
    return out;
}

Result<std::unique_ptr<SourceWitness>> SourceWitness::open(const Librdkafka& library, const KafkaSettings& given) {
    // Each partition has its own queue here, and stops fetching with its first record.
    MR_TRY(auto client, open_consumer(library, {}, given,
                                      {{"fetch.wait.max.ms", "10"},
                                       {"fetch.min.bytes", "1"},
                                       {"fetch.error.backoff.ms", "100"},
                                       {"max.partition.fetch.bytes", "16384"},
                                       {"queued.min.messages", "1"}}));
    return std::make_unique<SourceWitness>(std::move(client));
}

Result<bool> SourceWitness::judge(const Claim& claim, int patience_ms) {
    const Librdkafka& rd = client_->rd;
    const std::string doing = "compare the source with the mirror topic";
    RdOwned<rd_kafka_message_t> message{nullptr, rd.message_destroy};
    // The library starts a partition on another thread, so a single wake-up could come too early.
    for (int waited_ms = 0, step_ms = 2; !message && waited_ms < patience_ms; waited_ms += step_ms) {
        if (waited_ms > 0) client_->wake();
        step_ms = std::min(2 * step_ms, kWitnessStepMaxMs);
        message.reset(rd.consume(client_->topic(claim.partition.topic), claim.partition.index, step_ms));
    }
    if (!message) return client_->error_of(rd.last_error(), doing);
    if (message->err == RD_KAFKA_RESP_ERR_NO_ERROR && message->offset < claim.end) {
        ByteBuffer scratch;
        MR_TRY(const kafka::Record record, record_in(rd, *message, scratch, nullptr));
        return Anchor::of(message->offset, record) == claim.last;
    }
    const bool is_outside = message->err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET;
    if (message->err != RD_KAFKA_RESP_ERR_NO_ERROR && message->err != RD_KAFKA_RESP_ERR__PARTITION_EOF && !is_outside)
        return client_->error_of(message->err, doing);
    MR_TRY(const Bounds bounds, client_->bounds(claim.partition));
    if (bounds.end < claim.end) return false;
    if (bounds.start > claim.last.offset) return true;
    if (is_outside) return client_->error_of(message->err, doing);
    return claim.compacts;
}

std::vector<Result<bool>> SourceWitness::confirm(const std::vector<Claim>& claims) {
    const Librdkafka& rd = client_->rd;
    client_->forget_errors();
    std::vector<Result<bool>> verdicts;
    for (const Claim& claim : claims) client_->topic(claim.partition.topic);
    client_->find_leaders();
    // A silent broker costs its time once.
    int patience_ms = kWitnessPatienceMs;
    for (std::size_t i = 0, started = 0; i < claims.size(); ++i) {
        for (; started < std::min(claims.size(), i + kClaimsAtOnce); ++started) {
            const Claim& next = claims[started];
            rd.consume_start(client_->topic(next.partition.topic), next.partition.index, next.last.offset);
        }
        if (!verdicts.emplace_back(judge(claims[i], patience_ms))) patience_ms = std::max(patience_ms / 10, 5);
        rd.consume_stop(client_->topic(claims[i].partition.topic), claims[i].partition.index);
    }
    return verdicts;
}

}  // namespace millrace::mirror
