// SPDX-License-Identifier: Apache-2.0
//
// Tokens, the authenticator and the reloading of files, on a simulated machine.
#include "common/auth/authenticator.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/evp.h>

#include "common/auth/auth_service.h"
#include "common/auth/crypto.h"
#include "common/auth/password_checker.h"
#include "common/sim/world.h"
#include "common/telemetry/log.h"

namespace millrace::auth {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using ::testing::Not;

const std::string kOldKey(64, 'o');
const std::string kNewKey(64, 'n');

std::string unsigned_jwt(const std::string& header, const std::string& claims) {
    return encode_base64url(header) + "." + encode_base64url(claims);
}
std::string hmac_jwt(const std::string& key, const std::string& claims) {
    const std::string text = unsigned_jwt(R"({"alg":"HS512"})", claims);
    return text + "." + encode_base64url(hmac_sha512(key, text));
}

// Signs with Ed25519. The fuzzers' corpus covers the other algorithms.
class Provider {
public:
    explicit Provider(char seed)
        : key_{EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, unsigned_bytes(std::string(32, seed)), 32),
               EVP_PKEY_free} {}

    std::string public_key() const {
        std::string bytes(32, '\0');
        std::size_t size = bytes.size();
        EVP_PKEY_get_raw_public_key(key_.get(), writable_bytes(bytes), &size);
        return bytes;
    }
    std::string key_set() const {
        return R"({"keys":[{"kty":"RSA","use":"enc"},{"kty":"OKP","crv":"Ed25519","kid":"k","x":")" +
               encode_base64url(public_key()) + "\"}]}";
    }
    std::string sign(const std::string& claims, const std::string& header = R"({"alg":"EdDSA","kid":"k"})") const {
        const std::string text = unsigned_jwt(header, claims);
        const std::shared_ptr<EVP_MD_CTX> context{EVP_MD_CTX_new(), EVP_MD_CTX_free};
        std::string signature(64, '\0');
        std::size_t size = signature.size();
        EVP_DigestSignInit(context.get(), nullptr, nullptr, nullptr, key_.get());
        EVP_DigestSign(context.get(), writable_bytes(signature), &size, unsigned_bytes(text), text.size());
        return text + "." + encode_base64url(signature);
    }

private:
    std::shared_ptr<EVP_PKEY> key_;
};

class Auth : public ::testing::Test {
protected:
    using Answer = std::shared_ptr<std::optional<Result<Identity>>>;

    Auth() {
        tokens.load_keys(kOldKey).value();
        authenticator.set_users(*Users::parse(line("ann", "a:secret") + line("bob", "b") + "svc::prn::/scope:s,READ"));
        authenticator.set_bearer_keys(*BearerKeys::parse(provider.key_set()));
        log_line::set_log_observer([this](log_line::Level, std::string_view text) { logged += text; });
    }
    ~Auth() override {
        world.run([this] { return authenticator.close(); });
        log_line::set_log_observer({});
    }

    static std::string line(const std::string& name, const std::string& password) {
        return User{name, PasswordHash::of(password, 1), {}}.to_line() + "\n";
    }
    static Credentials basic(const std::string& pair, const std::string& peer = "192.0.2.1:1") {
        return {"Basic " + to_base64(pair), "", peer};
    }
    Answer begin(Credentials credentials) {
        auto answer = std::make_shared<std::optional<Result<Identity>>>();
        world.spawn_on(node, [this, answer, credentials]() -> Task<void> {
            answer->emplace(co_await authenticator.authenticate(credentials));
        });
        return answer;
    }
    // Returns the user's name, "refused" or "deferred".
    std::string outcome(const Answer& answer) {
        if (!world.run_until([answer] { return answer->has_value(); }, 1h)) return "stuck";
        if (**answer) return std::string{(**answer)->name()};
        return (*answer)->error().is(ErrorCode::kUnauthenticated) ? "refused" : "deferred";
    }
    std::string ask(Credentials credentials) { return outcome(begin(std::move(credentials))); }
    std::string ask_bearer(const std::string& token) { return ask({"Bearer " + token, "", "192.0.2.1:1"}); }
    void guess_ten_times(const std::string& user, const std::string& peer) {
        for (int i = 0; i < 10; ++i) ASSERT_EQ(ask(basic(user + ":guess" + std::to_string(i), peer)), "refused");
    }
    std::uint64_t hashes() const { return PasswordChecker::hashes_counter().value() - hashes_before; }
    WallTime now() const { return runtime.clock.wall_now(); }
    std::string in(std::chrono::seconds time) const { return std::to_string((now() + time).time_since_epoch() / 1s); }
    void save(const std::string& path, const std::string& text) {
        world.run([&]() -> Task<void> {
            const auto file = co_await runtime.disk.open(path, OpenOptions{.mode = OpenMode::kCreate});
            (co_await (*file)->truncate(0)).value();
            (co_await (*file)->write_at(0, as_bytes(text))).value();
        });
    }

