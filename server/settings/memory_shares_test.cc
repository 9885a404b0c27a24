// SPDX-License-Identifier: Apache-2.0
#include "server/settings/memory_shares.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/telemetry/log.h"
#include "server/settings/server_settings.h"

namespace millrace::server {
namespace {

using ::testing::HasSubstr;

class MemorySharesTest : public ::testing::Test {
protected:
    static constexpr std::uint64_t kMiB = 1 << 20;

    Result<void> load(std::vector<std::pair<std::string, std::string>> flags) {
        return settings_.emplace().load({.flags = std::move(flags), .allow_missing = true});
    }
    static MemoryLimit group_of(std::uint64_t mib) { return {mib * kMiB, "/the/limit"}; }
    MemoryShares under(const std::optional<MemoryLimit>& limit) { return divide_memory(*settings_, limit); }
    std::string logged_under(const std::optional<MemoryLimit>& limit) {
        std::string logged;
        log_line::set_log_observer([&logged](log_line::Level, std::string_view line) { logged += line; });
        report_memory(*settings_, limit);
        log_line::set_log_observer({});
        return logged;
    }

    std::optional<ServerSettings> settings_{std::in_place};
};

TEST_F(MemorySharesTest, AreTheDefaultsUnlessAControlGroupIsTooSmall) {
    const MemoryLimit small_machine{1024 * kMiB, std::string{kMachineMemory}};
    for (const auto& limit : std::vector<std::optional<MemoryLimit>>{std::nullopt, group_of(4096), small_machine}) {
        const MemoryShares shares = under(limit);
        EXPECT_EQ(shares.cache, 256 * kMiB);
        EXPECT_EQ(shares.received, 512 * kMiB);
        EXPECT_EQ(shares.http, 512 * kMiB);
        EXPECT_EQ(shares.followers / MemoryShares::kFollowerBytes, 10'000u);
        EXPECT_EQ(shares.kafka, 128 * kMiB);
        EXPECT_EQ(shares.bookie + shares.uploads, 0u);
    }
    EXPECT_EQ(logged_under(group_of(4096)), "");
    EXPECT_THAT(logged_under(small_machine), HasSubstr("the settings allow more memory"));
    EXPECT_THAT(logged_under(group_of(1024)), HasSubstr("the pools follow a memory budget"));
    EXPECT_THAT(logged_under(group_of(1024)), HasSubstr("/the/limit"));
}

TEST_F(MemorySharesTest, FillEveryLimitWithoutExceedingItOrTheirDefaults) {
    ASSERT_TRUE(load({{"storage", "s3://bucket/prefix"}}).ok());
    const MemoryShares usual = under(std::nullopt);
    MemoryShares before;
    for (std::uint64_t mib = least_memory(*settings_) / kMiB; mib * kMiB < usual.total; mib += 7) {
        const MemoryShares shares = under(group_of(mib));
        EXPECT_LE(shares.total, mib * kMiB);
        EXPECT_GT(shares.total, (mib - 1) * kMiB);
        for (const auto share : {&MemoryShares::cache, &MemoryShares::http, &MemoryShares::uploads}) {
            EXPECT_GE(shares.*share, before.*share);
            EXPECT_LE(shares.*share, usual.*share);
        }
        before = shares;
    }
    EXPECT_EQ(before.cache, usual.cache);
}

TEST_F(MemorySharesTest, FollowTheSmallerOfTheSettingAndTheLimit) {
    ASSERT_TRUE(load({{"memory-bytes", "16GiB"}}).ok());
    EXPECT_GT(under(std::nullopt).cache, 12'000 * kMiB);
    EXPECT_EQ(under(std::nullopt).received, 512 * kMiB);
    EXPECT_LE(under(group_of(600)).total, 600 * kMiB);
}

TEST_F(MemorySharesTest, YieldToTheSettingsOfSinglePools) {
    ASSERT_TRUE(load({{"memory-bytes", "1GiB"}, {"cache-bytes", "9MiB"}, {"http-followers-max", "2000"}}).ok());
    const MemoryShares shares = under(std::nullopt);
    EXPECT_EQ(shares.cache, 9 * kMiB);
    EXPECT_EQ(shares.followers, 2000 * MemoryShares::kFollowerBytes);
    EXPECT_LE(shares.total, 1024 * kMiB);

    ASSERT_TRUE(load({{"memory-bytes", "1GiB"}, {"cache-bytes", "1GiB"}}).ok());
    EXPECT_EQ(under(std::nullopt).cache, 1024 * kMiB);
    EXPECT_THAT(logged_under(std::nullopt), HasSubstr("the settings allow more memory"));
    EXPECT_THAT(logged_under(std::nullopt), HasSubstr("cache 1024 (set)"));
}

TEST_F(MemorySharesTest, NeedABudgetThatFitsTheSmallestPools) {
    const Result<void> refused = load({{"memory-bytes", "300MiB"}});
    ASSERT_FALSE(refused.ok());
    EXPECT_THAT(refused.error().detail(), HasSubstr("needs at least"));
    EXPECT_TRUE(load({{"memory-bytes", "300MiB"}, {"http-api", "off"}}).ok());
}

}  // namespace
}  // namespace millrace::server
