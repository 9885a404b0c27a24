// SPDX-License-Identifier: Apache-2.0
//
// Goal: whatever happens to two mirrors, their servers and the network, the copy equals its source byte for byte, and
// no group is ahead of its output. Method: a seed scales, rolls and truncates the source before and while the mirrors
// run, and then finishes the copy, with or without the source. Mirrors with one broken rule test the comparison itself.
#include <gtest/gtest.h>

#include "cli/mirror/stream_copy.h"
#include "cli/mirror/testing/sites.h"
#include "client/transaction/transaction_core.h"
#include "common/telemetry/log.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::mirror {
namespace {

const bool kQuiet = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

const StreamName kOutput{"s", "out"};

class MirrorWorkload {
public:
    explicit MirrorWorkload(std::uint64_t seed) : sites_{seed} {}

    // Returns the first violation.
    std::string run() {
        sites_.must(sites_.from.create_stream(kStream, {}));
        sites_.must(sites_.from.create_stream(kOutput, {}));
        sites_.must(groups_.create(kGroup, {.streams = {{kStream}}}));
        // With so many scales, a truncation drops old epochs.
        for (int left = random_.one_in(4) ? 70 : 0; left > 0; --left) sites_.must(sites_.scale(sites_.user.from));
        for (auto left = random_.between(0, 12); left > 0; --left) (void)sites_.run(change(sites_.from));
        if (random_.one_in(2)) (void)sites_.run(truncate_like(sites_.from));

        std::vector<sim::FaultTarget> targets{sites_.old_site.targets().front(), sites_.new_site.targets().front()};
        for (std::size_t i = 0; i < running_.size(); ++i) {
            sim::Node& node = sites_.world.add_node("instance" + std::to_string(i));
            targets.push_back({&node, [this, i](sim::Death) { sites_.kill(*running_[i]); },
                               [this, i, &node] { running_[i] = &sites_.start(node, {}); }});
            targets.back().start();
        }
        using enum sim::Fault;
        sim::FaultPlan plan = sim::FaultPlan::only({kKill, kCut, kPause, kPartition, kSlowWay, kDelaySpikes});
        plan.lasts_max = 1s;
        sim::FaultInjector faults{sites_.world, plan, targets};
        sites_.world.run_for(1s);
        faults.start();
        for (int left = 25; left > 0; --left) {
            (void)sites_.run(change(sites_.to));
            sites_.world.run_for(std::chrono::milliseconds{random_.between(0, 400)});
        }
        faults.heal();
        sites_.wait_for_servers();
        for (Sites::Process* one : running_) {
            if (one->output.find("has stopped") != std::string::npos) return one->output;
        }
        return random_.one_in(3) ? fail_over() : move();
    }

    bool has_dropped_epochs() { return !sites_.run(sites_.user.to.controller.epoch_segments(kStream, StreamEpoch{1})); }
    int rolls = 0;

private:
    std::string move() {
        if (std::string failure = sites_.finish(); !failure.empty()) return failure;
        if (std::string difference = sites_.difference(true); !difference.empty()) return difference;
        // The copy must be an ordinary stream now, whatever its last epoch was.
        const Result<void> used = sites_.run(roll(sites_.user.to));
        return used ? "" : used.error().to_string();
    }

