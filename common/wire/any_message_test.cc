// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "common/wire/messages.h"

namespace millrace::wire {
namespace {

TEST(AnyMessage, AssignsAcrossTypesAndFromItself) {
    const Message seal = SealSegment{7, std::string(100, 's'), "token"};
    Message message;
    EXPECT_EQ(type_of(message), FrameType::kHello);
    EXPECT_FALSE(message == seal);
    message = seal;
    EXPECT_TRUE(message == seal);
    Message& same = message;
    message = same;
    message = std::move(same);
    message = std::get<SealSegment>(message);
    EXPECT_TRUE(message == seal);
    message = SealSegment{8, std::string(100, 's'), "token"};
    EXPECT_FALSE(message == seal);
}

TEST(AnyMessage, ShowsItsRequestIdAndToken) {
    Message message = SealSegment{7, "s", "old"};
    ++*request_id_in(message);
    *token_in(message) = "new";
    EXPECT_TRUE(message == Message(SealSegment{8, "s", "new"}));
    message = KeepAlive{};
    EXPECT_EQ(request_id_in(message), nullptr);
    EXPECT_EQ(token_in(message), nullptr);
}

}  // namespace
}  // namespace millrace::wire