    sim::World world{1};
    sim::Node& node = world.add_node("a");
    Runtime runtime = node.runtime();
    TokenAuthority tokens{runtime.clock};
    Provider provider{'p'};
    Authenticator authenticator{runtime, tokens, {{"issuer", {"millrace"}}, {"node"}}};
    const std::uint64_t hashes_before = PasswordChecker::hashes_counter().value();
    std::string logged;
};

TEST_F(Auth, DelegationTokenCoversExactlyItsStreams) {
    const auto token = tokens.verify(
        *tokens.issue("ann", {{"s", "a", Permission::kRead}, {"s", "t_kvtable", Permission::kReadUpdate}}));
    ASSERT_TRUE(token);
    EXPECT_FALSE(token->node);
    for (const char* segment : {"s/a/0.#epoch.0", "s/a/0.#epoch.0#transaction.0123", "s/t_kvtable/1"})
        EXPECT_TRUE(token->may(Permission::kRead, segment)) << segment;
    for (const char* segment :
         {"", "s", "s/a", "s/a/", "s/ab/0", "ss/a/0", "s/t/0", "s/a/../b/0", "/s/a/0", "s/_RGa/0"})
        EXPECT_FALSE(token->may(Permission::kRead, segment)) << segment;
    EXPECT_FALSE(token->may(Permission::kReadUpdate, "s/a/0"));
    EXPECT_TRUE(token->may(Permission::kReadUpdate, "s/t_kvtable/1"));
    for (const char* name : {"*", "", "a/b", "a\":\"READ"})
        EXPECT_FALSE(tokens.issue("ann", {{name, name, Permission::kRead}})) << name;
    EXPECT_TRUE(
        tokens.verify(*tokens.issue("root", {Grant::everything(Permission::kRead)}))->may(Permission::kRead, ""));
}

TEST_F(Auth, PravegasClientsCanDecodeTheTokenOfAnyUser) {
    for (int c = 1; c < 256; ++c) {
        const std::string user = std::string(3, static_cast<char>(c)) + "\"exp\":1%41";
        const std::string token = *tokens.issue(user, {{"s", "a", Permission::kRead}});
        const std::size_t begin = token.find('.') + 1;
        const std::string payload = token.substr(begin, token.rfind('.') - begin);
        ASSERT_EQ(payload.find_first_of("-_"), std::string::npos);
        ASSERT_THAT(*decode_base64(payload), ::testing::StartsWith("{\"exp\":" + in(600s) + ","));
        ASSERT_EQ(tokens.verify(token)->user, user);
    }
}

TEST_F(Auth, TokensExpireEvenIfAClockJumps) {
    const VerifiedToken token = *tokens.verify(*tokens.issue("ann", {}));
    EXPECT_FALSE(token.expired(now() + 598s));
    EXPECT_TRUE(token.expired(now() + 600s));
    EXPECT_FALSE(token.expired(now() - 299s));
    EXPECT_TRUE(token.expired(now() - 302s));
    EXPECT_TRUE(tokens.verify(*tokens.issue("ann", {}, now() + 30s))->expired(now() + 30s));
    for (const std::chrono::seconds jump : {0s, 59s, 3600s, -86400s}) {
        node.jump_wall_clock(jump);
        const VerifiedToken own = *tokens.verify(tokens.node_token());
        EXPECT_FALSE(own.expired(now()) || own.expired(now() + 539s));
    }
    EXPECT_FALSE(tokens.verify(hmac_jwt(kOldKey, R"({"aud":"segmentstore","iat":1})")));
}

TEST_F(Auth, KeysRotate) {
    const std::string old_token = tokens.node_token();
    EXPECT_THAT(tokens.load_keys(kNewKey + "\nshort").error().detail(), HasSubstr("line 2"));
    EXPECT_FALSE(tokens.load_keys("# nothing\n"));
    ASSERT_TRUE(tokens.load_keys("\xEF\xBB\xBF" + kNewKey + "\r\n# old\r\n" + kOldKey));
    const std::string new_token = tokens.node_token();
    EXPECT_TRUE(tokens.verify(old_token));
    ASSERT_TRUE(tokens.load_keys(kNewKey));
    EXPECT_FALSE(tokens.verify(old_token));
    EXPECT_TRUE(tokens.verify(new_token));
}

