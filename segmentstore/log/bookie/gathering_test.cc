// SPDX-License-Identifier: Apache-2.0
//
// Three bookies can share their syncs under a steady load, and do not slow writers that wait for each acknowledgement.
#include <cmath>
#include <map>

#include "segmentstore/log/bookie/testing/bookie_fixture.h"

namespace millrace::bookie {
namespace {

using namespace std::chrono_literals;

constexpr std::chrono::nanoseconds kGather = 2500us;

class ThreeBookies {
public:
    static constexpr std::int64_t kLedgers = 8;

    explicit ThreeBookies(std::chrono::nanoseconds gather_max) {
        BookieOptions options{.directory = "/journal", .id = "mr-1", .password = "secret", .keep_free_bytes = 0};
        options.file_bytes = 8 * testing::kMiB;
        options.gather_max = gather_max;
        for (const char* name : {"a", "b", "c"}) {
            const Runtime runtime = world.add_node(name).runtime();
            bookies_.push_back(world.run([&] { return Bookie::open(runtime, options); }).value());
            connections_.push_back(bookies_.back()->connect());
        }
        for (std::int64_t ledger = 0; ledger < kLedgers; ++ledger) {
            world.run([&] { return append(ledger); });
            world.run_for(10ms);
        }
        acknowledged = 0;
        slowest = total = {};
    }
    ~ThreeBookies() {
        world.run([this] { return tasks.close(); });
        for (const auto& bookie : bookies_) world.run([&] { return bookie->close(); });
    }

    // Completes when two bookies have the entry.
    Task<void> append(std::int64_t ledger) {
        const MonotonicTime began = world.now();
        const std::int64_t entry = next_[ledger]++;
        const auto answers = std::make_shared<std::pair<int, OneShot<bool>>>();
        for (const auto& to : connections_) {
            tasks.spawn(world.executor(), [=]() -> Task<void> {
                const auto encoded = testing::encoded_entry(ledger, entry, Bytes::copy_of("event"));
                EXPECT_TRUE(co_await to->add(LedgerId{ledger}, EntryId{entry}, encoded));
                if (++answers->first == 2) answers->second.set(true);
            });
        }
        co_await answers->second.wait();
        ++acknowledged;
        slowest = std::max<std::chrono::nanoseconds>(slowest, world.now() - began);
        total += world.now() - began;
    }
    std::uint64_t syncs() const { return bookies_[0]->written() + bookies_[1]->written() + bookies_[2]->written(); }

    sim::World world{1};
    Gate tasks;
    std::uint64_t acknowledged = 0;
    std::chrono::nanoseconds slowest{};
    std::chrono::nanoseconds total{};  // the sum of all latencies

private:
    std::vector<std::unique_ptr<Bookie>> bookies_;
    std::vector<std::shared_ptr<ledger::BookieConnection>> connections_;
    std::map<std::int64_t, std::int64_t> next_;
};

struct SteadyLoad {
    std::uint64_t syncs = 0;
    std::chrono::nanoseconds slowest{};
    std::chrono::nanoseconds total{};  // the sum of all latencies
};

// 2,000 entries a second, at random times.
SteadyLoad steady_load(std::chrono::nanoseconds gather_max) {
    ThreeBookies three{gather_max};
    SeededRandom random{7};
    const std::uint64_t before = three.syncs();
    for (std::int64_t entry = 0; entry < 2000; ++entry) {
        three.tasks.spawn(three.world.executor(), [&three, entry] { return three.append(entry % three.kLedgers); });
        three.world.run_for(std::chrono::microseconds{std::lround(-500 * std::log(1 - random.unit()))});
    }
    three.world.run_for(50ms);
    EXPECT_EQ(three.acknowledged, 2000u);
    return {three.syncs() - before, three.slowest, three.total};
}

std::uint64_t appends_of_waiting_writers(std::int64_t writers, std::chrono::nanoseconds gather_max) {
    ThreeBookies three{gather_max};
    const MonotonicTime end = three.world.now() + 700ms;
    for (std::int64_t ledger = 0; ledger < writers; ++ledger) {
        three.tasks.spawn(three.world.executor(), [&three, ledger, end]() -> Task<void> {
            while (three.world.now() < end) {
                co_await three.append(ledger);
                co_await sleep_for(three.world.clock(), 200us);
            }
        });
    }
    three.world.run_for(750ms);
    return three.acknowledged;
}

TEST(BookieGathering, TheDefaultDelaysNoEntry) {
    EXPECT_LE(steady_load(BookieOptions{}.gather_max).total, steady_load(0ns).total);
}

TEST(BookieGathering, ASteadyLoadSharesItsSyncs) {
    const SteadyLoad at_once = steady_load(0ns);
    const SteadyLoad gathered = steady_load(kGather);
    EXPECT_LT(gathered.syncs, at_once.syncs * 6 / 10);
    EXPECT_LE(gathered.slowest, at_once.slowest + kGather);
}

TEST(BookieGathering, WritersThatWaitForAcknowledgementsKeepTheirRate) {
    for (const std::int64_t writers : {1, 3, 8}) {
        EXPECT_GE(appends_of_waiting_writers(writers, kGather), appends_of_waiting_writers(writers, 0ns) * 9 / 10)
            << writers << " writers";
    }
}

}  // namespace
}  // namespace millrace::bookie
