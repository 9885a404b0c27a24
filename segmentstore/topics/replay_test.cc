// SPDX-License-Identifier: Apache-2.0
//
// Replays from a storage that takes 40 ms for a request, and gives 100 MB/s on each. Rates are in simulated time.
#include <gtest/gtest.h>

#include "common/runtime/at_once.h"
#include "segmentstore/container/read_ahead.h"
#include "segmentstore/topics/testing/elastic_rig.h"

namespace millrace::topics {
namespace {

using container::ReadAhead;
using container::ReadOutcome;
using container::ReadStatus;

constexpr std::size_t kKiB = 1024;
constexpr std::size_t kMiB = 1024 * kKiB;
constexpr std::size_t kValueBytes = 16'000;

struct Wakes final : container::WaitingReader {
    explicit Wakes(Signal& its_signal) : signal{its_signal} {}
    void on_readable() override { signal.notify_all(); }
    Signal& signal;
};

class Replays : public ::testing::Test, public ElasticRig {
protected:
    struct Costs {
        double fetched_per_delivered = 0;
        double requests_per_mb = 0;
        double mb_per_s = 0;
    };
    using Work = std::function<Task<void>(std::size_t)>;

    Replays() {
        cache_bytes = 256 * kMiB;
        open();
        noise_.resize(3 * kMiB);
        world.random().fill(std::as_writable_bytes(std::span{noise_}));
        std::copy_n(noise_.begin(), kMiB, noise_.begin() + kPeriod);
    }

    static std::string name(std::size_t number) { return name_of(static_cast<std::int32_t>(number), 0); }
    std::string_view content(std::size_t number, std::size_t offset, std::size_t size) const {
        return std::string_view{noise_}.substr((number * 1009 + offset) % kPeriod, size);
    }
    void end_window() {
        container->tier_now();
        world.run_for(2s);
    }
    void write_stream(std::size_t segments, std::size_t windows, std::size_t bytes) {
        for (std::size_t number = 0; number < segments; ++number) commit(container->create(name(number), {}));
        for (std::size_t window = 0; window < windows; ++window, end_window()) {
            for (std::size_t number = 0; number < segments; ++number)
                append(content(number, window * bytes, bytes), name(number));
            world.run_for(1ms);
        }
    }
    void write_topic(std::size_t count, std::size_t windows, std::size_t records) {
        for (std::size_t number = 0; number < count; ++number) {
            PartitionSpec spec = test_partition();
            spec.first_segment = SegmentId::of(static_cast<std::int32_t>(number), StreamEpoch{0});
            commit(container->topics().create_in_partition(name(number), {}, spec));
        }
        const container::CheckedBatch batch = as_batch({{"key", std::string(kValueBytes, 'v')}});
        for (std::size_t window = 0; window < windows; ++window, end_window()) {
            for (std::size_t i = 0; i < count * records; ++i) container->topics().produce(name(i % count), batch);
            world.run_for(1ms);
        }
    }
    void restart_with(std::size_t bytes) {
        cache_bytes = bytes;
        make_cold();
        world.run_for(1min);
        storage.delay_reads([this](std::size_t length) {
            return sleep_for(world.clock(), 40ms + static_cast<std::int64_t>(length) * 10ns);
        });
    }

