// SPDX-License-Identifier: Apache-2.0
//
// How starting nodes raise the level of an old cluster, on a simulated ensemble.
#include "server/node/raise_level.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "common/cluster/migrations.h"
#include "common/cluster/state.h"
#include "common/metadata/testing/simulated_ensemble.h"
#include "common/sim/world.h"
#include "common/telemetry/log.h"
#include "proto/records/cluster.pb.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::server {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

class OldCluster {
public:
    static constexpr std::chrono::seconds kSession{6};

    struct Process {
        Process(sim::Node& host, metadata::SimulatedEnsemble& ensemble)
            : machine{host},
              sessions{host.runtime(), "ZooKeeper",
                       [this, &ensemble](std::shared_ptr<metadata::Opening>)
                           -> Task<Result<std::shared_ptr<metadata::EnsembleStore>>> {
                           if (is_dead) co_return Error{ErrorCode::kClosed, "the process is dead"};
                           MR_CO_TRY(store, co_await ensemble.open(machine.runtime()));
                           co_return std::shared_ptr<metadata::EnsembleStore>{store};
                       }} {}
        void kill() {
            is_dead = true;
            store->die();
        }

        sim::Node& machine;
        bool is_dead = false;
        std::shared_ptr<metadata::SimulatedMetadataStore> store;
        metadata::KeptSessions sessions;
        std::optional<Result<void>> outcome;
    };

    OldCluster(std::uint64_t seed, std::uint32_t level) : world{seed} {
        log_line::set_level(log_line::Level::kError);
        Process& first = connect();
        world.run([&] { return first.store->create(path_, settings_at(level)); }).value();
        world.run([&] { return first.store->create(std::string{cluster::kNodesPath}, ""); }).value();
    }
    ~OldCluster() {
        ensemble.calm();
        for (Process& one : processes_) world.run([&] { return one.sessions.close(); });
        world.run_for(1s);
        log_line::set_level(log_line::Level::kInfo);
    }

    static std::string settings_at(std::uint32_t level) {
        records::ClusterSettings settings;
        settings.set_version(level);
        settings.set_containers(16);
        settings.set_trust_calls(3);
        return settings.SerializeAsString();
    }
    const metadata::Node& settings() const { return *ensemble.peek(path_); }

    Process& connect() {
        Process& one = processes_.emplace_back(world.add_node("p" + std::to_string(processes_.size())), ensemble);
        world.run([&] { return one.sessions.start(); }).value();
        return one;
    }
    // Registers the process as node 7, which knows the levels up to this one.
    static Task<Result<metadata::ChangeId>> enter(Process& process, std::uint32_t level) {
        cluster::Registration mine;
        mine.id = 7;
        mine.controller = Endpoint{"old", 9090};
        mine.report = {.software = "0.5.0", .level = level};
        return process.store->create(cluster::registration_path(7), encode(mine), metadata::Lifetime::kEphemeral);
    }
    bool has_registration() const { return ensemble.peek(cluster::registration_path(7)) != nullptr; }

    Process& begin(Process& process) {
        world.spawn([&process]() -> Task<void> {
            process.outcome = co_await raise_level(process.machine.runtime(), process.sessions, kSession);
        });
        return process;
    }
    std::string outcome(Process& process) {
        if (!world.run_until([&] { return process.outcome.has_value(); }, 5min)) return "it waits";
        return process.outcome->ok() ? "it serves" : process.outcome->error().detail();
    }
    std::string start() { return outcome(begin(connect())); }

    sim::World world;
    metadata::SimulatedEnsemble ensemble{
        world.executor(), world.clock(), world.fork_seed(), {.session_timeout = kSession, .heartbeats = true}};

private:
    const std::string path_{cluster::kSettingsPath};
    std::deque<Process> processes_;
};

TEST(RaiseLevel, ChangesOnlyTheLevelAndOnlyAnOldOne) {
    for (std::uint32_t level = cluster::kOldestStoredLevel; level <= kNewestLevel; ++level) {
        OldCluster old{1, level};
        EXPECT_EQ(old.start(), "it serves");
        EXPECT_EQ(old.settings().value, OldCluster::settings_at(std::max(level, kOldestLevel)));
        EXPECT_EQ(old.settings().stat.version.number(), level < kOldestLevel ? 1 : 0);
    }
}

TEST(RaiseLevel, SurvivesAKillAtEachRequest) {
    int kills_before = 0;
    int kills_after = 0;
    for (std::uint64_t requests = 1;; ++requests) {
        OldCluster old{requests, 2};
        OldCluster::Process& first = old.connect();
        const std::uint64_t limit = old.ensemble.requests() + requests;
        old.begin(first);
        ASSERT_TRUE(old.world.run_until([&] { return first.outcome || old.ensemble.requests() >= limit; }, 1min));
        if (first.outcome) break;
        first.kill();
        ++(old.settings().value == OldCluster::settings_at(2) ? kills_before : kills_after);
        EXPECT_EQ(old.start(), "it serves") << requests;
        EXPECT_EQ(old.settings().value, OldCluster::settings_at(kOldestLevel)) << requests;
    }
    EXPECT_GT(kills_before, 0);
    EXPECT_GT(kills_after, 0);
}

