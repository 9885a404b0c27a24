// SPDX-License-Identifier: Apache-2.0
//
// Produce and InitProducerId. A Produce keeps the connection's turn until its containers have admitted or refused all
// its batches. So no wait, for a topic, a rate, the pool or another loop, can let a later batch overtake them.
// The requests that have already arrived behind it join it, and share its subrequests.
#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "common/kafka/batch.h"
#include "common/limits/limits.h"
#include "common/model/routing_hash.h"
#include "common/runtime/crossing.h"
#include "common/runtime/mutant.h"
#include "segmentstore/container/topic_outcomes.h"
#include "segmentstore/topics/pieces.h"
#include "server/kafka/handlers.h"
#include "server/kafka/targets.h"

namespace millrace::kafka::port {
namespace {

// The event loop expands this much of a batch itself, in about a millisecond, and then lets other work run.
constexpr std::size_t kLoopExpansionBytes = 1 << 20;
// A producer without acknowledgements cannot repeat a batch, so the batch waits this long for a rate or for room.
constexpr std::chrono::minutes kUnacknowledgedLimit{10};
// The pieces of a request's batches may exceed them by this much. The container's loop divides the other batches, one
// at a time.
constexpr std::size_t kPiecesGrowthMax = 1 << 20;
// Compressing takes about ten times as long as expanding.
constexpr std::size_t kCompressionEffort = 10;
// A reply names at most this many bad records. A producer that sends the others again learns of the next ones.
constexpr std::size_t kRecordErrorsMax = 1024;
// Requests join up to this many topics and batches. Their bytes lie in one receive buffer.
constexpr std::size_t kJoinedEntriesMax = 2048;
constexpr Version kFirstWithStorageError = 4;
constexpr Version kFirstWithZstd = 7;

// Applies only the limits that a user has given the topic.
Failure check_timestamps(const TopicSettings& settings, const BatchSummary& summary, std::int64_t now_ms) {
    constexpr std::string_view kBefore = "message.timestamp.before.max.ms";
    constexpr std::string_view kAfter = "message.timestamp.after.max.ms";
    const auto refusal = [&](std::int64_t timestamp, std::string_view setting) {
        return Failure{Code::kInvalidTimestamp, "the timestamp " + std::to_string(timestamp) +
                                                    " lies further from the server's time, " + std::to_string(now_ms) +
                                                    ", than the topic's " + std::string{setting} + " allows"};
    };
    if (settings.contains(kBefore) && summary.min_timestamp < now_ms - number_of(settings, kBefore))
        return refusal(summary.min_timestamp, kBefore);
    if (settings.contains(kAfter) && summary.max_timestamp > now_ms &&
        summary.max_timestamp - now_ms > number_of(settings, kAfter))
        return refusal(summary.max_timestamp, kAfter);
    return {};
}

// Applies the rules that concern single records, to the summary of one or of many.
Failure check_records(const Topic& topic, const BatchSummary& summary, std::int64_t now_ms) {
    if (summary.record_bytes_max > topics::Partitions::kRecordBytesMax)
        return {Code::kMessageTooLarge, "a record may have at most 8 MiB"};
    if (summary.head_bytes_max > topics::Partitions::kRecordBytesMax) {
        return {Code::kMessageTooLarge,
                "a record's key and headers may have at most 8 MiB, counting 8 bytes more for each header"};
    }
    if (topic.applied.compacts && summary.lacks_key)
        return {Code::kInvalidRecord, "a compacted topic takes only records with a key"};
    return topic.applied.log_append_time ? Failure{} : check_timestamps(topic.settings, summary, now_ms);
}

Compression compression_of(const Topic& topic) {
    using enum Compression;
    const auto given = topic.settings.find("compression.type");
    if (given == topic.settings.end()) return kNone;
    const std::string& name = given->second;
    return name == "gzip" ? kGzip : name == "snappy" ? kSnappy : name == "lz4" ? kLz4 : name == "zstd" ? kZstd : kNone;
}

// Returns the batch as it is unless it shrinks. REQUIRES: it is checked, and not compressed.
Bytes compressed(const Bytes& batch, Compression compression) {
    BatchHeader header = read_batch_header(batch).value();
    header.compression = compression;
    ByteBuffer out(kBatchHeaderBytes, std::byte{0});
    compress(compression, batch.view().subspan(kBatchHeaderBytes), out);
    write_batch_header(header, out.view().subspan(kBatchHeaderBytes), out.mutable_view());
    return out.size() < batch.size() ? Bytes::copy_of(out.view()) : batch;
}

std::size_t entries_of(const ProduceRequest& request) {
    std::size_t count = request.topic_data.size();
    for (const auto& topic : request.topic_data) count += topic.partition_data.size();
    return count;
}

class Production {
public:
    Production(Exchange& exchange, const ProduceRequest& request)
        : exchange_{exchange},
          acks_{request.acks},
          deadline_{acks_ == 0 ? Deadline::after(exchange.clock(), kUnacknowledgedLimit)
                               : exchange.deadline_of(request.timeout_ms)} {}

