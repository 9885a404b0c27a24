// SPDX-License-Identifier: Apache-2.0
//
// Goal: every acknowledged add, fence and removal survives crashes, and damage never turns into "no such entry".
// Method: by seed, writers, fencers and removers use one bookie while its disk fails, fills up and loses power. Each
// start is checked against what the bookie has answered. Bookies with a planted mistake test the checker itself.
#include <gtest/gtest.h>

#include <cstring>
#include <map>
#include <set>

#include "common/runtime/gate.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/bookie/testing/bookie_fixture.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::bookie::testing {
namespace {

using ledger::Fence;

class BookieWorkload {
public:
    struct Reached {
        std::uint64_t acknowledged = 0, refused = 0, fenced = 0, removed = 0, damaged_starts = 0, failures = 0;
    };

    explicit BookieWorkload(std::uint64_t seed) : world_{seed} {
        // The replay of one seed shows the log.
        if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
        options_.quota_bytes = random_.one_in(3) ? random_.between(4, 8) * kMiB : 0;
        options_.on_failure = [this](const Error&) { ++reached.failures; };
        node_.disk().options().tear_bytes = random_.one_in(2) ? 512 : 4096;
        node_.disk().options().corrupt_one_in = random_.one_in(3) ? 4 : 0;
        may_damage_ = random_.one_in(2);
    }
    ~BookieWorkload() { log_line::set_level(log_line::Level::kInfo); }

    // Returns the first violation; empty if there is none.
    std::string run() {
        for (int round = 0; round < kRounds && violation_.empty() && start(); ++round) {
            world_.run([this] { return verify(); });
            work();
            stop();
        }
        if (violation_.empty() && start()) {
            world_.run([this] { return verify(); });
            expect_space_back();
            close();
        }
        return violation_;
    }

    Reached reached;

private:
    static constexpr int kRounds = 8;

    struct Model {
        std::int64_t sent = 0;            // entries below it may exist
        std::set<std::int64_t> durable;   // acknowledged, or read
        std::set<std::int64_t> excluded;  // a fencing read did not find them
        bool fenced = false;
        bool removing = false;
        std::set<std::int64_t> removed;  // what was durable when a successful removal began
    };

    static Bytes payload(std::int64_t ledger, std::int64_t entry) {
        const auto mixed = static_cast<std::size_t>(ledger * 7919 + entry * 104729);
        const std::size_t size = entry < 2 ? 20 : mixed % 5 == 0 ? mixed % 150'000 : mixed % 3000;
        ByteBuffer bytes(size + 1);
        std::memset(bytes.data(), static_cast<int>(mixed % 251), bytes.size());
        return Bytes{std::move(bytes)};
    }
    void violated(std::int64_t ledger, std::int64_t entry, const std::string& what) {
        if (violation_.empty())
            violation_ = "entry " + std::to_string(entry) + " of ledger " + std::to_string(ledger) + " " + what;
    }
    static void note(const std::string& what) { MR_LOG_INFO("workload", {"step", what}); }
    std::chrono::microseconds up_to(std::uint64_t microseconds) {
        return std::chrono::microseconds{random_.between(0, microseconds)};
    }

    // Every second seed gives the journal a loop of its own.
    Task<Result<std::unique_ptr<Bookie>>> open(const Runtime& runtime) {
        if (world_.seed() % 2 == 0)
            options_.loops = &loops_.emplace_back(world_, runtime, 1, world_.fork_seed()).loops();
        return Bookie::open(runtime, options_);
    }

    bool start() {
        world_.heal();
        if (random_.one_in(4)) {
            // The power fails during a start.
            const Runtime doomed = node_.runtime();
            bool over = false;
            world_.after(up_to(8000), [&] {
                node_.crash();
                over = true;
            });
            auto opened = world_.run([&] { return open(doomed); });
            world_.run_until([&] { return over; }, 1s);
            if (opened) world_.run([&] { return (*opened)->close(); });
        }
        auto opened = world_.run([&] { return open(node_.runtime()); });
        if (!opened) {
            if (!damaged_ || !opened.error().is(ErrorCode::kCorrupt)) violation_ = opened.error().to_string();
            return false;
        }
        bookie_ = std::move(*opened);
        connection_ = bookie_->connect();
        if (!damaged_ && bookie_->written_before_open() < written_) violation_ = "the count of writes has fallen";
        if (bookie_->status().damaged_ledgers > 0) {
            ++reached.damaged_starts;
            if (!damaged_) violation_ = "damage without a cause: " + bookie_->status().damage;
        }
        return true;
    }

