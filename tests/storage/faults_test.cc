// SPDX-License-Identifier: Apache-2.0
//
// Tests the S3 storage with failing servers, wrong settings, every source of credentials, and rival servers. The proxy
// stands in for the services that hand out credentials.
#include <filesystem>
#include <fstream>
#include <future>

#include "segmentstore/storage/s3/xml.h"
#include "tests/storage/servers_fixture.h"

namespace millrace::storage::s3 {
namespace {

using namespace std::chrono_literals;

const Fields kOnce{{"times", "1"}};

std::string error_body(const std::string& code, const std::string& more = "") {
    return "<Error><Code>" + code + "</Code><Message>Sorry.</Message>" + more + "</Error>";
}

class S3Faults : public ServersFixture {
protected:
    void SetUp() override {
        use("MOTO");
        ASSERT_OK(reopen());
        clear_faults();
    }
    std::size_t open_uploads() {
        const web::HttpReply listed =
            other_client()
                ->client()
                .send({.method = "GET", .name = std::nullopt, .query = {{"uploads", ""}, {"prefix", prefix_}}})
                .value();
        return Xml{listed.body.view()}.each("Upload", "Key").size();
    }

    const Bytes small_ = random_bytes(1000);
    const Bytes large_ = random_bytes(kTestPartBytes + 1);
};

TEST_F(S3Faults, PassingFailuresAreRetried) {
    reply("PUT partNumber=1", 503, error_body("SlowDown"), {{"times", "2"}});
    fault("lose-request", "PUT partNumber=2", {{"times", "2"}});
    reply("POST uploadId", 200, error_body("InternalError"), kOnce);
    reply("POST uploadId", 200, " \n", kOnce);
    reply("POST uploadId", 409, error_body("ConditionalRequestConflict"), kOnce);
    fault("cut-reply", "GET range=", kOnce);
    ASSERT_OK(run(store(name_of(1), large_)));
    EXPECT_TRUE(holds(name_of(1), large_));
    EXPECT_EQ(seen("POST", "uploadId"), 4);
    reply("GET list-type", 200, "<ListBucketResult><IsTruncated>false</IsTruncated>", kOnce);
    EXPECT_EQ(run(storage_->list(ContainerId{3})).value().size(), 1u);
}

TEST_F(S3Faults, EachNewObjectNamesTheKmsKey) {
    variables_["MILLRACE_S3_KMS_KEY"] = "alias/events";
    ASSERT_OK(reopen());
    clear_faults();
    ASSERT_OK(run(store(name_of(1), small_)));
    ASSERT_OK(run(store(name_of(2), large_)));
    EXPECT_TRUE(holds(name_of(2), large_));
    EXPECT_EQ(seen("kms-key-id"), 2);
    for (const auto& name : {name_of(1), name_of(2)}) {
        const auto head = other_client()->client().send({.method = "HEAD", .name = name.to_string()});
        EXPECT_EQ(head.value().header("x-amz-server-side-encryption-aws-kms-key-id"), "alias/events");
    }
    variables_["MILLRACE_S3_KMS_KEY"] = "a\r\nb";
    EXPECT_THAT(outcome(open()), HasSubstr("KMS key"));
}

TEST_F(S3Faults, RetriesEnd) {
    reply("PUT", 500, error_body("InternalError"));
    const Result<void> stored = run(store(name_of(1), small_));
    EXPECT_CODE(kUnavailable, stored);
    EXPECT_THAT(outcome(stored), HasSubstr("InternalError"));
    EXPECT_EQ(stored.error().fate(), Fate::kUnknown);
    EXPECT_EQ(seen("PUT"), options_.attempts);
}

TEST_F(S3Faults, ALostReplyIsNotMistakenForARival) {
    fault("lose-reply", "if-none-match", kOnce);
    EXPECT_OK(run(store(name_of(1), small_)));
    EXPECT_EQ(seen("if-none-match=*"), 2);
    fault("lose-reply", "if-none-match", kOnce);
    EXPECT_OK(run(store(name_of(2), large_)));
    EXPECT_TRUE(holds(name_of(2), large_));
}

TEST_F(S3Faults, TheConditionStopsASimultaneousWriter) {
    ASSERT_OK(run(store(name_of(1), small_)));
    for (const Bytes& contents : {random_bytes(7), large_}) {
        // Both checks before the write miss the object.
        reply("HEAD", 404, "", {{"times", "2"}});
        EXPECT_CODE(kAlreadyExists, run(store(name_of(1), contents)));
        EXPECT_TRUE(holds(name_of(1), small_));
    }
}

TEST_F(S3Faults, AServerMayIgnoreConditionsAndRanges) {
    fault("drop-header", "if-none-match", {{"header", "if-none-match"}});
    fault("drop-header", "range=", {{"header", "range"}});
    auto slower = run(storage_->create(name_of(1))).value();
    ASSERT_OK(run(store(name_of(1), small_)));
    EXPECT_CODE(kAlreadyExists, run(slower->finish()));
    EXPECT_TRUE(run(storage_->read(name_of(1), 10, 20)).value() == small_.slice(10, 20));
}

TEST_F(S3Faults, NoRefusalLooksLikeDamage) {
    ASSERT_OK(run(store(name_of(1), small_)));
    for (const auto& [status, code] : {std::pair{403, "InvalidObjectState"}, std::pair{400, "KMS.DisabledException"},
                                       std::pair{400, "KMS.NotFoundException"}, std::pair{400, "InvalidRequest"}}) {
        reply("GET range=", status, error_body(code), kOnce);
        const Result<Bytes> refused = run(storage_->read(name_of(1), 0, 4));
        EXPECT_CODE(kPermissionDenied, refused);
        EXPECT_THAT(outcome(refused), HasSubstr(code));
    }
    reply("GET range=", 400, error_body("KMS.ThrottlingException"), kOnce);
    EXPECT_TRUE(holds(name_of(1), small_));
}

TEST_F(S3Faults, AnotherRangeIsRefused) {
    reply("range=", 206, "abc", {{"header", "content-range: bytes 0-2/1000"}});
    EXPECT_THAT(outcome(run(storage_->read(name_of(1), 10, 3))), HasSubstr("the requested range"));
    EXPECT_THAT(outcome(run(storage_->read(name_of(1), 0, 4))), HasSubstr("the requested range"));
}

TEST_F(S3Faults, AbandonedUploadsAreAborted) {
    reply("PUT partNumber=2", 403, error_body("AccessDenied"));
    EXPECT_CODE(kPermissionDenied, run(store(name_of(1), large_)));
    EXPECT_TRUE(eventually([&] { return seen("DELETE", "uploadId") == 1 && open_uploads() == 0; }));
    // After a crash, removing the planned object also aborts its open upload.
    ASSERT_OK(other_client()->begin_upload(name_of(2).to_string()));
    ASSERT_EQ(open_uploads(), 1u);
    EXPECT_OK(run(storage_->remove(name_of(2))));
    EXPECT_EQ(open_uploads(), 0u);
    reply("GET uploads", 403, error_body("AccessDenied"));
    EXPECT_OK(run(storage_->remove(name_of(2))));
}

TEST_F(S3Faults, OnlyEightWritersHoldAPart) {
    const Bytes piece = random_bytes(300'000);
    std::vector<std::unique_ptr<ObjectWriter>> writers;
    for (std::uint64_t number = 0; number < 9; ++number)
        writers.push_back(run(storage_->create(name_of(number))).value());
    for (std::size_t number = 0; number < 8; ++number) ASSERT_OK(run(writers[number]->append({piece})));
    auto ninth = std::async(std::launch::async, [&] { return run(writers[8]->append({piece})); });
    EXPECT_OK(run(store(name_of(9), small_)));
    EXPECT_EQ(ninth.wait_for(0s), std::future_status::timeout);
    EXPECT_OK(run(writers[0]->finish()));
    EXPECT_OK(ninth.get());
}

TEST_F(S3Faults, LaterPartsAndTheChecksDoNotWaitForTheFirstPart) {
    fault("hang", "partNumber=1");
    const Bytes contents = random_bytes(5 * kTestPartBytes + 1);
    auto storing = std::async(std::launch::async, [&] { return run(store(name_of(1), contents)); });
    EXPECT_TRUE(eventually([&] { return seen("PUT", "partNumber") == 6 && seen("HEAD") == 2; }));
    post(asio_.executor(), [&] { storage_->give_up_after(0s); });
    EXPECT_CODE(kClosed, storing.get());
    EXPECT_EQ(seen("POST", "uploadId"), 0);
}

TEST_F(S3Faults, ASlowPartMakesTheChecksRunAgain) {
    options_.first_pause = 2s;
    options_.attempts = 20;
    ASSERT_OK(reopen());
    const auto successor = open().value();
    clear_faults();
    reply("PUT partNumber=2", 503, error_body("SlowDown"));
    auto storing = std::async(std::launch::async, [&] { return run(store(name_of(1), large_)); });
    EXPECT_TRUE(eventually([&] { return seen("GET", "STORAGE") == 2 && seen("partNumber=2") >= 2; }));
    EXPECT_OK(run(successor->change_id(StorageId{std::byte{7}})));
    clear_faults();
    EXPECT_THAT(outcome(storing.get()), HasSubstr("another one is there"));
    EXPECT_CODE(kNotFound, run(successor->size(name_of(1))));
}

TEST_F(S3Faults, ARemovalListsUploadsOnlyIfOneMayBeOpen) {
    ASSERT_OK(run(store(name_of(1), small_)));
    ASSERT_OK(run(storage_->remove(name_of(1))));
    EXPECT_EQ(seen("GET", "uploads"), 0);
    reply("PUT partNumber=2", 403, error_body("AccessDenied"));
    reply("DELETE uploadId", 403, error_body("AccessDenied"), kOnce);
    EXPECT_CODE(kPermissionDenied, run(store(name_of(2), large_)));
    EXPECT_TRUE(eventually([&] { return seen("DELETE", "uploadId") == 1; }));
    ASSERT_OK(run(store(name_of(2), small_)));
    ASSERT_OK(run(storage_->remove(name_of(2))));
    EXPECT_EQ(open_uploads(), 0u);
}

TEST_F(S3Faults, SilenceEndsAnAttempt) {
    options_.silence_max = 500ms;
    options_.attempts = 1;
    fault("hang", "");
    EXPECT_CODE(kUnavailable, open());
}

// The limit on silence is two minutes here, so only that of reads can end the stalled attempts.
TEST_F(S3Faults, AStalledReadIsRepeatedEarly) {
    ASSERT_OK(run(store(name_of(1), small_)));
    options_.read_silence = 200ms;
    ASSERT_OK(reopen());
    clear_faults();
    fault("hang", "GET range=", {{"times", "2"}});
    EXPECT_TRUE(holds(name_of(1), small_));
    EXPECT_GE(seen("GET", "range="), 3);
}

TEST_F(S3Faults, AServerThatIsAlwaysSlowGetsEachReadOnce) {
    options_.read_silence = 200ms;
    ASSERT_OK(reopen());
    reply("GET range=", 206, "a", {{"header", "content-range: bytes 0-0/1"}, {"delay_s", "1.5"}});
    ASSERT_OK(run(storage_->read(name_of(1), 0, 1)));
    const int before = seen("GET", "range=");
    EXPECT_GT(before, 1);
    ASSERT_OK(run(storage_->read(name_of(1), 0, 1)));
    EXPECT_EQ(seen("GET", "range="), before + 1);
}

TEST_F(S3Faults, ARetryAfterAServersErrorTakesAnotherConnection) {
    reply("GET range=", 500, error_body("InternalError"));
    EXPECT_CODE(kUnavailable, run(storage_->read(name_of(1), 0, 1)));
    EXPECT_EQ(seen("GET", "range="), options_.attempts);
    EXPECT_LE(seen("GET", "connection=reused"), 1);
}

TEST_F(S3Faults, SlowDownSlowsAllRequests) {
    constexpr int kReaders = 16;
    constexpr int kReads = 4;
    options_.attempts = 1000;
    ASSERT_OK(reopen());
    ASSERT_OK(run(store(name_of(1), small_)));
    clear_faults();
    fault("slow-down", "GET range=", {{"per_s", "20"}});
    std::vector<std::future<void>> readers;
    for (int reader = 0; reader < kReaders; ++reader) {
        readers.push_back(std::async(std::launch::async, [&] {
            for (int read = 0; read < kReads; ++read) EXPECT_TRUE(holds(name_of(1), small_));
        }));
    }
    readers.clear();
    EXPECT_GT(seen("GET", "range="), kReaders * kReads);
    EXPECT_LT(seen("GET", "range="), 2 * kReaders * kReads);
}

TEST_F(S3Faults, AShutdownEndsCallsThatHang) {
    fault("hang", "");
    auto reading = std::async(std::launch::async, [&] { return run(storage_->read(name_of(1), 0, 1)); });
    EXPECT_TRUE(eventually([&] { return seen("GET") == 1; }));
    // The executor can run other work meanwhile.
    post(asio_.executor(), [&] { storage_->give_up_after(0s); });
    EXPECT_CODE(kClosed, reading.get());
    EXPECT_CODE(kClosed, run(storage_->remove(name_of(1))));
}

TEST_F(S3Faults, AUsedPrefixIsNotFormatted) {
    prefix_ += "-other";
    ASSERT_OK(other_client()->overwrite("", {}));
    ASSERT_OK(other_client()->overwrite("photos/1", {}));
    EXPECT_THAT(outcome(open()), HasSubstr("it has 'photos/' in it"));
    ASSERT_OK(other_client()->remove("photos/1"));
    EXPECT_OK(open());
}

class S3Settings : public ServersFixture {
protected:
    void SetUp() override {
        use("SWIFT");
        std::filesystem::create_directories(directory_);
    }
    std::string write(const std::string& name, const std::string& text) {
        std::ofstream{directory_ + "/" + name} << text;
        return directory_ + "/" + name;
    }
    void drop_keys() {
        variables_.erase("AWS_ACCESS_KEY_ID");
        variables_.erase("AWS_SECRET_ACCESS_KEY");
    }
    static std::string json_keys(const std::string& token) {
        return std::string{
                   R"({"AccessKeyId": "millrace:test", "Expiration": "2999-01-01T00:00:00Z", "SecretAccessKey": ")"} +
               kTestSecret + R"(", "Token": ")" + token + "\"}";
    }
};

TEST_F(S3Settings, EachMistakeIsNamed) {
    const auto with = [&](const std::string& name, const std::string& value) {
        const Fields before = variables_;
        variables_[name] = value;
        const std::string said = outcome(open());
        variables_ = before;
        EXPECT_THAT(said, Not(AnyOf(HasSubstr(kTestSecret), HasSubstr("hidden"))));
        return said;
    };
    EXPECT_THAT(with("AWS_SECRET_ACCESS_KEY", "hidden"),
                HasSubstr("does not accept the credentials from AWS_ACCESS_KEY_ID"));
    EXPECT_THAT(with("AWS_ACCESS_KEY_ID", "millrace:nobody"), HasSubstr("Check the key id"));
    EXPECT_THAT(with("AWS_SECRET_ACCESS_KEY", ""), HasSubstr("lack the secret key"));
    EXPECT_THAT(with("AWS_SESSION_TOKEN", "hidden\r\nx: y"), HasSubstr("line break"));
    EXPECT_EQ(with("AWS_REGION", "eu-west-1"), "ok");
    reply("", 400, "<Error><Code>InvalidArgument</Code><Message>not hidden</Message></Error>", kOnce);
    EXPECT_THAT(with("AWS_SESSION_TOKEN", "hidden"), HasSubstr("InvalidArgument"));
    reply("", 301, error_body("PermanentRedirect"), {{"times", "1"}, {"header", "x-amz-bucket-region: no/region"}});
    EXPECT_THAT(outcome(open()), HasSubstr("not at this endpoint"));
    reply("", 404, "<html>Not found</html>", kOnce);
    EXPECT_THAT(outcome(open()), HasSubstr("not from an S3 server"));
    bucket_ = "missing";
    EXPECT_THAT(outcome(open()), HasSubstr("the bucket 'missing' does not exist"));
    drop_keys();
    EXPECT_THAT(outcome(open()), HasSubstr("found no credentials"));
    variables_["AWS_CONFIG_FILE"] = write("config", "[default]\nsso_session = work");
    EXPECT_THAT(outcome(open()), HasSubstr("uses sso_session"));
}

TEST_F(S3Settings, AWrongClockIsNamedOrCorrected) {
    const std::string date = "date: Fri, 24 May 2013 00:00:00 GMT";
    options_.attempts = 1;
    reply("", 403, error_body("RequestTimeTooSkewed"), {{"times", "1"}, {"header", date}});
    EXPECT_THAT(outcome(open()), HasSubstr("s ahead of the S3 server's"));
    // The client adopts the wrong date, Swift refuses it, and the client adopts Swift's date.
    options_.attempts = 3;
    reply("", 403, error_body("RequestTimeTooSkewed"), {{"times", "1"}, {"header", date}});
    EXPECT_OK(open());
    EXPECT_EQ(seen("x-amz-date=20130524"), 1);
}

TEST_F(S3Settings, TheBucketCanBePartOfTheHost) {
    // Curl resolves every name below "localhost" to loopback by itself.
    variables_["AWS_ENDPOINT_URL_S3"] = "http://localhost" + endpoint_.substr(endpoint_.rfind(':'));
    variables_["AWS_CONFIG_FILE"] = write("config", "[default]\ns3 =\n  addressing_style = virtual");
    ASSERT_OK(reopen());
    EXPECT_OK(run(store(name_of(1), random_bytes(1))));
    EXPECT_GT(seen("GET /?", "host=millrace.localhost"), 0);
}

TEST_F(S3Settings, ARewrittenFileTakesEffect) {
    drop_keys();
    const std::string keys =
        std::string{"[default]\naws_access_key_id = millrace:test\naws_secret_access_key = "} + kTestSecret;
    variables_["AWS_SHARED_CREDENTIALS_FILE"] = write("credentials", keys);
    ASSERT_OK(reopen());
    write("credentials", keys + "\naws_session_token = second");
    EXPECT_TRUE(
        eventually([&] { return run(storage_->check_mark()).ok() && seen("x-amz-security-token=second") > 0; }));
    // A half-written file leaves the previous keys in use. The refusal makes the client read it at once.
    write("credentials", "[defa");
    reply("", 400, error_body("ExpiredToken"), kOnce);
    EXPECT_OK(run(storage_->check_mark()));
}

TEST_F(S3Settings, AWebIdentityGetsCredentials) {
    drop_keys();
    variables_["AWS_ROLE_ARN"] = "arn:role";
    variables_["AWS_WEB_IDENTITY_TOKEN_FILE"] = write("token", "a.b.c\n");
    const std::string asks = "POST Action=AssumeRoleWithWebIdentity RoleArn=arn%3Arole WebIdentityToken=a.b.c";
    reply(asks, 403, "<ErrorResponse>" + error_body("InvalidIdentityToken") + "</ErrorResponse>", {{"times", "2"}});
    EXPECT_THAT(outcome(open()),
                HasSubstr("the role arn:role at " + endpoint_ + ": it answers with status 403, InvalidIdentityToken"));
    reply(asks, 200,
          std::string{
              "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><SecretAccessKey>"} +
              kTestSecret +
              "</SecretAccessKey><AccessKeyId>millrace:test</AccessKeyId><SessionToken>web</"
              "SessionToken><Expiration>2999-01-01T00:00:00.5Z"
              "</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>");
    EXPECT_OK(open());
    EXPECT_GT(seen("x-amz-security-token=web"), 1);
    EXPECT_EQ(seen("WebIdentityToken"), 3);
}

TEST_F(S3Settings, AChainOfRolesEndsWithTheLastRolesCredentials) {
    drop_keys();
    variables_["AWS_ROLE_ARN"] = "pod";
    const std::string token = variables_["AWS_WEB_IDENTITY_TOKEN_FILE"] = write("token", "a.b.c\n");
    variables_["AWS_CONFIG_FILE"] =
        write("config", "[profile pod]\nrole_arn = pod\nweb_identity_token_file = " + token +
                            "\n[profile hub]\nrole_arn = hub\nsource_profile = pod\n"
                            "[profile far]\nrole_arn = far\nsource_profile = hub\nexternal_id = ours\n"
                            "[profile circle]\nrole_arn = far\nsource_profile = circle\n"
                            "[profile lost]\nrole_arn = far\nsource_profile = missing\n");
    const auto grant = [&](const std::string& action, const std::string& role, const std::string& more) {
        reply("POST Action=" + action + " RoleArn=" + role + " " + more, 200,
              "<Response><" + action + "Result><Credentials><AccessKeyId>millrace:test</AccessKeyId><SecretAccessKey>" +
                  kTestSecret + "</SecretAccessKey><SessionToken>" + role +
                  "</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></" + action +
                  "Result></Response>");
    };
    grant("AssumeRoleWithWebIdentity", "pod", "WebIdentityToken=a.b.c");
    grant("AssumeRole", "hub", "x-amz-security-token=pod /sts/aws4_request");
    grant("AssumeRole", "far", "x-amz-security-token=hub ExternalId=ours");
    variables_["AWS_PROFILE"] = "far";
    EXPECT_OK(open());
    EXPECT_GT(seen("x-amz-security-token=far"), 1);
    EXPECT_EQ(seen("x-amz-security-token=pod"), 1);
    variables_["AWS_PROFILE"] = "circle";
    EXPECT_THAT(outcome(open()), HasSubstr("part of a circle"));
    variables_["AWS_PROFILE"] = "lost";
    EXPECT_THAT(outcome(open()), HasSubstr("source_profile names the profile 'missing'"));
}

TEST_F(S3Settings, AContainerGetsAndRenewsCredentials) {
    drop_keys();
    variables_["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = endpoint_ + "/agent?id=1";
    variables_["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"] = write("token", "pod\n");
    reply("GET /agent?id=1 authorization=pod", 200, json_keys("first"), kOnce);
    reply("GET /agent?id=1 authorization=pod", 200, json_keys("second"));
    ASSERT_OK(reopen());
    ASSERT_OK(run(store(name_of(1), random_bytes(1))));
    reply("x-amz-security-token=first", 400, error_body("ExpiredToken"));
    EXPECT_OK(run(storage_->size(name_of(1))));
    EXPECT_GT(seen("x-amz-security-token=second"), 0);
}

TEST_F(S3Settings, AnInstanceGetsCredentials) {
    drop_keys();
    variables_["AWS_EC2_METADATA_SERVICE_ENDPOINT"] = endpoint_;
    variables_.erase("AWS_EC2_METADATA_DISABLED");
    reply("PUT /latest/api/token ttl-seconds=", 200, "session");
    reply("GET /latest/meta-data/iam/security-credentials/writer metadata-token=session", 200, json_keys("role"));
    reply("GET /latest/meta-data/iam/security-credentials/ metadata-token=session", 200, "writer\n");
    EXPECT_OK(open());
    EXPECT_GT(seen("x-amz-security-token=role"), 0);
}

class S3Rivals : public S3Settings {
protected:
    Result<void> claim(LongTermStorage& storage, const std::string& name, bool is_new) {
        std::filesystem::create_directories(directory_ + "/" + name);
        return run(storage.claim_for_server(directory_ + "/" + name, is_new));
    }
};

TEST_F(S3Rivals, ARunningServerKeepsItsPrefix) {
    options_.claim_wait = 2min;
    ASSERT_OK(reopen());
    ASSERT_OK(claim(*storage_, "first", true));
    EXPECT_THAT(outcome(claim(*open().value(), "new", true)), HasSubstr("/first' on "));
    EXPECT_THAT(outcome(claim(*open().value(), "copy", false)), HasSubstr("/first' on "));
    EXPECT_FALSE(run(open().value()->claim_for_cluster("zk/a")).value());
    EXPECT_OK(run(store(name_of(1), random_bytes(1))));
    // A restart does not ask.
    ASSERT_OK(reopen());
    clear_faults();
    EXPECT_OK(claim(*storage_, "first", false));
    EXPECT_EQ(seen("PUT"), 0);
}

TEST_F(S3Rivals, AServerThatDidNotAnswerChangesNothingMore) {
    options_.claim_poll = 1h;
    ASSERT_OK(reopen());
    ASSERT_OK(claim(*storage_, "paused", true));
    ASSERT_OK(run(store(name_of(1), random_bytes(1))));
    options_.claim_poll = options_.claim_wait = 40ms;
    const auto restored = open().value();
    ASSERT_OK(claim(*restored, "restored", false));
    EXPECT_THAT(outcome(run(storage_->remove(name_of(1)))), HasSubstr("/restored' on "));
    EXPECT_CODE(kUnavailable, run(storage_->create(name_of(2))));
    EXPECT_OK(run(restored->remove(name_of(1))));
}

}  // namespace
}  // namespace millrace::storage::s3