TEST_F(Auth, KindsOfTokensCannotStandInForEachOther) {
    const std::string everything = *tokens.issue("ann", {Grant::everything(Permission::kReadUpdate)});
    const std::string bearer = provider.sign(R"({"iss":"issuer","aud":"millrace","sub":"svc","exp":)" + in(60s) + "}");
    EXPECT_EQ(ask({tokens.node_authorization(), "node", ""}), "(node)");
    EXPECT_EQ(ask({tokens.node_authorization(), "ann", ""}), "refused");
    EXPECT_EQ(ask({"Node " + everything, "node", ""}), "refused");
    EXPECT_EQ(ask({"Node " + bearer, "node", ""}), "refused");
    EXPECT_EQ(ask_bearer(everything), "refused");
    EXPECT_EQ(ask_bearer(tokens.node_token()), "refused");
    const auto star =
        tokens.verify(hmac_jwt(kOldKey, R"({"aud":"segmentstore","*":"READ_UPDATE","iat":1,"exp":)" + in(60s) + "}"));
    EXPECT_FALSE(star->node || star->may(Permission::kRead, "s/a/0"));
    const std::string old = tokens.node_authorization();
    world.run_for(601s);
    EXPECT_EQ(ask({old, "node", ""}), "refused");
}

TEST_F(Auth, BearerTokenNeedsEveryClaim) {
    const std::string exp = ",\"exp\":" + in(60s);
    const std::string names = R"({"iss":"issuer","aud":["account","millrace"],"sub":"svc")";
    const std::string good = names + exp + "}";
    const Answer answer = begin({"bearer " + provider.sign(good), "", ""});
    ASSERT_EQ(outcome(answer), "svc");
    EXPECT_LE((**answer)->expires.value(), now() + 60s);
    EXPECT_EQ(ask_bearer(provider.sign(names + exp + ",\"nbf\":" + in(30s) + "}")), "svc");

    // Of two members with one name, the last counts.
    for (const std::string& change :
         {std::string{}, ",\"exp\":" + in(-1s), std::string{",\"exp\":1e300"}, ",\"exp\":\"" + in(60s) + "\"",
          exp + ",\"nbf\":" + in(90s), exp + R"(,"nbf":"x")", exp + R"(,"iss":"other")", exp + R"(,"aud":["account"])",
          exp + R"(,"aud":{"a":"millrace"})", exp + R"(,"sub":"eve")", exp + R"(,"sub":1)",
          exp + ",\"x\":" + std::string(5000, '[') + std::string(5000, ']')})
        EXPECT_EQ(ask_bearer(provider.sign(names + change + "}")), "refused") << change.substr(0, 80);
    for (const char* header : {R"({"alg":"none"})", R"({"alg":"RS256"})", R"({"alg":"EdDSA","kid":"other"})",
                               R"({"alg":"EdDSA","crit":["b64"]})", "[]"})
        EXPECT_EQ(ask_bearer(provider.sign(good, header)), "refused") << header;
    EXPECT_EQ(ask_bearer(unsigned_jwt(R"({"alg":"none"})", good) + "."), "refused");
    EXPECT_EQ(ask_bearer(hmac_jwt(provider.public_key(), good)), "refused");
    EXPECT_EQ(ask_bearer(Provider{'q'}.sign(good)), "refused");

    // The cache follows the keys and the time.
    authenticator.set_bearer_keys(*BearerKeys::parse(Provider{'q'}.key_set()));
    EXPECT_EQ(ask_bearer(provider.sign(good)), "refused");
    EXPECT_EQ(ask_bearer(Provider{'q'}.sign(good)), "svc");
    world.run_for(60s);
    EXPECT_EQ(ask_bearer(Provider{'q'}.sign(good)), "refused");
}

TEST_F(Auth, BadBearerTokensAreLimitedButKnownOnesPass) {
    const std::string good = provider.sign(R"({"iss":"issuer","aud":"millrace","sub":"svc","exp":)" + in(60s) + "}");
    ASSERT_EQ(ask_bearer(good), "svc");
    for (int i = 0; i < 100; ++i) ASSERT_EQ(ask_bearer(std::to_string(i)), "refused");
    EXPECT_EQ(ask_bearer("another"), "deferred");
    EXPECT_EQ(ask_bearer(good), "svc");
}

