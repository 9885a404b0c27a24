// SPDX-License-Identifier: Apache-2.0
#include "server/os/wall_time.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <random>

namespace millrace::cli {
namespace {

class TimeText : public ::testing::Test {
protected:
    static constexpr Instant kNow =
        std::chrono::sys_days{std::chrono::year{2026} / 12 / 18} + std::chrono::minutes{23 * 60 + 30};

    // Use TZ rules instead of zone names, so that the tests need no zone files.
    TimeText() { use_zone("CET-1CEST,M3.5.0,M10.5.0/3"); }
    ~TimeText() override { ::unsetenv("TZ"); }
    static void use_zone(const char* rule) { ::setenv("TZ", rule, 1); }

    static std::string utc(std::string_view text) {
        const auto parsed = parse_time(text, kNow);
        return parsed ? format_utc(parsed->time) : parsed.error().detail();
    }
};

TEST_F(TimeText, AcceptsCommonSpellings) {
    for (const char* text :
         {"2026-12-18T10:00Z", "2026-12-18t10:00z", "2026-12-18 10:00:00 UTC", "2026-12-18T11:00:00+01:00",
          "2026-12-18 11:00:00.000000000+01:00", "2026-12-18T11:00:00,000000000+01:00", "2026-12-18T11+01:00",
          "2026-12-18 06:30:00 -0330", "2026-12-18 12:00+02", "2026-12-18 11:00", " 2026-12-18 11:00\r\n", "10:00Z",
          "13h30m", "13.5 hours ago", "810min"}) {
        EXPECT_EQ(utc(text), "2026-12-18T10:00:00Z") << text;
    }
    EXPECT_EQ(utc("2026-12-18T10:00:01.05Z"), "2026-12-18T10:00:01.050Z");
    EXPECT_EQ(utc("2028-02-29T24:00Z"), "2028-03-01T00:00:00Z");
    EXPECT_EQ(utc("1969-12-31T23:59:59.5Z"), "1969-12-31T23:59:59.500Z");
    EXPECT_EQ(utc("9999-12-31Z"), "9999-12-31T00:00:00Z");
}

TEST_F(TimeText, LocalTimesUseTheOffsetOfTheirOwnDay) {
    EXPECT_EQ(parse_time("2026-07-01", kNow)->remark,
              "2026-07-01 in this machine's time zone (CEST, UTC+02:00) is 2026-06-30T22:00:00Z");
    EXPECT_EQ(parse_time("2026-07-01T10:00Z", kNow)->remark, "");
    // The local date is already the 19th.
    EXPECT_EQ(utc("today"), "2026-12-18T23:00:00Z");
    EXPECT_EQ(utc("yesterday"), "2026-12-17T23:00:00Z");
    EXPECT_EQ(utc("0:15"), "2026-12-18T23:15:00Z");
}

TEST_F(TimeText, DaylightSavingGapsAndOverlaps) {
    EXPECT_EQ(utc("2026-03-29 01:59"), "2026-03-29T00:59:00Z");
    EXPECT_THAT(utc("2026-03-29 02:00"), ::testing::HasSubstr("skip it when they change to CEST"));
    EXPECT_EQ(utc("2026-03-29 03:00"), "2026-03-29T01:00:00Z");
    EXPECT_EQ(utc("2026-10-25 02:30"), "2026-10-25T00:30:00Z");
    EXPECT_THAT(parse_time("2026-10-25 02:30", kNow)->remark, ::testing::HasSubstr("occurs twice; add +01:00"));
    EXPECT_EQ(utc("2026-10-25 03:00"), "2026-10-25T02:00:00Z");
    use_zone("CST5CDT,M3.2.0/0,M11.1.0/1");  // Havana skips midnight
    EXPECT_EQ(utc("2026-03-08"), "2026-03-08T05:00:00Z");
}

TEST_F(TimeText, ErrorsNameTheCause) {
    EXPECT_THAT(utc("2026-02-29"), ::testing::HasSubstr("has no day 29"));
    EXPECT_THAT(utc("2026-18-12"), ::testing::HasSubstr("no month 18"));
    EXPECT_THAT(utc("2026-12-18 24:01"), ::testing::HasSubstr("time of day"));
    EXPECT_THAT(utc("2026-12-18 10:60"), ::testing::HasSubstr("time of day"));
    EXPECT_THAT(utc("2026-12-18 10:00+25:00"), ::testing::HasSubstr("offset"));
    for (const char* text : {"", "Z", "10", "1766000000", "-2h", "2 months", "2M", "12/18/2026", "2026-12-18-10:00",
                             "2026-12-18 10:00 PST", "2026-12-18 10:00 pm"}) {
        EXPECT_THAT(utc(text), ::testing::HasSubstr("is not a time: write")) << text;
    }
}

TEST_F(TimeText, FuzzedTextIsRejectedOrSurvivesARoundTrip) {
    const std::vector<std::string> seeds{"2026-10-25 02:30:15.123", "2026-12-18T10:00-03:30", "999999999999w1.5h ago"};
    constexpr std::string_view kAlphabet = "0123456789-+:., TZhms\xff";
    std::mt19937 random{17};
    int accepted = 0;
    for (int i = 0; i < 5000; ++i) {
        std::string text = seeds[random() % seeds.size()];
        for (auto edits = random() % 4; edits > 0; --edits) {
            text.replace(random() % text.size(), random() % 3, random() % 3, kAlphabet[random() % kAlphabet.size()]);
        }
        const auto parsed = parse_time(text, kNow);
        if (!parsed) {
            ASSERT_TRUE(parsed.error().is(ErrorCode::kInvalidArgument)) << text;
        } else if (const std::string printed = format_utc(parsed->time); printed.find('-') == 4) {
            ASSERT_EQ(parse_time(printed, kNow).value().time, parsed->time) << text;
            ++accepted;
        }
    }
    EXPECT_GT(accepted, 1000);
}

}  // namespace
}  // namespace millrace::cli
