// SPDX-License-Identifier: Apache-2.0
//
// Goal: a recovery from the nodes' directories has everything that an owner has acknowledged.
// Method: real containers write real ledgers while owners are replaced and bookies are cut off. Then all processes die,
// and the recovery gets no record from ZooKeeper.
#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>

#include <deque>

#include "common/telemetry/log.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/log_record_path.h"
#include "segmentstore/log/ledger/testing/log_process.h"
#include "server/recovery/testing/lost_cluster.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::recovery::testing {
namespace {

using namespace std::chrono_literals;
using container::Status;
using controller::backup::LogCoverage;
using ledger::testing::FakeBookie;
using ledger::testing::LogProcess;

// What the clients know of a segment.
struct Promised {
    bool created = false;
    bool deleted = false;
    bool may_be_gone = false;
    std::int64_t start = 0;
    std::int64_t start_max = 0;
    std::int64_t last_event_number = kNoEventNumber;
    std::map<std::int64_t, std::string> appends;  // by offset
};

class LostLogs {
public:
    explicit LostLogs(std::uint64_t seed) : lost_{seed} {
        for (std::uint32_t number = 1; number <= 3; ++number) {
            bookies_.push_back(
                std::make_shared<FakeBookie>(LostCluster::member(number), world_.clock(), seed + number));
        }
    }

    void run() {
        take_over();
        for (std::uint64_t steps = pick(400); steps > 0; --steps) {
            const std::uint64_t choice = pick(100);
            if (choice < 3) {
                depose();
            } else if (choice < 4) {
                end(*owners_.back(), pick(2) == 0);
                take_over();
            } else if (choice < 6) {
                owners_.back()->process.bookies.set_reachable(bookies_[pick(3)]->id(), false);
                write_some(*owners_.back());
                wait(pick(2) == 0 ? 7s : 100ms);
                reach(*owners_.back(), true);
            } else if (choice < 9) {
                owners_.back()->owner->container.tier_now();
            } else {
                write(*owners_.back());
            }
            wait(std::chrono::microseconds{pick(3000)});
        }
        for (const auto& one : owners_) die(*one);
        for (const auto& one : owners_) end(*one, false);
        write_directories();
    }

    void check() {
        // Any two disks have each committed entry.
        const auto absent = static_cast<std::uint32_t>(1 + pick(3));
        const Recovered all = lost_.recover({1, 2, 3});
        expect_promises(all);
        EXPECT_TRUE(all.salvaged.coverage != LogCoverage::kWhole || all.leftovers.empty());
        expect_promises(lost_.recover({absent % 3 + 1, (absent + 1) % 3 + 1}));
        const Recovered one = lost_.recover({absent});
        EXPECT_NE(one.salvaged.coverage, LogCoverage::kWhole);
        for (const auto& [name, segment] : one.segments) expect_whole_events(name, segment);
    }

private:
    struct Process {
        LogProcess process;
        std::unique_ptr<Owner> owner = nullptr;
        std::deque<std::pair<container::Lsn, std::function<void()>>> waiting{};
        std::map<std::string, std::string> transactions{};  // their bytes
        bool ended = false;
    };

    std::uint64_t pick(std::uint64_t count) { return world_.random().next() % count; }

    void wait(std::chrono::nanoseconds duration) {
        world_.run_for(duration);
        for (const auto& one : owners_) {
            for (; !one->waiting.empty() && one->owner->container.committed(one->waiting.front().first);
                 one->waiting.pop_front()) {
                one->waiting.front().second();
            }
        }
    }

    void reach(Process& one, bool reachable) {
        for (const auto& bookie : bookies_) one.process.bookies.set_reachable(bookie->id(), reachable);
    }

