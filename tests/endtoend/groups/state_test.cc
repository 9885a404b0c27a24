// SPDX-License-Identifier: Apache-2.0
//
// Goal: each key's state and output are those of one plain pass over the input, while streams scale, servers crash,
// replies get lost, and workers freeze or die at each step of a commit.
// Method: a state that depends on the order of events and is sometimes removed, and a random workload for many seeds.
// Workers with one broken rule test the workload itself.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/group/skips.h"
#include "client/keyed/state_rows.h"
#include "client/keyed/worker_core.h"
#include "client/streams/topic_calls.h"
#include "client/table/calls.h"
#include "client/writer/record_frames.h"
#include "client/writer/topic_check.h"
#include "common/model/routing_hash.h"
#include "common/model/segment_words.h"
#include "tests/endtoend/groups/bookmark_world.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::literals;
using client::keyed::WorkerCore;
using ::testing::HasSubstr;

const TableName kStates{"s", "states"};
const StreamName kResults{"s", "results"};
// Some would share a row with "a1", with each other, or with the workers' own rows.
const std::array kUnusualKeys{""s,
                              "\0"s,
                              "a1\0"s,
                              "a1\0\0"s,
                              "\xff\xfe"s,
                              "#millrace-group"s,
                              "#millrace/"s + std::string(22, 'x'),
                              std::string(64, 'k'),
                              std::string(65, 'k'),
                              std::string(1000, 'k')};