    // One mirror goes on, and must not add anything after the finish.
    std::string fail_over() {
        for (Sites::Process* one : running_) sites_.kill(*one);
        for (int left = 6; left > 0; --left) (void)sites_.run(change(sites_.to));
        (void)sites_.run(move_group());
        sites_.start();
        sites_.world.run_for(std::chrono::microseconds{random_.between(0, 100'000)} + (random_.one_in(3) ? 2s : 0s));
        const std::string output = sites_.finish_without_source();
        const Position end = sites_.must(sites_.to.tail(kStream));
        sites_.must(sites_.write(sites_.user.from, 20, 10));
        sites_.world.run_for(5s);
        if (!output.contains(end.to_string()) || sites_.must(sites_.to.tail(kStream)) != end)
            return "the copy does not end where the finish said: " + output;
        const Result<GroupDescription> group = sites_.run(copied_groups_.describe(kGroup));
        const auto needed = group ? output_before_.find(group->streams.at(0).position.offsets) : output_before_.end();
        const Result<Position> copied = sites_.run(sites_.to.tail(kOutput));
        if (needed != output_before_.end() && (!copied || copied->offsets.begin()->second < needed->second))
            return "the group is ahead of its output";
        return sites_.difference(false);
    }

    // A truncation goes no further than the tail of `limit`.
    Task<Result<void>> change(client::StreamAdmin& limit) {
        const std::uint64_t choice = random_.between(0, 12);
        if (choice < 2) co_return co_await sites_.scale(sites_.user.from);
        if (choice == 2) co_return co_await roll(sites_.user.from);
        if (choice == 3) co_return co_await truncate_like(limit);
        if (choice == 4) co_return co_await move_group();
        if (choice == 5) {
            const auto bytes = static_cast<std::int64_t>(random_.between(1u << 30, 1u << 31));
            co_return co_await sites_.from.update_configuration(kStream,
                                                                {.scaling = {ScalingPolicy::By::kEvents, 1'000'000, 2},
                                                                 .retention = {RetentionPolicy::By::kBytes, bytes, 0}});
        }
        const std::size_t events = random_.between(1, 20);
        co_return co_await sites_.write(sites_.user.from, events, random_.one_in(4) ? 20'000 : 30);
    }

    Task<Result<void>> truncate_like(client::StreamAdmin& limit) {
        MR_CO_TRY(const Position tail, co_await limit.tail(kStream));
        co_return co_await sites_.from.truncate(kStream, {kStream, tail.offsets});
    }

    // Like a program, it writes its output first.
    Task<Result<void>> move_group() {
        MR_CO_TRY(const Position tail, co_await sites_.from.tail(kStream));
        MR_CO_TRY_VOID(co_await sites_.write(sites_.user.from, 10, 100'000, kOutput));
        MR_CO_TRY(const Position output, co_await sites_.from.tail(kOutput));
        output_before_.emplace(tail.offsets, output.offsets.begin()->second);
        const GroupConfig config{.streams = {{kStream, tail}}};
        co_return co_await groups_.reset(kGroup, config);
    }

    // Commits a transaction after a scale.
    Task<Result<void>> roll(client::ClientCore& side) {
        MR_CO_TRY(const auto writer, co_await client::TransactionalWriterCore::open(side, kStream, {}));
        MR_CO_TRY(const auto transaction, co_await writer->begin());
        co_await sites_.write(*transaction->events(), 10, 30);
        Result<void> done = co_await sites_.scale(side);
        if (done) done = co_await transaction->commit();
        if (done) done = co_await transaction->wait_until_visible(sites_.world.now() + 1min);
        co_await transaction->close();
        rolls += done.ok();
        co_return done;
    }

    Sites sites_;
    Random& random_ = sites_.world.random();
    client::group::GroupAdmin groups_{sites_.user.from};
    client::group::GroupAdmin copied_groups_{sites_.user.to};
    std::map<Offsets, std::int64_t> output_before_;  // by the group's position
    std::array<Sites::Process*, 2> running_{};
};

class SimMirror : public sim::SeededTest {};

TEST_P(SimMirror, CopyEqualsItsSource) {
    EXPECT_EQ(MirrorWorkload{seed()}.run(), "");
    // A killed process's objects live until the test destroys them, and may still log errors.
    expect_error_lines("process is dead");
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimMirror, sim::seeds(20), sim::seed_name);

TEST(SimMirrorRun, MeetsRollsAndDroppedEpochs) {
    bool dropped = false;
    int rolls = 0;
    for (std::uint64_t seed = 1; seed <= 100 && !(dropped && rolls > 2); ++seed) {
        MirrorWorkload workload{seed};
        EXPECT_EQ(workload.run(), "") << "seed " << seed;
        dropped = dropped || workload.has_dropped_epochs();
        rolls += workload.rolls;
    }
    EXPECT_TRUE(dropped && rolls > 2);
}

TEST(SimMirrorMutants, AreCaught) {
    for (const char* mistake :
         {"mirror.ignore_other_instance", "mirror.scale_before_the_end", "mirror.positions_run_ahead"}) {
        const sim::ScopedMutant mutant{mistake};
        bool caught = false;
        for (std::uint64_t seed = 1; seed <= 100 && !caught; ++seed) caught = !MirrorWorkload{seed}.run().empty();
        EXPECT_TRUE(caught) << mistake;
    }
}

}  // namespace
}  // namespace millrace::mirror
