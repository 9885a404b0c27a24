// SPDX-License-Identifier: Apache-2.0
//
// Goal: each key's state, timers and output are those of one plain pass over the inputs, whatever the keys and
// producers are, while streams scale, servers crash, replies get lost, operators interfere, and workers freeze or die
// at any step. Method: a random workload for many seeds. Workers and controllers with one broken rule test the workload
// itself.
#include <gtest/gtest.h>

#include "client/streams/topic_calls.h"
#include "tests/endtoend/groups/workers_world.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::literals;
using Step = WorkerApp::Step;

struct Workload {
    explicit Workload(std::uint64_t seed) : setup{seed} {
        SeededRandom random{seed ^ 0x776f726b657273};
        setup.on_nodes = random.one_in(6);
        setup.is_topic = setup.on_nodes && random.one_in(2);
        setup.segments = static_cast<int>(random.between(1, 5));
        setup.has_table = !random.one_in(8);
        setup.has_output = !setup.has_table || !random.one_in(6);
        setup.has_second_input = setup.has_output && random.one_in(6);
        if (setup.has_output && random.one_in(2))
            stray = random.one_in(3) ? Producer::kAtRandom : Producer::kByOtherKey;
        upgrades =
            setup.has_table && setup.has_output && !setup.is_topic && !setup.has_second_input && random.one_in(4);
        has_unusual_keys = random.one_in(3);
        is_slow = random.one_in(2);
        has_operator = random.one_in(2);
        has_server_faults = random.one_in(3);
        has_lost_replies = random.one_in(3);
        if (!setup.has_table || !setup.has_output) return;
        setup.has_timers = !upgrades && random.one_in(2);
        setup.has_second_input = setup.has_second_input || (setup.has_timers && random.one_in(3));
        // With a filter, a range may see too few events to recognise an import.
        is_import = setup.has_timers && random.one_in(4) && !setup.is_topic;
        if (!is_import && random.one_in(4)) setup.expire_after = random.between(1, 6) * 1s;
    }

    WorkersSetup setup;
    std::optional<Producer> stray;  // writes for a while, beside the producer that routes by key
    bool upgrades = false;
    bool has_unusual_keys = false;
    bool is_slow = false;  // so that backlogs cause cuts
    bool has_operator = false;
    bool has_server_faults = false;
    bool has_lost_replies = false;
    bool is_import = false;  // the events have yesterday's times, which pass at half the speed
};

class WorkersChaos : WorkersWorld {
public:
    explicit WorkersChaos(const Workload& load) : WorkersWorld{load.setup}, load_{load} {}

    std::string find_violation() {
        using sim::Fault;
        if (load_.is_import) stamp = [this, began = wall()] { return (began + wall()) / 2 - 86'400'000; };
        if (load_.upgrades) interrupt_an_old_worker();
        world.enable_rare();
        auto plan = sim::FaultPlan::only({Fault::kKill, Fault::kPowerCut, Fault::kPause, Fault::kCut});
        plan.pause_max = 8s;
        sim::FaultInjector faults{world, plan, cluster.targets()};
        const bool has_injector = load_.has_server_faults && one_in(2);
        if (has_injector) faults.start();
        aims_at_servers_ = load_.has_server_faults && !has_injector;
        if (load_.has_lost_replies) {
            cluster.rpc_faults() = {
                .lose_reply_one_in = 40, .late_request_one_in = 50, .late_reply_one_in = 50, .run_twice_one_in = 20};
        }
        cluster.set_own_faults(has_injector && one_in(2));
        start_traffic();
        const int quiet_step = draw(0, 24);
        for (int step = 0; step < 14; ++step) {
            disturb_a_worker();
            // Pruning and merges wait for ten good seconds.
            is_straying_ = step == quiet_step ? false : is_straying_ != one_in(4);
            world.run_for(step == quiet_step ? 14s : draw(1, 2000) * 1ms);
        }
        is_calm_ = true;
        trace("the faults end");
        faults.heal();
        cluster.set_own_faults(false);
        cluster.rpc_faults().heal();
        for (WorkerApp& app : workers) {
            app.rpc_faults->heal();
            app.work = {};
        }
        MR_CHECK(world.run_until([this] { return doing_ == 0 && cluster.serving(); }, 10min));
        if (load_.upgrades) leave(workers.front());
        world.run_for(3s);
        // A worker may yet give up because of an outage that has just ended.
        start_worker();
        must(produce(keys_));
        const std::string fault = finish_and_check();
        for (const WorkerApp& app : workers) {
            if (app.error && !app.killed && !is_excused(*app.error))
                return app.node.name() + " has failed: " + app.error->to_string();
        }
        return fault.empty() ? operator_fault_ : fault;
    }

private:
    int draw(std::int64_t low, std::int64_t high) { return static_cast<int>(world.random().between(low, high + 1)); }
    bool one_in(std::uint32_t n) { return world.random().one_in(n); }