    // Takes the steps that the data port takes.
    Task<ReadOutcome> ask(std::string segment, std::int64_t offset, std::size_t length) {
        container::ReadCursor cursor = container->open_read(segment, offset);
        Signal woken;
        for (Wakes waker{woken};; co_await woken.wait()) {
            ReadOutcome outcome = cursor.is_in_topic()
                                      ? events.read_now(*container, cursor.state(), EventPosition{offset}, length,
                                                        ReadForm::kEvents, &waker)
                                      : container->reader().replay_now(cursor, length, waker);
            if (waker.is_linked()) continue;
            if (outcome.status != ReadStatus::kNotCached) co_return outcome;
            if (!cursor.is_in_topic()) co_return co_await container->read_back(cursor, length);
            co_return co_await events.read_back(container, cursor.state(), EventPosition{offset}, length);
        }
    }
    Task<void> replay(std::size_t number, std::size_t length, std::size_t offset = 0, std::size_t end = SIZE_MAX) {
        for (bool at_tail = false; !at_tail && offset < end;) {
            const ReadOutcome outcome = co_await ask(name(number), static_cast<std::int64_t>(offset), length);
            const std::string bytes = bytes_of(outcome);
            MR_CHECK(!bytes.empty());
            EXPECT_TRUE(container->find(name(number))->topic || bytes == content(number, offset, bytes.size()));
            offset += bytes.size();
            at_tail = outcome.at_tail;
            co_await deliver(bytes.size());
        }
    }
    // Takes the steps that the Kafka port takes.
    Task<void> consume_all(std::size_t number) {
        Signal woken;
        Wakes waker{woken};
        for (std::int64_t offset = 0; offset < Partitions::describe(*container, name(number)).end_offset;) {
            const FetchRequest request{.offset = offset, .bytes_max = kMiB, .waker = &waker};
            Fetched fetched = partitions.fetch_now(*container, name(number), request);
            if (fetched.is_loading) {
                co_await woken.wait();
                continue;
            }
            if (fetched.status == Status::kNotCached)
                fetched = co_await partitions.fetch(container, name(number), request);
            const Polled polled = poll(fetched).value();
            MR_CHECK(!polled.records.empty());
            for (const TestRecord& record : polled.records) EXPECT_EQ(record.offset, offset++);
            co_await deliver(fetched.bytes);
        }
    }
    // All readers hand their bytes to one application.
    Task<void> deliver(std::size_t bytes) {
        EXPECT_LE(cache->bytes(), cache_bytes);
        delivered_ += bytes;
        const Permits::Permit turn = co_await application_.take();
        co_await sleep_for(world.clock(), static_cast<std::int64_t>(bytes) * time_per_byte);
    }

    Costs measure(std::size_t readers, const Work& work) {
        const MonotonicTime began = world.clock().now();
        const std::size_t requests = storage.reads();
        const std::size_t fetched = storage.bytes_read();
        const auto one = [&](std::size_t reader) -> Task<Result<void>> {
            co_await work(reader);
            co_return ok();
        };
        world.run([&] { return for_each_at_once(world.executor(), readers, one, readers); }, 1h).value();
        took = world.clock().now() - began;
        const double mb = static_cast<double>(std::exchange(delivered_, 0)) / 1e6;
        const Costs costs{static_cast<double>(storage.bytes_read() - fetched) / 1e6 / mb,
                          static_cast<double>(storage.reads() - requests) / mb,
                          mb / std::chrono::duration<double>{took}.count()};
        std::printf("%.2f bytes fetched for each, %.1f requests for a MB, %.1f MB/s\n", costs.fetched_per_delivered,
                    costs.requests_per_mb, costs.mb_per_s);
        std::fflush(stdout);
        return costs;
    }
    // Our readers divide 8 MiB among their segments.
    Costs replay_all(std::size_t segments) {
        return measure(segments,
                       [&](std::size_t number) { return replay(number, std::min(kMiB, 8 * kMiB / segments)); });
    }
    Costs consume_partitions(std::size_t count) {
        return measure(count, [this](std::size_t number) { return consume_all(number); });
    }
    static void expect_rate(const Costs& costs, double mb_per_s) {
        EXPECT_LE(costs.fetched_per_delivered, 1.2);
        EXPECT_LE(costs.requests_per_mb, 4);
        EXPECT_GE(costs.mb_per_s, mb_per_s);
    }

