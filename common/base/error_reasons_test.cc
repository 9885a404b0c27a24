// SPDX-License-Identifier: Apache-2.0
#include "common/base/error_reasons.h"

#include <gtest/gtest.h>

namespace millrace {
namespace {

TEST(ErrorReason, SurvivesCopiesAndContext) {
    const Error plain{ErrorCode::kNoSpace, "full"};
    EXPECT_TRUE(plain.is(ErrorReason::kNone));
    const Error marked = Error{plain}.because(ErrorReason::kScopeLimit);
    const Error passed_on = Error{marked}.while_doing("append").with_unknown_fate().not_applied();
    EXPECT_TRUE(passed_on.is(ErrorReason::kScopeLimit));
    EXPECT_EQ(passed_on.fate(), Fate::kNotApplied);
    EXPECT_EQ(passed_on.to_string(), "no space: append: full");
}

TEST(Missing, IsFoundAgainInItsError) {
    using enum Missing::Kind;
    for (const Missing::Kind kind : {kScope, kStream, kTable, kGroup}) {
        const std::optional<Missing> missing = missing_in(does_not_exist(kind, "'s/t'"));
        ASSERT_TRUE(missing);
        EXPECT_EQ(missing->kind, kind);
        EXPECT_EQ(missing->name, "s/t");
    }
    EXPECT_EQ(does_not_exist(kGroup, "s/g").to_string(), "not found: reader group s/g does not exist");
}

TEST(Missing, IsNotFoundInOtherErrors) {
    for (const char* detail : {"segment s/t/0 does not exist", "table s/t: the key does not exist", " does not exist",
                               "scope  does not exist", "stream s/t is sealed"})
        EXPECT_FALSE(missing_in({ErrorCode::kNotFound, detail})) << detail;
    EXPECT_FALSE(missing_in({ErrorCode::kCorrupt, "stream s/t does not exist"}));
}

}  // namespace
}  // namespace millrace