    void close() {
        world_.run([this] { return bookie_->close(); });
        bookie_.reset();
    }

    Task<bool> add(std::int64_t ledger, std::int64_t entry) {
        Model& model = ledgers_[ledger];
        const bool after_fence = model.fenced;
        const auto connection = connection_;
        const Result<void> added = co_await connection->add(LedgerId{ledger}, EntryId{entry},
                                                            encoded_entry(ledger, entry, payload(ledger, entry)));
        if (!added && added.error().is(ErrorCode::kNoSpace)) ++reached.refused;
        if (!added || model.removing) co_return added.ok();
        if (after_fence) violated(ledger, entry, "was accepted after a fence");
        if (model.excluded.contains(entry)) violated(ledger, entry, "was accepted after a fencing read missed it");
        model.durable.insert(entry);
        ++reached.acknowledged;
        co_return true;
    }

    Task<void> read(std::int64_t ledger, std::int64_t entry, Fence fence, bool must_answer) {
        Model& model = ledgers_[ledger];
        const bool expected = model.durable.contains(entry), gone = model.removed.contains(entry);
        const auto connection = connection_;
        const auto found = co_await connection->read(LedgerId{ledger}, EntryId{entry}, fence);
        const bool absent = !found && found.error().is(ErrorCode::kNotFound);
        if (found && !(found->payload.at(0) == payload(ledger, entry))) violated(ledger, entry, "has other bytes");
        if (found && gone && !damaged_) violated(ledger, entry, "is back after its removal");
        if (model.removing) co_return;
        if (absent && expected) violated(ledger, entry, "is lost");
        if (found && model.excluded.contains(entry)) violated(ledger, entry, "appeared after a fencing read missed it");
        if (!found && !absent && must_answer) violated(ledger, entry, "is unreadable: " + found.error().to_string());
        if (found) model.durable.insert(entry);
        if (fence == Fence::kNo || (!found && !absent)) co_return;
        model.fenced = true;
        if (absent) model.excluded.insert(entry);
    }

    Task<void> verify() {
        for (auto& [ledger, model] : ledgers_) {
            for (std::int64_t entry = 0; entry < model.sent; ++entry)
                co_await read(ledger, entry, Fence::kNo, !damaged_);
            if (model.fenced && !model.removing) co_await add(ledger, model.sent);
        }
        std::erase_if(ledgers_, [](const auto& one) { return one.second.removing && !one.second.removed.empty(); });
    }

    // Several of these share a ledger, so that its adds overlap.
    Task<void> write(std::int64_t ledger, std::uint64_t entries) {
        for (; entries > 0; --entries) {
            const std::int64_t entry = ledgers_[ledger].sent++;
            if (!co_await add(ledger, entry)) co_return;
            if (random_.one_in(8)) co_await add(ledger, entry);
            if (random_.one_in(4)) co_await read(ledger, entry / 2, Fence::kNo, false);
        }
    }

