// SPDX-License-Identifier: Apache-2.0
#include "common/telemetry/json_line.h"

#include <random>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "common/telemetry/log_format.h"

namespace millrace::telemetry {
namespace {

TEST(JsonLine, HasTheMessageAndEachField) {
    const std::string line = log_line::format(
        log_line::Level::kWarn, "disk is slow; set log-format = json",
        {{"container", 7}, {"reason", "a \"b\" c=d\n\x01\xff é"}, {"level", 4}, {"empty", ""}, {"token", "abc"}});
    EXPECT_EQ(log_line_as_json(1'772'366'400'023, line),
              R"({"time":"2026-03-01T12:00:00.023Z","level":"warn","message":"disk is slow; set log-format = json",)"
              R"("container":"7","reason":"a \"b\" c=d\u000a\u0001\ufffd é","level_":"4","empty":"","token":"***"})");
}

TEST(JsonLine, IsJsonForAnyBytesAndAnyCut) {
    std::mt19937 random{1};
    constexpr std::string_view kBytes = "ax =\"\\\n\x01\x80\x90\xa0\xbf\xc0\xc3\xe0\xed\xf0\xf4";
    for (int round = 0; round < 2000; ++round) {
        std::string value;
        while (random() % 12 != 0) value += kBytes[random() % kBytes.size()];
        const std::string line = log_line::format(log_line::Level::kInfo, "x", {{"a", value}, {"b", value}});
        ASSERT_TRUE(nlohmann::json::accept(log_line_as_json(0, line.substr(0, random() % line.size())))) << line;
        std::string whole;
        append_json_string(whole, value);
        ASSERT_EQ(nlohmann::json::parse(log_line_as_json(0, line)).at("b"), nlohmann::json::parse(whole)) << line;
        std::string cut;
        append_json_string(cut, value, 10);
        ASSERT_TRUE(nlohmann::json::accept(cut) && cut.size() <= 12) << cut;
    }
}

}  // namespace
}  // namespace millrace::telemetry
