// SPDX-License-Identifier: Apache-2.0
//
// Goal: while streams scale, readers come, go, freeze and die, and servers crash, a group delivers every event at least
// once and every key in order. It repeats only what a lost reader had not committed, and a checkpoint divides the
// events exactly where the readers saw it.
// Method: run a random workload for many seeds. Clients with one broken rule test the workload itself.
#include <gtest/gtest.h>

#include "tests/endtoend/groups/group_world.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class GroupChaos : GroupWorld {
public:
    using GroupWorld::GroupWorld;

    std::string find_violation() {
        world.enable_rare();
        for (const StreamName& stream : {kFirst, kSecond}) {
            add_stream(stream, {});
            must(scale(stream, 0, 1, 3));
            must(write(stream, 16));
        }
        must(groups.create(kGroup, {.streams = {{kFirst}, {kSecond}}, .checkpoint_interval = pick(0, 3) * 2s}));
        run_with_faults();
        for (const StreamName& stream : {kFirst, kSecond}) must(streams.seal(stream));
        if (!read_to_end()) return "the group did not reach the end " + violation();
        for (const GroupApp& app : apps) {
            if (app.error && app.member && !app.killed && !app.wants_to_leave) return app.error->to_string();
        }
        for (GroupApp& app : apps) leave(app);
        if (!violation().empty()) return violation();
        if (!misreport_.empty()) return misreport_;
        if (!everything_read()) return "events were lost";
        if (must(groups.describe(kGroup)).unread_bytes != 0) return "the group reports unread bytes at its end";
        return checkpoints_.empty() ? "" : replay(checkpoints_[pick(0, std::ssize(checkpoints_) - 1)]);
    }

