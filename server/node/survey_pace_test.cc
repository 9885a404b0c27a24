// SPDX-License-Identifier: Apache-2.0
#include "server/node/survey_pace.h"

#include <initializer_list>
#include <string>

#include <gtest/gtest.h>

namespace millrace::server {
namespace {

// One character for each round: 'x' if it surveys.
std::string surveys_of(std::uint32_t every, std::initializer_list<std::uint64_t> wakes_by_round) {
    SurveyPace pace{every};
    std::string rounds;
    for (const std::uint64_t wakes : wakes_by_round) rounds += pace.is_due(wakes) ? 'x' : '.';
    return rounds;
}

TEST(SurveyPace, ASmallNodeSurveysInEveryRound) {
    EXPECT_EQ(surveys_of(0, {0, 0, 0}), "xxx");
    EXPECT_EQ(surveys_of(1, {0, 0, 0}), "xxx");
}

TEST(SurveyPace, AnIdleNodeSkipsSurveysButNeverStops) {
    EXPECT_EQ(surveys_of(4, {0, 0, 0, 0, 0, 0, 0, 0, 0}), "x...x...x");
}

TEST(SurveyPace, EveryChangeGetsASurveyAtOnce) { EXPECT_EQ(surveys_of(4, {0, 0, 1, 3, 3, 3, 3, 3}), "x.xx...x"); }

}  // namespace
}  // namespace millrace::server
