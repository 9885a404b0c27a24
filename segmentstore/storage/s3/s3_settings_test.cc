// SPDX-License-Identifier: Apache-2.0
//
// The parts of the S3 storage that need no server: signatures, places, AWS's settings, and the record SERVER.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "segmentstore/storage/s3/server_claim.h"

namespace millrace::storage::s3 {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using ::testing::Not;

// The key, the time and the results are those of the examples in Amazon's S3 API reference.
std::string example(std::string_view method, std::string_view key, const Fields& query, Fields headers,
                    std::string_view body = "") {
    headers["host"] = "examplebucket.s3.amazonaws.com";
    sign({method, uri_encode(key, "/"), encode_query(query), sha256_hex(as_bytes(body)), "us-east-1",
          std::chrono::sys_days{2013y / 5 / 24}},
         {"AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "", ""}, headers);
    return headers["authorization"];
}

TEST(S3Signature, MatchesThePublishedExamples) {
    EXPECT_EQ(example("GET", "/test.txt", {}, {{"range", "bytes=0-9"}}),
              "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
              "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date, "
              "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
    EXPECT_THAT(example("PUT", "/test$file.text", {},
                        {{"date", "Fri, 24 May 2013 00:00:00 GMT"}, {"x-amz-storage-class", "REDUCED_REDUNDANCY"}},
                        "Welcome to Amazon S3."),
                HasSubstr("=98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"));
    EXPECT_THAT(example("GET", "/", {{"lifecycle", ""}}, {}),
                HasSubstr("=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"));
    EXPECT_THAT(example("GET", "/", {{"prefix", "J"}, {"max-keys", "2"}}, {}),
                HasSubstr("=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"));
}

TEST(S3Place, HasOneSpelling) {
    EXPECT_EQ(Place::parse("s3://logs/a/b/")->to_string(), "s3://logs/a/b");
    EXPECT_EQ(Place::parse("s3://logs/a/b")->prefix, "a/b/");
    EXPECT_EQ(Place::parse("s3://logs/")->to_string(), "s3://logs");
    EXPECT_EQ(Place::parse("s3://logs")->prefix, "");
    for (const char* wrong : {"s3://", "s3:///a", "s3://host:9000/logs", "s3://logs//", "s3://logs/a//b",
                              "s3://logs/..", "s3://logs/a\n"}) {
        EXPECT_FALSE(Place::parse(wrong).ok()) << wrong;
    }
}

class AwsFiles : public ::testing::Test {
protected:
    AwsFiles() { std::filesystem::create_directories(home_ + "/.aws"); }
    ~AwsFiles() override { std::filesystem::remove_all(home_); }

    void write(const std::string& name, std::string_view text) { std::ofstream{home_ + "/.aws/" + name} << text; }
    Result<AwsSettings> read(Fields variables) {
        variables["HOME"] = home_;
        return AwsSettings::read([variables](const std::string& name) mutable { return variables[name]; });
    }
    // Only computes the address.
    std::string url(Fields variables, const std::string& bucket = "logs") {
        const Result<AwsSettings> settings = read(std::move(variables));
        const Result<web::Url> found = settings ? settings->bucket_url(bucket) : settings.error();
        return found ? found->to_string() : found.error().detail();
    }

    const std::string home_ = ::testing::TempDir() + "millrace-aws-" + std::to_string(::getpid());
};

TEST_F(AwsFiles, VariablesChooseTheAddress) {
    EXPECT_EQ(url({}), "https://logs.s3.us-east-1.amazonaws.com");
    EXPECT_EQ(url({{"AWS_DEFAULT_REGION", "cn-north-1"}}), "https://logs.s3.cn-north-1.amazonaws.com.cn");
    EXPECT_EQ(url({{"AWS_REGION", "eu-west-1"}, {"AWS_DEFAULT_REGION", "x"}}, "a.b"),
              "https://s3.eu-west-1.amazonaws.com/a.b");
    EXPECT_EQ(url({{"AWS_ENDPOINT_URL", "http://[::1]:9000/s3/"}}), "http://[::1]:9000/s3/logs");
    EXPECT_EQ(url({{"AWS_ENDPOINT_URL", "http://a"}, {"AWS_ENDPOINT_URL_S3", "https://b:443"}}), "https://b/logs");
    EXPECT_THAT(url({{"AWS_ENDPOINT_URL", "store:9000"}}), HasSubstr("it should be http://"));
    EXPECT_THAT(url({{"AWS_ENDPOINT_URL", "http://me:hidden@a"}}),
                AllOf(HasSubstr("without a user"), Not(HasSubstr("hidden"))));
    EXPECT_THAT(url({{"AWS_REGION", "a/b"}}), HasSubstr("not the name of a region"));
}

TEST_F(AwsFiles, ProfilesAreReadAsPeopleSaveThem) {
    write("config",
          "\xEF\xBB\xBF# settings\r\n[default]\r\nregion=eu-north-1\r\n\r\n[profile  near ] ; at home\r\n  Services = "
          "own\r\n"
          "  s3 =\r\n    addressing_style = virtual\r\n  aws_access_key_id = loses\r\n[services own]\r\ns3 "
          "=\r\n\tendpoint_url = http://h:1");
    write("credentials", "[near]\naws_access_key_id = wins\naws_secret_access_key: a=b#c\n");
    EXPECT_EQ(url({}), "https://logs.s3.eu-north-1.amazonaws.com");
    EXPECT_EQ(url({{"AWS_PROFILE", "near"}}), "http://logs.h:1");
    EXPECT_EQ(read({{"AWS_PROFILE", "near"}})->in_profile("aws_access_key_id"), "wins");
    EXPECT_EQ(read({{"AWS_PROFILE", "near"}})->in_profile("aws_secret_access_key"), "a=b#c");
    EXPECT_THAT(url({{"AWS_PROFILE", "far"}}), HasSubstr("the profile 'far'"));
    write("credentials", "\n[near]\nhidden\n");
    EXPECT_THAT(url({}), AllOf(HasSubstr("credentials: line 3"), Not(HasSubstr("hidden"))));
    EXPECT_THAT(url({{"AWS_CONFIG_FILE", home_}}), HasSubstr("is a directory"));
}

TEST(S3ServerRecord, HasTheDocumentedText) {
    const ServerRecord record{false, "boot 1 2", "'/data' on one"};
    EXPECT_THAT(record.encode(),
                ::testing::MatchesRegex("millrace storage server 1 [0-9a-f]{8}\nserves\nboot 1 2\n'/data' on one\n"));
    EXPECT_EQ(*ServerRecord::decode(record.encode()), record);
    EXPECT_TRUE(ServerRecord::decode("millrace storage server 2 0\n").error().is(ErrorCode::kUnsupported));
}

TEST(S3Fuzz, ParsersSurviveMutations) {
    const std::string record = ServerRecord{true, "boot 1 2", "'/data' on one"}.encode();
    SeededRandom random{1};
    for (int round = 0; round < 5'000; ++round) {
        for (std::string text :
             {record, std::string{"[profile a]\ns3 =\n  b = c\n; d\n[e]\nf:g"}, std::string{"s3://logs/a/b"}}) {
            for (auto changes = random.between(1, 4); changes > 0 && !text.empty(); --changes) {
                const std::size_t at = random.between(0, text.size());
                const char other =
                    random.one_in(2) ? text[random.between(0, text.size())] : static_cast<char>(random.next());
                text.replace(at, random.between(0, random.one_in(8) ? text.size() : 2), random.between(0, 2), other);
            }
            EXPECT_EQ(ServerRecord::decode(text).ok(), text == record);
            if (const auto file = parse_aws_file(text); !file) EXPECT_THAT(file.error().detail(), HasSubstr("line "));
            if (const auto place = Place::parse(text))
                EXPECT_EQ(Place::parse(place->to_string())->prefix, place->prefix);
        }
    }
}

}  // namespace
}  // namespace millrace::storage::s3