    bool is_excused(const Error& error) const {
        if (load_.upgrades && error.detail().contains("of Millrace 0.7")) return true;
        return error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kTimedOut);
    }

    void after(std::chrono::milliseconds delay, std::function<void()> work) {
        ++doing_;
        world.after(delay, [this, work] {
            work();
            --doing_;
        });
    }

    void keep_doing(int pause_ms_max, std::function<Task<Result<void>>()> step) {
        ++doing_;
        world.spawn([this, pause_ms_max, step = std::move(step)]() -> Task<void> {
            for (MonotonicTime next = world.now(); !is_calm_; co_await sleep_for(world.clock(), 100ms)) {
                if (world.now() < next) continue;
                (void)co_await step();
                next = world.now() + draw(1, pause_ms_max) * 1ms;
            }
            --doing_;
        });
    }

    void interrupt_an_old_worker() {
        must(produce(keys_, Producer::kByKey, 2));
        WorkerApp& old = start_old_worker(2 * keys_.size(), std::max(draw(0, 21) - 5, 0));
        if (one_in(2)) return kill(old);
        after(draw(500, 6000) * 1ms, [&old] { old.node.resume(); });
        after(7s, [this, &old] { kill(old); });
    }

    void start_traffic() {
        keep_doing(900, [this] { return produce(keys_); });
        if (load_.has_unusual_keys) keep_doing(3000, [this] { return produce(unusual_keys()); });
        if (setup.has_second_input) keep_doing(2000, [this] { return produce(keys_, Producer::kOfSecondStream); });
        if (load_.stray) {
            keep_doing(2000, [this] {
                const std::vector<std::string> few{keys_[draw(0, 13)], keys_[draw(0, 13)], ""};
                return produce(is_straying_ ? few : std::vector<std::string>{}, *load_.stray);
            });
        }
        keep_doing(setup.is_topic ? 12'000 : 6000, [this] { return reshape(); });
        if (load_.has_operator) keep_doing(4000, [this] { return operate(); });
    }

    Task<Result<void>> reshape() {
        const StreamName stream = one_in(5) ? kResults : kFirst;
        if (stream == kFirst && setup.is_topic) {
            partitions_ = std::min(partitions_ + draw(0, 2), 8);
            trace("the topic gets " + std::to_string(partitions_) + " partitions");
            MR_CO_TRY_VOID(co_await client::set_partitions(operator_process.core, kFirst, partitions_, false, false));
            co_return ok();
        }
        const int place = draw(0, 100);
        const int sealed = draw(1, 2);
        trace(stream.to_string() + " scales");
        co_return co_await scale(stream, place, sealed, draw(1, 3));
    }

    // None of these may change the result, except as the oracle is told.
    Task<Result<void>> operate() {
        // A reset of a group without workers would take its position from the configuration.
        if (std::ranges::none_of(workers, [](const WorkerApp& app) { return app.handled > 0; })) co_return ok();
        const int choice = draw(0, 9);
        trace("the operator chooses " + std::to_string(choice));
        if (choice < 3) {
            MR_CO_TRY_VOID(co_await groups.checkpoint(kGroup, "", 3s));
        } else if (choice < 6) {
            const int newest = static_cast<int>(workers.size()) - 1;
            co_return co_await groups.reader_offline(kGroup, "worker" + std::to_string(newest - draw(0, 2)));
        } else if (choice < 8 && setup.has_table && setup.has_output) {
            const std::string key = keys_[draw(0, 13)];
            // Each attempt may commit.
            erasures[key] += 3;
            MR_CO_TRY_VOID(co_await groups.erase_key(kGroup, key));
        } else if (choice < 8 && !setup.has_output) {
            co_return co_await groups.reset_workers(kGroup, config, {WorkerReset::States::kClear});
        } else if (choice < 9) {
            co_return co_await groups.reset_workers(kGroup, config, {WorkerReset::States::kKeep, true});
        } else if (const auto described = co_await groups.describe(kGroup); !described) {
            if (!is_excused(described.error())) operator_fault_ = described.error().to_string();
        }
        co_return ok();
    }

    WorkerApp& add_worker() {
        StateOptions chosen = options();
        if (one_in(3)) chosen.memory_bytes = 64 * 1024;
        chosen.commit_interval = draw(100, 1500) * 1ms;
        chosen.takeover_timeout = draw(2, 4) * 1s;
        WorkerApp& app = start_worker(chosen);
        if (load_.is_slow) app.work = draw(5, 120) * 1ms;
        return app;
    }

    void disturb_a_worker() {
        std::vector<WorkerApp*> running;
        for (WorkerApp& app : workers) {
            if (app.is_running() && (!load_.upgrades || &app != &workers.front())) running.push_back(&app);
        }
        if (std::ssize(running) < draw(2, 4)) {
            WorkerApp& app = add_worker();
            if (one_in(4)) strike(app, one_in(2) ? Step::kJoining : Step::kMoving);
            return;
        }
        WorkerApp& app = *running[draw(0, std::ssize(running) - 1)];
        if (!one_in(4)) return strike(app, Step::kCommitting);
        trace(app.node.name() + " is to leave");
        ask_to_leave(app);
        // A deal follows.
        if (aims_at_servers_ && run_into(app, Step::kLeaving, draw(0, 100))) strike_a_server();
    }

    // Each moment of the step is equally likely.
    void strike(WorkerApp& app, Step step) {
        run_into(app, step, draw(0, 110));
        const int kind = draw(0, 9);
        trace(app.node.name() + " gets strike " + std::to_string(kind));
        if (app.gone) return;
        if (kind < 3) return kill(app);
        if (kind < 4 && aims_at_servers_) return strike_a_server();
        if (kind < 5) {
            app.rpc_faults->lose_reply_one_in = app.reply_faults->lose_one_in = 1;
            return after(draw(1, 10) * 1ms, [this, &app] {
                *app.rpc_faults = cluster.rpc_faults();
                app.reply_faults->heal();
            });
        }
        if (kind < 6) {
            app.is_stuck = true;
            return after(draw(1, 12) * 1s, [this, &app] { unstick(app); });
        }
        app.node.pause();
        after(draw(100, kind < 8 ? 1500 : 8000) * 1ms, [&app] { app.node.resume(); });
    }

    // A controller that wakes from a freeze goes on with its deal, while another one has taken its place.
    void strike_a_server() {
        if (!cluster.serving() || is_server_struck_) return;
        world.run_until([steps = draw(0, 40)]() mutable { return steps-- == 0; }, 1ms);
        std::vector<sim::FaultTarget> targets = cluster.targets();
        std::erase_if(targets, [](const sim::FaultTarget& one) { return !one.stop; });
        const sim::FaultTarget target = targets[draw(0, std::ssize(targets) - 1)];
        const bool freezes = one_in(2);
        trace(target.node->name() + (freezes ? " freezes" : " is killed"));
        is_server_struck_ = true;
        freezes ? target.node->pause() : target.stop(sim::Death::kKill);
        after(draw(100, freezes ? 8000 : 2000) * 1ms, [this, target, freezes] {
            freezes ? target.node->resume() : target.start();
            is_server_struck_ = false;
        });
    }

    const Workload load_;
    const std::vector<std::string> keys_ = plain_keys(14);
    int partitions_ = setup.segments;
    int doing_ = 0;
    bool is_straying_ = false;
    bool aims_at_servers_ = false;
    bool is_server_struck_ = false;
    bool is_calm_ = false;
    std::string operator_fault_;
};