TEST(BearerKeysFile, RefusesUnsafeKeys) {
    const auto rsa = [](std::size_t bytes, const std::string& more) {
        return BearerKeys::parse(R"({"keys":[{"kty":"RSA","n":")" + encode_base64url(std::string(bytes, '\xC1')) +
                                 "\"," + more + "}]}");
    };
    EXPECT_TRUE(rsa(256, R"("e":"AQAB")"));
    EXPECT_THAT(rsa(128, R"("e":"AQAB")").error().detail(), HasSubstr("2048"));
    EXPECT_THAT(rsa(256, R"("e":"AQ")").error().detail(), HasSubstr("exponent"));
    EXPECT_THAT(rsa(256, R"("e":"AQAB","d":"AQ")").error().detail(), HasSubstr("private"));
    EXPECT_THAT(rsa(256, R"("e":"AQAB","alg":"ES256")").error().detail(), HasSubstr("'alg'"));
    EXPECT_FALSE(BearerKeys::parse(R"({"keys":[{"kty":"oct","k":"AQAB"}]})"));
    EXPECT_FALSE(BearerKeys::parse(R"({"keys":[{"kty":"EC","crv":"P-256","x":"AQ","y":"AQ"}]})"));
    EXPECT_FALSE(BearerKeys::parse(""));
    EXPECT_EQ(BearerKeys::parse(R"({"keys":[]})")->size(), 0u);
}

TEST_F(Auth, HeaderDecidesBeforeCertificate) {
    EXPECT_EQ(ask({"", "svc", ""}), "svc");
    EXPECT_EQ(ask({"", "eve", ""}), "refused");
    EXPECT_EQ(ask({"", "", ""}), "refused");
    EXPECT_EQ(ask({basic("bob:b").authorization, "svc", ""}), "bob");
    for (const char* header : {"Basic", "Basic !!", "Digest x", " "}) EXPECT_EQ(ask({header, "svc", ""}), "refused");
    EXPECT_EQ(ask(basic("svc:")), "refused");
}

TEST_F(Auth, ConcurrentCallsShareOneHash) {
    std::vector<Answer> answers;
    for (int i = 0; i < 100; ++i)
        answers.push_back(begin(basic("ann:a:secret", "192.0.2." + std::to_string(i % 3) + ":" + std::to_string(i))));
    for (const Answer& answer : answers) EXPECT_EQ(outcome(answer), "ann");
    EXPECT_EQ(hashes(), 1u);
}

TEST_F(Auth, ChangedPasswordAndRemovedUserAreRefusedAtOnce) {
    ASSERT_EQ(ask(basic("ann:a:secret")), "ann");
    ASSERT_EQ(ask(basic("ann:new")), "refused");
    ASSERT_EQ(ask(basic("ann:a:secret")), "ann");
    const std::uint64_t before = hashes();
    const Answer in_flight = begin(basic("bob:b"));
    ASSERT_TRUE(world.run_until([&] { return hashes() > before; }, 1s));
    authenticator.set_users(*Users::parse(line("ann", "new")));
    EXPECT_EQ(outcome(in_flight), "refused");
    EXPECT_EQ(ask(basic("ann:a:secret")), "refused");
    EXPECT_EQ(ask(basic("ann:new")), "ann");
}

TEST_F(Auth, GuesserIsThrottledAndOthersAreNot) {
    ASSERT_EQ(ask(basic("ann:a:secret", "192.0.2.1:1")), "ann");
    ASSERT_EQ(ask(basic("bob:b", "192.0.2.2:1")), "bob");
    guess_ten_times("bob", "192.0.2.1:2");
    // The cached right password gets the same answer as a wrong one.
    EXPECT_EQ(ask(basic("bob:b", "192.0.2.1:2")), "deferred");
    EXPECT_EQ(ask(basic("bob:more", "192.0.2.1:2")), "deferred");
    EXPECT_EQ(ask(basic("bob:b", "192.0.2.3:1")), "bob");
    EXPECT_EQ(ask(basic("ann:a:secret", "192.0.2.1:3")), "ann");

    guess_ten_times("ann", "192.0.2.1:2");
    EXPECT_EQ(ask(basic("ann:a:secret", "192.0.2.1:2")), "deferred");
    EXPECT_EQ(ask(basic("ann:a:secret", "192.0.2.1:1")), "ann");
    // A guesser who shares the user's connection gets one free guess.
    EXPECT_EQ(ask(basic("ann:more", "192.0.2.1:1")), "deferred");
    EXPECT_EQ(ask(basic("ann:a:secret", "192.0.2.1:1")), "deferred");
    world.run_for(5s);
    EXPECT_EQ(ask(basic("bob:b", "192.0.2.1:2")), "bob");
}

TEST_F(Auth, RepeatedWrongPasswordCountsOnce) {
    for (int i = 0; i < 50; ++i) ASSERT_EQ(ask(basic("bob:outdated")), "refused");
    EXPECT_EQ(hashes(), 1u);
    EXPECT_EQ(ask(basic("bob:b")), "bob");
}

