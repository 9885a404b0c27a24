// SPDX-License-Identifier: Apache-2.0
//
// Tests millrace/table.h against a real server.
#include <gtest/gtest.h>

#include <future>
#include <map>
#include <random>

#include "millrace/client.h"
#include "tests/endtoend/local_cluster.h"

namespace millrace {
namespace {

using Versions = std::vector<TableVersion>;

class TableClient : public ::testing::Test {
protected:
    TableClient() {
        cluster_.start();
        client_ = Client::create({.controller = cluster_.controller()}).value();
        client_->streams().create_scope("s").value();
        table_ = make("t");
    }

    std::unique_ptr<Table> make(const std::string& name) {
        EXPECT_TRUE(client_->tables().create({"s", name}, {3, 4, 2}).value());
        return client_->tables().open({"s", name}, {.timeout = std::chrono::minutes{2}}).value();
    }
    std::string value_of(const TableKey& key) {
        const auto entry = table_->get(key).value();
        return entry ? entry->value : "missing";
    }
    std::vector<std::pair<TableKey, std::string>> scanned(const TableScan& scan) {
        std::vector<std::pair<TableKey, std::string>> found;
        const auto entries = table_->scan(scan).value();
        while (const auto entry = entries->next().value()) found.emplace_back(entry->key, entry->value);
        return found;
    }
    static void expect_stored(const Result<Versions>& result) { EXPECT_TRUE(result) << result.error().to_string(); }

