// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/year_load.h"

#include <cstdio>
#include <cstdlib>
#include <thread>

#include "client/group/member.h"
#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "client/streams/topic_calls.h"
#include "server/kafka/testing/client.h"

namespace millrace::bench {

using namespace std::chrono_literals;

namespace {

const StreamName kFast{"year", "fast"};
// Short-lived writers use a stream that never scales, so all of them stay in the past of one segment.
const StreamName kJobs{"year", "jobs"};
const StreamName kKept{"year", "kept"};
const StreamName kTopic{"kafka", "orders"};
const GroupName kReaders{"year", "readers"};
constexpr std::size_t kSmallBytes = 100;
constexpr int kFastEvents = 96;
constexpr std::size_t kFastBytes = 10'000;
constexpr int kShortLivedWriters = 5;
constexpr int kTopicRecords = 100;
constexpr int kCommits = 2;
constexpr int kKeptSegments = 16;
constexpr int kKeptScalesPerDay = 4;

StreamName slow_stream(std::size_t number) { return {"year", "sensor" + std::to_string(number)}; }

// The bytes do not shrink, so compression cannot hide what the storage holds beyond the live data.
std::string random_event(std::size_t size, std::int64_t number) {
    ByteBuffer event(size);
    SeededRandom{static_cast<std::uint64_t>(number)}.fill(event.mutable_view());
    return std::string{as_text(event.view())};
}

std::string small_event(std::int64_t number) { return random_event(kSmallBytes, number); }

Task<Result<void>> flush(client::WriterCore& writer) { return writer.flush(writer.staging().begin_flush()); }

}  // namespace

YearLoad::YearLoad(sim::World& world, testing::SimNodes& nodes, int slow_streams)
    : world_{world},
      nodes_{nodes},
      host_{world.add_node("client")},
      rpc_{world, host_},
      client_{host_.runtime(),
              {host_.runtime().executor, std::this_thread::get_id()},
              rpc_,
              nodes.controllers(),
              {.connect = 1min}} {
    must([&] { return set_up(slow_streams); });
}

void YearLoad::must(UniqueFunction<Task<Result<void>>()> work) {
    const Result<void> done = world_.run(std::move(work), 10min);
    if (done) return;
    std::fprintf(stderr, "the load failed: %s\n", done.error().to_string().c_str());
    std::_Exit(1);
}

Task<Result<void>> YearLoad::set_up(int slow_streams) {
    MR_CO_TRY([[maybe_unused]] const bool scope, co_await streams_.create_scope(kFast.scope));
    for (int i = 0; i < slow_streams; ++i) {
        const StreamName name = slow_stream(slow_.size());
        MR_CO_TRY([[maybe_unused]] const bool made, co_await streams_.create_stream(name, {}));
        MR_CO_TRY(slow_.emplace_back(), co_await client::WriterCore::open(client_, name, {}));
    }
    const StreamConfig fast{
        .min_segments = 2,
        .retention = {.by = RetentionPolicy::By::kMilliseconds, .least = std::chrono::milliseconds{48h}.count()}};
    MR_CO_TRY([[maybe_unused]] const bool made_fast, co_await streams_.create_stream(kFast, fast));
    const StreamConfig kept{.min_segments = kKeptSegments};
    MR_CO_TRY([[maybe_unused]] const bool made_kept, co_await streams_.create_stream(kKept, kept));
    MR_CO_TRY([[maybe_unused]] const bool made_jobs, co_await streams_.create_stream(kJobs, {}));
    MR_CO_TRY([[maybe_unused]] const bool made_group, co_await groups_.create(kReaders, {.streams = {{kFast}}}));
    MR_CO_TRY([[maybe_unused]] const bool kafka_scope, co_await streams_.create_scope(kTopic.scope));
    MR_CO_TRY([[maybe_unused]] const bool made_topic,
              co_await client::create_topic(client_, kTopic.scope, kTopic.stream, {}));
    MR_CO_TRY(fast_, co_await client::WriterCore::open(client_, kFast, {}));
    co_return ok();
}

Task<Result<void>> YearLoad::write_window() {
    MR_CO_TRY_VOID(co_await write_slow());
    for (int i = 0; i < kFastEvents; ++i)
        MR_CO_TRY_VOID(
            fast_->write((i + 0.5) / kFastEvents, random_event(kFastBytes, slow_events_ * kFastEvents + i), {}));
    MR_CO_TRY_VOID(co_await flush(*fast_));
    MR_CO_TRY_VOID(co_await fast_->note_time(client_.runtime.clock.wall_now().time_since_epoch().count()));
    for (int i = 0; i < kShortLivedWriters; ++i) MR_CO_TRY_VOID(co_await write_once(kJobs));
    for (int i = 0; i <= kCommits; ++i) MR_CO_TRY_VOID(co_await transact(i < kCommits));
    MR_CO_TRY_VOID(co_await use_topic());
    co_return co_await read_in_group(kReaders, kFastEvents + kCommits);
}

Task<Result<void>> YearLoad::write_slow() {
    const std::string event = small_event(slow_events_++);
    for (const auto& writer : slow_) MR_CO_TRY_VOID(writer->write(0.5, event, {}));
    for (const auto& writer : slow_) MR_CO_TRY_VOID(co_await flush(*writer));
    co_return ok();
}

Task<Result<void>> YearLoad::read_slow() { return read_numbers(slow_stream(0), slow_events_); }

Task<Result<void>> YearLoad::read_kept() { return read_numbers(kKept, kept_scales_); }

Task<Result<void>> YearLoad::read_numbers(StreamName stream, std::int64_t events) {
    MR_CO_TRY(const auto reader, co_await client::ReaderCore::open(client_, stream, {}));
    client::Consumer consumer{reader->handover(), reader->start_position(), [reader] { reader->resume(); }};
    for (std::int64_t count = 0; count < events;) {
        const auto next = consumer.poll();
        if (!next) {
            co_await reader->wait_arrived(world_.now() + 1s);
            continue;
        }
        if (!*next) co_return next->error();
        MR_CHECK(as_text((*next)->event.payload) == small_event(count));
        ++count;
    }
    co_await reader->stop();
    co_return ok();
}

Task<Result<void>> YearLoad::write_once(StreamName stream, std::int64_t number) {
    MR_CO_TRY(const auto writer, co_await client::WriterCore::open(client_, stream, {}));
    MR_CO_TRY_VOID(writer->write(0.5, small_event(number), {}));
    MR_CO_TRY_VOID(co_await flush(*writer));
    co_await writer->stop();
    co_return ok();
}

Task<Result<void>> YearLoad::transact(bool commits) {
    MR_CO_TRY(const auto writer, co_await client::TransactionalWriterCore::open(client_, kFast, {}));
    MR_CO_TRY(const auto transaction, co_await writer->begin());
    MR_CO_TRY_VOID(transaction->events()->write(0.5, small_event(0), {}));
    MR_CO_TRY_VOID(co_await transaction->flush());
    if (commits) {
        MR_CO_TRY_VOID(co_await transaction->commit());
    } else {
        MR_CO_TRY_VOID(co_await transaction->abort());
    }
    co_await transaction->close();
    co_return ok();
}

// A reader with a new name joins, reads the new events and leaves.
Task<Result<void>> YearLoad::read_in_group(GroupName group, int events) {
    MR_CO_TRY(const auto member, co_await client::group::Member::join(client_, group, {}));
    Clock& clock = client_.runtime.clock;
    while (events > 0) {
        const auto next = member->inbox().poll(clock.uptime());
        if (!next) {
            member->inbox().settle();
        } else if (!*next) {
            co_return next->error();
        } else if ((*next)->outcome == GroupReader::Outcome::kEvent) {
            --events;
        } else {
            co_await sleep_for(clock, 5ms);
        }
    }
    member->inbox().settle();
    co_return co_await member->leave();
}

// A new producer writes one batch, and a group commits the new end. The topic has Kafka's retention of seven days.
Task<Result<void>> YearLoad::use_topic() {
    using namespace kafka;
    using kafka::testing::Client;
    constexpr std::uint16_t kPort = millrace::testing::SimNodes::kKafkaPort;
    const std::string leader = nodes_.store_of(segment_name(kTopic, SegmentId{0})).host;
    MR_CO_TRY(const auto producer, co_await Client::connect(client_.runtime, {leader, kPort}));
    MR_CO_TRY(const auto id, co_await producer->call<InitProducerIdResponse>(InitProducerIdRequest{}));
    const Bytes batch =
        kafka::testing::batch_of(std::vector(kTopicRecords, small_event(0)),
                                 {.producer_id = id.producer_id, .producer_epoch = 0, .base_sequence = 0});
    MR_CO_TRY(const auto written,
              co_await producer->call<ProduceResponse>(kafka::testing::produce_request(kTopic.stream, 0, batch)));
    MR_CHECK(id.error_code == Code::kNone &&
             written.responses.at(0).partition_responses.at(0).base_offset == topic_records_);
    topic_records_ += kTopicRecords;
    MR_CO_TRY(const auto found, co_await producer->call<FindCoordinatorResponse>(FindCoordinatorRequest{"billing"}));
    co_await producer->close();

    MR_CO_TRY(const auto consumer, co_await Client::connect(client_.runtime, {found.host, kPort}));
    const OffsetCommitRequest commit{.group_id = "billing", .topics = {{kTopic.stream, {{0, topic_records_}}}}};
    MR_CO_TRY(const auto committed, co_await consumer->call<OffsetCommitResponse>(commit));
    MR_CHECK(committed.topics.at(0).partitions.at(0).error_code == Code::kNone);
    co_await consumer->close();
    co_return ok();
}

// Each scale replaces all segments.
Task<Result<void>> YearLoad::scale_kept() {
    MR_CO_TRY_VOID(co_await write_once(kKept, kept_scales_++));
    MR_CO_TRY(const StreamDescription kept, co_await streams_.describe(kKept));
    std::vector<SegmentId> sealed;
    std::vector<KeyRange> ranges;
    for (const auto& segment : kept.segments) {
        const auto number = static_cast<double>(sealed.size());
        ranges.push_back({number / kKeptSegments, (number + 1) / kKeptSegments});
        sealed.push_back(segment.id);
    }
    MR_CO_TRY_VOID(co_await streams_.scale(kKept, sealed, ranges));
    co_return ok();
}

Task<Result<void>> YearLoad::daily_work(int day) {
    for (int i = 0; i < kKeptScalesPerDay; ++i) MR_CO_TRY_VOID(co_await scale_kept());
    MR_CO_TRY(const StreamDescription fast, co_await streams_.describe(kFast));
    std::vector<SegmentId> sealed;
    for (const auto& segment : fast.segments) sealed.push_back(segment.id);
    std::vector<KeyRange> ranges{{0, 0.5}, {0.5, 1}};
    if (sealed.size() == 2) ranges = {{0, 0.3}, {0.3, 0.6}, {0.6, 1}};
    MR_CO_TRY_VOID(co_await streams_.scale(kFast, sealed, ranges));

    const StreamName stream{"year", "day" + std::to_string(day)};
    const GroupName group{"year", "report" + std::to_string(day)};
    MR_CO_TRY([[maybe_unused]] const bool made_stream, co_await streams_.create_stream(stream, {}));
    MR_CO_TRY([[maybe_unused]] const bool made_group, co_await groups_.create(group, {.streams = {{stream}}}));
    MR_CO_TRY_VOID(co_await write_once(stream));
    MR_CO_TRY_VOID(co_await read_in_group(group, 1));
    MR_CO_TRY_VOID(co_await groups_.remove(group));
    MR_CO_TRY_VOID(co_await streams_.seal(stream));
    co_return co_await streams_.remove(stream);
}

std::int64_t YearLoad::live_bytes() {
    std::int64_t bytes = 0;
    must([&]() -> Task<Result<void>> {
        std::vector<StreamName> names{kFast, kJobs, kKept, kTopic};
        for (std::size_t number = 0; number < slow_.size(); ++number) names.push_back(slow_stream(number));
        for (const StreamName& name : names) {
            MR_CO_TRY(const StreamStorage storage, co_await streams_.storage(name));
            bytes += storage.live_bytes;
        }
        co_return ok();
    });
    return bytes;
}

}  // namespace millrace::bench