private:
    int pick(std::int64_t low, std::int64_t high) { return static_cast<int>(world.random().between(low, high + 1)); }
    const StreamName& any_stream() { return world.random().one_in(2) ? kFirst : kSecond; }

    void repeat(int pause_ms_max, std::function<Task<Result<void>>()> step) {
        ++running_;
        world.spawn([this, pause_ms_max, step = std::move(step)]() -> Task<void> {
            while (!calm_) {
                (void)co_await step();
                co_await sleep_for(world.clock(), pick(1, pause_ms_max) * 1ms);
            }
            --running_;
        });
    }

    void run_with_faults() {
        using sim::Fault;
        auto plan =
            sim::FaultPlan::only({Fault::kKill, Fault::kPowerCut, Fault::kPause, Fault::kDiskStall, Fault::kClockJump});
        plan.pause_max = 15s;
        sim::FaultInjector faults{world, plan, cluster.targets()};
        if (pick(0, 2) > 0) faults.start();
        if (pick(0, 1) > 0) cluster.reply_faults() = {.lose_one_in = 200, .late_one_in = 200, .double_one_in = 50};
        if (pick(0, 1) > 0) cluster.rpc_faults().lose_reply_one_in = 50;
        // An unavailable container delays some seals of a scale, while readers already follow the other segments.
        cluster.set_own_faults(pick(0, 1) > 0);
        repeat(1000, [this]() -> Task<Result<void>> {
            const auto group = co_await groups.describe(kGroup);
            if (!group && !client::is_worth_retry(group.error())) misreport_ = group.error().to_string();
            if (group && (group->streams[0].deleted || group->streams[1].deleted))
                misreport_ = "a stream seemed deleted";
            co_return ok();
        });
        repeat(500, [this] { return write(any_stream(), 16); });
        repeat(2000, [this] {
            const StreamName stream = any_stream();
            const auto place = pick(0, 100);
            const auto sealed = pick(1, 3);
            return scale(stream, place, sealed, pick(1, 3));
        });
        repeat(5000, [this]() -> Task<Result<void>> {
            MR_CO_TRY(Checkpoint checkpoint, co_await groups.checkpoint(kGroup, "", 5s));
            checkpoints_.push_back(std::move(checkpoint));
            co_return ok();
        });
        for (int step = 0; step < 30; ++step) {
            disturb_a_reader();
            world.run_for(pick(1, 2000) * 1ms);
        }
        calm_ = true;
        faults.heal();
        cluster.set_own_faults(false);
        cluster.reply_faults().heal();
        cluster.rpc_faults().heal();
        MR_CHECK(world.run_until([this] { return running_ == 0 && cluster.serving(); }, 10min));
    }

    void disturb_a_reader() {
        std::vector<GroupApp*> living;
        for (GroupApp& app : apps) {
            if (!app.killed && !app.wants_to_leave && !app.gone && !app.node.paused()) living.push_back(&app);
        }
        if (std::ssize(living) < pick(1, 4)) {
            start_reader({.takeover_timeout = pick(2, 5) * 1s, .store_interval = pick(100, 3000) * 1ms}).work =
                pick(0, 3) * 20ms;
            return;
        }
        GroupApp& app = *living[pick(0, std::ssize(living) - 1)];
        switch (pick(0, 4)) {
            case 0:
                return kill(app);
            case 1:
                app.wants_to_leave = true;
                return;
            case 2:
                app.wants_commit = true;
                return;
            case 3:
                return app.node.jump_wall_clock(pick(0, 1) > 0 ? 24h : -24h);
            default:
                app.node.pause();
                world.after(pick(1, 8) * 1s, [&node = app.node] { node.resume(); });
        }
    }

    bool read_to_end() {
        const GroupApp& last = start_reader();
        return world.run_until([&] { return last.at_end; }, 3min);
    }

    std::set<EventId> read_again() {
        if (!read_to_end()) return {{"the group did not reach the end", 0}};
        leave(apps.back());
        return {apps.back().session->events.begin(), apps.back().session->events.end()};
    }

    // Reads up to the checkpoint, and then from it.
    std::string replay(const Checkpoint& checkpoint) {
        start_over();
        must(groups.reset(
            kGroup, {.streams = {{kFirst, {}, checkpoint.positions[0]}, {kSecond, {}, checkpoint.positions[1]}}}));
        std::int64_t unread = must(groups.describe(kGroup)).unread_bytes;
        const std::set<EventId> before = read_again();
        for (const auto& [key, number] : before) unread -= 9 + std::ssize(key + std::to_string(number));
        if (unread != 0 || must(groups.describe(kGroup)).unread_bytes != 0) return "the unread bytes were wrong";
        for (const Session& session : sessions) {
            if (session.lost || !session.checkpoints.contains(checkpoint.name)) continue;
            for (std::size_t i = 0; i < session.events.size(); ++i) {
                if (before.contains(session.events[i]) != (i < session.checkpoints.at(checkpoint.name)))
                    return "a reader saw the checkpoint elsewhere";
            }
        }
        must(groups.reset(kGroup, {.streams = {{kFirst}, {kSecond}}}));
        must(groups.reset_to_checkpoint(kGroup, Checkpoint::from_bytes(checkpoint.to_bytes()).value()));
        if (before.size() + read_again().size() != written.size()) return "the checkpoint does not divide the events";
        return violation();
    }

    std::vector<Checkpoint> checkpoints_;
    std::string misreport_;
    int running_ = 0;
    bool calm_ = false;
};

class GroupSim : public sim::SeededTest {};

TEST_P(GroupSim, DeliversEveryEventWithKeysInOrder) {
    expect_error_lines("process is dead");
    EXPECT_EQ(GroupChaos{seed()}.find_violation(), "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, GroupSim, sim::seeds(30), sim::seed_name);

bool chaos_finds(const std::string& symptom, const char* mistake) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        if (GroupChaos{seed}.find_violation().find(symptom) != std::string::npos) return true;
    }
    return false;
}

TEST(GroupSimMutants, StartingAMergedSegmentEarlyIsCaught) {
    EXPECT_TRUE(chaos_finds("overtook", "client.begin_successors_early"));
}

TEST(GroupSimMutants, ReadingAfterTheLeaseIsCaught) {
    EXPECT_TRUE(chaos_finds("repeated", "client.ignore_group_lease"));
}

}  // namespace
}  // namespace millrace::testing