    testing::LocalCluster cluster_;
    std::unique_ptr<Client> client_;
    std::unique_ptr<Table> table_;
};

TEST_F(TableClient, ConditionsDecideAndBatchesAreAtomic) {
    const Versions first = table_->put_all({{{"k", "a"}, "1", TableVersion::absent()}, {{"k", "b"}, ""}}).value();
    EXPECT_EQ(table_->get({"k", "b"}).value()->version, first[1]);
    const TableVersion second = table_->put({"k", "a"}, "2", first[0]).value();
    const TableVersion foreign = make("other")->put({"k", "a"}, "x").value();
    for (const TableVersion wrong :
         {first[0], TableVersion::absent(), TableVersion{foreign.partition, second.number}}) {
        EXPECT_EQ(table_->put_all({{{"k", "c"}, "3"}, {{"k", "a"}, "3", wrong}}).error().code(),
                  ErrorCode::kVersionMismatch);
        EXPECT_EQ(table_->remove_all({{{"k", "b"}}, {{"k", "a"}, wrong}}).error().code(), ErrorCode::kVersionMismatch);
    }
    EXPECT_EQ(value_of({"k", "a"}) + "," + value_of({"k", "b"}) + "," + value_of({"k", "c"}), "2,,missing");
    EXPECT_TRUE(table_->remove_all({{{"k", "a"}, second}, {{"k", "b"}}, {{"k", "c"}}}));
    EXPECT_EQ(table_->put({"k", "a"}, "4", second).error().code(), ErrorCode::kVersionMismatch);
    EXPECT_EQ(table_->size().value(), 0u);
}

TEST_F(TableClient, RefusesBadBatchesAndCarriesTheLargestOnes) {
    const std::vector<std::vector<TablePut>> invalid{
        {}, {{{"12345"}, ""}}, {{{"k", "123"}, ""}}, {{{"a"}, ""}, {{"b"}, ""}}, {{{"a"}, ""}, {{"a"}, ""}}};
    for (const auto& batch : invalid) EXPECT_EQ(table_->put_all(batch).error().code(), ErrorCode::kInvalidArgument);
    const std::string largest(kMaxTableValueBytes, 'v');
    EXPECT_EQ(table_->put({"k"}, largest + "v").error().code(), ErrorCode::kTooLarge);
    std::vector<TablePut> batch;
    for (int i = 0; i < 9; ++i) batch.push_back({{"k", std::to_string(i)}, largest});
    EXPECT_EQ(table_->put_all(batch).error().code(), ErrorCode::kTooLarge);
    batch.pop_back();
    // Calls from a callback never block, so together these puts exceed a connection's send queue.
    table_->get_async({"k"}, [&](const auto&) {
        EXPECT_FALSE(table_->wait());
        for (int i = 0; i < 5; ++i) table_->put_async(batch, expect_stored);
    });
    table_->wait().value();
    const auto found = scanned({});
    ASSERT_EQ(found.size(), 8u);
    EXPECT_TRUE(found.back().second == largest);
    // These gets wait together, and their values exceed one reply.
    int whole = 0;
    table_->get_async({"k"}, [&](const auto&) {
        for (int i = 0; i < 20; ++i)
            table_->get_async({"k", "0"}, [&](const auto& entry) { whole += entry && (*entry)->value == largest; });
    });
    table_->wait().value();
    EXPECT_EQ(whole, 20);
}

TEST_F(TableClient, ScansAgreeWithASortedMap) {
    std::mt19937 random{1};  // NOLINT(cert-msc32-c,cert-msc51-cpp)
    const auto bytes = [&](std::size_t length) {
        std::string text;
        while (text.size() < length) text += "\x00\x01\x7f\x80\xff"[random() % 5];
        return text;
    };
    std::map<TableKey, std::string> model{{{"\xff\xff\xff\xff", "\xff\xff"}, "last"}};
    while (model.size() < 3500) model.insert({{bytes(4), bytes(2)}, bytes(3)});
    for (const auto& [key, value] : model) table_->put_async({{key, value}}, expect_stored);
    table_->wait().value();
    EXPECT_EQ(table_->size().value(), model.size());

    for (unsigned shape = 0; shape < 32; ++shape) {
        TableScan scan{.prefix = bytes(shape & 1), .keys_only = (shape & 2) != 0};
        if ((shape & 4) != 0) scan.primary = bytes(4);
        if ((shape & 8) != 0) scan.from = bytes(scan.primary ? 2 : 4);
        if ((shape & 16) != 0) scan.to = bytes(scan.primary ? 2 : 4);
        std::vector<std::pair<TableKey, std::string>> expected;
        for (const auto& [key, value] : model) {
            const std::string& part = scan.primary ? key.secondary : key.primary;
            if (key.primary != scan.primary.value_or(key.primary) || !part.starts_with(scan.prefix)) continue;
            if (part < scan.from.value_or(part) || part > scan.to.value_or(part)) continue;
            expected.emplace_back(key, scan.keys_only ? "" : value);
        }
        EXPECT_TRUE(scanned(scan) == expected) << "shape " << shape;
    }
}

TEST_F(TableClient, ConcurrentIncrementsSurviveARestart) {
    constexpr int kRounds = 40;
    table_->put({"n"}, "0").value();
    const auto increment = [this](bool restarts) {
        for (int done = 0; done < kRounds;) {
            const TableEntry entry = *table_->get({"n"}).value();
            const auto put = table_->put({"n"}, std::to_string(std::stoi(entry.value) + 1), entry.version);
            if (put && ++done == 3 && restarts) {
                cluster_.stop();
                cluster_.start();
            }
        }
    };
    auto other = std::async(std::launch::async, increment, false);
    increment(true);
    other.get();
    EXPECT_EQ(std::stoi(value_of({"n"})), 2 * kRounds);
}

TEST_F(TableClient, AnUpdateThatWasNeverSentIsKnownToHaveFailed) {
    const auto impatient = client_->tables().open({"s", "t"}, {.timeout = std::chrono::milliseconds{50}}).value();
    cluster_.stop();
    const Error error = impatient->put({"k"}, "v").error();
    EXPECT_EQ(error.code(), ErrorCode::kUnavailable);
    EXPECT_EQ(error.fate(), Fate::kNotApplied);
    cluster_.start();
}

TEST_F(TableClient, NeverReachesANewTableOfTheSameName) {
    const TableVersion old = table_->put({"k"}, "old").value();
    client_->tables().remove({"s", "t"}).value();
    const auto fresh = make("t");
    fresh->put({"k"}, "new", TableVersion::absent()).value();
    EXPECT_EQ(table_->put({"k"}, "late").error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(table_->scan().value()->next().error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(fresh->remove({"k"}, old).error().code(), ErrorCode::kVersionMismatch);
}

TEST_F(TableClient, TheDestructorEndsAChainOfCallbacks) {
    std::optional<ErrorCode> end;
    Table::Done<Versions> again = [&, table = table_.get()](const Result<Versions>& result) {
        if (result) return table->put_async({{{"k"}, "v"}}, again);
        end = result.error().code();
    };
    again(Versions{});
    table_.reset();
    EXPECT_EQ(end, ErrorCode::kClosed);
}

}  // namespace
}  // namespace millrace