TEST_F(Auth, SpellingsOfOnePasswordBuyNoEndlessHashes) {
    for (std::size_t i = 0; i < 50; ++i) (void)ask(basic("bob:b" + std::string(i % 2, '\0')));
    EXPECT_EQ(hashes(), 11u);
}

TEST_F(Auth, FloodGetsTenGuessesAndDelaysOthersByOneHash) {
    ASSERT_EQ(ask(basic("bob:b", "192.0.2.2:1")), "bob");
    std::vector<Answer> flood;
    for (int i = 0; i < 300; ++i) flood.push_back(begin(basic(i == 50 ? "bob:b" : "bob:" + std::to_string(i))));
    EXPECT_EQ(ask(basic("ann:a:secret", "192.0.2.3:1")), "ann");
    EXPECT_LE(hashes(), 4u);  // bob's, one guess, ann's, and the guess that has just begun
    std::map<std::string, int> outcomes;
    for (const Answer& answer : flood) ++outcomes[outcome(answer)];
    EXPECT_EQ(outcomes, (std::map<std::string, int>{{"refused", 10}, {"deferred", 290}}));
}

TEST_F(Auth, ManyAddressesCannotKeepAFamiliarUserOut) {
    ASSERT_EQ(ask(basic("bob:b", "192.0.2.2:1")), "bob");
    std::vector<Answer> flood;
    for (int i = 0; i < 200; ++i) flood.push_back(begin(basic("bob:x", "198.51.100." + std::to_string(i) + ":1")));
    EXPECT_EQ(ask(basic("bob:b", "192.0.2.2:2")), "bob");
    EXPECT_EQ(outcome(flood.back()), "deferred");
    world.run([this] { return authenticator.close(); });
    EXPECT_EQ(outcome(flood[60]), "deferred");
}

TEST_F(Auth, ClientsRetryWhileStoredUsersAreMissing) {
    Users users = *Users::parse(line("ann", "a"));
    users.set_gap("they are suspended");
    authenticator.set_users(std::move(users));
    EXPECT_EQ(ask(basic("ann:a")), "ann");
    EXPECT_EQ(ask(basic("bob:b")), "deferred");
    EXPECT_EQ(ask({"", "", ""}), "refused");
}

TEST_F(Auth, LogShowsNoSecret) {
    EXPECT_EQ(ask(basic("hunter2:hunter3")), "refused");
    EXPECT_EQ(hashes(), 1u);  // as for a user who exists
    EXPECT_EQ(ask(basic("bob:hunter4")), "refused");
    EXPECT_EQ(ask({"hunter5", "", ""}), "refused");
    EXPECT_EQ(ask_bearer("hunter6"), "refused");
    EXPECT_THAT(logged, HasSubstr("user=bob"));
    EXPECT_THAT(logged, Not(HasSubstr("hunter")));
}

TEST_F(Auth, ServiceReloadsFilesAndKeepsTheLastGoodOnes) {
    world.run([this] { return runtime.disk.create_directories("/d"); }).value();
    AuthOptions options;
    options.users_file = "/d/users";
    options.token_key_file = "/d/key";
    const auto start = [&] { return world.run([&] { return AuthService::start(runtime, options); }); };
    save("/d/key", kOldKey);
    save("/d/users", "ann::\nnonsense");
    EXPECT_THAT(start().error().detail(), HasSubstr("users file '/d/users': line 2"));
    save("/d/users", "ann::");
    save("/d/jwks", provider.key_set());
    options.jwt_keys = {{"/d/jwks"}};
    options.authenticator.bearer.audiences = {"millrace"};
    const std::unique_ptr<AuthService> service = start().value();
    const auto knows = [&](const char* name) {
        world.run_for(2s);
        return world.run([&] { return service->authenticator().authenticate({"", name, ""}); }).ok();
    };

    save("/d/users", "nonsense");
    EXPECT_TRUE(knows("ann"));
    EXPECT_THAT(service->trouble(), HasSubstr("line 1"));
    save("/d/users", "\n");
    EXPECT_TRUE(knows("ann"));
    EXPECT_THAT(service->trouble(), HasSubstr("is empty"));
    save("/d/users", "# no users\n");
    EXPECT_FALSE(knows("ann"));
    save("/d/users", "ann::");
    EXPECT_TRUE(knows("ann"));
    world.run([this] { return runtime.disk.remove("/d/users"); }).value();
    EXPECT_TRUE(knows("ann"));
    EXPECT_THAT(service->trouble(), Not(HasSubstr("line 1")));
    EXPECT_NE(service->trouble(), "");
    save("/d/users", "bob::");
    save("/d/key", kNewKey);
    EXPECT_FALSE(knows("ann"));
    EXPECT_TRUE(knows("bob"));
    EXPECT_FALSE(service->tokens().verify(tokens.node_token()));
    EXPECT_EQ(service->trouble(), "");

    const Credentials bearer{"Bearer " + provider.sign(R"({"aud":"millrace","sub":"bob","exp":)" + in(60s) + "}"), "",
                             ""};
    EXPECT_TRUE(world.run([&] { return service->authenticator().authenticate(bearer); }));
    save("/d/jwks", R"({"keys":[]})");
    world.run_for(2s);
    EXPECT_FALSE(world.run([&] { return service->authenticator().authenticate(bearer); }));

    node.disk().stall(20s);
    world.run_for(15s);
    EXPECT_THAT(service->trouble(), HasSubstr("may hang"));
    world.run_for(10s);
    EXPECT_EQ(service->trouble(), "");
    world.run([&] { return service->close(); });
}

