// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_policy.h"
#include "server/frontend/stream_json.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

namespace millrace::cli {
namespace {

const StreamConfig kPlain{.min_segments = 3, .scaling = {}, .retention = {}};

TEST(StreamPolicy, LeavesWhatWasNotSaid) {
    EXPECT_TRUE(PolicyWords{}.empty());
    EXPECT_EQ(*apply({}, kPlain), kPlain);
    PolicyWords words;
    words.min_segments = 5;
    EXPECT_FALSE(words.empty());
    EXPECT_EQ(apply(words, kPlain)->min_segments, 5);
}

TEST(StreamPolicy, ChangesOnlyTheNamedLimitsOfATopic) {
    using Text = std::optional<std::string>;
    const auto changes = [](RetentionPolicy shown, Text retention, Text least, Text most) {
        PolicyWords words;
        words.retention = std::move(retention);
        words.keep_at_least = std::move(least);
        words.keep_at_most = std::move(most);
        StreamConfig config = kPlain;
        config.retention = policy_to_change(words, shown);
        std::string text;
        for (const auto& [name, value] : limit_changes(words, apply(words, config).value().retention))
            text += name.substr(name.find("retention.") + 10) + "=" + value.value_or("") + " ";
        return text;
    };
    const RetentionPolicy aged{RetentionPolicy::By::kMilliseconds, 1000, 9000};
    const RetentionPolicy sized{RetentionPolicy::By::kBytes, 1000, 0};
    EXPECT_EQ(changes(sized, {}, {}, "30s"), "max.ms=30000 ");
    EXPECT_EQ(changes(aged, {}, {}, "5KB"), "max.bytes=5000 ");
    EXPECT_EQ(changes(aged, {}, {}, "0"), "max.bytes= max.ms= ");
    EXPECT_EQ(changes(aged, {}, "2s", {}), "ms=2000 ");
    EXPECT_EQ(changes(sized, {}, "2KB", {}), "topic.bytes=2000 bytes= ");
    EXPECT_EQ(changes(aged, "2s", {}, {}), "max.bytes= topic.bytes= bytes= ms=2000 ");
    EXPECT_EQ(changes(aged, "2KB", {}, {}), "max.bytes= max.ms= topic.bytes=2000 bytes= ms= ");
    EXPECT_EQ(changes(sized, "size", {}, "5KB"), "max.bytes=5000 max.ms= ms= ");
    EXPECT_EQ(changes(aged, "none", {}, {}), "max.bytes= max.ms= topic.bytes= bytes= ms= ");
}

TEST(StreamPolicy, ReadsRatesAndAmounts) {
    PolicyWords words;
    words.scaling = "events";
    words.target_rate = "100";
    words.retention = "time";
    words.keep_at_least = "7d";
    words.keep_at_most = "3600";
    EXPECT_NE(apply(words, kPlain).error().detail().find("less than --keep-at-least"), std::string::npos);
    words.keep_at_most = "30d";
    const auto config = apply(words, kPlain);
    ASSERT_TRUE(config.ok());
    EXPECT_EQ(config->scaling, (ScalingPolicy{ScalingPolicy::By::kEvents, 100, 2}));
    EXPECT_EQ(config->retention, (RetentionPolicy{RetentionPolicy::By::kMilliseconds, 604'800'000, 2'592'000'000}));
    EXPECT_EQ(server::to_json(config->scaling).dump(), R"({"type":"events","target_rate":100,"scale_factor":2})");
    EXPECT_EQ(server::to_json(config->retention).dump(),
              R"({"type":"time","keep_at_least_ms":604800000,"keep_at_most_ms":2592000000})");
    EXPECT_EQ(spelled(config->scaling), "to be split at 100 events/s (scale factor 2)");
    EXPECT_EQ(spelled(config->retention), "to keep at least 168h and at most 720h");

    // Changing the policy's type discards the old amounts.
    PolicyWords size;
    size.retention = "size";
    size.keep_at_least = "10GiB";
    size.scaling = "fixed";
    const auto changed = apply(size, *config);
    ASSERT_TRUE(changed.ok());
    EXPECT_EQ(changed->retention, (RetentionPolicy{RetentionPolicy::By::kBytes, std::int64_t{10} << 30, 0}));
    EXPECT_EQ(server::to_json(changed->retention).dump(),
              R"({"type":"size","keep_at_least_bytes":10737418240,"keep_at_most_bytes":null})");
    EXPECT_EQ(changed->scaling, ScalingPolicy{});
}

TEST(StreamPolicy, SpellsAndReadsEveryAgeThatTheServerTakes) {
    for (const auto& [ms, text] : {std::pair<std::int64_t, std::string>{17'280'000'000'000, "200000d"},
                                   {INT64_MAX, "9223372036854775807ms"},
                                   {90'000, "90s"}}) {
        EXPECT_EQ(spell_kept(ms, RetentionPolicy::By::kMilliseconds), text);
        PolicyWords words;
        words.retention = text;
        EXPECT_EQ(apply(words, kPlain).value().retention.least, ms);
    }
    EXPECT_EQ(spell_kept(17'280'000'000'000, RetentionPolicy::By::kMilliseconds, false), "4800000h");
}

TEST(StreamPolicy, SaysHowItReadADoubtfulAmount) {
    const auto doubts = [](const char* type, const char* least, const char* most) {
        PolicyWords words;
        words.retention = type;
        words.keep_at_least = least;
        words.keep_at_most = most;
        return doubtful_amounts(words, apply(words, kPlain)->retention);
    };
    using Doubts = std::vector<std::string>;
    EXPECT_EQ(doubts("time", "7", "6m"), (Doubts{"warning: --keep-at-least 7 means 7 seconds; add a unit, as in 7d",
                                                 "warning: --keep-at-most 6m means minutes, not months or megabytes"}));
    EXPECT_EQ(doubts("size", "0", "100"),
              Doubts{"warning: --keep-at-most 100 means 100 bytes; add a unit, as in 10GiB"});
    EXPECT_EQ(doubts("time", "500ms", "7d"), Doubts{});
}

using PolicyWord = std::pair<std::optional<std::string> PolicyWords::*, std::string>;
constexpr auto kRateWord = &PolicyWords::target_rate;
constexpr auto kRetentionWord = &PolicyWords::retention;
constexpr auto kLeastWord = &PolicyWords::keep_at_least;
constexpr auto kMostWord = &PolicyWords::keep_at_most;

// Returns both policies, or the error.
std::string policies_after(const std::vector<PolicyWord>& given, const StreamConfig& before = kPlain) {
    PolicyWords words;
    for (const auto& [option, text] : given) words.*option = text;
    const auto config = apply(words, before);
    return config ? spelled(config->scaling) + ", " + spelled(config->retention) : config.error().detail();
}

TEST(StreamPolicy, AUnitChoosesThePolicy) {
    const std::vector<std::pair<std::vector<PolicyWord>, std::string>> cases{
        {{{kRateWord, "100events/s"}}, "split at 100 events/s (scale factor 2)"},
        {{{kRateWord, "100 events"}}, "split at 100 events/s"},
        {{{kRateWord, "5MiB/s"}}, "split at 5120 KiB/s"},
        {{{kRateWord, "100B/s"}}, "whole number from 1"},
        {{{kRateWord, "5MiBevents"}}, "whole number from 1"},
        {{{kRateWord, "5MiB/s"}, {&PolicyWords::scaling, "events"}}, "does not go with --scaling events"},
        {{{kRetentionWord, "7d"}}, "to keep at least 168h"},
        {{{kRetentionWord, "1GiB"}, {kMostWord, "2GiB"}}, "at least 1GiB and at most 2GiB"},
        {{{kMostWord, "7d"}}, "at least 0s and at most 168h"},
        {{{kLeastWord, "1024"}, {kMostWord, "1MiB"}}, "at least 1KiB and at most 1MiB"},
        {{{kRetentionWord, "7"}}, "an age such as 7d, a size such as 10GiB"},
        {{{kRetentionWord, "10M"}}, "an age such as 7d, a size such as 10GiB"},
        {{{kRetentionWord, "0s"}}, "an amount above 0"},
        {{{kRetentionWord, "7d"}, {kLeastWord, "1d"}}, "leave out --keep-at-least"},
        {{{kRetentionWord, "none"}, {kLeastWord, "1d"}}, "does not go with --retention none"},
        {{{kLeastWord, "1d"}, {kMostWord, "1GiB"}}, "--keep-at-most 1GiB: it should be a number of seconds"},
    };
    for (const auto& [given, expected] : cases) {
        EXPECT_NE(policies_after(given).find(expected), std::string::npos) << policies_after(given);
    }
}

TEST(StreamPolicy, OnlyTheOptionRetentionReplacesARetention) {
    const StreamConfig before{.scaling = {ScalingPolicy::By::kKibibytes, 9, 3},
                              .retention = {RetentionPolicy::By::kBytes, 1024, 2048}};
    EXPECT_EQ(policies_after({{kMostWord, "7d"}}, before),
              "--keep-at-most 7d: the stream's retention is by size; add --retention time to replace it");
    EXPECT_EQ(policies_after({{kRetentionWord, "7d"}, {kRateWord, "5"}}, before),
              "to be split at 5 KiB/s (scale factor 3), to keep at least 168h");
}

TEST(StreamPolicy, RefusesWhatDoesNotGoTogether) {
    const auto detail = [](auto fill) {
        PolicyWords words;
        fill(words);
        const auto config = apply(words, kPlain);
        return config.ok() ? std::string{} : config.error().detail();
    };
    EXPECT_NE(detail([](PolicyWords& w) { w.target_rate = "5"; }).find("5events/s or 5KiB/s, or add --scaling"),
              std::string::npos);
    EXPECT_NE(detail([](PolicyWords& w) { w.scaling = "kib"; }).find("--target-rate"), std::string::npos);
    EXPECT_NE(detail([](PolicyWords& w) { w.keep_at_least = "1"; }).find("--retention"), std::string::npos);
    EXPECT_NE(detail([](PolicyWords& w) { w.retention = "time"; }).find("--retention time needs"), std::string::npos);
    EXPECT_EQ(detail([](PolicyWords& w) { w.retention = "none"; }), "");
    EXPECT_NE(detail([](PolicyWords& w) {
                  w.retention = "size";
                  w.keep_at_least = "1d";
              }).find("--keep-at-least 1d: "),
              std::string::npos);
}

}  // namespace
}  // namespace millrace::cli
