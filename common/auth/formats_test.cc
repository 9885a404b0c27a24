// SPDX-License-Identifier: Apache-2.0
//
// Rules, roles and the users file.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/auth/attempts.h"
#include "common/auth/crypto.h"
#include "common/auth/roles.h"
#include "common/auth/seal.h"
#include "common/auth/users.h"
#include "common/base/base64.h"
#include "common/base/lines.h"

namespace millrace::auth {
namespace {

using enum Permission;
using ::testing::HasSubstr;

Rules rules_of(const std::string& text) { return Users::parse("u::" + text)->find("u")->rules; }
Permission under(const std::string& rules, const std::string& resource) {
    return permission_on(rules_of(rules), resource);
}

TEST(Rules, MatchAsInPravega) {
    const std::vector<std::string> resources{root_resource(),
                                             scope_resource("ab"),
                                             scope_resource("abc"),
                                             stream_resource("ab", "x"),
                                             reader_group_resource("ab", "x"),
                                             table_resource("abc", "x")};
    for (const auto& [pattern, expected] : std::map<std::string, std::string>{{"prn::*", "111111"},
                                                                              {"prn::/", "100000"},
                                                                              {"prn::/*", "111111"},
                                                                              {"prn::/scope:*", "011111"},
                                                                              {"prn::/scope:ab", "010000"},
                                                                              {"prn::/scope:abc*", "001001"},
                                                                              {"prn::/scope:ab/*", "000110"},
                                                                              {"prn::/scope:ab/.*", "000110"},
                                                                              {"prn::/scope:*/stream:x", "000100"},
                                                                              {"prn::/scope:AB", "000000"}}) {
        std::string found;
        for (const std::string& resource : resources) found += under(pattern + ",READ", resource) == kRead ? '1' : '0';
        EXPECT_EQ(found, expected) << pattern;
    }
}

TEST(Rules, FirstMatchWins) {
    EXPECT_EQ(under("prn::/scope:a,NONE;prn::*,READ_UPDATE", scope_resource("a")), kNone);
    EXPECT_EQ(under("prn::*,READ;prn::/scope:a,READ_UPDATE", scope_resource("a")), kRead);
}

TEST(Rules, DotOpensNoOtherScopeButStillRestricts) {
    EXPECT_EQ(under("prn::/scope:a.b,READ", scope_resource("a.b")), kRead);
    EXPECT_EQ(under("prn::/scope:a.b,READ", scope_resource("a-b")), kNone);
    EXPECT_EQ(under("prn::/scope:a.*,READ", scope_resource("ab")), kNone);
    EXPECT_EQ(under("prn::/scope:a.*,NONE;prn::*,READ", scope_resource("ab")), kNone);
}

TEST(Rules, NameATopicAsItsUsersDo) {
    const std::string topic = stream_resource("k", "pay_roll");
    const std::string twin = stream_resource("k", "pay.roll");
    for (const std::string pattern : {"prn::/scope:k/stream:pay_roll", "prn::/scope:*/stream:pay_*", "prn::*_roll"}) {
        for (const std::string& either : {topic, twin}) {
            EXPECT_EQ(under(pattern + ",NONE;prn::*,READ", either), kNone) << pattern;
            EXPECT_EQ(under(pattern + ",READ;prn::*,READ_UPDATE", either), kRead) << pattern;
        }
        EXPECT_EQ(under(pattern + ",READ", topic), kRead) << pattern;
        for (const std::string& other : {stream_resource("k", "pay-roll"), scope_resource("pay.roll"),
                                         reader_group_resource("k", "pay.roll"), table_resource("k", "pay.roll")})
            EXPECT_EQ(under(pattern + ",READ", other), kNone) << pattern << " " << other;
    }
    EXPECT_EQ(under("prn::/scope:k/stream:_*,READ", stream_resource("k", "_schemas")), kRead);
    EXPECT_EQ(under("prn::/scope:k/stream:_*,READ", topic), kNone);
}

TEST(Rules, WithAWildcardGrantOnlyTheirOwnSpelling) {
    // Whether the rule opens "pay_roll" and "pay.roll", and whether the stream's name leaves that in doubt.
    for (const auto& [inside, expected] : std::map<std::string, std::string>{{"stream:pay_*", "101"},
                                                                             {"stream:pay.*", "011"},
                                                                             {"*_roll", "101"},
                                                                             {"*.roll", "011"},
                                                                             {"stream:pay_roll", "110"},
                                                                             {"stream:pay.roll", "110"},
                                                                             {"stream:pay*", "110"},
                                                                             {"stream:.*", "110"},
                                                                             {"stream:other_*", "000"}}) {
        const Rules rules = rules_of("prn::/scope:k.1/" + inside + ",READ");
        std::string found;
        for (const char* name : {"pay_roll", "pay.roll"})
            found += permission_on(rules, stream_resource("k.1", name)) == kRead ? '1' : '0';
        found += depends_on_spelling(rules, stream_resource("k.1", "pay.roll")) ? '1' : '0';
        EXPECT_EQ(found, expected) << inside;
    }
    for (const auto resource : {reader_group_resource, transactional_id_resource}) {
        EXPECT_EQ(under(resource("k", "pay_*") + ",READ_UPDATE", resource("k", "pay.roll")), kNone);
        EXPECT_EQ(under(resource("k", "pay.*") + ",READ_UPDATE", resource("k", "pay_roll")), kNone);
    }
    EXPECT_TRUE(withdraws(rules_of("prn::/scope:k/stream:pay_*,READ"), rules_of("prn::/scope:k/stream:pay.*,READ")));
}

TEST(Rules, ForAllGroupsGiveNoneAway) {
    const auto gives = [](const std::string& rules) {
        return gives_group(rules_of("prn::" + rules), reader_group_resource("s", "billing"));
    };
    for (const char* rules : {"*,READ_UPDATE", "/scope:s/reader-group:billing,READ", "/scope:*/reader-group:b*,READ",
                              "*,READ;prn::/scope:s/reader-group:billing,READ"})
        EXPECT_TRUE(gives(rules)) << rules;
    for (const char* rules : {"*,READ", "/scope:s/*,READ", "/scope:s/reader-group:*,READ", "/scope:s/.*,READ",
                              "/scope:s/reader-group:.*,READ", "*,NONE;prn::/scope:s/reader-group:billing,READ"})
        EXPECT_FALSE(gives(rules)) << rules;
}

TEST(Rules, NameAKafkaGroupAsItsUsersDo) {
    for (const std::string id : {"a:b/5%", "a%3Ab%2F5%25", "a%3ab%2f5%25", "a:*", "a%*"})
        EXPECT_EQ(under(reader_group_resource("k", id) + ",READ", reader_group_resource("k", "a%3ab%2f5%25")), kRead)
            << id;
    EXPECT_EQ(under("prn::/scope:*/stream:x,READ", reader_group_resource("k", "g%2fstream%3ax")), kNone);
}

TEST(Rules, ThatCanMatchNothingLoadWithAWarning) {
    const auto warnings = [](const std::string& pattern) {
        return Users::parse("u::prn::" + pattern + ",NONE").value().warnings().size();
    };
    for (const char* live : {"*", "/", "/*", "*a_b", "/scope:a", "/scope:a/.*", "/scope:_system/*", "/scope:a*b/str*",
                             "/scope:a/stream:_b_c", "/scope:a/reader-group:b:c@d", "/scope:a/key-value-table:b_c"})
        EXPECT_EQ(warnings(live), 0U) << live;
    for (const char* dead :
         {"", "scope:a", "/scope:", "/scope:a/", "/Scope:a", "/scope:a_b/*", "/stream:x", "/scope:a/x",
          "/scope:a/topic:x", "*/topic:*", "/scope:a/group:*", "/scope:a/stream:", "/scope:a/stream:x/*",
          "/scope:a/stream:x@y", "/scope:a/stream:_RGg", "/scope:a/stream:_MARKx", "/scope:a/stream:t_kvtable"})
        EXPECT_EQ(warnings(dead), 1U) << dead;
}

TEST(Roles, TakeBothSpellingsOfATopicForOneName) {
    Rules rules = rules_of("prn::/scope:k/stream:a.b,READ");
    grant(rules, Role::on_streams("k/a_b", kReadUpdate).value());
    EXPECT_EQ(permission_on(rules, stream_resource("k", "a.b")), kReadUpdate);
    rules = rules_of("prn::/scope:k/*,READ;prn::/scope:k/stream:a_*x,NONE");
    grant(rules, Role::on_streams("k/a.b*", kReadUpdate).value());
    EXPECT_EQ(permission_on(rules, stream_resource("k", "a.bx")), kNone);
}

TEST(Rules, RefuseAnEscapeThatNoIdHas) {
    for (const auto resource : {reader_group_resource, transactional_id_resource}) {
        for (const char* id : {"a%40b", "a%2Db*"}) EXPECT_FALSE(check_can_match({resource("s", id), kNone})) << id;
        for (const char* id : {"a@b", "a%20b", "a%2540b", "%c3%a9", "a%2Cb", "100%"})
            EXPECT_TRUE(check_can_match({resource("s", id), kNone})) << id;
    }
}

TEST(Rules, ManyStarsEnd) {
    std::string pattern = "prn::";
    for (int i = 0; i < 200; ++i) pattern += "*a";
    EXPECT_EQ(under(pattern + "b,READ", stream_resource(std::string(250, 'a'), std::string(250, 'a'))), kNone);
}

TEST(Roles, TakeEffectInEveryOrderAndKeepExceptions) {
    const std::vector<Role> roles{*Role::on_streams("s", kRead), *Role::on_streams("s/x", kReadUpdate),
                                  *Role::on_streams("t/x", kRead), *Role::on_streams("t", kReadUpdate),
                                  Role{{stream_resource("t", "secret"), kNone}, {}}};
    std::vector<std::size_t> order{0, 1, 2, 3, 4};
    do {
        Rules rules;
        for (const std::size_t i : order) grant(rules, roles[i]);
        const Rules once = rules;
        for (const std::size_t i : order) grant(rules, roles[i]);
        ASSERT_EQ(rules, once);
        ASSERT_EQ(permission_on(rules, stream_resource("s", "x")), kReadUpdate);
        ASSERT_EQ(permission_on(rules, stream_resource("s", "y")), kRead);
        ASSERT_EQ(permission_on(rules, stream_resource("t", "x")), kReadUpdate);
        ASSERT_EQ(permission_on(rules, scope_resource("t")), kReadUpdate);
        ASSERT_EQ(permission_on(rules, stream_resource("t", "secret")), kNone);
        for (const std::size_t i : order) ASSERT_TRUE(revoke(rules, roles[i]));
        ASSERT_EQ(rules, Rules{});
    } while (std::ranges::next_permutation(order).found);
}

TEST(Roles, AGrantKeepsExceptionsThatAWiderDenialHides) {
    for (const char* scope : {"s", "*"}) {
        Rules rules;
        grant(rules, Role{{stream_resource(scope, "secret"), kNone}, {}});
        grant(rules, Role{{scope_resource("s") + "/*", kNone}, {}});
        grant(rules, *Role::on_streams("s", kReadUpdate));
        EXPECT_EQ(permission_on(rules, stream_resource("s", "x")), kReadUpdate) << scope;
        EXPECT_EQ(permission_on(rules, stream_resource("s", "secret")), kNone) << scope;
    }
}

TEST(Roles, AGrantKeepsEarlierGrantsInsideADenial) {
    Rules rules;
    for (const char* scope : {"s", "t"}) {
        grant(rules, Role{{stream_resource(scope, "*"), kNone}, {}});
        grant(rules, *Role::on_streams(std::string{scope} + "/x", kRead));
    }
    EXPECT_EQ(permission_on(rules, stream_resource("s", "x")), kRead);
    grant(rules, *Role::on_streams("t", kReadUpdate));
    EXPECT_EQ(permission_on(rules, stream_resource("t", "x")), kRead);
    EXPECT_EQ(permission_on(rules, stream_resource("t", "y")), kNone);
}

TEST(Roles, OpenNoStreamThatTheyDoNotName) {
    for (const char* target : {"a/x", "a/x*", "a*/x", "*a/x", "*/x"}) {
        for (const Permission permission : {kRead, kReadUpdate}) {
            const Result<Role> role = Role::on_streams(target, permission);
            Rules rules;
            if (role) grant(rules, *role);
            EXPECT_EQ(permission_on(rules, stream_resource("a", "x")), role ? permission : kNone) << target;
            EXPECT_EQ(permission_on(rules, stream_resource("a", "data")), kNone) << target;
            EXPECT_EQ(permission_on(rules, table_resource("a", "data")), kNone) << target;
        }
    }
}

TEST(Roles, RevokeKeepsWhatAnotherReaderNeeds) {
    Rules rules;
    grant(rules, *Role::on_streams("s/x", kRead));
    const Rules only_x = rules;
    for (const char* other : {"s/y", "s"}) {
        grant(rules, *Role::on_streams(other, kRead));
        EXPECT_TRUE(revoke(rules, *Role::on_streams(other, kRead)));
        EXPECT_EQ(rules, only_x);
    }
    EXPECT_FALSE(revoke(rules, *Role::on_streams("s/y", kRead)));
    EXPECT_FALSE(Role::on_streams("s/", kRead));
    EXPECT_FALSE(Role::on_streams("s,READ;prn::*", kRead));
}

TEST(UsersFile, AcceptsPravegasDefaultAdministrator) {
    const std::string hash = encode_hex(
        "5000:c12fa57b35975e4a40840799489373adc643ae2628e904b030596fd9a1bdafa9:"
        "697c0b6c9f448dd2bf352dce0ba9e3d9a8d0bd289c07baff5ca1f373e6187251"
        "4d9a045a27e10563c01e3d6ee1d4be4eeecc5f6f0def0d7ae17edbcef877d9ca");
    const auto users = Users::parse("admin:" + hash + ":prn::*,READ_UPDATE;\n");
    ASSERT_TRUE(users) << users.error().detail();
    const auto admin = users->find("admin");
    EXPECT_TRUE(admin->password->matches("1111_aaaa"));
    EXPECT_FALSE(admin->password->matches("1111_aaab"));
    EXPECT_FALSE(admin->password->matches(""));
    EXPECT_EQ(admin->to_line(), "admin:" + hash + ":prn::*,READ_UPDATE;");
}

TEST(UsersFile, AcceptsFilesAsPeopleSaveThem) {
    const auto users =
        Users::parse("\xEF\xBB\xBF# staff\r\n\r\nAnn Lee:\r\n  bob:: *,READ_UPDATE; prn::/ , READ # note\r\n");
    ASSERT_TRUE(users);
    EXPECT_FALSE(users->find("Ann Lee")->password);
    EXPECT_EQ(users->find("bob")->rules, rules_of("prn::/,READ"));
    EXPECT_THAT(users->warnings(), ::testing::ElementsAre(HasSubstr("line 4: rule 1")));
}

TEST(UsersFile, UnderstandsOrdinarySpellingsOfLogins) {
    for (const std::string entry :
         {"login = token+role", "LOGIN=Token, role", "login=\ttoken + role # CI", "login=role token;#"})
        EXPECT_EQ(Users::parse("ann::" + entry + ";").value().find("ann")->to_line(), "ann::login=token+role;")
            << entry;
    EXPECT_TRUE(Users::parse("ann::login=;").value().find("ann")->usable_logins().empty());
}

TEST(UsersFile, RefusesWhatItDoesNotUnderstand) {
    for (const std::string entries :
         {"login: token", "login", "logins=token", "login=tokens", "login=token;login=certificate", "login=token;role",
          "prn::/scope:x", "prn::/scope:x NONE", "PRN::/scope:x,NONE", "scope:x,READ", "x/y,NONE", "# a; prn::*,READ",
          "prn::/,READ\nann::"}) {
        const auto users = Users::parse("\nann::" + entries);
        ASSERT_FALSE(users) << entries;
        EXPECT_THAT(users.error().detail(), ::testing::ContainsRegex("^line [23]: "));
    }
}

TEST(UsersFile, AMistypedDenialLocksOnlyTheUserWhoseGrantItWouldLimit) {
    const std::string denial = "prn::/scope:s/topic:pay,NONE;";
    const std::string grant = "prn::/scope:s/*,READ;";
    const Users users = Users::parse("ann::" + denial + grant + "\nbob::" + grant + denial).value();
    EXPECT_TRUE(users.find("ann")->usable_logins().empty());
    EXPECT_EQ(users.find("ann")->to_line(), "ann::" + denial + grant);
    EXPECT_TRUE(users.find("bob")->may_log_in_with(LoginMethod::kToken));
    EXPECT_THAT(users.warnings(), ::testing::Contains(HasSubstr("line 1: rule 2 follows a denial")));
}

TEST(UsersFile, ErrorsNameTheLineAndShowNoHash) {
    const std::string hash = PasswordHash::of("p", 1).to_string();
    for (const std::string& line : {hash, ":" + hash, "a:" + hash + "0:", "a:" + hash + ":prn::*,WRITE",
                                    std::string{"a::prn::/scope:(a|b),READ"}, "a::prn::/ " + hash + ",READ"}) {
        const auto users = Users::parse("# comment\nb::\n" + line);
        ASSERT_FALSE(users) << line;
        EXPECT_THAT(users.error().detail(), ::testing::StartsWith("line 3: "));
        EXPECT_THAT(users.error().detail(), ::testing::Not(HasSubstr(hash.substr(0, 8))));
    }
    EXPECT_FALSE(PasswordHash::parse(PasswordHash{kMaxHashRounds + 1, "salt", std::string(64, 'k')}.to_string()));
}

TEST(UsersFile, HoldsTenThousandUsers) {
    const std::string rest = ":" + PasswordHash::of("p", 1).to_string() + ":prn::/scope:s/*,READ\n";
    std::string text;
    for (int i = 0; i < 10'000; ++i) text += "user" + std::to_string(i) + rest;
    EXPECT_EQ(Users::parse(text)->all().size(), 10'000u);
}

TEST(UsersFile, EditsKeepOtherLinesAndRemoveRepeatedOnes) {
    const std::string text =
        "\xEF\xBB\xBF"
        "a::\r\n# a: note\r\nab::\r\na::";
    EXPECT_EQ(Users::parse(text)->all().size(), 2u);
    EXPECT_EQ(without_user(text, "a"), "\xEF\xBB\xBF# a: note\r\nab::\r\n");
    EXPECT_EQ(without_user("a::\n", "a"), "# no users\n");
    EXPECT_EQ(with_user(text, User{"ab", {}, rules_of("prn::/,READ")}),
              "\xEF\xBB\xBF"
              "a::\r\n# a: note\r\nab::prn::/,READ;\r\na::");
    EXPECT_EQ(with_user(text, User{"c", {}, {}}), text + "\r\nc::\r\n");
    EXPECT_FALSE(is_utf16(with_user("", User{"\xFF\xFE", {}, {}}))) << "the file must not look like UTF-16";
}

TEST(Networks, AreAddressesOrSlash64) {
    for (const char* peer : {"ipv4:192.0.2.1:5", "192.0.2.1:6", "192.0.2.1", "ipv6:%5B::ffff:192.0.2.1%5D:7"})
        EXPECT_EQ(network_of(peer), "192.0.2.1");
    for (const char* peer : {"ipv6:%5B2001:db8::1%5D:5", "[2001:db8::a:b:c:d]:6", "[2001:db8:0:0:1::%eth0]:7"})
        EXPECT_EQ(network_of(peer), "2001:db8:0:0::/64");
    EXPECT_EQ(network_of("[2001:db8::1:a:b:c:d]:6"), "2001:db8:0:1::/64");
}

Rules parsed_rules(const std::string& text) { return Users::parse("u::" + text)->find("u")->rules; }

TEST(AppendRules, AddUpOnlyWithRead) {
    using enum Permission;
    const auto on_x = [](std::initializer_list<const char*> words) {
        std::string text;
        for (const char* word : words) text += std::string{"prn::/scope:s/*,"} + word + ";";
        return permission_on(parsed_rules(text), stream_resource("s", "x"));
    };
    EXPECT_EQ(on_x({"APPEND", "READ_UPDATE"}), kAppend);
    EXPECT_EQ(on_x({"APPEND", "READ"}), kReadAppend);
    EXPECT_EQ(on_x({"READ", "READ_UPDATE", "APPEND"}), kReadAppend);
    EXPECT_EQ(on_x({"READ", "NONE", "APPEND"}), kRead);
    EXPECT_FALSE(includes(kRead, kAppend));
    EXPECT_FALSE(includes(kAppend, kRead));
    for (const std::string& other : {root_resource(), scope_resource("s"), reader_group_resource("s", "x"),
                                     table_resource("s", "x"), transactional_id_resource("s", "x")}) {
        EXPECT_EQ(permission_on(parsed_rules("prn::*,APPEND"), other), kNone) << other;
        EXPECT_FALSE(check_can_match({other, kAppend})) << other;
    }
}

TEST(AppendRules, GrantsAddUpInAnyOrder) {
    std::vector<std::pair<const char*, Permission>> options;
    for (const char* target : {"s", "s/x*", "s/x", "s/*x", "*/x"})
        for (const Permission one : {Permission::kAppend, Permission::kRead, Permission::kReadUpdate})
            if (Role::on_streams(target, one)) options.emplace_back(target, one);
    const std::size_t n = options.size();
    for (std::size_t choice = 0; choice < n * n * n; ++choice) {
        Rules rules;
        Permission wanted = Permission::kNone;
        for (const std::size_t index : {choice % n, choice / n % n, choice / n / n}) {
            const Rules before = rules;
            grant(rules, *Role::on_streams(options[index].first, options[index].second));
            wanted = sum_of(wanted, options[index].second);
            ASSERT_EQ(permission_on(rules, stream_resource("s", "x")), wanted) << choice;
            ASSERT_FALSE(withdraws(before, rules)) << choice;
        }
    }
}

TEST(PrefixRules, CreateOnlyTheirOwnNames) {
    const Rules rules = parsed_rules(
        "prn::/scope:s/stream:app_secret,NONE;prn::/scope:s/stream:app_*,READ_UPDATE;"
        "prn::/scope:s/stream:log*,APPEND;prn::/scope:s/stream:one,READ_UPDATE;prn::/scope:s/stream:*,READ_UPDATE");
    EXPECT_TRUE(may_create_stream(rules, "s", "app_new"));
    EXPECT_FALSE(may_create_stream(rules, "t", "app_new"));
    for (const char* name : {"app_secret", "app.new", "app-new", "logs", "one"})
        EXPECT_FALSE(may_create_stream(rules, "s", name)) << name;
}

TEST(PrefixRules, LoseTheirOverlapWithANewDenial) {
    const std::string grant = "prn::/scope:s/stream:a*,READ_UPDATE;";
    for (const std::string denial : {"prn::/scope:s/stream:*b,NONE;", "prn::*secret*,READ;"}) {
        EXPECT_TRUE(withdraws(parsed_rules(grant), parsed_rules(denial + grant))) << denial;
        EXPECT_FALSE(withdraws(parsed_rules(grant), parsed_rules(grant + denial))) << denial;
    }
}

TEST(Scram, AgreesWithTheExampleOfRfc7677) {
    const ScramSalt salt{*from_base64("W22ZaJ0SNY7soEsUEjb6gQ=="), 4096};
    const ScramKeys keys = *ScramKeys::parse(ScramKeys::of("pencil", PasswordHash::of("pencil", 1), salt).to_string());
    const std::string ours = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const std::string last = "c=biws,r=rOprNGfwEbeRWgbNEkqO" + ours + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    ScramDialogue dialogue = *ScramDialogue::begin(ScramHash::kSha256, "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    ScramDialogue replayed = dialogue;
    dialogue.challenge(salt, ours);
    EXPECT_EQ(keys.check(*dialogue.finish(last)), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    for (std::size_t at = 0; at < last.size(); ++at) {
        std::string changed = last;
        changed[at] ^= 1;
        const auto proof = dialogue.finish(changed);
        EXPECT_FALSE(proof && keys.check(*proof)) << changed;
    }
    replayed.challenge(salt, "another");
    EXPECT_FALSE(replayed.finish(last));
    EXPECT_EQ(ScramDialogue::begin(ScramHash::kSha512, "y,a=a=2C=3D,n=a=2C=3D,r=1,x=y")->name(), "a,=");
    for (const char* bad : {"", "n,,n=a", "n,,n=a=,r=1", "n,a=b,n=a,r=1", "p=tls-unique,,n=a,r=1", "n,,m=x,n=a,r=1"})
        EXPECT_FALSE(ScramDialogue::begin(ScramHash::kSha256, bad)) << bad;
}

TEST(Acls, AddUpInAnyOrderAndADenialWins) {
    const std::string x = stream_resource("s", "x_1");
    std::vector<std::string> acls{"acl=ALLOW,DESCRIBE,TOPIC,LITERAL,s/*;", "acl=ALLOW,READ,TOPIC,PREFIXED,s/x_;",
                                  "acl=ALLOW,WRITE,TOPIC,LITERAL,s/x_1;"};
    do {
        const std::string line = join(acls, "");
        EXPECT_EQ(parse_user_line("u::" + line)->to_line(), "u::" + line);
        EXPECT_EQ(under(line, x), kReadAppend);
        EXPECT_EQ(under(line, stream_resource("s", "x.1")), kDescribe);
        EXPECT_EQ(under(line, stream_resource("t", "x_1")), kNone);
        EXPECT_EQ(under("prn::*,READ_UPDATE;" + line + "acl=DENY,ALL,TOPIC,PREFIXED,s/x", x), kNone);
        EXPECT_FALSE(acl_allows(rules_of(x + ",NONE;" + line), AclOperation::kDescribe, x));
    } while (std::ranges::next_permutation(acls).found);
    EXPECT_EQ(under("acl=ALLOW,READ,GROUP,PREFIXED,s/%2a", reader_group_resource("s", "g")), kNone);
    for (const char* bad :
         {"ALLOW,READ,TOPIC,PREFIXED,s/.", "DENY,READ,TOPIC,LITERAL,s/x", "ALLOW,ALL,TOPIC,LITERAL,*/x",
          "DENI,ALL,TOPIC,LITERAL,s/x", "ALLOW,ALL,GROUP,LITERAL,s/a*", "ALLOW,ALL,CLUSTER,LITERAL,s/x"})
        EXPECT_FALSE(Acl::parse(bad)) << bad;
}

TEST(Seal, OpensOnlyTheSameBytesAtTheSamePath) {
    const SealKeys keys = *SealKeys::parse(std::string(64, 'k'));
    // From another implementation of docs/formats/users.md.
    const std::string value =
        *decode_hex("012201d79ca7231bd2000000000000000000000000fd42f74745b28ad507dfa9dc8f5988b6bb8aa0831f3a");
    EXPECT_EQ(keys.open("/controller/users/00", value).value(), "ann::\n");
    EXPECT_FALSE(keys.open("/controller/users/01", value));
    EXPECT_FALSE(SealKeys::parse(std::string(64, 'n'))->open("/controller/users/00", value));
    for (std::size_t at = 0; at < value.size(); ++at) {
        std::string damaged = value;
        damaged[at] ^= 1;
        EXPECT_FALSE(keys.open("/controller/users/00", damaged) ||
                     keys.open("/controller/users/00", value.substr(0, at)));
    }
    EXPECT_EQ(keys.open("/p", keys.seal("/p", "")).value(), "");
    EXPECT_NE(keys.seal("/p", "a"), keys.seal("/p", "a"));
}

TEST(Scram, KeysEndWithTheirPassword) {
    User user{"ann", PasswordHash::of("one", 1), {}};
    user.scram.push_back(ScramKeys::of("one", *user.password, ScramSalt::random()));
    EXPECT_EQ(Users::parse(user.to_line())->find("ann")->to_line(), user.to_line());
    user.password = PasswordHash::of("two", 1);
    const Users edited = *Users::parse(user.to_line());
    EXPECT_TRUE(edited.find("ann")->scram.empty());
    EXPECT_EQ(edited.warnings().size(), 1u);
}

}  // namespace
}  // namespace millrace::auth