    std::chrono::nanoseconds time_per_byte{1};
    std::chrono::nanoseconds took{};

private:
    static constexpr std::size_t kPeriod = 2 * kMiB - 1;
    std::string noise_;
    std::size_t delivered_ = 0;
    Permits application_{1};
};

TEST_F(Replays, OfOneSegment) {
    write_stream(1, 100, kMiB);
    restart_with(256 * kMiB);
    expect_rate(replay_all(1), 200);

    // The readers lie 10 MiB apart, and each stops where the next one began.
    restart_with(32 * kMiB);
    expect_rate(measure(10, [this](std::size_t i) { return replay(0, 80 * kKiB, i * 10 * kMiB, (i + 1) * 10 * kMiB); }),
                50);

    restart_with(256 * kMiB);
    const std::size_t before = storage.bytes_read();
    for (const std::int64_t mebibytes : {20, 5, 30, 11})
        world.run([&] { return ask(kName, mebibytes << 20, 4 * kKiB); });
    world.run_for(1s);
    EXPECT_LT(storage.bytes_read() - before, 5 * kMiB) << "single reads get no read-ahead";
}

TEST_F(Replays, OfSixteenSegments) {
    write_stream(16, 3, kMiB);
    restart_with(256 * kMiB);
    expect_rate(replay_all(16), 200);
}

// A server in 512 MiB has a cache of about 32 MiB.
TEST_F(Replays, TakeTurnsWhenTheirExtentsDoNotFit) {
    write_stream(100, 2, 300 * kKiB);
    restart_with(256 * kMiB);
    expect_rate(replay_all(100), 200);
    restart_with(32 * kMiB);
    expect_rate(replay_all(100), 50);
    restart_with(32 * kMiB);
    time_per_byte = 200ns;
    expect_rate(replay_all(100), 4.9);
}

TEST_F(Replays, OfAThousandSegmentsShareRequests) {
    write_stream(1000, 3, 20 * kKiB);
    restart_with(256 * kMiB);
    expect_rate(replay_all(1000), 100);
    restart_with(32 * kMiB);
    expect_rate(replay_all(1000), 50);
    restart_with(256 * kMiB);
    const Costs some = measure(100, [this](std::size_t i) { return replay(10 * i, 80 * kKiB); });
    EXPECT_LE(some.fetched_per_delivered, 1.2) << "the segments between are not fetched";
}

TEST_F(Replays, OfPartitions) {
    write_topic(100, 2, 20);
    for (const auto& [bytes, rate] : {std::pair{256 * kMiB, 200}, {32 * kMiB, 50}}) {
        restart_with(bytes);
        expect_rate(consume_partitions(100), rate);
        restart_with(bytes);
        expect_rate(replay_all(100), rate);
    }
}

TEST_F(Replays, OfAPartitionWithSixteenSegments) {
    close();
    start_with(16);
    for (int record = 0; record < 4000; ++record) {
        commit(offer(as_batch({{std::to_string(record), std::string(kValueBytes, 'v')}})));
        if (record % 800 == 799) end_window();
    }
    restart_with(256 * kMiB);
    expect_rate(consume_partitions(1), 200);
}

TEST_F(Replays, OfAPartitionAfterHundredsOfScales) {
    for (std::int32_t epoch = 0; epoch < 300; ++epoch) {
        commit(create(name_of(epoch, epoch), {0, 1}));
        if (epoch > 0) commit(container->seal(name_of(epoch - 1, epoch - 1)));
        for (int record = 0; record < 4; ++record) commit(offer(as_batch({{"key", std::string(kValueBytes, 'v')}})));
        if (epoch % 4 == 3) end_window();
    }
    restart_with(256 * kMiB);
    EXPECT_LE(consume_partitions(1).fetched_per_delivered, 1.2);
    EXPECT_LE(took, 300 * 40ms / 5);
}

TEST_F(Replays, OfASlowHistoryBeforeAndAfterCompaction) {
    const std::size_t fan_in = std::exchange(tiering.fan_in, 1000);
    crash();
    write_stream(8, 200, 2 * kKiB);
    restart_with(256 * kMiB);
    ASSERT_EQ(segment()->tiered.extents().size(), 200u);
    const Costs scattered = replay_all(8);
    EXPECT_LE(scattered.fetched_per_delivered, 1.2);
    EXPECT_LE(scattered.requests_per_mb, 1.2e6 / (16 * kKiB)) << "one for each window";
    EXPECT_LE(took, 200 * 40ms / 20);

    tiering.fan_in = fan_in;
    crash();
    world.run_for(2h);
    restart_with(256 * kMiB);
    ASSERT_LT(segment()->tiered.extents().size(), 50u);
    EXPECT_LE(replay_all(8).fetched_per_delivered, 1.2);
    EXPECT_LE(took, 4 * 50ms);
}

TEST_F(Replays, ThatStopHoldUpNobodyForLong) {
    const std::string other = "shop/returns/0.#epoch.0";
    commit(container->create(other, {}));
    append(content(0, 0, kMiB), other);
    write_stream(14, 1, kMiB);
    restart_with(16 * kMiB);
    measure(7, [this](std::size_t number) { return replay(number, 8 * kKiB, 0, 32 * kKiB); });

    const MonotonicTime asked = world.clock().now();
    world.run([&] { return ask(other, 0, 8 * kKiB); });
    EXPECT_LT(world.clock().now() - asked, 60ms) << "another stream does not wait for a turn";
    measure(7, [this](std::size_t number) { return replay(7 + number, 8 * kKiB, 0, 32 * kKiB); });
    EXPECT_LT(took, ReadAhead::kIdleAfter + 1s);
    world.run_for(ReadAhead::kForgetAfter + 1s);
    EXPECT_EQ(cache->replay_room().bytes, 0u);
    EXPECT_EQ(cache->replay_room().tracks, 0u);

    // These seven keep their extents for two minutes.
    measure(8, [this](std::size_t number) -> Task<void> {
        const MonotonicTime began = world.clock().now();
        for (std::size_t offset = 0; offset < kMiB; offset += 8 * kKiB) {
            co_await replay(number, 4 * kKiB, offset, offset + 8 * kKiB);
            if (offset == 0) EXPECT_LT(world.clock().now() - began, 2 * ReadAhead::kTurnWaitMax + 2s);
            co_await sleep_for(world.clock(), 1s);
        }
    });
}

TEST_F(Replays, ReportDamageOnlyToItsReaders) {
    write_stream(3, 1, 20 * kKiB);
    restart_with(256 * kMiB);
    const container::TieredExtent extent = container->find(name(1))->tiered.extents().front();
    const storage::ObjectName object{container->id(), extent.object.epoch, extent.object.sequence};
    std::string bytes{as_text(storage.objects().at(object).view())};
    bytes[extent.position] ^= 1;
    storage.put(object, Bytes::copy_of(bytes));
    measure(3, [this](std::size_t number) -> Task<void> {
        if (number != 1) co_return co_await replay(number, 8 * kKiB);
        const ReadOutcome outcome = co_await ask(name(1), 0, 8 * kKiB);
        EXPECT_TRUE(outcome.error && outcome.error->is(ErrorCode::kCorrupt));
    });
}

TEST(ReplayRoom, IsLentByAllLoops) {
    container::ReplayRoom room;
    container::DataCache writes{4 * kMiB};
    container::DataCache replays{kMiB};
    room.cache_bytes = 5 * kMiB;
    room.on_lent_more = [&] { writes.fit(); };
    writes.share(room);
    replays.share(room);
    container::SegmentCache segment{writes};
    const Bytes block = Bytes::copy_of(std::string(256 * kKiB, 'x'));
    for (std::int64_t i = 0; i < 16; ++i) segment.append(i * std::ssize(block), block);
    replays.lend(room.bytes_max());
    EXPECT_LE(writes.bytes() + replays.bytes(), room.cache_bytes);
    replays.take_back(room.bytes_max());
    for (std::int64_t i = 16; i < 32; ++i) segment.append(i * std::ssize(block), block);
    EXPECT_GE(writes.bytes(), 15 * block.size());
}

}  // namespace
}  // namespace millrace::topics
