// SPDX-License-Identifier: Apache-2.0
#include "common/keyvalue/rocksdb/rocksdb_engine.h"

#include <rocksdb/db.h>
#include <rocksdb/env.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <thread>

#include "common/keyvalue/rocksdb/engine_on.h"
#include "common/keyvalue/rocksdb/testing/fault_file_system.h"
#include "common/keyvalue/testing/conformance.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/testing/block_on.h"

namespace millrace::keyvalue {
namespace {

class ScratchDirectory {
public:
    ScratchDirectory() {
        std::string pattern = (std::filesystem::temp_directory_path() / "millrace-keyvalue-XXXXXX").string();
        MR_CHECK(mkdtemp(pattern.data()) != nullptr);
        path_ = pattern;
    }
    ~ScratchDirectory() {
        std::error_code ignored;
        std::filesystem::remove_all(path_, ignored);
    }
    std::string below(const std::string& name) const {
        std::filesystem::create_directories(path_ / name);
        return (path_ / name).string();
    }

private:
    std::filesystem::path path_;
};

// RocksDB on the real file system, or on one that simulates power loss.
class RocksHarness final : public Harness {
public:
    RocksHarness(std::uint64_t seed, bool faulty) : random_{seed} {
        runtime_.start_thread("mr-test");
        if (faulty) {
            disk_ = std::make_unique<FaultDisk>(seed, scratch_.below("graveyard"));
            boot();
        } else {
            engine_ = make_rocksdb_engine();
        }
    }

    Engine& engine() override { return *engine_; }
    Runtime runtime() override { return runtime_.bundle(); }
    std::string directory() override { return scratch_.below("data"); }
    void run(UniqueFunction<Task<void>()> body) override {
        block_on(runtime_.executor(), [body = std::move(body)]() mutable -> Task<bool> {
            co_await body();
            co_return true;
        });
    }
    bool crash_during(UniqueFunction<Task<void>()> body) override {
        if (!disk_) return false;
        disk_->die_in(random_.between(1, random_.one_in(2) ? 30 : 200));
        run(std::move(body));
        disk_->crash();
        boot();
        return true;
    }
    // Fewer steps with crashes, because RocksDB waits a second after each failed flush.
    int steps() const override { return disk_ ? 25 : 300; }
    bool names_pid(const std::string& detail) override {
        return detail.find("process " + std::to_string(::getpid()) + ",") != std::string::npos;
    }

    FaultDisk& disk() { return *disk_; }

private:
    void boot() {
        // Keep the old environments, which must outlive their stores.
        environments_.push_back(rocksdb::NewCompositeEnv(make_fault_file_system(*disk_)));
        engine_ = make_rocksdb_engine_on(*environments_.back(), EngineOptions{});
    }

    SeededRandom random_;
    ScratchDirectory scratch_;
    AsioRuntime runtime_{AsioRuntimeOptions{.seed = 1}};
    std::unique_ptr<FaultDisk> disk_;
    std::vector<std::unique_ptr<rocksdb::Env>> environments_;
    std::shared_ptr<Engine> engine_;
};

INSTANTIATE_TEST_SUITE_P(RocksDb, KeyValueConformance, testing::Values([](std::uint64_t seed) {
                             return std::make_unique<RocksHarness>(seed, false);
                         }));
INSTANTIATE_TEST_SUITE_P(RocksDbOnFaultDisk, KeyValueConformance, testing::Values([](std::uint64_t seed) {
                             return std::make_unique<RocksHarness>(seed, true);
                         }));

struct RocksDbEngine : testing::Test {
    void open(StoreOptions options) {
        auto opened = try_open(std::move(options));
        ASSERT_TRUE(opened.ok()) << opened.error().to_string();
        store = std::move(opened).value();
    }
    Result<std::unique_ptr<Store>> try_open(StoreOptions options) {
        return run_in(harness, [this, options] { return harness.engine().open(runtime(), options); });
    }
    Runtime runtime() {
        const Runtime real = harness.runtime();
        return {real.executor,   clock ? *clock : real.clock, real.disk, real.network, real.random, real.blocking,
                real.remote_disk};
    }
    StoreOptions options(bool log) {
        StoreOptions options;
        options.directory = harness.directory() + "/s";
        options.log = log;
        options.write_buffer_bytes = 64 * 1024;
        return options;
    }
    Result<void> put(const std::string& key, const std::string& value, Durability durability) {
        return run_in(harness, [&] {
            WriteBatch batch;
            batch.put(key, value);
            return store->write(std::move(batch), durability);
        });
    }
    Result<std::optional<std::string>> get(const std::string& key) {
        return run_in(harness, [&] { return store->get(key); });
    }
    void close() {
        if (store) close_in(harness, *store);
        store.reset();
    }
    ~RocksDbEngine() override { close(); }