TEST_F(Auth, TokensOfKubernetesAndKeycloakLogIn) {
    authenticator.set_users(*Users::parse("system%3Aserviceaccount%3Ashop%3Aweb::"));
    const std::string begin = R"({"iss":"issuer","aud":["millrace"],"exp":)" + in(60s);
    const std::string pod = begin + R"(,"sub":"system:serviceaccount:shop:web")";
    EXPECT_EQ(ask_bearer(provider.sign(pod + "}")), "system%3Aserviceaccount%3Ashop%3Aweb");
    EXPECT_THAT(Users::parse("system:serviceaccount:shop:web::").error().detail(), HasSubstr("%3A"));

    const BearerKeys keys = *BearerKeys::parse(provider.key_set());
    const auto subject = [&](const std::string& more, const BearerPolicy& policy, const char* type = "JWT") {
        const std::string header = R"({"alg":"EdDSA","typ":")" + std::string{type} + "\"}";
        const auto claims = keys.verify(provider.sign(pod + more + "}", header), policy);
        return claims ? claims->subject : "refused";
    };
    const BearerPolicy by_name{"issuer", {"millrace"}, "preferred_username", true};
    const std::string ann = R"(,"preferred_username":"ann")";
    EXPECT_EQ(subject(ann + R"(,"typ":"Bearer")", by_name), "ann");
    EXPECT_EQ(subject(ann, by_name, "at+jwt"), "ann");
    EXPECT_EQ(subject("", by_name), "refused");
    for (const char* mark : {R"(,"typ":"ID")", R"(,"typ":"Refresh")", R"(,"token_use":"id")", R"(,"events":{})"})
        EXPECT_EQ(subject(ann + mark, by_name), "refused") << mark;
    EXPECT_EQ(subject("", {}, "application/logout+JWT"), "refused");
    EXPECT_EQ(subject(R"(,"email":"a@b","email_verified":true)", {"", {}, "email"}), "a@b");
    EXPECT_EQ(subject(R"(,"email":"a@b","email_verified":false)", {"", {}, "email"}), "refused");
    const std::string email = R"(,"email":"a@b")";
    for (const char* proof : {R"(,"email_verified":"true")", R"(,"xms_edov":true)"})
        EXPECT_EQ(subject(email + proof, {"", {}, "email"}), "a@b") << proof;
    for (const char* doubt : {"", R"(,"xms_edov":false)", R"(,"email_verified":"false")", R"(,"email_verified":null)",
                              R"(,"email_verified":true,"xms_edov":false)"})
        EXPECT_EQ(subject(email + doubt, {"", {}, "email"}), "refused") << doubt;
    EXPECT_EQ(subject(email + R"(,"preferred_username":"a@b","email_verified":false)", by_name), "refused");
    EXPECT_EQ(subject(email + ann + R"(,"email_verified":false)", by_name), "ann");

    EXPECT_NE(ask_bearer(provider.sign(pod + R"(,"typ":"ID"})")), "refused");
    EXPECT_THAT(logged, HasSubstr("ID token"));
}

TEST_F(Auth, ATokenNamesOneOfTheAudiencesAndListsItsScopes) {
    const BearerKeys keys = *BearerKeys::parse(provider.key_set());
    const auto verified = [&](const std::string& claims, const BearerPolicy& policy) {
        return keys.verify(provider.sign(R"({"sub":"web","exp":)" + in(60s) + "," + claims + "}"), policy);
    };
    const BearerPolicy two{.issuer = "", .audiences = {"one", "two"}};
    for (const char* claim : {R"("aud":"one")", R"("aud":"two")", R"("aud":["other","two"])"})
        EXPECT_TRUE(verified(claim, two)) << claim;
    for (const char* claim : {R"("aud":"one,two")", R"("aud":"one two")", R"("aud":[])", R"("scope":"one")"})
        EXPECT_FALSE(verified(claim, two)) << claim;

    const auto roles = [&](const std::string& claim) {
        const BearerPolicy policy{.issuer = "", .audiences = {}, .roles_claim = claim};
        return verified('"' + claim + R"(":"orders.read  openid")", policy)->roles;
    };
    for (const char* claim : {"scope", "scp"}) EXPECT_THAT(roles(claim), testing::ElementsAre("openid", "orders.read"));
    EXPECT_THAT(roles("groups"), testing::ElementsAre("orders.read  openid"));
}

