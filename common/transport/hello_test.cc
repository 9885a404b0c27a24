// SPDX-License-Identifier: Apache-2.0
#include "common/transport/hello.h"

#include <gtest/gtest.h>

#include <string_view>

#include "common/transport/testing/fake_stream.h"
#include "common/transport/testing/run.h"

namespace millrace::transport {
namespace {

struct Greeting {
    std::shared_ptr<testing::FakePeer> peer = std::make_shared<testing::FakePeer>();
    Connection connection;

    explicit Greeting(Runtime runtime) : connection{runtime, std::make_unique<testing::FakeStream>(peer)} {}
};

constexpr std::string_view kOurs = "ffffff81000000080000001000000005";

TEST(Hello, AcceptsVersionsThatMeetOurs) {
    for (const auto& [high, low] : {std::pair{16, 5}, {15, 15}, {15, 5}, {17, 5}, {17, 16}, {5, 1}}) {
        EXPECT_TRUE(check_compatible({high, low})) << high << ' ' << low;
    }
    for (const auto& [high, low] : {std::pair{17, 17}, {4, 1}, {99, 50}, {0, 0}}) {
        const auto checked = check_compatible({high, low});
        ASSERT_FALSE(checked) << high << ' ' << low;
        EXPECT_TRUE(checked.error().is(ErrorCode::kUnsupported));
    }
}

TEST(AnswerHello, AnswersAlsoWhomItCannotServe) {
    testing::run([](Runtime runtime) -> Task<void> {
        Greeting greeting{runtime};
        EXPECT_TRUE(answer_hello(greeting.connection, wire::Hello{15, 15}));
        const auto refused = answer_hello(greeting.connection, wire::Hello{99, 50});
        EXPECT_TRUE(!refused && refused.error().is(ErrorCode::kUnsupported));
        co_await greeting.connection.close_after_drain(Deadline::never());
        EXPECT_EQ(to_hex(greeting.peer->taken), std::string{kOurs} + std::string{kOurs});
    });
}

TEST(NamedHello, IsRefusedByEveryOtherNode) {
    testing::run([](Runtime runtime) -> Task<void> {
        Greeting greeting{runtime};
        const ByteBuffer frame = encode_named_hello("n1");
        EXPECT_EQ(to_hex(frame.view()), "ffffff810000000e00000010000000054d524e316e31");
        const ByteView payload = frame.view().subspan(wire::kFrameHeaderBytes);
        EXPECT_TRUE(answer_named_hello(greeting.connection, payload, "n1"));
        const auto refused = answer_named_hello(greeting.connection, payload, "n2");
        EXPECT_TRUE(!refused && refused.error().detail() == "it wants n1, but this is n2");
        co_await greeting.connection.close_after_drain(Deadline::never());
        EXPECT_EQ(to_hex(greeting.peer->taken), to_hex(frame.view()) + to_hex(encode_named_hello("n2").view()));
        for (std::size_t bytes = 0; bytes <= 12; ++bytes) EXPECT_EQ(name_in_hello(payload.first(bytes)), "");
        const ByteBuffer odd = encode_named_hello("\n\xff" + std::string(500, 'a'));
        EXPECT_EQ(name_in_hello(odd.view().subspan(wire::kFrameHeaderBytes)), "??" + std::string(126, 'a'));
    });
}

}  // namespace
}  // namespace millrace::transport