    std::vector<std::filesystem::path> files(const std::string& extension) {
        std::vector<std::filesystem::path> found;
        for (const auto& entry : std::filesystem::directory_iterator{options(true).directory + "/db"}) {
            if (entry.path().extension() == extension) found.push_back(entry.path());
        }
        std::sort(found.begin(), found.end());
        return found;
    }
    static void flip(const std::filesystem::path& path, std::uint64_t offset) {
        std::fstream file{path, std::ios::in | std::ios::out | std::ios::binary};
        file.seekg(static_cast<std::streamoff>(offset));
        const char byte = static_cast<char>(file.get());
        file.seekp(static_cast<std::streamoff>(offset));
        file.put(static_cast<char>(byte ^ 0x40));
    }

    RocksHarness harness{1, true};
    std::unique_ptr<Clock> clock;  // separate from the harness's clock
    std::unique_ptr<Store> store;
};

// A clock on which a minute passes in 10 ms of real time.
class FastClock final : public Clock {
public:
    explicit FastClock(Clock& real) : real_{real} {}
    MonotonicTime now() const override { return begin_ + (real_.now() - begin_) * kFactor; }
    WallTime wall_now() const override { return real_.wall_now(); }
    std::chrono::milliseconds uptime() const override { return real_.uptime(); }
    std::string boot_id() const override { return real_.boot_id(); }
    TimerId schedule(MonotonicTime when, Executor executor, UniqueFunction<void()> fire) override {
        return real_.schedule(begin_ + (when - begin_) / kFactor, std::move(executor), std::move(fire));
    }
    void cancel(TimerId timer) override { real_.cancel(timer); }

private:
    static constexpr int kFactor = 6000;
    Clock& real_;
    const MonotonicTime begin_ = real_.now();
};

TEST_F(RocksDbEngine, LeavesWholeBatchesInOrderAfterACrash) {
    for (const bool log : {false, true}) {
        for (std::uint64_t seed = 100; seed < 104; ++seed) {
            RocksHarness crashing{seed, true};
            const auto wrong =
                run_history(crashing, HistoryOptions{.seed = seed, .log = log, .steps = crashing.steps()});
            ASSERT_FALSE(wrong) << "seed " << seed << (log ? " with" : " without") << " log: " << *wrong;
        }
    }
}

TEST_F(RocksDbEngine, DamageInWhatWasSyncedIsFoundATornEndIsNot) {
    open(options(true));
    for (int i = 0; i < 10; ++i)
        ASSERT_TRUE(put("k" + std::to_string(i), std::string(100, 'v'), Durability::kSynced).ok());
    close();
    const std::filesystem::path log = files(".log").back();
    const std::uint64_t size = std::filesystem::file_size(log);
    ASSERT_GT(size, 1000U);
    flip(log, 300);
    const auto refused = try_open(options(true));
    ASSERT_FALSE(refused.ok());
    EXPECT_TRUE(refused.error().is(ErrorCode::kCorrupt)) << refused.error().to_string();
    EXPECT_NE(refused.error().detail().find(log.string()), std::string::npos) << refused.error().detail();
    flip(log, 300);
    // The log holds no evidence that the last batch was acknowledged.
    flip(log, size - 50);
    open(options(true));
    EXPECT_EQ(*get("k8"), std::string(100, 'v'));
    EXPECT_EQ(*get("k9"), std::nullopt);
}

TEST_F(RocksDbEngine, UnsyncedBatchesMayTearWithoutBeingDamage) {
    open(options(true));
    ASSERT_TRUE(put("first", "", Durability::kSynced).ok());
    for (int i = 0; i < 10; ++i)
        ASSERT_TRUE(put("k" + std::to_string(i), std::string(100, 'v'), Durability::kBuffered).ok());
    close();
    flip(files(".log").back(), 400);
    // close() synced these batches, but no later record proves that.
    open(options(true));
    EXPECT_EQ(*get("first"), "");
    EXPECT_EQ(*get("k9"), std::nullopt);
}

TEST_F(RocksDbEngine, AFailedSyncStopsTheStore) {
    open(options(true));
    ASSERT_TRUE(put("a", "1", Durability::kSynced).ok());
    harness.disk().fail_in(2, FaultDisk::Fault::kIo);  // call 1 is the write, call 2 its sync
    const Result<void> failed = put("a", "2", Durability::kSynced);
    ASSERT_FALSE(failed.ok());
    EXPECT_TRUE(failed.error().is(ErrorCode::kIo)) << failed.error().to_string();
    EXPECT_EQ(failed.error().fate(), Fate::kUnknown);
    ASSERT_TRUE(store->stopped());
    EXPECT_TRUE(run_in(harness, [this]() -> Task<Result<bool>> {
                    co_return (co_await store->failed()).is(ErrorCode::kIo);
                }).value());
    EXPECT_TRUE(put("a", "3", Durability::kSynced).error().is(ErrorCode::kUnavailable));
    EXPECT_TRUE(get("a").error().is(ErrorCode::kUnavailable));
    close();
    open(options(true));
    const auto found = get("a");
    ASSERT_TRUE(found.ok());
    EXPECT_TRUE(*found == "1" || *found == "2");
}

TEST_F(RocksDbEngine, AFailedFlushInTheBackgroundStopsTheStore) {
    open(options(false));
    ASSERT_TRUE(put("a", "1", Durability::kBuffered).ok());
    ASSERT_TRUE(run_in(harness, [this] { return store->flush(); }).ok());
    harness.disk().fail_in(1, FaultDisk::Fault::kNoSpace, true);
    // Write past the buffer's size until the store notices the failure.
    for (int i = 0; i < 10'000 && !store->stopped(); ++i) {
        if (!put("b" + std::to_string(i), std::string(4000, 'v'), Durability::kBuffered).ok()) break;
    }
    const Error why = run_in(harness, [this] { return store->failed(); });
    EXPECT_TRUE(why.is(ErrorCode::kNoSpace)) << why.to_string();
    EXPECT_TRUE(get("a").error().is(ErrorCode::kUnavailable));
    close();
    ASSERT_TRUE(harness.crash_during([]() -> Task<void> { co_return; }));
    open(options(false));
    EXPECT_EQ(*get("a"), "1");
}

TEST_F(RocksDbEngine, IsReadWhereNothingCanBeWritten) {
    open(options(true));
    ASSERT_TRUE(put("in a file", "1", Durability::kSynced).ok());
    ASSERT_TRUE(run_in(harness, [this] { return store->compact(); }).ok());
    ASSERT_TRUE(put("in the log", "2", Durability::kSynced).ok());
    close();
    const std::uint64_t before = harness.disk().changes();
    StoreOptions looking = options(true);
    looking.read_only = looking.without_lock = true;
    open(looking);
    EXPECT_EQ(*get("in a file"), "1");
    EXPECT_EQ(*get("in the log"), "2");
    EXPECT_TRUE(run_in(harness, [this] { return store->verify(); }).ok());
    close();
    EXPECT_EQ(harness.disk().changes(), before);
}

// Writes several times the reserve's size, and restarts on the full disk.
TEST_F(RocksDbEngine, OnAFullDiskWhatMakesRoomGoesOn) {
    StoreOptions small = options(true);
    small.write_buffer_bytes = 4 * 1024 * 1024;
    small.keep_free_bytes = 1024 * 1024;
    small.reserve_bytes = 16 * 1024 * 1024;
    open(small);
    ASSERT_TRUE(put("a", "1", Durability::kSynced).ok());
    EXPECT_EQ(store->lack_of_space(), "");
    // Other programs take the space that the store has freed since the last call.
    const auto fill_disk = [this] { harness.disk().limit(harness.directory(), 0); };
    const std::string value(50'000, 'v');
    for (int life = 0; life < 2; ++life) {
        fill_disk();
        const Result<void> refused = put("b", "1", Durability::kSynced);
        ASSERT_FALSE(refused.ok());
        EXPECT_TRUE(refused.error().is(ErrorCode::kNoSpace)) << refused.error().to_string();
        EXPECT_EQ(refused.error().fate(), Fate::kNotApplied);
        EXPECT_NE(store->lack_of_space().find("free some space"), std::string::npos);
        for (int i = 0; i < 600; ++i) {
            const Result<void> written = run_in(harness, [&] {
                WriteBatch batch;
                batch.put("k" + std::to_string(i % 20), value + std::to_string(i));
                return store->write(std::move(batch), Durability::kSynced, Purpose::kMakesRoom);
            });
            ASSERT_TRUE(written.ok()) << i << ": " << written.error().to_string();
        }
        close();
        fill_disk();
        open(small);
        EXPECT_EQ(*get("k19"), value + "599");
    }
    EXPECT_EQ(*get("b"), std::nullopt);
    harness.disk().limit(harness.directory(), 32 * 1024 * 1024);
    ASSERT_TRUE(run_in(harness, [this] { return store->check_free_space(); }).ok());
    EXPECT_EQ(store->lack_of_space(), "");
    ASSERT_TRUE(put("b", "1", Durability::kSynced).ok());
    // The reserve is full again.
    EXPECT_EQ(std::filesystem::file_size(small.directory + "/reserve"), small.reserve_bytes);
}

// This happens after an upgrade from a version that had no reserve.
TEST_F(RocksDbEngine, OnANearlyFullDiskANewReserveIsSharedAndWhatMakesRoomGoesOn) {
    StoreOptions small = options(true);
    small.write_buffer_bytes = 4 * 1024 * 1024;
    open(small);
    ASSERT_TRUE(put("a", "1", Durability::kSynced).ok());
    close();
    constexpr std::uint64_t kLeft = 5 * 1024 * 1024;
    harness.disk().limit(harness.directory(), kLeft);
    small.reserve_bytes = 16 * 1024 * 1024;
    open(small);
    for (int i = 0; i < 5; ++i) ASSERT_TRUE(run_in(harness, [this] { return store->check_free_space(); }).ok());
    EXPECT_LE(std::filesystem::file_size(small.directory + "/reserve"), kLeft / 2);
    EXPECT_TRUE(put("b", "1", Durability::kSynced).error().is(ErrorCode::kNoSpace));
    for (int i = 0; i < 50; ++i) {
        const Result<void> written = run_in(harness, [&] {
            WriteBatch batch;
            batch.put("k" + std::to_string(i % 20), std::string(10'000, 'v'));
            return store->write(std::move(batch), Durability::kSynced, Purpose::kMakesRoom);
        });
        ASSERT_TRUE(written.ok()) << i << ": " << written.error().to_string();
    }
    EXPECT_EQ(*get("a"), "1");
}

TEST_F(RocksDbEngine, AQuotaThatIsUsedUpIsAFullDisk) {
    StoreOptions small = options(true);
    small.write_buffer_bytes = 4 * 1024 * 1024;
    small.reserve_bytes = 16 * 1024 * 1024;
    open(small);
    harness.disk().limit_by_quota(harness.directory(), 0);
    Result<void> refused = ok();
    // Continue until the store has drawn on the reserve.
    for (int i = 0; i < 100 && refused; ++i)
        refused = put("a" + std::to_string(i), std::string(10'000, 'v'), Durability::kSynced);
    ASSERT_FALSE(refused.ok());
    EXPECT_TRUE(refused.error().is(ErrorCode::kNoSpace)) << refused.error().to_string();
    EXPECT_EQ(refused.error().fate(), Fate::kNotApplied);
    for (int life = 0; life < 2; ++life) {
        for (int i = 0; i < 30; ++i) {
            const Result<void> written = run_in(harness, [&] {
                WriteBatch batch;
                batch.put("k" + std::to_string(i % 20), std::string(50'000, 'v'));
                return store->write(std::move(batch), Durability::kSynced, Purpose::kMakesRoom);
            });
            ASSERT_TRUE(written.ok()) << i << ": " << written.error().to_string();
        }
        close();
        open(small);
    }
    harness.disk().lift_limit();
    EXPECT_TRUE(put("b", "1", Durability::kSynced).ok());
}

class CountingPool final : public BlockingPool {
public:
    explicit CountingPool(BlockingPool& real) : real_{real} {}
    void submit(UniqueFunction<void()> work) override {
        ++jobs;
        real_.submit(std::move(work));
    }

    std::atomic<int> jobs = 0;

private:
    BlockingPool& real_;
};

TEST_F(RocksDbEngine, ASmallLookupUsesThePoolOnlyIfItNeedsTheDisk) {
    using Values = std::vector<std::optional<std::string>>;
    const Runtime real = runtime();
    CountingPool pool{real.blocking};
    const Runtime counted{real.executor, real.clock, real.disk, real.network, real.random, pool, real.remote_disk};
    const auto jobs_for = [&](std::vector<std::string> keys, const Values& expected) {
        const int before = pool.jobs;
        EXPECT_EQ(run_in(harness, [&] { return store->multi_get(keys); }).value(), expected);
        return pool.jobs - before;
    };
    open(options(false));
    EXPECT_TRUE(put("a", "old", Durability::kBuffered).ok());
    EXPECT_TRUE(put("z", "", Durability::kBuffered).ok());
    close();
    // A cache without room keeps neither filters nor indexes, and their absence must not look like a missing key.
    for (const std::size_t cache_bytes : {std::size_t{1} << 20, std::size_t{1}}) {
        const auto engine = make_rocksdb_engine({.cache_bytes = cache_bytes});
        store = run_in(harness, [&] { return engine->open(counted, options(false)); }).value();
        EXPECT_TRUE(run_in(harness, [&] { return store->compact(); }).ok());
        EXPECT_EQ(jobs_for({"b", "a"}, {std::nullopt, "old"}), 1);
        EXPECT_TRUE(put("c", "new", Durability::kBuffered).ok());
        EXPECT_EQ(jobs_for({"a", "b", "c"}, {"old", std::nullopt, "new"}), cache_bytes > 1 ? 0 : 1);
        jobs_for({"z"}, {""});
        EXPECT_EQ(jobs_for(std::vector<std::string>(100, "b"), Values(100)), 1);
        close();
    }
}

TEST_F(RocksDbEngine, DamagedTablesAreNamed) {
    open(options(false));
    for (int i = 0; i < 100; ++i)
        ASSERT_TRUE(put("k" + std::to_string(i), std::string(100, 'v'), Durability::kBuffered).ok());
    close();
    const auto tables = files(".sst");
    ASSERT_FALSE(tables.empty());
    // Corrupt the largest file. Another file holds only the format marker, without which the store would not open.
    flip(*std::max_element(tables.begin(), tables.end(),
                           [](const auto& a, const auto& b) {
                               return std::filesystem::file_size(a) < std::filesystem::file_size(b);
                           }),
         20);
    open(options(false));
    const auto page = run_in(harness, [this] { return store->scan("", ""); });
    ASSERT_FALSE(page.ok());
    EXPECT_TRUE(page.error().is(ErrorCode::kCorrupt)) << page.error().to_string();
    EXPECT_NE(page.error().detail().find(".sst"), std::string::npos) << page.error().detail();
    close();
    StoreOptions looking = options(false);
    looking.read_only = true;
    open(looking);
    const auto damaged = run_in(harness, [this] { return store->verify(); });
    ASSERT_FALSE(damaged.ok());
    EXPECT_TRUE(damaged.error().is(ErrorCode::kCorrupt)) << damaged.error().to_string();
    EXPECT_NE(damaged.error().detail().find(".sst"), std::string::npos) << damaged.error().detail();
    close();
    for (const auto& table : tables) std::filesystem::remove(table);
    const auto refused = try_open(options(false));
    ASSERT_FALSE(refused.ok());
    EXPECT_TRUE(refused.error().is(ErrorCode::kCorrupt)) << refused.error().to_string();
    // RocksDB tries a legacy file extension last, and reports that name.
    EXPECT_TRUE(std::any_of(tables.begin(), tables.end(), [&](const auto& table) {
        return refused.error().detail().find("/" + table.stem().string() + ".") != std::string::npos;
    })) << refused.error().detail();
}

TEST_F(RocksDbEngine, AScanIsNeverShorterForWhatItCannotRead) {
    StoreOptions large = options(false);
    large.write_buffer_bytes = 8 * 1024 * 1024;
    open(large);
    SeededRandom random{1};
    constexpr int kRows = 40;
    for (int i = 0; i < kRows; ++i) {
        std::string value(1024 * 1024, '\0');
        random.fill(MutableByteView{reinterpret_cast<std::byte*>(value.data()), value.size()});
        ASSERT_TRUE(put("k" + std::to_string(100 + i), value, Durability::kBuffered).ok());
    }
    ASSERT_TRUE(run_in(harness, [this] { return store->compact(); }).ok());
    close();
    auto tables = files(".sst");
    std::erase_if(tables, [](const auto& table) { return std::filesystem::file_size(table) < 1024 * 1024; });
    ASSERT_GT(tables.size(), 1U) << "the level has one file only";
    // Corrupt the first block of a file that is not the first of its level.
    flip(tables[1], 20);
    for (const bool removes_ranges : {false, true}) {
        large.removes_ranges = removes_ranges;
        open(large);
        // Use one page: a second page would start with a new seek, which reports the error anyway.
        const Result<Page> page = run_in(harness, [this] { return store->scan("k", "l", {.bytes = 1 << 30}); });
        ASSERT_FALSE(page.ok()) << page->rows.size() << " rows of " << kRows << " seemed to be all";
        EXPECT_TRUE(page.error().is(ErrorCode::kCorrupt)) << page.error().to_string();
        close();
    }
}

TEST_F(RocksDbEngine, RefusesADatabaseOfSomebodyElse) {
    std::filesystem::create_directories(options(true).directory);
    {
        rocksdb::DB* raw = nullptr;
        rocksdb::Options plain;
        plain.create_if_missing = true;
        ASSERT_TRUE(rocksdb::DB::Open(plain, options(true).directory + "/db", &raw).ok());
        const std::unique_ptr<rocksdb::DB> db{raw};
        ASSERT_TRUE(db->Put({}, "something", "else").ok());
    }
    const auto refused = try_open(options(true));
    ASSERT_FALSE(refused.ok());
    EXPECT_TRUE(refused.error().is(ErrorCode::kUnsupported)) << refused.error().to_string();
    EXPECT_NE(refused.error().detail().find(options(true).directory), std::string::npos);
}

TEST_F(RocksDbEngine, AWriteThatMustWaitBlocksNoThread) {
    open(options(false));
    harness.disk().hold(".sst");
    auto ended = std::make_shared<std::atomic<int>>(0);
    constexpr int kWrites = 200;
    spawn(harness.runtime().executor, [this, ended]() -> Task<void> {
        for (int i = 0; i < kWrites; ++i) {
            WriteBatch batch;
            batch.put("k" + std::to_string(i), std::string(4000, 'v'));
            if (!(co_await store->write(std::move(batch), Durability::kBuffered)).ok()) break;
            ++*ended;
        }
    });
    // Keep reading on the same two threads until the statistics show that the writer has stalled.
    std::uint64_t slowed = 0;
    while (slowed == 0) {
        const auto statistics = run_in(harness, [this] { return store->statistics(); });
        ASSERT_TRUE(statistics.ok());
        slowed = statistics->slowed_writes;
    }
    EXPECT_LT(ended->load(), kWrites);
    harness.disk().release();
    while (ended->load() < kWrites) ASSERT_TRUE(get("k0").ok());
    close();
}

TEST_F(RocksDbEngine, AWriteThatIsStuckAsksForACompactionAndGoesOn) {
    clock = std::make_unique<FastClock>(harness.runtime().clock);
    open(options(false));
    harness.disk().hold(".sst");
    auto ended = std::make_shared<std::atomic<bool>>(false);
    spawn(harness.runtime().executor, [this, ended]() -> Task<void> {
        for (int i = 0; i < 200; ++i) {
            WriteBatch batch;
            batch.put("k" + std::to_string(i), std::string(4000, 'v'));
            if (!(co_await store->write(std::move(batch), Durability::kBuffered)).ok()) break;
        }
        *ended = true;
    });
    for (std::uint64_t stuck = 0; stuck < 2;) {
        const auto statistics = run_in(harness, [this] { return store->statistics(); });
        ASSERT_TRUE(statistics.ok());
        stuck = statistics->stuck_writes;
    }
    harness.disk().release();
    while (!*ended) ASSERT_TRUE(get("k0").ok());
    EXPECT_EQ(*get("k199"), std::string(4000, 'v'));
    close();
}

TEST_F(RocksDbEngine, ACompactionLeavesNoOldValueOrRemovedKeyInAnyFile) {
    const auto holds = [this](std::string_view text) {
        return std::ranges::any_of(
            std::filesystem::directory_iterator{options(false).directory + "/db"}, [&](const auto& entry) {
                std::ifstream file{entry.path(), std::ios::binary};
                return std::string{std::istreambuf_iterator<char>{file}, {}}.find(text) != std::string::npos;
            });
    };
    open(options(false));
    // The first and the last key of a file are also in the manifest.
    for (const bool flushes : {false, true}) {
        ASSERT_TRUE(put("~jQ7-removed", "Xp4-value", Durability::kBuffered).ok());
        ASSERT_TRUE(put("kept", "Wz9-replaced", Durability::kBuffered).ok());
        if (flushes) ASSERT_TRUE(run_in(harness, [this] { return store->flush(); }).ok());
        EXPECT_EQ(holds("Wz9-replaced"), flushes);
        WriteBatch batch;
        batch.remove("~jQ7-removed");
        batch.put("kept", "new");
        ASSERT_TRUE(run_in(harness, [&] { return store->write(std::move(batch), Durability::kBuffered); }).ok());
        ASSERT_TRUE(run_in(harness, [this] { return store->compact(); }).ok());
        for (const char* text : {"jQ7-removed", "Xp4-value", "Wz9-replaced"}) EXPECT_FALSE(holds(text)) << text;
        EXPECT_EQ(*get("kept"), "new");
    }
}

TEST_F(RocksDbEngine, AnIdleStoreGivesItsWriteBufferToABusyOne) {
    const auto engine = make_rocksdb_engine({.write_buffers_bytes = 8 << 20});
    const auto fill = [&](const std::string& name, int quarters) {
        auto opened =
            run_in(harness, [&] { return engine->open(runtime(), {.directory = harness.directory() + name}); });
        store = std::move(opened).value();
        for (int i = 0; i < 4 * quarters; ++i)
            EXPECT_TRUE(put(std::to_string(i), std::string(60'000, 'v'), Durability::kBuffered).ok());
        return std::move(store);
    };
    const auto idle = fill("/idle", 20);
    const auto busy = fill("/busy", 12);
    EXPECT_EQ(run_in(harness, [&] { return busy->statistics(); })->files, 1u) << "only the format record is flushed";
    EXPECT_GT(run_in(harness, [&] { return busy->statistics(); })->unflushed_bytes, 48 * 60'000u);
    while (run_in(harness, [&] { return idle->statistics(); })->files < 2 && !HasFailure()) std::this_thread::yield();
    close_in(harness, *idle);
    close_in(harness, *busy);
}

}  // namespace
}  // namespace millrace::keyvalue
