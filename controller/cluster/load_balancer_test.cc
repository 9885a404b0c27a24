// SPDX-License-Identifier: Apache-2.0
//
// Goal: the leader evens the load out with few swaps, and no pattern of load keeps containers moving.
// Method: scripted reports in a model of the cluster, in which each swap takes effect at once.
#include "controller/cluster/load_balancer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <functional>

#include "common/runtime/random.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::controller {
namespace {

using namespace std::chrono_literals;

class LoadModel {
public:
    // Returns a container's load in MB/s.
    using Load = std::function<double(std::uint32_t container)>;

    // Container i begins on node i % nodes + 1.
    LoadModel(std::uint32_t nodes, std::uint32_t containers) : balancer_{containers} {
        for (std::uint32_t number = 0; number < containers; ++number) {
            const cluster::NodeId id = state.map.assigned.emplace_back(number % nodes + 1);
            state.members[id].id = id;
            state.members[id].data = Endpoint{"host", 1};
            state.members[id].containers.serving.emplace(number);
            verdicts.stable.insert(id);
        }
    }

    // Returns the number of swaps.
    int run(std::chrono::seconds time, const Load& load) {
        int swaps = 0;
        for (const MonotonicTime end = now_ + time; now_ < end; now_ += LoadBalancer::kWindow) {
            cluster::LoadReport report{.interval = LoadBalancer::kWindow, .containers = {}, .streams = {}};
            for (std::uint32_t number = 0; number < state.containers(); ++number) {
                if (state.map.assigned[number] == silent) continue;
                report.containers.emplace_back(number);
                report.work.push_back(static_cast<std::uint64_t>(load(number) * 1e7));
            }
            balancer_.note(report, now_);
            const auto swap = balancer_.next_swap(state, verdicts, now_);
            if (!swap) continue;
            ++swaps;
            std::swap(state.map.assigned[swap->busy.number()], state.map.assigned[swap->quiet.number()]);
            for (const ContainerId id : {swap->busy, swap->quiet})
                state.members[state.map.assigned[id.number()]].containers.serving.insert(id);
        }
        return swaps;
    }
    double highest(const Load& load) const {
        std::vector<double> sums(state.members.size() + 1);
        for (std::uint32_t number = 0; number < state.containers(); ++number)
            sums[state.map.assigned[number]] += load(number);
        return std::ranges::max(sums);
    }

    cluster::ClusterState state;
    NodeVerdicts verdicts;
    cluster::NodeId silent = cluster::kNoNode;

private:
    LoadBalancer balancer_;
    MonotonicTime now_{1h};
};

double no_load(std::uint32_t) { return 0; }
double first_of_three_is_busy(std::uint32_t container) { return container % 3 == 0 ? 20 : 0; }

TEST(LoadBalancerTest, SpreadsABusyNodeWithTheFewestSwaps) {
    LoadModel model{3, 18};
    EXPECT_EQ(model.run(2min, first_of_three_is_busy), 4);
    EXPECT_EQ(model.highest(first_of_three_is_busy), 40);
    EXPECT_EQ(model.run(1h, first_of_three_is_busy), 0);
}

TEST(LoadBalancerTest, LeavesOneBusyContainerAndLightLoadsAlone) {
    EXPECT_EQ(LoadModel(3, 18).run(1h, [](std::uint32_t container) { return container == 0 ? 100 : 1; }), 0);
    EXPECT_EQ(LoadModel(3, 18).run(1h, [](std::uint32_t container) { return container % 3 == 0 ? 0.1 : 0; }), 0);
}

TEST(LoadBalancerTest, RespectsPinsAndUsesOnlyStableNodesThatReport) {
    LoadModel model{3, 6};
    model.silent = 2;
    model.verdicts.stable.erase(3);
    EXPECT_EQ(model.run(10min, first_of_three_is_busy), 0);
    model.verdicts.stable.insert(3);
    model.state.map.pinned = {{ContainerId{0}, 1}, {ContainerId{2}, 3}};
    EXPECT_EQ(model.run(10min, first_of_three_is_busy), 1);
    EXPECT_EQ(model.state.map.assigned, (std::vector<cluster::NodeId>{1, 2, 3, 3, 2, 1}));
}

int swaps_after_a_burst() {
    LoadModel model{3, 18};
    const int before = model.run(5min, no_load);
    const int during = model.run(30s, first_of_three_is_busy);
    return before + during + model.run(5min, no_load);
}

TEST(LoadBalancerTest, IgnoresABurst) {
    EXPECT_EQ(swaps_after_a_burst(), 0);
    const sim::ScopedMutant mutant{"cluster.load_follows_bursts"};
    EXPECT_GT(swaps_after_a_burst(), 0);
}

// The worst case: the load always follows the containers of node 1.
int swaps_in_a_day_of_chasing() {
    LoadModel model{2, 4};
    return model.run(24h, [&](std::uint32_t container) { return model.state.map.assigned[container] == 1 ? 20 : 0; });
}

TEST(LoadBalancerTest, GivesUpOnALoadThatEvadesIt) {
    EXPECT_LE(swaps_in_a_day_of_chasing(), 16);
    const sim::ScopedMutant mutant{"cluster.swapped_containers_never_rest"};
    EXPECT_GT(swaps_in_a_day_of_chasing(), 1000);
}

TEST(LoadBalancerTest, ComesToRestNearTheBestUnderNoisyLoads) {
    for (std::uint64_t seed = 1; seed <= 12; ++seed) {
        SCOPED_TRACE(seed);
        SeededRandom random{seed};
        const std::uint32_t nodes = std::array{3u, 9u, 30u, 100u}[seed % 4];
        std::vector<double> loads(4 * nodes);
        double sum = 0;
        for (double& load : loads) sum += load = static_cast<double>(random.between(0, random.one_in(3) ? 50 : 3));
        const auto mean = [&](std::uint32_t container) { return loads[container]; };
        const auto noisy = [&](std::uint32_t container) {
            return loads[container] * static_cast<double>(random.between(90, 111)) / 100;
        };
        LoadModel model{nodes, 4 * nodes};
        const double before = model.highest(mean);
        EXPECT_LE(model.run(45min, noisy), static_cast<int>(nodes));
        EXPECT_LE(model.run(45min, noisy), static_cast<int>(nodes / 9));
        EXPECT_LE(model.highest(mean), std::min(before, 1.5 * std::max(sum / nodes, std::ranges::max(loads))));
    }
}

}  // namespace
}  // namespace millrace::controller