    Task<ProduceResponse> run(ProduceRequest request);

private:
    struct Batch {
        container::CheckedBatch checked;
        std::int32_t records = 0;
        std::size_t expanded_bytes = 0;
        double keyless_position = 0;
        LayoutCache::Handle known_layout{};
        std::int64_t log_append_time = -1;
        std::optional<RefusedBatches::Batch> numbered{};  // set for an idempotent producer
        std::vector<ProduceResponse::RecordError> record_errors{};
        container::ProduceOutcome outcome{};
        ContainerHandle container{};  // set only during store(), which runs on its loop
        Failure unsettled{};
    };
    struct Reply {
        std::int32_t correlation_id = 0;
        ProduceResponse response{};
    };

    std::size_t add(const FoundTopic& found, ProduceRequest::Topic& topic);
    Task<void> add_followers(std::int32_t timeout_ms, std::size_t entries);
    Task<bool> pay(std::size_t bytes);
    Task<void> check_all();
    Task<Failure> check(const Topic& topic, Batch& batch);
    Task<Result<BatchSummary>> summarize_on_pool(const Bytes& bytes);
    Task<void> name_bad_records(const Topic& topic, Batch& batch, std::int64_t now_ms);
    Task<void> work_on(std::size_t bytes, std::function<void(Decompressor&)> work);
    Task<void> divide(Batch& batch);
    Task<void> store(Subrequest& subrequest, std::span<const std::size_t> places);
    void explain_delay(Subrequest& subrequest, Target& target) const;
    void note_admission();
    Failure append(Loop& loop, const ContainerHandle& container, const Target& target, Batch& batch);
    Failure full_disk() const;
    void fail_all(const Failure& failure);
    void fill(ProduceResponse& response, std::size_t& place);
    ProduceResponse reply();

