// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/kcat_file.h"

#include <random>

#include <gtest/gtest.h>

namespace millrace::mirror {
namespace {

constexpr std::string_view kJavaFile =
    "# a comment\r\n"
    "bootstrap.servers=broker\\:9092\n"
    "group.id = billing\n"
    "schema.registry.url=https\\://registry\n"
    "ssl.endpoint.identification.algorithm=\n"
    "sasl.jaas.config=a.PlainLoginModule required debug=true password\\=\"hunter2 username='x'\\y\" username = "
    "'ann';\n";

TEST(KcatFile, TranslatesWhatJavaWrites) {
    const std::vector<std::pair<std::string, std::string>> wanted{
        {"bootstrap.servers", "broker:9092"}, {"sasl.username", "ann"}, {"sasl.password", "hunter2 username='x'\\y"}};
    EXPECT_EQ(parse_kafka_settings(kJavaFile).value(), wanted);
}

TEST(KcatFile, NamesTheLineOfAnyDamageAndNeverItsValue) {
    constexpr std::string_view kSigns = "=\"'\\:\n ";
    int refused = 0;
    for (unsigned seed = 0; seed < 2000; ++seed) {
        std::mt19937 dice{seed};
        std::string text{kJavaFile.substr(0, kJavaFile.size() - dice() % 40)};
        for (int i = 0; i < 3; ++i) text[dice() % text.size()] = kSigns[dice() % kSigns.size()];
        const auto parsed = parse_kafka_settings(text);
        if (parsed) continue;
        ++refused;
        EXPECT_TRUE(parsed.error().detail().starts_with("line ")) << seed;
        EXPECT_EQ(parsed.error().detail().find("hunter"), std::string::npos) << seed;
    }
    EXPECT_GT(refused, 0);
}

}  // namespace
}  // namespace millrace::mirror
