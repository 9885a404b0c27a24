// SPDX-License-Identifier: Apache-2.0
#include "common/telemetry/stray_clients.h"

#include <gtest/gtest.h>

#include <string_view>

namespace millrace::telemetry {
namespace {

TEST(StrayClients, OnlyKafkasFirstRequestsCount) {
    using namespace std::string_view_literals;
    constexpr std::string_view kApiVersions = "\0\0\0\x0a\0\x12\0\x03\0\0\0\x01\xff\xff"sv;
    EXPECT_TRUE(is_kafka_greeting(as_bytes(kApiVersions)));
    EXPECT_TRUE(is_kafka_greeting(as_bytes("\0\0\0\x14\0\x03\0\x05\0\0\0\0\0\x06sarama"sv)));
    for (std::size_t size = 0; size < kApiVersions.size(); ++size)
        EXPECT_FALSE(is_kafka_greeting(as_bytes(kApiVersions.substr(0, size))));
    for (const std::string_view other : {
             "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"sv,
             "\0\0\x12\x04\0\0\0\0\0\0\x03\0\0\x03\xe8"sv,            // the settings of an HTTP/2 server
             "\xff\xff\xff\x81\0\0\0\x08\0\0\0\x0f\0\0\0\x05"sv,      // Hello
             "\0\0\0\x12\x0a\x06\x08\x03\x10\x01\x18\x01\xa2\x06"sv,  // a request to a bookie
         })
        EXPECT_FALSE(is_kafka_greeting(as_bytes(other)));
}

}  // namespace
}  // namespace millrace::telemetry