TEST_F(Auth, AKeySetLoadsWithoutItsUnusableKeys) {
    const std::string weak = R"({"kty":"RSA","e":"AQAB","n":")" + std::string(172, 'x') + "\"}";
    std::string both = provider.key_set();
    both.insert(both.find('[') + 1, weak + R"(,{"kty":"EC","crv":"P-256"},)");
    const BearerKeys keys = BearerKeys::parse(both).value();
    EXPECT_EQ(keys.size(), BearerKeys::parse(provider.key_set())->size());
    EXPECT_TRUE(keys.verify(provider.sign(R"({"sub":"web","exp":)" + in(60s) + "}"), {}));
    EXPECT_THAT(BearerKeys::parse(R"({"keys":[)" + weak + "]}").error().detail(), HasSubstr("2048"));
}

TEST_F(Auth, TwoPasswordsCostOneHashEach) {
    User ann{"ann", PasswordHash::of("new", 1), {}, {}, PasswordHash::of("old", 1)};
    authenticator.set_users(*Users::parse(ann.to_line()));
    for (int i = 0; i < 40; ++i)
        ASSERT_EQ(ask(basic(i % 2 == 0 ? "ann:new" : "ann:old", "192.0.2.1:" + std::to_string(i))), "ann");
    EXPECT_EQ(hashes(), 2u);
    ann.old_password.reset();
    authenticator.set_users(*Users::parse(ann.to_line()));
    EXPECT_EQ(ask(basic("ann:old")), "refused");
    EXPECT_EQ(ask(basic("ann:new")), "ann");
}

TEST_F(Auth, ScramHidesWhoExistsAndSharesTheLimitOnGuesses) {
    const auto salt_of = [&](const char* name) { return world.run([&] { return authenticator.scram_salt(name); }); };
    EXPECT_EQ(salt_of("nobody"), salt_of("nobody"));
    EXPECT_NE(salt_of("nobody"), salt_of("ann"));
    EXPECT_EQ(salt_of("nobody").bytes.size(), ScramSalt::random().bytes.size());
    EXPECT_EQ(ask({"Scram ann:", "", ""}), "refused");
    for (int i = 0; i < 11; ++i) {
        const ScramProof guess{ScramHash::kSha256, "", std::string(32, 'x')};
        const auto login = world.run([&] { return authenticator.check_scram("ann", guess, "192.0.2.1:1"); });
        EXPECT_EQ(login.error().code(), i < 10 ? ErrorCode::kUnauthenticated : ErrorCode::kUnavailable);
    }
    EXPECT_EQ(ask(basic("bob:guess")), "deferred");
}