TEST(RaiseLevel, TwoNodesWriteItOnceThoughZooKeeperFails) {
    for (std::uint64_t seed = 1; seed <= 40; ++seed) {
        OldCluster old{seed, 3};
        OldCluster::Process& one = old.connect();
        OldCluster::Process& other = old.connect();
        if (seed % 2 == 0) old.ensemble.options() = metadata::SimulatedOptions::hostile(old.world.random(), true);
        old.begin(one);
        old.world.run_for(std::chrono::microseconds{old.world.random().between(0, 1500)});
        EXPECT_EQ(old.outcome(old.begin(other)), "it serves") << "seed " << seed;
        EXPECT_EQ(old.outcome(one), "it serves") << "seed " << seed;
        EXPECT_EQ(old.settings().value, OldCluster::settings_at(kOldestLevel)) << "seed " << seed;
        EXPECT_EQ(old.settings().stat.version.number(), 1) << "seed " << seed;
    }
}

TEST(RaiseLevel, ASlowNodeDoesNotUndoAFinishedUpgrade) {
    OldCluster old{1, 4};
    OldCluster::Process& older = old.connect();
    old.world.run([&] { return OldCluster::enter(older, 4); }).value();
    OldCluster::Process& slow = old.begin(old.connect());
    old.world.run_for(1s);
    const std::string finished = OldCluster::settings_at(kNewestLevel);
    const std::vector<metadata::Operation> meanwhile{metadata::Remove{cluster::registration_path(7)},
                                                     metadata::Set{std::string{cluster::kSettingsPath}, finished}};
    old.world.run([&] { return older.store->multi(meanwhile); }).value();
    EXPECT_EQ(old.outcome(slow), "it serves");
    EXPECT_EQ(old.settings().value, finished);
}

TEST(RaiseLevel, RefusesBesideAnOlderNodeAndWaitsForAKilledOne) {
    OldCluster old{1, 4};
    OldCluster::Process& older = old.connect();
    old.world.run([&] { return OldCluster::enter(older, 4); }).value();
    EXPECT_EQ(old.start(),
              "node 7 at old:9090 runs Millrace 0.5.0, and this version serves only beside 0.7 or later. Stop all "
              "older nodes before you start this one, or upgrade them to 0.7 first");
    EXPECT_EQ(old.settings().stat.version.number(), 0);

    older.kill();
    EXPECT_EQ(old.start(), "it serves");
    EXPECT_FALSE(old.has_registration());
    EXPECT_EQ(old.settings().value, OldCluster::settings_at(kOldestLevel));
}

TEST(RaiseLevel, GoesOnBesideANodeThatKnowsTheLevel) {
    OldCluster old{1, 2};
    OldCluster::Process& other = old.connect();
    old.world.run([&] { return OldCluster::enter(other, kOldestLevel); }).value();
    EXPECT_EQ(old.start(), "it serves");
    EXPECT_EQ(old.settings().value, OldCluster::settings_at(kOldestLevel));
}

TEST(RaiseLevel, AStopEndsTheWait) {
    OldCluster old{1, 4};
    OldCluster::Process& older = old.connect();
    old.world.run([&] { return OldCluster::enter(older, 4); }).value();
    OldCluster::Process& waiting = old.begin(old.connect());
    old.world.run_for(1s);
    old.world.run([&] { return waiting.sessions.close(); });
    EXPECT_EQ(old.outcome(waiting), "the node stops");
}

// An older node that registers after the level has risen sees that level before it serves. An earlier one may serve.
int starts_beside_an_earlier_node() {
    int starts = 0;
    for (std::uint64_t seed = 1; seed <= 40; ++seed) {
        OldCluster old{seed, 4};
        OldCluster::Process& older = old.connect();
        OldCluster::Process& newer = old.begin(old.connect());
        old.world.run_for(std::chrono::microseconds{seed * 60});
        const metadata::ChangeId entered = old.world.run([&] { return OldCluster::enter(older, 4); }).value();
        const std::string outcome = old.outcome(newer);
        if (outcome != "it serves") EXPECT_THAT(outcome, HasSubstr("Stop all older nodes"));
        starts += outcome == "it serves" && entered < old.settings().stat.changed;
    }
    return starts;
}

TEST(RaiseLevel, NoticesAnOlderNodeThatRegistersMeanwhile) {
    EXPECT_EQ(starts_beside_an_earlier_node(), 0);
    const sim::ScopedMutant mutant{"cluster.raises_without_second_look"};
    EXPECT_GT(starts_beside_an_earlier_node(), 0);
}

}  // namespace
}  // namespace millrace::server
