// SPDX-License-Identifier: Apache-2.0
//
// Goal: Client::abandon() ends every wait. Method: each call gets a thread and a limit of an hour, and waits for a
// server that does not answer.
#include <future>

#include "tests/conformance/client_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class Waits {
public:
    template <class Call>
    void add(const std::string& name, Call call) {
        calls_[name] = std::async(std::launch::async, [call]() -> Result<void> {
            MR_TRY_VOID(call());
            return ok();
        });
    }
    // Returns the errors.
    std::map<std::string, Error> end_by_abandoning(Client& client) {
        const auto settled = std::chrono::steady_clock::now() + 200ms;
        for (auto& [name, call] : calls_) EXPECT_EQ(call.wait_until(settled), std::future_status::timeout) << name;
        client.abandon();
        std::map<std::string, Error> errors;
        for (auto& [name, call] : calls_) {
            EXPECT_EQ(call.wait_for(20s), std::future_status::ready) << name;
            const Error& error = errors.emplace(name, call.get().error()).first->second;
            EXPECT_EQ(error.code(), ErrorCode::kClosed) << name << ": " << error.to_string();
        }
        return errors;
    }

private:
    std::map<std::string, std::future<Result<void>>> calls_;
};

void add_controller_calls(Waits& waits, Client& client) {
    waits.add("create_scope", [&] { return client.streams().create_scope("t"); });
    waits.add("describe", [&] { return client.streams().describe({"s", "a"}); });
    waits.add("create_writer", [&] { return client.create_writer({"s", "a"}); });
    waits.add("create_reader", [&] { return client.create_reader({"s", "a"}); });
    waits.add("join", [&] { return client.groups().join({"s", "g"}); });
    waits.add("open a table", [&] { return client.tables().open({"s", "t"}); });
    waits.add("open a bookmark", [&] { return client.open_bookmark({"s", "b"}); });
    waits.add("find a schema", [&] { return client.schemas().find("s", 1); });
    waits.add("open a queue", [&] { return client.open_queue({"s", "q"}); });
}

TEST(Abandon, EndsCallsToAControllerThatNeverAnswers) {
    const SilentServer silent;
    const auto client = Client::create({.controller = silent.address(), .connect_timeout = 1h}).value();
    Waits waits;
    add_controller_calls(waits, *client);
    waits.end_by_abandoning(*client);
    const Error later = client->streams().create_scope("s").error();
    EXPECT_EQ(later.code(), ErrorCode::kClosed);
    EXPECT_EQ(later.fate(), Fate::kNotApplied);
}

// The real server refuses connections. The other stays silent, and so leaves the fate of each request open.
TEST_P(ClientConformance, AbandonEndsEveryWait) {
    const auto client = connect({.connect_timeout = 1h, .log = [](LogLevel, std::string_view) {}}).value();
    const StreamName bytes{"s", "bytes"};
    client->streams().create_stream(bytes, {}).value();
    client->tables().create({"s", "t"}).value();
    client->groups().create({"s", "h"}, {.streams = {{stream_}}}).value();
    const auto writer = client->create_writer(stream_).value();
    const auto reader = client->create_reader(stream_).value();
    const auto member = client->groups().join(group_, {.takeover_timeout = 1h}).value();
    const auto committer = client->groups().join(group_, {.takeover_timeout = 1h}).value();
    const StateOptions state{.table = {"s", "state"},
                             .key = [](const Event&) { return "key"; },
                             .handle = [](const Event&, KeyContext&) { return ok(); },
                             .takeover_timeout = 1h};
    const auto worker = client->groups().join_with_state({"s", "h"}, state).value();
    const auto table = client->tables().open({"s", "t"}, {.timeout = 1h}).value();
    const auto transactions = client->create_transactional_writer(stream_).value();
    const auto transaction = transactions->begin().value();
    const auto byte_writer = client->create_byte_writer(bytes).value();
    const auto byte_reader = client->create_byte_reader(bytes).value();
    table->put({"key"}, "before").value();
    if (real_)
        stop_server();
    else
        in_memory_->isolate(*client).value();

    Waits waits;
    add_controller_calls(waits, *client);
    waits.add("write", [&] { return writer->write_and_wait("key", "event"); });
    waits.add("read", [&] { return reader->next(1h); });
    waits.add("read in a group", [&] { return member->next(1h); });
    waits.add("commit a position", [&] { return committer->commit(); });
    waits.add("checkpoint", [&] { return client->groups().checkpoint(group_, "", 1h); });
    waits.add("process", [&] { return worker->process(1h); });
    waits.add("put", [&] { return table->put({"key"}, "value"); });
    waits.add("begin", [&] { return transactions->begin(); });
    waits.add("commit", [&] { return transaction->commit(); });
    waits.add("write bytes", [&] { return byte_writer->write("bytes") ? byte_writer->flush() : ok(); });
    waits.add("read bytes", [&] { return byte_reader->read(1, 1h); });
    const auto errors = waits.end_by_abandoning(*client);
    if (real_) return;
    for (const char* change : {"put", "commit", "commit a position"})
        EXPECT_EQ(errors.at(change).fate(), Fate::kUnknown) << change;
}

}  // namespace
}  // namespace millrace::testing