// Returns the output for the key's event of this number.
std::string advance_state(std::optional<std::string>& state, const std::string& key, int number) {
    const std::string output = key + " " + std::to_string(number) + " " + state.value_or("none");
    const unsigned long before = state ? std::stoul(*state) : 0;
    // Large states make a small cache evict them.
    state = std::to_string((before * 31 + static_cast<unsigned long>(number)) % 1'000'003) +
            std::string(key.size() == 3 ? 20'000 : 0, ' ');
    if ((number + (key.empty() ? 0 : key.back())) % 11 == 0) state.reset();
    return output.substr(0, output.find_last_not_of(' ') + 1);
}

StateOptions counting_options() {
    return {.table = kStates,
            .outputs = {kResults},
            .key =
                [](const Event& event) {
                    const std::string_view text = as_text(event.payload);
                    return std::string{text.substr(0, text.find(' '))};
                },
            .handle =
                [](const Event& event, KeyContext& key) {
                    const int number = std::stoi(std::string{as_text(event.payload).substr(key.name.size())});
                    return key.write(0, key.name, advance_state(key.state, key.name, number));
                }};
}

class StateWorld : public GroupWorld {
public:
    explicit StateWorld(std::uint64_t seed = 1, bool on_nodes = false, bool is_topic = false)
        : GroupWorld{seed, on_nodes, true, is_topic} {
        if (is_topic) must(client::create_topic(operator_process.core, kFirst.scope, kFirst.stream, {.partitions = 2}));
        add_stream(kFirst, {.min_segments = 2});
        must(streams.create_stream(kResults, {}));
        must(groups.create(kGroup, {.streams = {{kFirst}}}));
    }
    ~StateWorld() {
        world.heal();
        for (GroupApp& app : apps) leave(app);
    }

    GroupApp& start_worker(StateOptions options = counting_options()) {
        GroupApp& app = apps.emplace_back(world, cluster, "worker" + std::to_string(apps.size()));
        app.session = &sessions.emplace_back();
        world.spawn_on(app.node, [this, &app, options]() -> Task<void> {
            auto worker = co_await WorkerCore::join(app.core, kGroup, options);
            Result<void> done = ok();
            if (worker)
                done = co_await work(app, **worker);
            else
                done = worker.error();
            if (!done) app.error = done.error();
            if (worker && !app.killed) (void)co_await (*worker)->leave();
            if (worker) co_await (*worker)->member().stop();
            co_await app.core.close();
            app.gone = true;
        });
        return app;
    }

    Task<Result<void>> write_unusual_keys() {
        client::WriterCore& writer = *writers.at(kFirst);
        const int number = ++unusual_writes_;
        for (const std::string& key : kUnusualKeys) {
            written.emplace(key, number);
            MR_CO_TRY_VOID(writer.write(routing_position(key), key + " " + std::to_string(number), {}));
        }
        co_return co_await writer.flush(writer.staging().begin_flush());
    }

    std::string error_of(const GroupApp& app) {
        world.run_until([&] { return app.gone; }, 1min);
        return app.error ? app.error->detail() : "";
    }

    // Lets one more worker finish the input. Returns an empty string if the table and the output are exact.
    std::string finish_and_check() {
        must(streams.seal(kFirst));
        GroupApp& last = start_worker();
        if (!world.run_until([&] { return last.at_end || last.gone; }, 5min) || last.error)
            return "the last worker did not reach the end " + (last.error ? last.error->to_string() : "");
        leave(last);
        must(streams.seal(kResults));
        std::map<std::string, std::optional<std::string>> states;
        std::map<std::string, std::vector<std::string>> expected;
        for (const auto& [key, number] : written) expected[key].push_back(advance_state(states[key], key, number));
        std::map<std::string, std::vector<std::string>> found;
        for (const std::string& output : must(payloads_of(operator_process.core, kResults)))
            found[output.substr(0, output.find(' '))].push_back(output);
        for (const auto& [key, state] : states) {
            if (found[key] != expected[key]) return "the output of key " + key + " is wrong";
            if (state != row_of(key)) return "the row of key " + key + " is wrong";
        }
        return "";
    }

    // Returns an empty string if each key's row is the state after its last output.
    std::string compare_states_with_output() {
        std::map<std::string, std::optional<std::string>> states;
        std::map<std::string, int> counts;
        for (const std::string& output : must(payloads_of(operator_process.core, kResults))) {
            const std::string key = output.substr(0, output.find(' '));
            advance_state(states[key], key, ++counts[key]);
        }
        for (const auto& [key, state] : states) {
            if (state != row_of(key)) return "the row of key " + key + " is wrong";
        }
        return states.empty() ? "there is no output" : "";
    }

    // The worker completes two commits, and stops after this part of the third.
    void freeze_in_a_commit(GroupApp& worker, int percent) {
        for (int round = 0; round < 2; ++round) {
            must(write(kFirst, 10));
            world.run_for(3s);
        }
        must(write(kFirst, 10));
        world.run_until([&] { return committing_since.contains(&worker); }, 2s);
        world.run_for(commit_took * percent / 100);
        worker.node.pause();
    }

    std::optional<std::string> row_of(const std::string& key) {
        const std::string name = client::keyed::hashed_row_name(key, 64);
        const auto row = must(table().get(table().layout().batch(TableKey{name.empty() ? key : name}).value()));
        if (row && !name.empty()) return client::keyed::decode_hashed_row(key, row->value).value();
        return row ? std::optional{row->value} : std::nullopt;
    }

    client::table::TableCore& table() {
        client::ClientCore& core = operator_process.core;
        if (!table_)
            table_.emplace(core, window_, must(client::table::fetch_layout(core.controller, kStates)), TableOptions{});
        return *table_;
    }

    std::map<const GroupApp*, MonotonicTime> committing_since;
    std::chrono::nanoseconds commit_took = 1ms;  // the last one without a fault
    std::size_t most_memory = 0;

private:
    Task<Result<void>> work(GroupApp& app, WorkerCore& worker) {
        Clock& clock = app.core.runtime.clock;
        while (!app.killed) {
            const bool leaves = app.wants_to_leave;
            MR_CO_TRY(const StateWorker::Outcome outcome, worker.gather(clock.uptime()));
            app.at_end = outcome == StateWorker::Outcome::kEndOfStream;
            Result<void> done = ok();
            if (worker.lacks_rows()) done = co_await worker.load();
            // No simulated time can pass within a step, so a slow handler gets one event, and the time passes
            // afterwards.
            if (app.work > 0ms && !worker.is_commit_due()) worker.interrupt();
            if (const Result<void> handled = done ? worker.handle() : ok(); !handled)
                MR_CO_TRY_VOID(co_await worker.confirm(handled.error()));
            most_memory = std::max(most_memory, worker.memory_used());
            if (done && (worker.is_commit_due() || leaves)) {
                const MonotonicTime began = committing_since[&app] = clock.now();
                done = co_await worker.commit();
                committing_since.erase(&app);
                if (done && clock.now() > began && clock.now() - began < 200ms) commit_took = clock.now() - began;
            }
            if (leaves || (!done && !client::is_worth_retry(done.error()))) co_return done;
            co_await sleep_for(clock, outcome == StateWorker::Outcome::kWorked ? 1ms + app.work : 50ms);
        }
        co_return ok();
    }

    int unusual_writes_ = 0;
    client::table::SendWindow window_;
    std::optional<client::table::TableCore> table_;
};

class StateChaos : StateWorld {
public:
    using StateWorld::StateWorld;

    std::string find_violation() {
        using sim::Fault;
        world.enable_rare();
        auto plan = sim::FaultPlan::only({Fault::kKill, Fault::kPowerCut, Fault::kPause, Fault::kCut});
        plan.pause_max = 12s;
        sim::FaultInjector faults{world, plan, cluster.targets()};
        if (draw(0, 1) > 0) faults.start();
        if (draw(0, 1) > 0) {
            cluster.rpc_faults() = {
                .lose_reply_one_in = 30, .late_request_one_in = 40, .late_reply_one_in = 40, .run_twice_one_in = 20};
        }
        cluster.set_own_faults(draw(0, 1) > 0);
        keep_doing(700, [this] { return write(kFirst, 14); });
        keep_doing(2000, [this] { return write_unusual_keys(); });
        keep_doing(6000, [this] {
            const StreamName stream = draw(0, 3) == 0 ? kResults : kFirst;
            const int place = draw(0, 100);
            const int sealed = draw(1, 2);
            return scale(stream, place, sealed, draw(1, 3));
        });
        for (int step = 0; step < 20; ++step) {
            disturb_a_worker();
            world.run_for(draw(1, 2500) * 1ms);
        }
        is_calm_ = true;
        faults.heal();
        cluster.set_own_faults(false);
        cluster.rpc_faults().heal();
        MR_CHECK(world.run_until([this] { return doing_ == 0 && cluster.serving(); }, 10min));
        // The frozen workers wake up.
        world.run_for(15s);
        must(write(kFirst, 1));
        return finish_and_check();
    }

private:
    int draw(std::int64_t low, std::int64_t high) { return static_cast<int>(world.random().between(low, high + 1)); }

    void keep_doing(int pause_ms_max, std::function<Task<Result<void>>()> step) {
        ++doing_;
        world.spawn([this, pause_ms_max, step = std::move(step)]() -> Task<void> {
            for (; !is_calm_; co_await sleep_for(world.clock(), draw(1, pause_ms_max) * 1ms)) (void)co_await step();
            --doing_;
        });
    }

    void disturb_a_worker() {
        std::vector<GroupApp*> living;
        for (GroupApp& app : apps) {
            if (!app.killed && !app.wants_to_leave && !app.gone && !app.node.paused()) living.push_back(&app);
        }
        if (std::ssize(living) < draw(2, 3)) {
            StateOptions options = counting_options();
            if (draw(0, 2) == 0) options.memory_bytes = 64 * 1024;
            options.commit_interval = draw(100, 1500) * 1ms;
            options.takeover_timeout = draw(2, 3) * 1s;
            start_worker(options).work = draw(0, 2) == 0 ? 50ms : 0ms;
            return;
        }
        GroupApp& app = *living[draw(0, std::ssize(living) - 1)];
        // Each moment of a commit is equally likely.
        world.run_until([&] { return committing_since.contains(&app); }, 2s);
        world.run_for(commit_took * draw(0, 110) / 100);
        const int strike = draw(0, 5);
        if (strike < 2 && !app.gone) return kill(app);
        if (strike < 3) return void(app.wants_to_leave = true);
        app.node.pause();
        world.after(draw(1, 12) * 1s, [&node = app.node] { node.resume(); });
    }

    int doing_ = 0;
    bool is_calm_ = false;
};

class StateSim : public sim::SeededTest {};

TEST_P(StateSim, StateAndOutputAreExact) {
    expect_error_lines("process is dead");
    EXPECT_EQ(StateChaos(seed(), seed() % 4 == 0).find_violation(), "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, StateSim, sim::seeds(4), sim::seed_name);

bool is_caught(const char* mistake) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        if (!StateChaos{seed, false}.find_violation().empty()) return true;
    }
    return false;
}

TEST(StateSimMutants, ARecoveryThatAppliesNothing) { EXPECT_TRUE(is_caught("state.recover_nothing")); }
TEST(StateSimMutants, ARecoveryThatAppliesEverything) { EXPECT_TRUE(is_caught("state.recover_uncommitted")); }
TEST(StateSimMutants, ACacheThatOutlivesItsSegment) { EXPECT_TRUE(is_caught("state.keep_moved_states")); }
TEST(StateSimMutants, ACommitThatPassesWaitingEvents) { EXPECT_TRUE(is_caught("state.commit_waiting_events")); }

// Later events mend a stale row unless the frozen worker wakes after them, so these freezes are not left to chance.
TEST(StateSimMutants, AFrozenWorkerThatAppliesWithoutAVersion) {
    const auto violation = [](int percent) {
        StateWorld test;
        GroupApp& frozen = test.start_worker();
        test.freeze_in_a_commit(frozen, percent);
        GroupApp& other = test.start_worker();
        test.must(test.write(kFirst, 10));
        test.world.run_for(20s);
        test.leave(other);
        frozen.node.resume();
        test.world.run_for(5s);
        return test.finish_and_check();
    };
    for (int percent = 0; percent <= 100; percent += 4) EXPECT_EQ(violation(percent), "") << percent;
    const sim::ScopedMutant mutant{"state.apply_without_version"};
    int percent = 100;
    while (percent >= 0 && violation(percent).empty()) percent -= 2;
    EXPECT_GE(percent, 0);
}

TEST(KeyedState, RefusesAKeyThatIsNotTheRoutingKey) {
    StateWorld test;
    test.must(test.write(kFirst, 14));
    StateOptions options = counting_options();
    options.key = [](const Event&) { return "all"; };
    options.handle = [](const Event&, KeyContext&) { return ok(); };
    EXPECT_THAT(test.error_of(test.start_worker(options)), HasSubstr("must return the routing key"));
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(KeyedState, KeepsKeysOfAnyBytesAndLengthApart) {
    StateWorld test;
    // The second worker reads the rows of the first.
    for (int round = 0; round < 2; ++round) {
        test.must(test.write(kFirst, 2));
        test.must(test.write_unusual_keys());
        GroupApp& worker = test.start_worker();
        test.world.run_for(3s);
        test.leave(worker);
    }
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(KeyedState, ASlowHandlerCommitsAndStopsOnTime) {
    StateWorld test;
    for (int round = 0; round < 50; ++round) test.must(test.write(kFirst, 10));
    GroupApp& slow = test.start_worker();
    slow.work = 25ms;
    test.world.run_for(4s);
    EXPECT_GT(test.must(payloads_of(test.operator_process.core, kResults)).size(), 50U);
    slow.wants_to_leave = true;
    EXPECT_TRUE(test.world.run_until([&] { return slow.gone; }, 1s));
    EXPECT_LT(test.must(payloads_of(test.operator_process.core, kResults)).size(), 250U);
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(KeyedState, LargeStatesKeepToTheMemory) {
    StateWorld test;
    StateOptions options = counting_options();
    options.memory_bytes = 1'000'000;
    int handled = 0;
    options.handle = [&](const Event&, KeyContext& key) {
        EXPECT_EQ(key.state.has_value(), ++handled > 60);
        return key.set_state(std::string(50'000, 'x'));
    };
    for (int round = 1; round <= 2; ++round) {
        test.must(test.write(kFirst, 60));
        GroupApp& worker = test.start_worker(options);
        EXPECT_TRUE(test.world.run_until([&] { return handled == 60 * round; }, 1min));
        test.leave(worker);
    }
    EXPECT_LT(test.most_memory, 1'400'000U);
}

TEST(KeyedState, PausesBeforeItRepeatsAFailedCommit) {
    StateWorld test;
    const auto worker = test.must(WorkerCore::join(test.operator_process.core, kGroup, counting_options()));
    test.must(worker->leave());
    int commits = 0;
    for (const MonotonicTime end = test.world.clock().now() + 10s; test.world.clock().now() < end && commits < 100;
         ++commits)
        EXPECT_FALSE(test.run(worker->commit()).ok());
    EXPECT_LT(commits, 20);
}

// Writes the next event of 14 keys to the topic. With `stale`, it places them as a producer with that routing does.
void write_records(StateWorld& test, int number, const TopicKeys& stale = nullptr) {
    client::WriterCore& writer = *test.writers.at(kFirst);
    test.must<void>([&]() -> Task<Result<void>> {
        for (int i = 0; i < 14; ++i) {
            const std::string key = "a" + std::to_string(i);
            test.written.emplace(key, number);
            const std::string payload = key + " " + std::to_string(number);
            ByteBuffer head;
            client::put_record_head({key, payload}, {}, head);
            if (stale)
                MR_CO_TRY_VOID(writer.write_frame(stale->position_of(as_bytes(key)), head.view(), payload, {}));
            else
                MR_CO_TRY_VOID(writer.write_record({key, payload}, {}));
        }
        co_return co_await writer.flush(writer.staging().begin_flush());
    }());
    test.world.run_for(3s);
}

void grow_topic(StateWorld& test, int partitions) {
    test.must(client::set_partitions(test.operator_process.core, kFirst, partitions, false, false));
}

void write_across_growths(StateWorld& test) {
    write_records(test, 1);
    grow_topic(test, 3);
    write_records(test, 2);
    grow_topic(test, 5);
    write_records(test, 3);
}

// Two segments would have a state for one key, and overwrite each other's.
TEST(KeyedState, StopsAtARecordOfAProducerThatMissedNewPartitions) {
    for (const bool is_live : {false, true}) {
        StateWorld test{1, true, true};
        client::ControllerClient& controller = test.operator_process.core.controller;
        const TopicKeys stale = test.must(client::ask_topic_state(controller, kFirst, controller.normally())).keys;
        const GroupApp* early = is_live ? &test.start_worker() : nullptr;
        write_records(test, 1);
        grow_topic(test, 3);
        test.world.run([&] { return test.writers.at(kFirst)->stop(); });
        test.writers[kFirst] = test.must(client::WriterCore::open(test.operator_process.core, kFirst, {}));
        write_records(test, 2, stale);
        if (!is_live) grow_topic(test, 5);
        EXPECT_THAT(test.error_of(is_live ? *early : test.start_worker()), HasSubstr("the topic has 3 partitions"));
    }
}

TEST(KeyedState, FollowsTheKeysOfATopicThatGrows) {
    for (const bool is_live : {false, true}) {
        StateWorld test{1, true, true};
        if (is_live) test.start_worker();
        write_across_growths(test);
        test.start_worker();
        EXPECT_EQ(test.finish_and_check(), "") << is_live;
    }
}

TEST(KeyedState, RefusesATopicThatHasGrownWithoutABarrier) {
    const sim::ScopedMutant as_below_level_6{"topic.grows_without_barrier"};
    for (const bool is_live : {false, true}) {
        StateWorld test{1, true, true};
        const GroupApp* early = is_live ? &test.start_worker() : nullptr;
        write_across_growths(test);
        EXPECT_THAT(test.error_of(is_live ? *early : test.start_worker()), HasSubstr("below feature level 6"));
    }
}

TEST(KeyedState, AFailedHandlerOrAHugeStateCommitsNothing) {
    StateWorld test;
    test.must(test.write(kFirst, 14));
    StateOptions options = counting_options();
    options.handle = [](const Event&, KeyContext& key) -> Result<void> {
        key.state = "7";
        MR_TRY_VOID(key.write(0, key.name, "too early"));
        if (key.name == "a5") return Error{ErrorCode::kIo, "bad event"};
        return ok();
    };
    options.commit_interval = 1h;
    EXPECT_THAT(test.error_of(test.start_worker(options)), ::testing::StartsWith("bad event. The event is"));
    options.handle = [](const Event&, KeyContext& key) {
        key.state.emplace(kMaxStateBytes + 1, 'x');
        return ok();
    };
    EXPECT_THAT(test.error_of(test.start_worker(options)), HasSubstr("the most is 1,000,000"));
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(KeyedState, AnErrorNamesTheEventToSkip) {
    StateWorld test;
    test.must(test.write_unusual_keys());
    StateOptions options = counting_options();
    Event bad;
    options.handle = [&, count = options.handle](const Event& event, KeyContext& key) -> Result<void> {
        if (key.name != "\xff\xfe") return count(event, key);
        bad = event;
        return Error{ErrorCode::kIo, "bad event"};
    };
    const std::string error = test.error_of(test.start_worker(options));
    EXPECT_THAT(error, HasSubstr(R"(the key '\xff\xfe')"));
    const std::string place = spell_segment(bad.segment) + "@" + std::to_string(bad.offset);
    EXPECT_THAT(error, HasSubstr("`millrace group skip s/g " + place + "`"));
    test.must(client::group::skip_event(test.operator_process.core, kGroup, kFirst, bad));
    test.written.erase({"\xff\xfe", 1});
    EXPECT_EQ(test.finish_and_check(), "");
}

TEST(KeyedState, TheHandlerCanSetAsideWhatIsTooLarge) {
    StateWorld test{1, true, true};
    const StreamName topic{"s", "large"};
    test.must(client::create_topic(test.operator_process.core, topic.scope, topic.stream, {.partitions = 1}));
    write_records(test, 1);
    StateOptions options = counting_options();
    options.outputs.push_back(topic);
    options.handle = [count = options.handle](const Event& event, KeyContext& key) {
        EXPECT_EQ(key.write(1, key.name, std::string(8 * 1024 * 1024, 'x')).error().code(), ErrorCode::kTooLarge);
        EXPECT_EQ(key.set_state(std::string(kMaxStateBytes + 1, 'x')).error().code(), ErrorCode::kTooLarge);
        return count(event, key);
    };
    const GroupApp& worker = test.start_worker(options);
    test.world.run_for(5s);
    EXPECT_FALSE(worker.gone);
    EXPECT_EQ(test.compare_states_with_output(), "");
}

TEST(KeyedState, AResetStopsTheWorkersUntilTheUserKeepsOrDeletesTheStates) {
    StateWorld test;
    test.must(test.write(kFirst, 14));
    const GroupApp& first = test.start_worker();
    test.world.run_for(5s);
    test.must(test.groups.reset(kGroup, {.streams = {{kFirst, test.must(test.streams.tail(kFirst))}}}));
    EXPECT_THAT(test.error_of(first), HasSubstr("millrace table remove s/states '#millrace-group'"));
    EXPECT_THAT(test.error_of(test.start_worker()), HasSubstr("before its reset"));
    test.must(test.table().remove(test.table().layout().batch(TableKey{"#millrace-group"}).value()));
    test.must(test.write(kFirst, 14));
    EXPECT_EQ(test.finish_and_check(), "");
}

// Kills a worker at this moment of a commit, resets the group, and keeps the states. Returns the next worker's error.
std::string reset_in_a_commit(StateWorld& test, int percent) {
    GroupApp& first = test.start_worker();
    test.freeze_in_a_commit(first, percent);
    test.kill(first);
    test.must(test.groups.reset(kGroup, {.streams = {{kFirst, test.must(test.streams.tail(kFirst))}}}));
    test.must(test.table().remove(test.table().layout().batch(TableKey{"#millrace-group"}).value()));
    const GroupApp& next = test.start_worker();
    test.world.run_for(5s);
    return next.error ? next.error->detail() : "";
}

TEST(KeyedState, StatesAreKeptThroughAResetOnlyIfTheyAgreeWithTheOutput) {
    int refusals = 0;
    for (int percent = 0; percent <= 110; percent += 10) {
        StateWorld test;
        const std::string error = reset_in_a_commit(test, percent);
        if (error.empty()) {
            EXPECT_EQ(test.compare_states_with_output(), "") << percent;
            continue;
        }
        ++refusals;
        EXPECT_THAT(error, HasSubstr("millrace table put s/states '#millrace-group' incomplete"));
        EXPECT_EQ(test.error_of(test.start_worker()), error);
        test.must(test.table().put(test.table().layout().batch(TableKey{"#millrace-group"}, "incomplete").value()));
        const GroupApp& accepting = test.start_worker();
        test.world.run_for(5s);
        EXPECT_FALSE(accepting.gone) << percent;
    }
    EXPECT_GT(refusals, 0);
}

TEST(StateSimMutants, StatesThatAreKeptThroughAnInterruptedCommit) {
    const sim::ScopedMutant mutant{"state.keep_interrupted_commit"};
    int wrong = 0;
    for (int percent = 0; percent <= 110; percent += 10) {
        StateWorld test;
        EXPECT_EQ(reset_in_a_commit(test, percent), "");
        if (!test.compare_states_with_output().empty()) ++wrong;
    }
    EXPECT_GT(wrong, 0);
}

TEST(KeyedState, AWorkerDoesNotGoOnWithoutTheStatesOfItsPosition) {
    StateWorld test;
    test.must(test.write(kFirst, 14));
    GroupApp& first = test.start_worker();
    test.world.run_for(5s);
    test.leave(first);
    test.must(client::table::delete_table(test.operator_process.core.controller, kStates));
    EXPECT_THAT(test.error_of(test.start_worker()), HasSubstr("has lost the states"));
}

TEST(KeyedState, AGroupHasOnlyWorkersWithStateOrNone) {
    StateWorld test;
    GroupApp& plain = test.start_reader();
    test.world.run_for(1s);
    EXPECT_THAT(test.error_of(test.start_worker()), HasSubstr("has readers without state"));
    test.leave(plain);
    test.start_worker();
    test.world.run_for(1s);
    const auto other = test.run(client::group::Member::join(test.operator_process.core, kGroup, {}, true));
    ASSERT_FALSE(other.ok());
    EXPECT_THAT(other.error().detail(), HasSubstr("marked for workers with state"));
    StateOptions mistyped = counting_options();
    mistyped.table.table = "stats";
    EXPECT_THAT(test.error_of(test.start_worker(mistyped)), HasSubstr("in table s/states, and not in s/stats"));
}

TEST(KeyedState, DecodesTheExampleOfItsFormatAndRefusesEveryFlippedBit) {
    using namespace client::keyed;
    const StagedBatch batch{{SegmentId{1}, 4096}, false, {{"k", "17"}}};
    const Bytes bytes = encode_staged(batch);
    EXPECT_EQ(to_hex(bytes.view().first(bytes.size() - 4)), "01000100000000000000001000000000000001006b020000003137");
    EXPECT_EQ(decode_staged(bytes.view()).value(), batch);
    for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
        std::string flipped{as_text(bytes)};
        flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ (1 << bit % 8));
        EXPECT_FALSE(decode_staged(as_bytes(flipped)).ok());
    }
    EXPECT_EQ(to_hex(as_bytes(hashed_row_name("a\0"sv, 64))),
              to_hex(as_bytes("#millrace="sv)) + "ffe9aaeaa2a2d5048174df0b80599ef0");
    EXPECT_EQ(to_hex(as_bytes(encode_hashed_row("a\0"sv, "17"))), "010200000061003137");
    EXPECT_FALSE(decode_hashed_row("b", encode_hashed_row("a", "17")).ok());
    for (const std::string& key : {""s, "a"s, "\0a"s, std::string(64, 'k')}) EXPECT_EQ(hashed_row_name(key, 64), "");
    const SlotName name{7, 300, 2, 5};
    EXPECT_EQ(parse_slot_key(slot_key(name, 64)), name);
}

}  // namespace
}  // namespace millrace::testing
