// SPDX-License-Identifier: Apache-2.0
//
// The audit log on a simulated disk that crashes, fails and fills up.
#include "common/telemetry/audit_log.h"

#include <set>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/sim/world.h"

namespace millrace::audit {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

struct AuditedMachine {
    explicit AuditedMachine(std::uint64_t seed = 1) : world{seed} {}

    void open() {
        log = world.run([this] { return AuditLog::open(node.runtime(), options); }).value();
    }
    void close() {
        world.run([this] { return log->close(); });
        log.reset();
    }
    Task<Result<void>> change(std::string object) {
        MR_CO_TRY(const std::size_t slot, co_await log->begin({.user = "ann", .action = "seal", .object = object}));
        began.insert(object);
        if (co_await log->end(slot, {})) ended.insert(object);
        co_return ok();
    }
    Result<void> run_change(const std::string& object) {
        return world.run([&] { return change(object); });
    }
    std::vector<nlohmann::json> lines(const std::string& file) {
        const ByteBuffer bytes = node.disk().contents("/audit/" + file);
        std::vector<nlohmann::json> all;
        for (const std::string_view line : split(as_text(bytes.view()), "\n"))
            if (!trimmed(line).empty()) all.push_back(nlohmann::json::parse(line));
        return all;
    }

    sim::World world;
    sim::Node& node = world.add_node("server");
    AuditOptions options{.directory = "/audit"};
    std::unique_ptr<AuditLog> log;
    std::set<std::string> began;
    std::set<std::string> ended;
};

TEST(AuditLog, EachChangeThatRanHasOneLineAfterAnyCrash) {
    std::size_t unknown = 0;
    for (std::uint64_t seed = 1; seed <= 12; ++seed) {
        AuditedMachine machine{seed};
        Random& random = machine.world.random();
        int number = 0;
        for (int life = 0; life < 5; ++life) {
            machine.open();
            machine.node.disk().faults().fail_sync_one_in = seed % 3 == 0 ? 10 : 0;
            int running = 4;
            bool is_dead = false;
            for (int i = 0; i < 4; ++i) {
                machine.world.spawn([&]() -> Task<void> {
                    while (!is_dead) (void)co_await machine.change(std::to_string(++number) + std::string(500, '.'));
                    --running;
                });
            }
            machine.world.run_for(std::chrono::microseconds{random.between(1, 20'000)});
            machine.node.disk().faults().fail_sync_one_in = 0;
            random.one_in(2) ? machine.node.crash() : machine.node.kill();
            is_dead = true;
            ASSERT_TRUE(machine.world.run_until([&] { return running == 0; }, 1min));
            machine.close();
        }
        machine.open();
        machine.close();
        std::map<std::string, std::string> results;
        for (const nlohmann::json& line : machine.lines("changes.jsonl")) {
            ASSERT_TRUE(results.emplace(line.at("object"), line.at("result")).second) << seed << ": twice: " << line;
            if (line.at("result") == "unknown") ++unknown;
        }
        for (const std::string& object : machine.began) ASSERT_TRUE(results.contains(object)) << seed;
        for (const std::string& object : machine.ended) ASSERT_EQ(results.at(object), "done") << seed;
    }
    EXPECT_GT(unknown, 10u);
}

TEST(AuditLog, AFullDiskTakesAChangeForEachSlotAndThenRefuses) {
    AuditedMachine machine;
    machine.open();
    machine.node.disk().fill_up();
    for (std::size_t i = 0; i < AuditLog::kSlots; ++i) ASSERT_TRUE(machine.run_change(std::to_string(i)));
    EXPECT_THAT(machine.run_change("more").error().detail(), HasSubstr("Free some space"));
    EXPECT_THAT(machine.log->trouble(), HasSubstr("cannot be written"));
    machine.node.disk().make_room();
    machine.world.run_for(3s);
    EXPECT_EQ(machine.log->trouble(), "");
    ASSERT_TRUE(machine.run_change("last"));
    machine.close();
    const auto lines = machine.lines("changes.jsonl");
    ASSERT_EQ(lines.size(), AuditLog::kSlots + 1);
    for (const nlohmann::json& line : lines) EXPECT_EQ(line.at("result"), "done");
}

TEST(AuditLog, AFileAtItsLimitLosesNothingThroughARestart) {
    AuditedMachine machine;
    machine.options.changes_bytes_max = 1000;
    machine.open();
    for (int i = 0; i < 8; ++i) ASSERT_TRUE(machine.run_change(std::to_string(i)));
    machine.close();
    machine.open();
    EXPECT_THAT(machine.log->trouble(), HasSubstr("audit-bytes-max"));
    machine.world.run([&] { return machine.node.runtime().disk.rename("/audit/changes.jsonl", "/audit/old"); }).value();
    machine.close();
    EXPECT_EQ(machine.lines("old").size() + machine.lines("changes.jsonl").size(), 8u);
}

TEST(AuditLog, ARotatingLogStaysBoundedAndStopsNoChange) {
    AuditedMachine machine;
    machine.options = {.directory = "/audit", .changes_bytes_max = 200'000, .drops_oldest = true};
    machine.open();
    machine.node.disk().fill_up();
    for (int i = 0; i < 2000; ++i) {
        if (i == 600) machine.node.disk().make_room();
        ASSERT_TRUE(machine.run_change(std::to_string(i)));
    }
    machine.close();
    for (const std::string name : {"changes.jsonl", "changes.1.jsonl"})
        EXPECT_LE(machine.node.disk().contents("/audit/" + name).size(), 100'000u);
    EXPECT_EQ(machine.lines("changes.jsonl").back().at("object"), "1999");
}

TEST(AuditLog, AnOpenedStreamHasOneLineInAnHour) {
    AuditedMachine machine;
    machine.open();
    for (int minute = 0; minute < 90; ++minute) {
        for (const char* permission : {"READ", "APPEND"})
            machine.log->note(Trail::kStreams, {"ann", "10.0.0.1:" + std::to_string(minute), "open", "s/t", permission},
                              {});
        machine.world.run_for(1min);
    }
    machine.close();
    EXPECT_EQ(machine.lines("streams.jsonl").size(), 4u);
}

TEST(AuditLog, AHoleCostsOnlyItsOwnLines) {
    AuditedMachine machine;
    machine.open();
    for (const char* object : {"a", "b", "c"}) ASSERT_TRUE(machine.run_change(object));
    machine.close();
    const std::size_t size = machine.node.disk().contents("/audit/changes.jsonl").size();
    machine.node.disk().overwrite("/audit/changes.jsonl", size / 2, as_bytes(std::string(10, '\0')));
    machine.open();
    machine.close();
    const auto lines = machine.lines("changes.jsonl");
    ASSERT_EQ(lines.size(), 2u);
    EXPECT_EQ(lines[1].at("object"), "c");
}

TEST(AuditLog, AFloodOfRefusalsIsCountedAndBounded) {
    AuditedMachine machine;
    machine.options.refusals_bytes_max = 200'000;
    machine.open();
    for (int i = 0; i < 5000; ++i) machine.log->refused({.peer = "ipv4:10.0.0.1:" + std::to_string(i)}, "wrong");
    machine.log->refused({.user = "bob", .peer = "ipv6:%5B::1%5D:7", .action = "login"}, "wrong");
    machine.world.run_for(62s);
    const auto lines = machine.lines("refusals.jsonl");
    ASSERT_EQ(lines.size(), 102u);
    EXPECT_EQ(lines[100].at("peer"), "[::1]:7");
    EXPECT_EQ(lines[101].at("peer"), "10.0.0.1");
    EXPECT_EQ(lines[101].at("count"), 4900);
    for (int minute = 0; minute < 6; ++minute) {
        for (int i = 0; i < 3000; ++i) machine.log->refused({.peer = "host" + std::to_string(i) + ":1"}, "wrong");
        machine.world.run_for(1min);
    }
    machine.close();
    EXPECT_EQ(machine.lines("refusals.jsonl").back().at("count"), 2000);
    EXPECT_LT(machine.node.disk().used_bytes(), AuditLog::kSlots * AuditLog::kSlotBytes + 400'000);
}

TEST(AuditLog, TheLongestEntryFitsItsSlot) {
    AuditedMachine machine;
    machine.open();
    const std::string text(5000, 'x');
    const std::size_t slot =
        machine.world.run([&] { return machine.log->begin({text, text, text, text, text}); }).value();
    machine.world.run([&] { return machine.log->end(slot, {Outcome::Kind::kFailed, text}); }).value();
    machine.close();
    EXPECT_LT(machine.lines("changes.jsonl").at(0).dump().size(), AuditLog::kSlotBytes);
}

TEST(AuditLog, ASlotShowsDamageAndANewerVersion) {
    const std::string line = "{\"time\":\"t\",\"result\":\"unknown\"}\n";
    std::string slot = encode_slot(line);
    EXPECT_EQ(decode_slot(slot).value(), line);
    for (std::size_t at = 0; at < 11 + line.size(); ++at) {
        slot[at] ^= 4;
        EXPECT_EQ(decode_slot(slot).value(), std::nullopt) << at;
        slot[at] ^= 4;
    }
    const std::string newer = hex_digits(crc32c(as_bytes("2 " + line)), 8) + " 2 " + line;
    EXPECT_TRUE(decode_slot(newer).error().is(ErrorCode::kUnsupported));
}

}  // namespace
}  // namespace millrace::audit