class WorkersSim : public sim::SeededTest {};

TEST_P(WorkersSim, StatesAndOutputAreExact) {
    expect_error_lines("process is dead");
    EXPECT_EQ(WorkersChaos{Workload{seed()}}.find_violation(), "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, WorkersSim, sim::seeds(20), sim::seed_name);

// `suit` makes the workload one that meets the mistake often.
bool is_caught(const char* mistake, const std::function<void(Workload&)>& suit = {}) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        Workload load{seed};
        load.setup = {.seed = seed, .segments = 3};
        load.has_server_faults = load.has_lost_replies = load.has_unusual_keys = load.upgrades = load.is_import = false;
        if (suit) suit(load);
        if (!WorkersChaos{load}.find_violation().empty()) return true;
    }
    return false;
}

void slowly(Workload& load) { load.is_slow = true; }
void with_strays(Workload& load) {
    load.is_slow = true;
    load.stray = Producer::kByOtherKey;
}

TEST(WorkersMutants, ARecoveryThatAppliesNothing) { EXPECT_TRUE(is_caught("state.recover_nothing")); }
TEST(WorkersMutants, AnHeirThatReadsBeforeItSettles) { EXPECT_TRUE(is_caught("workers.read_before_settling")); }
TEST(WorkersMutants, ACommitThatPassesWaitingEvents) { EXPECT_TRUE(is_caught("state.commit_waiting_events", slowly)); }
TEST(WorkersMutants, ARangeThatPassesAMisplacedEvent) { EXPECT_TRUE(is_caught("workers.pass_misplaced", with_strays)); }
TEST(WorkersMutants, AnEndOfPruningAtTheLowestPosition) {
    EXPECT_TRUE(is_caught("workers.widen_to_lowest", with_strays));
}
TEST(WorkersMutants, AMergeWithoutAgreement) { EXPECT_TRUE(is_caught("workers.merge_without_agreement", with_strays)); }
TEST(WorkersMutants, AnAgreementOnNamedSegmentsOnly) {
    EXPECT_TRUE(is_caught("workers.agree_on_named_segments", with_strays));
}
TEST(WorkersMutants, AConversionThatIgnoresOldSlots) {
    EXPECT_TRUE(is_caught("workers.convert_without_old_slots", [](Workload& load) { load.upgrades = true; }));
}

}  // namespace
}  // namespace millrace::testing