    Exchange& exchange_;
    const std::int16_t acks_;
    const Deadline deadline_;
    segmentstore::Permit permit_;
    std::vector<Target> targets_;
    std::vector<Batch> batches_;  // one for each target
    std::vector<Reply> replies_;  // one for each request
    std::size_t admitting_ = 0;   // loops
    Signal admitted_;
    bool has_compressed_ = false;
    std::size_t expanded_bytes_ = 0;
    std::size_t pieces_room_ = kPiecesGrowthMax;
    std::size_t record_errors_left_ = kRecordErrorsMax;
};

Task<ProduceResponse> Production::run(ProduceRequest request) {
    if (acks_ == 0) exchange_.omit_reply();
    const std::size_t entries = entries_of(request);
    if (const std::size_t memory = entries * 2 * (sizeof(Target) + sizeof(Batch)); memory > kFreeBytes) {
        if (!co_await exchange_.reserve(memory)) co_return ProduceResponse{};
    }

    std::size_t bytes = 0;
    replies_.push_back({exchange_.header().correlation_id});
    for (auto& topic : request.topic_data)
        bytes += add(co_await exchange_.find_topic(topic.name, Permission::kAppend), topic);
    if (acks_ < -1 || acks_ > 1) fail_all({Code::kInvalidRequiredAcks, "acks must be -1, 0 or 1"});
    // A caller without permission must not use up the rates of the scope.
    if (bytes > 0 && exchange_.loop().shard.pressure().tenants != nullptr) {
        if (!co_await pay(bytes)) co_return ProduceResponse{};
    }
    replies_.back().response.throttle_time_ms = exchange_.throttle_time_ms();
    if (bytes > 0 && exchange_.follower()) co_await add_followers(request.timeout_ms, entries);
    // No budget bounds the work that a few compressed bytes can cause.
    const auto check_in_slices = [this]() -> Task<bool> {
        co_await check_all();
        co_return true;
    };
    if (has_compressed_)
        (void)co_await on(exchange_.loop().sliced, check_in_slices);
    else
        co_await check_all();

    const std::vector<Group> groups = group_by_loop(exchange_, targets_);
    admitting_ = groups.size() + 1;
    note_admission();
    co_await run_on_loops(exchange_, groups,
                          [this](Subrequest& subrequest, auto places) { return store(subrequest, places); });
    while (admitting_ > 0) co_await admitted_.wait();
    co_return reply();
}

// Adds to the newest request, and returns the bytes that it must pay for.
std::size_t Production::add(const FoundTopic& found, ProduceRequest::Topic& topic) {
    std::size_t bytes = 0;
    auto& answer = replies_.back().response.responses.emplace_back(std::move(topic.name));
    for (auto& partition : topic.partition_data) {
        answer.partition_responses.push_back({partition.index});
        if (!targets_.emplace_back(found, partition.index).failure) bytes += partition.records.bytes.size();
        Batch& batch = batches_.emplace_back(Batch{{std::exchange(partition.records.bytes, {})}});
        const Result<BatchHeader> header = read_batch_header(batch.checked.bytes);
        if (header && header->compression != Compression::kNone) has_compressed_ = true;
        if (!header || !header->has_producer()) continue;
        const RefusedBatches::Batch numbered{answer.name, partition.index, *header};
        // The refusal of an earlier request that it has joined is not noted yet.
        const auto is_earlier = [&numbered](const Batch& other) {
            return other.numbered && other.numbered->key == numbered.key && !MR_MUTANT("kafka.follower_is_oldest");
        };
        batch.checked.is_oldest_open = exchange_.refused_batches().is_repeat_of_lowest(numbered) &&
                                       (replies_.size() == 1 || std::ranges::none_of(batches_, is_earlier));
        batch.numbered = numbered;
    }
    return bytes;
}

// Ends at a failure, since each missing topic can cost a wait. A request that stays behind gets its own exchange.
Task<void> Production::add_followers(std::int32_t timeout_ms, std::size_t entries) {
    const auto has_failed = [](const Target& target) { return static_cast<bool>(target.failure); };
    MemoryBudget& budget = exchange_.port().produce_memory;
    std::size_t room = kFreeBytes;
    FoundTopic found{targets_.back().topic};
    for (std::size_t before = 0; std::ranges::none_of(std::span{targets_}.subspan(before), has_failed);) {
        const std::optional<Request> next = exchange_.follower();
        if (!next) break;
        Result<ProduceRequest> request = decode<ProduceRequest>(next->body, exchange_.version());
        if (!request || request->acks != acks_ || request->timeout_ms != timeout_ms) break;
        entries += std::max<std::size_t>(entries_of(*request), 1);
        if (entries > kJoinedEntriesMax) break;
        if (const std::size_t needed = entries * (sizeof(Target) + sizeof(Batch)); needed > room) {
            // The other half stays for large requests, which cannot do without it.
            MemoryBudget::Grant grant = budget.try_take(needed, budget.bytes_max() / 2);
            if (!grant) break;
            room += grant.bytes();
            exchange_.keep(std::move(grant));
        }
        before = targets_.size();
        replies_.push_back({next->header.correlation_id});
        std::size_t bytes = 0;
        for (auto& topic : request->topic_data) {
            if (!found.topic || found.topic->name != topic.name)
                found = co_await exchange_.find_topic(topic.name, Permission::kAppend);
            bytes += add(found, topic);
        }
        if (bytes > 0 && !exchange_.pay_at_once(RequestKind::kAdds, permit_, {.written = bytes})) {
            replies_.pop_back();
            for (; targets_.size() > before; targets_.pop_back()) batches_.pop_back();
            break;
        }
        replies_.back().response.throttle_time_ms = exchange_.throttle_time_ms();
        exchange_.take_follower();
    }
}

// Passes the turn on after the last loop's admission. The subrequests go on, but change only `container` and
// `unsettled`.
void Production::note_admission() {
    if (--admitting_ > 0) return;
    for (std::size_t place = 0; place < batches_.size(); ++place) {
        Batch& batch = batches_[place];
        if (batch.outcome.status == container::Status::kOk &&
            batch.outcome.sequence == container::SequenceCheck::kNext && batch.outcome.layout != batch.known_layout)
            exchange_.port_loop().layouts.set(targets_[place].partition().name, batch.outcome.layout);
        batch.checked = {};
        // No client repeats a batch outside its transaction, so its later batches must not wait for that.
        const Failure& failure = targets_[place].failure;
        if (batch.numbered && failure && failure.code != Code::kInvalidTxnState)
            exchange_.refused_batches().note_refused(*batch.numbered, exchange_.clock().now());
        else if (batch.numbered)
            exchange_.refused_batches().note_admitted(*batch.numbered);
    }
    if (acks_ != 0) exchange_.let_next_begin();
    admitted_.notify_all();
}

// A batch must not be stored once its client may have given up, because the client then sends it again.
// Returns false if the connection ends instead of a reply.
Task<bool> Production::pay(std::size_t bytes) {
    const bool is_idempotent = batches_.front().numbered.has_value();
    const MonotonicTime since = is_idempotent ? exchange_.received_at() : exchange_.sent_at();
    const Deadline by = acks_ == 0 ? deadline_ : Deadline{since + (deadline_.when() - exchange_.clock().now()) * 4 / 5};
    if (const auto paid = co_await exchange_.pay(RequestKind::kAdds, {.written = bytes}, bytes, by)) {
        permit_ = *paid;
        co_return true;
    }
    fail_all({Code::kRequestTimedOut, "the scope is over its limits, and nothing was stored; send less"});
    if (is_idempotent || acks_ == 0 || (!exchange_.is_followed() && since == exchange_.received_at())) co_return true;
    // Later batches could overtake a refused one. On a new connection, the client repeats all of them in order.
    exchange_.note({Code::kRequestTimedOut,
                    "the scope's rate cannot take a producer's waiting batches within their timeout, so it must "
                    "connect and send them again"});
    exchange_.omit_reply();
    exchange_.close_afterwards();
    co_return false;
}

Failure Production::full_disk() const {
    return {exchange_.version() < kFirstWithStorageError ? Code::kNotLeaderOrFollower : Code::kKafkaStorageError,
            "the disk is full, and the batch was not stored; try again when it has space"};
}

void Production::fail_all(const Failure& failure) {
    for (Target& target : targets_) {
        if (!target.failure) target.failure = failure;
    }
}

Task<void> Production::check_all() {
    const Deadline until = exchange_.deadline_of(0);
    for (std::size_t place = 0; place < targets_.size(); ++place) {
        Target& target = targets_[place];
        if (target.failure) continue;
        Batch& batch = batches_[place];
        target.failure = co_await check(*target.topic, batch);
        if (!target.failure) {
            batch.keyless_position = position_of_hash(exchange_.loop().runtime.random.next());
            batch.known_layout = exchange_.port_loop().layouts.find(target.partition().name);
            if (batch.known_layout) co_await divide(batch);
        }
        if (expanded_bytes_ < kLoopExpansionBytes) continue;
        expanded_bytes_ = 0;
        co_await yield();
        if (until.passed(exchange_.clock()))
            fail_all({Code::kRequestTimedOut, "the batches take too long to expand; send fewer in one request"});
    }
}

Task<Failure> Production::check(const Topic& topic, Batch& batch) {
    const PartitionSettings& settings = topic.applied;
    Bytes& bytes = batch.checked.bytes;
    if (bytes.empty()) co_return Failure{Code::kInvalidRecord, "the request has no batch for the partition"};
    if (std::cmp_greater(bytes.size(), settings.max_batch_bytes)) {
        co_return Failure{Code::kMessageTooLarge, "the batch has " + std::to_string(bytes.size()) +
                                                      " bytes, but the topic's max.message.bytes is " +
                                                      std::to_string(settings.max_batch_bytes)};
    }
    if (bytes.size() > kExpandedBytesMax) co_return Failure{Code::kMessageTooLarge, "a batch may have at most 16 MiB"};
    Loop& loop = exchange_.loop();
    Result<BatchSummary> summary = check_batch(bytes, loop.decompressor, {.expanded_bytes_max = kLoopExpansionBytes});
    loop.decompressor.trim(2 * kLoopExpansionBytes);
    expanded_bytes_ += summary ? summary->expanded_bytes : kLoopExpansionBytes;
    if (!summary && summary.error().is(ErrorCode::kTooLarge)) summary = co_await summarize_on_pool(bytes);
    if (!summary) {
        const Error& error = summary.error();
        co_return Failure{error.is(ErrorCode::kTimedOut) ? Code::kRequestTimedOut : code_of_batch_error(error),
                          error.detail()};
    }
    const BatchHeader& header = summary->header;
    if (header.compression == Compression::kZstd && exchange_.version() < kFirstWithZstd)
        co_return Failure{Code::kUnsupportedCompressionType, "zstd needs version 7 of Produce"};
    const std::int64_t now_ms =
        std::chrono::floor<std::chrono::milliseconds>(exchange_.clock().wall_now().time_since_epoch()).count();
    batch.records = header.count;
    batch.expanded_bytes = summary->expanded_bytes;
    if (Failure failure = check_records(topic, *summary, now_ms)) {
        co_await name_bad_records(topic, batch, now_ms);
        co_return failure;
    }
    if (const Compression wanted = compression_of(topic);
        wanted != Compression::kNone && header.compression == Compression::kNone)
        co_await work_on(bytes.size() * kCompressionEffort, [&](Decompressor&) { bytes = compressed(bytes, wanted); });

    batch.checked.event_bytes = std::int64_t{header.count} * 8 + static_cast<std::int64_t>(summary->value_bytes);
    if (!settings.log_append_time && header.max_timestamp == summary->max_timestamp) co_return Failure{};
    ByteBuffer copy;
    copy.append(bytes);
    if (settings.log_append_time) {
        batch.log_append_time = now_ms;
        set_log_append_time(copy.mutable_view(), batch.log_append_time);
    } else {
        set_max_timestamp(copy.mutable_view(), summary->max_timestamp);
    }
    bytes = Bytes{std::move(copy)};
    co_return Failure{};
}

Task<Result<BatchSummary>> Production::summarize_on_pool(const Bytes& bytes) {
    Loop& loop = exchange_.loop();
    const MemoryBudget::Grant grant = co_await take_memory(
        exchange_.port().expansion_memory, PortState::kExpansionBytes, exchange_.clock(), exchange_.deadline_of(0));
    if (!grant) co_return Error{ErrorCode::kTimedOut, "too many large batches wait to be expanded; try again"};
    co_return co_await run_blocking(loop.runtime.blocking, [bytes] {
        Decompressor decompressor;
        return check_batch(bytes, decompressor);
    });
}

// Runs work that takes as long as expanding so many bytes. Skips it if the pool has no room in time.
Task<void> Production::work_on(std::size_t bytes, std::function<void(Decompressor&)> work) {
    Loop& loop = exchange_.loop();
    if (bytes <= kLoopExpansionBytes) {
        work(loop.decompressor);
        expanded_bytes_ += bytes;
    } else if (const MemoryBudget::Grant grant =
                   co_await take_memory(exchange_.port().expansion_memory, PortState::kExpansionBytes,
                                        exchange_.clock(), exchange_.deadline_of(0))) {
        co_await run_blocking(loop.runtime.blocking, [&work] {
            Decompressor decompressor;
            work(decompressor);
            return true;
        });
    }
}

Task<void> Production::name_bad_records(const Topic& topic, Batch& batch, std::int64_t now_ms) {
    return work_on(batch.expanded_bytes, [this, &topic, &batch, now_ms](Decompressor& decompressor) {
        Result<RecordWalk> walk = RecordWalk::open(batch.checked.bytes, decompressor);
        for (Record record; walk && record_errors_left_ > 0 && walk->next(record);) {
            const BatchSummary one{.header = {},
                                   .record_bytes_max = record.size,
                                   .max_timestamp = record.timestamp,
                                   .min_timestamp = record.timestamp == kNoTimestamp ? INT64_MAX : record.timestamp,
                                   .lacks_key = !record.key,
                                   .head_bytes_max = record.head_bytes()};
            if (Failure failure = check_records(topic, one, now_ms)) {
                batch.record_errors.push_back({record.offset_delta, std::move(failure.message)});
                --record_errors_left_;
            }
        }
    });
}

// A batch that stays whole here is divided on its container's loop.
Task<void> Production::divide(Batch& batch) {
    co_await work_on(batch.expanded_bytes, [&batch](Decompressor& decompressor) {
        (void)topics::divide(batch.checked, batch.known_layout, batch.keyless_position, decompressor);
    });
    std::size_t bytes = 0;
    for (const container::BatchPiece& piece : batch.checked.pieces) bytes += piece.bytes.size();
    pieces_room_ += batch.checked.bytes.size();
    if (bytes <= pieces_room_) {
        pieces_room_ -= bytes;
    } else {
        batch.checked.layout = nullptr;
        batch.checked.pieces.clear();
    }
}

Task<void> Production::store(Subrequest& subrequest, std::span<const std::size_t> places) {
    for (const std::size_t place : places) {
        Target& target = targets_[place];
        Batch& batch = batches_[place];
        target.failure.code = Code::kRequestTimedOut;  // unless the container gets room in time
        subrequest.when_ready(RequestKind::kAdds, target.partition().container, batch.checked.bytes.size(),
                              [this, &subrequest, &target, &batch](const ContainerHandle& container) {
                                  target.failure = append(subrequest.loop(), container, target, batch);
                              });
    }
    co_await subrequest.finish_held(deadline_);
    for (const std::size_t place : places) {
        if (targets_[place].failure.code == Code::kRequestTimedOut) explain_delay(subrequest, targets_[place]);
    }
    if (&subrequest.loop() == &exchange_.loop())
        note_admission();
    else
        post(exchange_.loop().runtime.executor, [this] { note_admission(); });

    const Deadline until{std::max(deadline_.when(), subrequest.clock().now() + kProofLimit)};
    std::map<ContainerId, Failure> hindered;
    // Waiting for a container's newest batch first settles the others too.
    for (auto place = places.rbegin(); place != places.rend(); ++place) {
        Batch& batch = batches_[*place];
        const ContainerHandle container = std::exchange(batch.container, {});
        if (!container || container->settled(batch.outcome.depends_on)) continue;
        if (const auto known = hindered.find(container->id()); known != hindered.end())
            batch.unsettled = known->second;
        else
            batch.unsettled = co_await subrequest.settle(container, batch.outcome.depends_on, until);
        if (batch.unsettled) hindered.try_emplace(container->id(), batch.unsettled);
    }
}

void Production::explain_delay(Subrequest& subrequest, Target& target) const {
    const ContainerId id = target.partition().container;
    if (subrequest.is_cancelled() || !subrequest.find(id) || subrequest.loop().shard.containers().moves_away(id))
        target.failure = not_leader();
    else if (subrequest.loop().shard.credits().log_short())
        target.failure = full_disk();
    else
        target.failure.message = "the server has had no room for the batch, and has not stored it; try again";
}

Failure Production::append(Loop& loop, const ContainerHandle& container, const Target& target, Batch& batch) {
    if (!container) return not_leader();
    if (permit_.is_full()) {
        limits::Tenants& tenants = exchange_.loop().shard.commons().options.limits->tenants();
        return {Code::kPolicyViolation, tenants.note_refusal(*permit_.tenant, limits::Limit::kStored)};
    }
    batch.outcome = container->topics().produce(target.partition().name, batch.checked);
    if (batch.outcome.status == container::Status::kNotDivided) {
        // Dividing here, and not after a way back, keeps the order of the connection's batches.
        const Result<void> divided =
            topics::divide(batch.checked, batch.outcome.layout, batch.keyless_position, loop.decompressor);
        loop.decompressor.trim(2 * kLoopExpansionBytes);
        if (!divided) return {Code::kCorruptMessage, divided.error().detail()};
        batch.outcome = container->topics().produce(target.partition().name, batch.checked);
    }
    batch.checked.pieces = {};
    const container::ProduceOutcome& outcome = batch.outcome;
    if (acks_ != 0) batch.container = container;
    const PortMetrics& metrics = exchange_.port().metrics;
    switch (outcome.status) {
        case container::Status::kOk:
            if (outcome.sequence == container::SequenceCheck::kDuplicate) {
                metrics.duplicates.add();
                batch.log_append_time = -1;  // the original has an earlier one
                return {};
            }
            if (permit_.tenant) permit_.tenant->add_stored(batch.checked.bytes.size(), false);
            metrics.produced_records.add(static_cast<std::uint64_t>(batch.records));
            metrics.produced_bytes.add(batch.checked.bytes.size());
            return {};
        case container::Status::kConditionFailed:
            if (outcome.sequence == container::SequenceCheck::kOldEpoch)
                return {Code::kInvalidProducerEpoch, "the producer has written with a newer epoch"};
            if (outcome.sequence == container::SequenceCheck::kWrongTransaction)
                return {Code::kInvalidTxnState,
                        "the batch does not belong to a transaction that is open in the partition"};
            // Every client repeats the batch after this code, and librdkafka gives up after those about sequences.
            if (outcome.sequence == container::SequenceCheck::kUnknownProducer)
                return {Code::kNotLeaderOrFollower,
                        "the partition lacks the producer's earlier batches; repeat the oldest"};
            return {Code::kOutOfOrderSequenceNumber, "the batch does not follow the producer's last one"};
        case container::Status::kNoSuchSegment:
            return no_partition();
        case container::Status::kSealed:
            return {Code::kPolicyViolation,
                    "the topic " + target.topic->name + " is sealed, and takes no more records"};
        case container::Status::kInvalidArgument:
            return {Code::kInvalidRecord, outcome.problem};
        case container::Status::kFull:
            return full_disk();
        default:
            return not_leader();
    }
}

ProduceResponse Production::reply() {
    std::size_t place = 0;
    for (Reply& one : replies_) fill(one.response, place);
    if (replies_.size() == 1 || acks_ == 0) return std::move(replies_.front().response);
    ByteBuffer frames;
    for (const Reply& one : replies_)
        frames.append(encode_response(one.response, exchange_.version(), one.correlation_id).joined());
    const std::size_t size = frames.size();
    exchange_.reply_with({{Bytes{std::move(frames)}}, size});
    return {};
}

void Production::fill(ProduceResponse& response, std::size_t& place) {
    for (auto& topic : response.responses) {
        for (auto& partition : topic.partition_responses) {
            Batch& batch = batches_[place];
            Target& target = targets_[place++];
            Failure& failure = target.failure;
            // A refusal without proof may come from an owner that has been replaced.
            if (batch.unsettled) failure = failure ? not_leader() : std::move(batch.unsettled);
            partition.error_code = exchange_.note(failure);
            if (failure.code == Code::kNotLeaderOrFollower && target.topic)
                exchange_.misdirections().note_refused(target.partition().container.number(), exchange_.received_at());
            if (failure) {
                if (!failure.message.empty()) partition.error_message = std::move(failure.message);
                partition.record_errors = std::move(batch.record_errors);
                if (acks_ == 0) exchange_.close_afterwards();
                continue;
            }
            partition.base_offset = batch.outcome.first.number();
            partition.log_start_offset = batch.outcome.start.number();
            partition.log_append_time_ms = batch.log_append_time;
        }
    }
}

}  // namespace

Task<ProduceResponse> serve(Exchange& exchange, ProduceRequest request) {
    Production production{exchange, request};
    co_return co_await production.run(std::move(request));
}

Task<InitProducerIdResponse> serve(Exchange& exchange, InitProducerIdRequest request) {
    if (request.transactional_id) co_return co_await init_transactions(exchange, std::move(request));
    const Result<std::int64_t> id = co_await exchange.shared().control.take_producer_id();
    if (id) co_return InitProducerIdResponse{.producer_id = *id, .producer_epoch = 0};
    co_return InitProducerIdResponse{.error_code =
                                         exchange.note({Code::kCoordinatorLoadInProgress, id.error().detail()})};
}

}  // namespace millrace::kafka::port