TEST_F(Auth, RolesAddUpAndProvidersKeepTheirNames) {
    const Provider pods{'q'};
    Authenticator both{runtime,
                       tokens,
                       {{.issuer = "people", .audiences = {"m"}, .roles_claim = "realm.roles"},
                        {},
                        {{.issuer = "pods",
                          .audiences = {"m"},
                          .audience_claim = "client_id",
                          .roles_claim = "a.b/groups",
                          .name_prefix = "k:"}}}};
    both.set_bearer_keys(*BearerKeys::parse(provider.key_set()));
    both.set_bearer_keys(*BearerKeys::parse(pods.key_set()), 1);
    both.set_users(*Users::parse(
        "admin::prn::*,READ_UPDATE\nbarred::prn::*,NONE\nk%3Aweb::prn::*,READ\n"
        "closed::prn::*,NONE;login=role\nreaders::prn::*,READ;login=role\nwriters::prn::*,READ_UPDATE;login=role\n"
        "k%3Awriters::prn::*,APPEND;login=role"));
    const auto gets = [&](const Provider& signer, const std::string& claims) -> std::string {
        const Credentials token{"Bearer " + signer.sign("{" + claims + R"(,"exp":)" + in(60s) + "}"), "", ""};
        const auto identity = world.run([&] { return both.authenticate(token); });
        return identity ? std::string{permission_name(identity->permission_on(stream_resource("s", "x")))} : "refused";
    };
    const auto person = [&](const std::string& name, const std::string& roles) {
        return gets(provider, R"("iss":"people","aud":"m","sub":")" + name + R"(","realm":{"roles":)" + roles + "}");
    };
    EXPECT_EQ(person("ann", R"("readers")"), "READ");
    EXPECT_EQ(person("ann", R"(["closed",7,"readers","writers"])"), "READ_UPDATE");
    EXPECT_EQ(person("barred", R"(["writers"])"), "NONE");
    for (const char* roles :
         {"[]", "null", R"(["admin"])", R"(["k:writers"])", R"(["k%3Awriters"])", R"({"a":"writers"})"})
        EXPECT_EQ(person("ann", roles), "refused") << roles;
    for (const char* name : {"admin", "writers", "k:web", "k%3Aweb"})
        EXPECT_EQ(person(name, R"(["readers"])"), "refused") << name;

    const std::string pod = R"("iss":"pods","client_id":"m","sub":"web")";
    EXPECT_EQ(gets(pods, pod), "READ");
    EXPECT_EQ(gets(pods, pod + R"(,"a.b/groups":["writers"])"), "READ_APPEND");
    EXPECT_EQ(gets(provider, pod), "refused");
    EXPECT_EQ(gets(pods, R"("iss":"pods","aud":"m","sub":"web")"), "refused");
    Users file = *Users::parse("writers::prn::*,READ_UPDATE;login=role");
    file.set_gap("the stored user 'barred' is missing");
    both.set_users(std::move(file));
    EXPECT_EQ(person("barred", R"(["writers"])"), "refused");
    EXPECT_EQ(gets(pods, R"("iss":"people","aud":"m","sub":"barred")"), "refused");
    world.run([&] { return both.close(); });
}

TEST_F(Auth, FetchedKeysFollowTheProvider) {
    Result<std::string> published = Error{ErrorCode::kUnavailable, "connection refused"};
    int fetches = 0;
    const auto fetch = [&]() -> Task<Result<std::string>> {
        ++fetches;
        co_await sleep_for(runtime.clock, 100ms);
        co_return published;
    };
    KeyFetcher fetcher{runtime, {"the URL", fetch, nullptr, 5min}, [this](BearerKeys keys) {
                           authenticator.set_bearer_keys(std::move(keys));
                       }};
    authenticator.set_bearer_keys({});
    authenticator.fetch_keys_with(fetcher);
    fetcher.start();
    const auto publish = [&](const std::string& id) {
        std::string set = Provider{id[0]}.key_set();
        published = set.replace(set.find("\"k\""), 3, "\"" + id + "\"");
    };
    const auto token = [&](const std::string& id) {
        return Provider{id[0]}.sign(R"({"iss":"issuer","aud":"millrace","sub":"svc","exp":4102444800})",
                                    R"({"alg":"EdDSA","kid":")" + id + "\"}");
    };

    EXPECT_EQ(ask_bearer(token("a")), "deferred");
    EXPECT_EQ(ask(basic("bob:b")), "bob");
    EXPECT_THAT(fetcher.trouble(), HasSubstr("connection refused"));
    publish("a");
    world.run_for(10s);
    EXPECT_EQ(ask_bearer(token("a")), "svc");
    EXPECT_EQ(fetcher.trouble(), "");

    // The first token with a new key logs in at once. One within the pause has to retry.
    world.run_for(10s);
    publish("b");
    EXPECT_EQ(ask_bearer(token("b")), "svc");
    publish("c");
    EXPECT_EQ(ask_bearer(token("c")), "deferred");
    world.run_for(kKeyFetchPause);
    EXPECT_EQ(ask_bearer(token("c")), "svc");

    const int before = fetches;
    const MonotonicTime began = world.now();
    for (int i = 0; i < 50; ++i) EXPECT_NE(ask_bearer(token("x" + std::to_string(i))), "svc");
    EXPECT_LE(fetches - before, 1 + (world.now() - began) / kKeyFetchPause);
    EXPECT_EQ(ask_bearer(token("x0")), "refused");

    for (const Result<std::string>& bad :
         {Result<std::string>{std::string{"<html>"}}, Result<std::string>{Error{ErrorCode::kUnavailable, "down"}}}) {
        published = bad;
        world.run_for(1h);
        EXPECT_EQ(ask_bearer(token("c")), "svc");
        EXPECT_THAT(fetcher.trouble(), HasSubstr("last good keys"));
    }

    // Only the timer can notice that a key was withdrawn.
    publish("c");
    world.run_for(2min);
    publish("d");
    world.run_for(6min);
    EXPECT_EQ(ask_bearer(token("c")), "refused");
    world.run([&] { return fetcher.close(); });
}

}  // namespace
}  // namespace millrace::auth
