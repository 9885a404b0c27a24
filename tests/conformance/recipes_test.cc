// SPDX-License-Identifier: Apache-2.0
//
// Goal: the code of docs/use/timers.md does what the page says. Method: the in-memory server, whose time jumps.
#include "tests/conformance/client_fixture.h"
#include "timers_page.h"

namespace millrace::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAre;

class Recipes : public ClientFixture {
protected:
    Recipes() : ClientFixture{ServerKind::kInMemory} {
        client_->streams().create_scope("shop").value();
        // No minute ends by itself during a test.
        const EventTime now = in_memory_->now();
        pass(std::chrono::ceil<std::chrono::minutes>(now) - now);
    }

    void create(StateOptions options, const std::vector<std::string>& inputs) {
        GroupConfig config;
        for (const std::string& input : inputs) {
            client_->streams().create_topic("shop", input, {.partitions = 2}).value();
            config.streams.push_back({{"shop", input}});
        }
        client_->streams().create_topic("shop", options.outputs.at(0).stream, {}).value();
        client_->groups().create(recipe_, config).value();
        reader_ = client_->create_reader(options.outputs.at(0)).value();
        join(std::move(options));
    }
    void join(StateOptions options) {
        if (worker_) worker_->close().value();
        options.commit_interval = 10ms;
        table_ = options.table;
        worker_ = client_->groups().join_with_state(recipe_, std::move(options)).value();
    }
    void send(const std::string& topic, const EventRecord& record) {
        const auto writer = client_->create_writer({"shop", topic}).value();
        writer->write_record(record).value();
        writer->close().value();
    }
    void pass(std::chrono::milliseconds time) { in_memory_->advance_time(time).value(); }

    // Returns the next outputs as "KEY VALUE".
    std::vector<std::string> outputs(std::size_t count) {
        std::vector<std::string> found;
        while (found.size() < count) {
            worker_->process(1ms).value();
            const auto next = reader_->next(0ms).value();
            if (next.outcome != EventReader::Outcome::kEvent) continue;
            last_ = next.event;
            found.push_back(last_.key.value_or("") + " " + std::string{as_text(last_.payload)});
        }
        return found;
    }
    void work_until_handled() {
        while (client_->groups().describe(recipe_)->unread_bytes > 0) worker_->process(1ms).value();
    }
    void work_until_states(std::uint64_t count) {
        const auto table = client_->tables().open(table_).value();
        while (table->size().value() != count) worker_->process(1ms).value();
    }

    const GroupName recipe_{"shop", "g"};
    TableName table_;
    std::unique_ptr<EventReader> reader_;
    std::unique_ptr<StateWorker> worker_;
    Event last_;
};

TEST_F(Recipes, AJoinRemindsOfUnpaidOrdersAfterAnOutage) {
    create(remind_unpaid(), {"orders", "payments"});
    for (const char* id : {"paid", "slow", "never"}) send("orders", {id, "a book"});
    send("payments", {"paid", "9.90"});
    pass(40s);
    send("payments", {"slow", "9.90"});
    pass(24h);
    EXPECT_THAT(outputs(2), UnorderedElementsAre("slow a book", "never a book"));
    work_until_states(3);
    pass(26h);
    work_until_states(0);
    EXPECT_EQ(reader_->next(0ms)->outcome, EventReader::Outcome::kTimedOut);
}

TEST_F(Recipes, ASessionEndsAfterItsLastClick) {
    create(count_sessions(), {"clicks"});
    for (const auto pause : {20min, 20min, 31min, 31min}) {
        send("clicks", {"ann", ""});
        pass(pause);
    }
    EXPECT_THAT(outputs(2), ElementsAre("ann 3 clicks", "ann 1 clicks"));
    work_until_states(0);
}

TEST_F(Recipes, ANewVersionReadsTheOldLayout) {
    create(count_sessions(), {"clicks"});
    send("clicks", {"ann", ""});
    work_until_states(1);
    StateOptions next = count_sessions();
    next.handle = [](const Event&, KeyContext& user) {
        const auto [clicks, start] = clicks_and_start(user);
        return user.set_state("v2 " + std::to_string(clicks + 1) + " " + std::to_string(start));
    };
    join(next);
    const std::int64_t start = in_memory_->now().time_since_epoch().count();
    for (const std::int64_t time : {start, start + 1}) send("clicks", {"ann", "", {}, time});
    pass(1h);
    EXPECT_THAT(outputs(1), ElementsAre("ann v2 3 " + std::to_string(start) + " clicks"));
}

TEST_F(Recipes, EachMinuteHasACount) {
    create(count_minutes(), {"views"});
    const std::int64_t start = std::chrono::floor<std::chrono::minutes>(in_memory_->now()).time_since_epoch() / 1ms;
    pass(5min);
    for (const std::int64_t ms : {0, 59'999, 60'000}) send("views", {"home", "", {}, start + ms});
    pass(1min);
    EXPECT_THAT(outputs(2), ElementsAre("home 2", "home 1"));
    EXPECT_EQ(last_.timestamp_ms, start + 60'000);
}

TEST_F(Recipes, DuplicatesAreRemovedForAWeek) {
    create(remove_duplicates(), {"raw"});
    for (const char* value : {"first", "again"}) send("raw", {"a", value});
    EXPECT_THAT(outputs(1), ElementsAre("a first"));
    const std::vector<EventHeader> headers{{"trace", "7"}, {"empty"}};
    send("raw", {"b", std::nullopt, headers, 1234});
    EXPECT_THAT(outputs(1), ElementsAre("b "));
    EXPECT_EQ(std::tuple(last_.is_null, last_.headers, last_.timestamp_ms), std::tuple(true, headers, 1234));
    work_until_handled();
    pass(8 * 24h);
    work_until_states(0);
    send("raw", {"a", "next week"});
    EXPECT_THAT(outputs(1), ElementsAre("a next week"));
}

TEST_F(Recipes, AJobReachesItsQueueAfterThirtyDays) {
    create(deliver_later(), {"delays"});
    in_memory_->create_queue({"shop", "mail"}, "jobs").value();
    const auto queue = client_->open_queue({"shop", "mail"}).value();
    for (const char* id : {"trial", "cancelled"}) send("delays", {id, "ends", {{"delay", "2592000"}}});
    send("delays", {"cancelled"});
    work_until_handled();
    pass(29 * 24h);
    send("delays", {"other", "at once"});
    EXPECT_THAT(outputs(1), ElementsAre("other at once"));
    pass(24h);
    EXPECT_THAT(outputs(1), ElementsAre("trial ends"));
    std::vector<std::string> jobs;
    while (jobs.size() < 2) {
        for (const QueueRecord& job : queue->take(2, 1min).value()) jobs.push_back(job.event.key.value());
    }
    EXPECT_THAT(jobs, UnorderedElementsAre("other", "trial"));
    work_until_states(0);
    EXPECT_EQ(in_memory_->advance_time(-1ms).error().code(), ErrorCode::kInvalidArgument);
}

TEST_F(Recipes, AnExceptionAboutATimeNamesItsEvent) {
    StateOptions options = count_sessions();
    options.time = [](const Event&) -> EventTime { throw std::runtime_error{"no date"}; };
    create(options, {"clicks"});
    send("clicks", {"ann", ""});
    EXPECT_THROW(while (worker_->process(1min)) continue, std::runtime_error);
    EXPECT_THAT(worker_->process(0ms).error().detail(), HasSubstr("`millrace group skip shop/g"));
}

}  // namespace
}  // namespace millrace::testing