    void take_over() {
        const ledger::LedgerLogsOptions options{.cluster = LostCluster::cluster(),
                                                .ledger_bytes_max = pick(2) == 0 ? 2'000u : 64u << 20};
        sim::Node& machine = world_.add_node("p" + std::to_string(owners_.size()));
        Process& one = *owners_.emplace_back(new Process{{world_, machine, ensemble_, bookies_, options}});
        container::ContainerOptions tiered{kContainer, lost_.storage.get()};
        tiered.tiering.fan_in = 2;
        tiered.tiering.grace = 1s;
        world_.run([&]() -> Task<void> {
            EXPECT_TRUE((co_await one.process.start()).ok());
            one.process.log = (co_await one.process.logs->take_over(kContainer)).value();
            one.owner = std::make_unique<Owner>(one.process.runtime, *one.process.log, tiered);
            EXPECT_TRUE((co_await one.owner->container.recover()).ok());
        });
    }

    // The old owner's last entries reach one bookie, which the successor may not hear.
    void depose() {
        Process& old = *owners_.back();
        FakeBookie& lone = *bookies_[pick(3)];
        reach(old, false);
        old.process.bookies.set_reachable(lone.id(), true);
        write_some(old);
        if (pick(2) == 0) die(old);
        const bool is_unheard = pick(2) == 0 && current_members() == 3;
        if (is_unheard) lone.stop();
        take_over();
        if (is_unheard) lone.start();
        reach(old, !old.process.dead);
        write_some(old);
    }

    void die(Process& one) {
        reach(one, false);
        one.process.die();
    }

    void end(Process& one, bool orderly) {
        if (std::exchange(one.ended, true)) return;
        if (!orderly) die(one);
        world_.run([&]() -> Task<void> {
            co_await one.process.log->close();
            co_await one.owner->container.close();
            co_await one.process.logs->close();
            co_await one.process.bookies.close();
            co_await one.process.sessions.close();
        });
        wait(0s);
    }

    void write_some(Process& one) {
        for (std::uint64_t left = pick(8); left > 0; --left) {
            write(one);
            wait(2ms);
        }
    }

    void write(Process& one) {
        container::Container& container = one.owner->container;
        std::vector<std::string> names;
        for (const auto& [name, promised] : promised_) {
            if (container.find(name) && !promised.may_be_gone) names.push_back(name);
        }
        const auto promise = [&](const auto& outcome, std::function<void()> kept) {
            if (outcome.status == Status::kOk) one.waiting.emplace_back(outcome.depends_on.lsn, std::move(kept));
        };
        const std::uint64_t choice = pick(100);
        const std::int64_t number = ++counter_;
        if (names.empty() || choice < 5) {
            const std::string name = "s/t/" + std::to_string(number) + ".#epoch.0";
            promise(container.create(name, {}), [&known = promised_[name]] { known.created = true; });
            return;
        }
        const std::string name = names[pick(names.size())];
        Promised& known = promised_.at(name);
        // The entries in the middle of a large event are all alike.
        const std::string event =
            framed(std::to_string(number) + std::string(choice == 99 && has_large_events_ ? 3'300'000 : pick(3), 'x'));
        if (choice < 8) {
            known.may_be_gone = true;
            promise(container.remove(name), [&known] { known.deleted = true; });
        } else if (choice < 12) {
            const std::int64_t start = container.find(name)->admitted.length;
            known.start_max = std::max(known.start_max, start);
            promise(container.truncate(name, start), [&known, start] { known.start = std::max(known.start, start); });
        } else if (choice < 22) {
            const std::string source = name + "#transaction." + std::to_string(number);
            (void)container.create(source, {});
            if (one.owner->append(source, event, number).status == Status::kOk) one.transactions[source] = event;
        } else if (choice < 32 && !one.transactions.empty()) {
            const auto open = one.transactions.extract(one.transactions.begin());
            const std::string parent = open.key().substr(0, open.key().rfind('#'));
            const container::MergeOutcome merged = container.merge(parent, open.key());
            promise(merged, [&target = promised_.at(parent), end = merged.length_after, bytes = open.mapped()] {
                target.appends[end - std::ssize(bytes)] = bytes;
            });
        } else {
            const container::AppendOutcome appended = one.owner->append(name, event, number);
            promise(appended, [&known, end = appended.length_after, event, number] {
                known.appends[end - std::ssize(event)] = event;
                known.last_event_number = std::max(known.last_event_number, number);
            });
        }
    }

    ledger::LogRecord record() const {
        return ledger::decode_record(kContainer, ensemble_.peek(ledger::record_path(kContainer))->value)->record;
    }
    std::size_t current_members() const { return record().ledgers.back().members.size(); }

    // Each bookie has removed some of the ledgers that the record no longer names.
    void write_directories() {
        const ledger::LedgerId oldest = record().ledgers.front().id;
        for (std::uint32_t number = 1; number <= 3; ++number) {
            std::vector<LostCluster::Entry> entries;
            std::map<ledger::LedgerId, bool> kept;
            bookies_[number - 1]->for_each_entry([&](ledger::LedgerId ledger, ledger::EntryId id, const Bytes& block) {
                if (kept.try_emplace(ledger, ledger >= oldest || pick(3) == 0).first->second) {
                    entries.push_back({ledger, id, {block}});
                }
            });
            lost_.write_directory(number, entries);
        }
    }

    static void expect_whole_events(const std::string& name, const Recovered::Segment& segment) {
        wire::EventSplitter splitter;
        std::vector<Bytes> events;
        EXPECT_TRUE(splitter.feed(Bytes::copy_of(segment.bytes), events).ok()) << name;
        EXPECT_EQ(splitter.pending_bytes(), 0u) << name;
        std::set<std::string_view> distinct;
        for (const Bytes& event : events) EXPECT_TRUE(distinct.insert(as_text(event.view())).second) << name;
    }

    void expect_promises(const Recovered& recovered) const {
        std::string findings;
        for (const auto& finding : recovered.salvaged.findings)
            findings += finding.subject + ": " + finding.text + "\n";
        SCOPED_TRACE(findings);
        EXPECT_EQ(recovered.salvaged.lost_bytes, 0);
        EXPECT_NE(recovered.salvaged.coverage, LogCoverage::kNone);
        for (const auto& [name, known] : promised_) {
            const auto found = recovered.segments.find(name);
            if (found == recovered.segments.end()) {
                EXPECT_TRUE(!known.created || known.may_be_gone) << name;
                continue;
            }
            const Recovered::Segment& segment = found->second;
            EXPECT_FALSE(known.deleted) << name;
            EXPECT_GE(segment.start, known.start) << name;
            EXPECT_LE(segment.start, known.start_max) << name;
            EXPECT_GE(segment.last_event_number, known.last_event_number) << name;
            expect_whole_events(name, segment);
            for (const auto& [offset, bytes] : known.appends) {
                const auto at = static_cast<std::size_t>(offset - segment.start);
                ASSERT_TRUE(offset < segment.start ||
                            (at <= segment.bytes.size() && segment.bytes.compare(at, bytes.size(), bytes) == 0))
                    << name << " at " << offset;
            }
        }
    }

    LostCluster lost_;
    sim::World& world_ = lost_.world;
    metadata::SimulatedEnsemble ensemble_{world_.executor(), world_.clock(), 2};
    std::vector<std::shared_ptr<FakeBookie>> bookies_;
    std::vector<std::unique_ptr<Process>> owners_;
    std::map<std::string, Promised> promised_;
    std::int64_t counter_ = 0;
    const bool has_large_events_ = pick(5) == 0;
};

class OldLogs : public sim::SeededTest {};

TEST_P(OldLogs, BringBackAllThatWasAcknowledged) {
    log_line::set_level(log_line::Level::kError);
    LostLogs logs{seed()};
    logs.run();
    logs.check();
}

INSTANTIATE_TEST_SUITE_P(Seeds, OldLogs, sim::seeds(), sim::seed_name);

// A deposed owner's tail lies before the snapshot, and its appends overlap those that count.
TEST(OldLogsWithATail, CopyOnlyTheAppendsThatTheReplayHasUsed) {
    log_line::set_level(log_line::Level::kError);
    for (const std::uint64_t seed : {2460, 2509, 2548, 2948}) {
        SCOPED_TRACE(seed);
        LostLogs logs{seed};
        logs.run();
        logs.check();
    }
}

// A takeover has copied an entry that is like earlier ones, of the same event or of the one before it.
TEST(OldLogsWithLargeEvents, JoinAtTheRightOfSeveralMatches) {
    log_line::set_level(log_line::Level::kError);
    for (const std::uint64_t seed : {5505, 9252}) {
        SCOPED_TRACE(seed);
        LostLogs logs{seed};
        logs.run();
        logs.check();
    }
}

// One disk has a deposed owner's tail, and nothing of its successor.
TEST(OldLogsOfOneDisk, TakeNoBytesFromBeforeAMissingOwner) {
    log_line::set_level(log_line::Level::kError);
    LostLogs logs{367};
    logs.run();
    logs.check();
}

TEST(OldLogsMutants, SomeSeedLetsADeposedOwnerContradictItsSuccessor) {
    log_line::set_level(log_line::Level::kError);
    const sim::ScopedMutant mutant{"recover.deposed_tail_wins"};
    ::testing::TestPartResultArray failures;
    for (std::uint64_t seed = 1; seed <= 50 && failures.size() == 0; ++seed) {
        LostLogs logs{seed};
        logs.run();
        const ::testing::ScopedFakeTestPartResultReporter capture{&failures};
        logs.check();
    }
    EXPECT_GT(failures.size(), 0);
}

}  // namespace
}  // namespace millrace::recovery::testing