    Task<void> fence(std::int64_t ledger) {
        co_await sleep_for(world_.clock(), up_to(random_.one_in(3) ? 500 : 20'000));
        const std::int64_t sent = ledgers_[ledger].sent;
        for (std::int64_t entry = std::max<std::int64_t>(sent - 3, 0); entry <= sent; ++entry)
            co_await read(ledger, entry, Fence::kYes, false);
        reached.fenced += ledgers_[ledger].fenced ? 1 : 0;
    }

    Task<void> remove(std::int64_t ledger, std::chrono::microseconds delay) {
        co_await sleep_for(world_.clock(), delay);
        Model& model = ledgers_[ledger];
        model.removing = true;
        // A writer may send its newest entries again, which recreates the ledger.
        std::set<std::int64_t> before{model.durable.begin(), model.durable.lower_bound(model.sent - 3)};
        if (writing_.contains(ledger)) before.clear();
        if (!co_await bookie_->remove(LedgerId{ledger})) co_return;
        model.removed = std::move(before);
        ++reached.removed;
    }

    void work() {
        writing_.clear();
        for (std::uint64_t n = random_.between(1, 5); n > 0; --n) ledgers_[++last_ledger_];
        for (const auto& [id, model] : ledgers_) {
            const std::int64_t ledger = id;
            const bool is_new = model.sent == 0;
            if (!model.removing && (is_new || random_.one_in(3))) {
                writing_.insert(ledger);
                const std::uint64_t entries = random_.one_in(3) ? 1 : random_.between(1, 25);
                for (std::uint64_t n = random_.between(1, 4); n > 0; --n)
                    tasks().spawn(world_.executor(), [=, this] { return write(ledger, entries); });
            }
            if (!model.removing && random_.one_in(4))
                tasks().spawn(world_.executor(), [=, this] { return fence(ledger); });
            if (model.removing || random_.one_in(model.sent > 6 ? 2 : 8))
                tasks().spawn(world_.executor(), [=, this] { return remove(ledger, up_to(20'000)); });
        }
        if (random_.one_in(4)) world_.after(up_to(5000), [this] { node_.disk().fill_up(random_.between(0, kMiB)); });
        sim::DiskFaults& faults = node_.disk().faults();
        if (random_.one_in(8)) faults.fail_sync_in = random_.between(1, 40);
        if (random_.one_in(8)) faults.fail_write_in = random_.between(1, 40);
        if (random_.one_in(8)) faults.fail_read_one_in = 10;
        // An erasure moves entries at the next check for compaction, even from full files.
        if (random_.one_in(4)) bookie_->erase();
        // Compaction runs every 30 s, so some rounds end in the middle of it.
        const std::chrono::seconds idle = random_.one_in(2) ? 0s : random_.one_in(2) ? 30s : 60s;
        world_.run_for(idle + 5ms + up_to(30'000));
    }

    void stop() {
        written_ = bookie_->written();
        const std::uint64_t how = random_.between(0, 4);
        note(how <= 1 ? "power loss" : how == 2 ? "kill" : "orderly stop");
        if (how <= 1) node_.crash();
        if (how == 2) node_.kill();
        world_.run([this] { return bookie_->close(); });
        world_.run([this] { return tasks().close(); });
        tasks_.reset();
        const bool orderly = how == 3 && bookie_->status().failure.empty();
        bookie_.reset();
        if (orderly && may_damage_) damage();
    }

    // Only after an orderly stop, whose last batch has a witness. Without one, damage looks like a torn write.
    void damage() {
        std::vector<std::string> files = node_.disk().files();
        std::erase_if(files, [](const std::string& path) { return !path.ends_with(".wal"); });
        const std::size_t file = random_.between(0, files.size());
        const ByteBuffer contents = node_.disk().contents(files[file]);
        std::vector<std::size_t> batches{0};
        for (std::size_t at = 4096; at + 3 * 4096 < contents.size(); at += 4096) {
            if (as_text(contents.view().subspan(at, 4)) == "MRBH") batches.push_back(at);
        }
        damaged_ = true;
        note("damage to " + files[file] + ", of " + std::to_string(files.size()) + " files with " +
             std::to_string(batches.size()) + " batches");
        // The newest files are the one in use and two prepared ones. Losing the one in use is a rollback.
        if (file + 3 < files.size() && random_.one_in(4)) {
            if (random_.one_in(2)) return node_.disk().remove(files[file]);
            return node_.disk().cut(files[file], random_.between(0, contents.size()));
        }
        const std::size_t at = batches[random_.between(0, batches.size())] + random_.between(0, 250);
        note("flipped a bit at offset " + std::to_string(at));
        node_.disk().flip(files[file], at, 4);
    }

    void expect_space_back() {
        world_.heal();
        for (const HeldLedger& held : bookie_->ledgers()) {
            if (held.bytes < 1000) continue;  // compaction has to move these
            const Result<void> removed = world_.run([&] { return bookie_->remove(held.id); });
            if (!removed) violation_ = removed.error().to_string();
        }
        world_.run_for(100s);
        const BookieStatus status = bookie_->status();
        if (status.full || status.used_bytes > 2 * kMiB + kMiB / 2)
            violation_ =
                "without large ledgers, the journal still uses " + std::to_string(status.used_bytes) + " bytes";
        bookie_->erase();
        if (!world_.run_until([this] { return bookie_->erasure_obstacle().empty(); }, 1min))
            violation_ = "the erasure does not end: " + bookie_->erasure_obstacle();
    }

    Gate& tasks() {
        if (!tasks_) tasks_ = std::make_unique<Gate>();
        return *tasks_;
    }

    sim::World world_;
    Random& random_ = world_.random();
    sim::Node& node_ = world_.add_node("a");
    BookieOptions options_{.directory = "/data/journal",
                           .id = "mr-1",
                           .password = "",
                           .file_bytes = kMiB,
                           .keep_free_bytes = 0,
                           .reserve_bytes = 4 * kMiB,
                           .gather_max = 2500us,
                           .scrub_interval = 20s};
    std::deque<sim::SimLoops> loops_;
    std::unique_ptr<Bookie> bookie_;
    std::shared_ptr<ledger::BookieConnection> connection_;
    std::unique_ptr<Gate> tasks_;
    std::map<std::int64_t, Model> ledgers_;
    std::set<std::int64_t> writing_;
    std::int64_t last_ledger_ = 0;
    std::uint64_t written_ = 0;
    bool may_damage_ = false;
    bool damaged_ = false;
    std::string violation_;
};

class BookieCrash : public sim::SeededTest {
protected:
    BookieCrash() { expect_error_lines("journal failed"); }
};

TEST_P(BookieCrash, KeepsWhatItAnswered) { EXPECT_EQ((BookieWorkload{seed()}.run()), ""); }

INSTANTIATE_TEST_SUITE_P(Seeds, BookieCrash, sim::seeds(40), sim::seed_name);

TEST(BookieWorkloadTest, ReachesWhatItIsMeantToReach) {
    BookieWorkload::Reached sum;
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        BookieWorkload workload{seed};
        workload.reached = sum;
        EXPECT_EQ(workload.run(), "");
        sum = workload.reached;
    }
    EXPECT_GT(sum.acknowledged, 2000u);
    EXPECT_GT(sum.refused, 10u);
    EXPECT_GT(sum.fenced, 50u);
    EXPECT_GT(sum.removed, 50u);
    EXPECT_GT(sum.damaged_starts, 2u);
    EXPECT_GT(sum.failures, 2u);
}

// The violation that the first revealing seed reports.
std::string caught(const char* mistake) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        const std::string violation = BookieWorkload{seed}.run();
        if (violation.empty()) continue;
        std::fprintf(stderr, "seed %llu: %s\n", static_cast<unsigned long long>(seed), violation.c_str());
        return violation;
    }
    return "";
}

TEST(BookieMutants, AcknowledgingBeforeTheSyncIsCaught) { EXPECT_NE(caught("journal.acknowledge_before_sync"), ""); }
TEST(BookieMutants, AFenceInMemoryIsCaught) { EXPECT_NE(caught("bookie.fence_in_memory_only"), ""); }
TEST(BookieMutants, AFenceThatOvertakesAddsIsCaught) { EXPECT_NE(caught("bookie.fence_overtakes_adds"), ""); }
TEST(BookieMutants, CompactionThatDropsAFenceIsCaught) { EXPECT_NE(caught("bookie.compaction_drops_fence"), ""); }
TEST(BookieMutants, DamageAsAbsenceIsCaught) { EXPECT_NE(caught("bookie.damage_is_absence"), ""); }

}  // namespace
}  // namespace millrace::bookie::testing
