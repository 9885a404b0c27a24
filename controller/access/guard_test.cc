// SPDX-License-Identifier: Apache-2.0
//
// Tries every row of the tables of calls with every kind of caller, and then the rules that depend on stored objects.
#include "controller/access/testing/guard_fixture.h"

#include <set>

#include "common/auth/roles.h"
#include "common/base/text.h"
#include "common/telemetry/log.h"
#include "proto/records/bookmarks.pb.h"

namespace millrace::controller::access {
namespace {

using proto::ControllerMethod;
using proto::Resource;
using proto::Rule;
using Operation = pb::StreamInfo;

template <class T>
std::string outcome(const Result<T>& result) {
    return result ? "ok" : std::string{to_string(result.error().code())};
}
const std::string kDenied{to_string(ErrorCode::kPermissionDenied)};
const std::string kInvalid{to_string(ErrorCode::kInvalidArgument)};
const std::string kMissing{to_string(ErrorCode::kNotFound)};
const std::string kStranger{to_string(ErrorCode::kUnauthenticated)};

std::vector<ControllerMethod> guarded_rows() {
    std::vector<ControllerMethod> rows{proto::kAllMethods.begin(), proto::kAllMethods.end()};
    std::erase_if(rows, [](const ControllerMethod& row) {
        return row.resource == Resource::kNone || row.resource == Resource::kByHandler;
    });
    return rows;
}

// The rules that the row's request needs, each with the least permission.
std::vector<std::pair<std::string, Permission>> least_rules(const ControllerMethod& row) {
    const std::string scope = "prn::/scope:s";
    std::vector<std::pair<std::string, Permission>> rules;
    if (row.resource == Resource::kRoot) rules.emplace_back("prn::/", row.permission);
    if (row.resource == Resource::kScope || row.rule == Rule::kWholeScope) rules.emplace_back(scope, row.permission);
    if (row.resource == Resource::kStream) rules.emplace_back(scope + "/stream:x", row.permission);
    if (row.resource == Resource::kKeyValueTable) rules.emplace_back(scope + "/key-value-table:x", row.permission);
    if (row.resource == Resource::kReaderGroup || row.rule == Rule::kAsSubscriber) {
        rules.emplace_back(scope + "/reader-group:x", Permission::kRead);
    }
    if (row.request == "ReaderGroupConfiguration") rules.emplace_back(scope + "/stream:x", Permission::kRead);
    return rules;
}

std::string rule_text(const std::string& resource, Permission permission) {
    return resource + "," + std::string{auth::permission_name(permission)} + ";";
}

class Matrix : public GuardFixture {
protected:
    Matrix() { run_handlers_ = false; }

    void expect(const std::string& wanted, const ControllerMethod& row, const std::string& body,
                const std::string& authorization, const std::string& certificate = "") {
        EXPECT_EQ(outcome(send(row, body, authorization, certificate)), wanted) << row.name;
        if (wanted == "ok") {
            EXPECT_TRUE(reached_.contains(row.path())) << row.name;
        } else {
            EXPECT_TRUE(reached_.empty()) << row.name;
        }
    }
};

TEST_F(Matrix, TheControllerServesExactlyTheRows) {
    const std::vector<ControllerMethod> rows = guarded_rows();
    EXPECT_EQ(std::ssize(port_->handlers),
              std::ssize(rows) + 1 + std::ranges::count_if(rows, &ControllerMethod::has_dry_run));
    expect("ok", proto::kGetControllerServerListMethod, "", "");
}

TEST_F(Matrix, StrangersReachNoHandler) {
    auth::TokenAuthority foreign{runtime_.clock};
    ASSERT_TRUE(foreign.load_keys(auth::generate_token_key()).ok());
    const std::string old_node = tokens_.node_authorization();
    world_.run_for(std::chrono::hours{1});
    const std::string delegation = tokens_.issue("admin", {auth::Grant::everything(Permission::kReadUpdate)}).value();
    std::string forged = kValidBearer;
    forged[forged.size() - 5] = forged[forged.size() - 5] == 'A' ? 'B' : 'A';
    set_user("gone", "prn::*,READ_UPDATE");
    ASSERT_EQ(outcome(call("gone", "listScopes", pb::ScopesRequest{})), "ok");
    set_user("gone", "");

    const std::tuple<const char*, std::string, std::string> strangers[] = {
        {"no credentials", "", ""},
        {"wrong password", basic("admin", "wrong"), ""},
        {"removed user", basic("gone"), ""},
        {"removed user's certificate", "", "gone"},
        {"expired bearer token", kExpiredBearer, ""},
        {"forged bearer token", forged, ""},
        {"delegation token as a bearer token", "Bearer " + delegation, ""},
        {"delegation token as a node token", "Node " + delegation, "node"},
        {"expired node token", old_node, "node"},
        {"node token of another cluster", foreign.node_authorization(), "node"},
        {"node token without a certificate", tokens_.node_authorization(), ""},
        {"node token with a user's certificate", tokens_.node_authorization(), "admin"},
        {"node's certificate without a token", "", "node"},
    };
    for (const auto& [what, authorization, certificate] : strangers) {
        SCOPED_TRACE(what);
        for (const auto& row : guarded_rows()) expect(kStranger, row, request_for(row), authorization, certificate);
    }
}

TEST_F(Matrix, NodesMayMakeEveryCallAndAdministratorsAllOthers) {
    for (const auto& row : guarded_rows()) {
        expect("ok", row, request_for(row), tokens_.node_authorization(), "node");
        const std::string wanted = row.resource == Resource::kNode ? kDenied : "ok";
        expect(wanted, row, request_for(row), basic("admin"));
        expect(wanted, row, request_for(row), kValidBearer);
        expect(wanted, row, request_for(row), "", "admin");
    }
}

TEST_F(Matrix, TheLeastRulesSufficeAndEachIsNeeded) {
    for (const auto& row : guarded_rows()) {
        if (row.resource == Resource::kNode) continue;
        std::string rules;
        for (const auto& [resource, permission] : least_rules(row)) {
            rules += rule_text(resource, permission);
            const Permission less = includes(Permission::kRead, permission) ? Permission::kNone : Permission::kRead;
            set_user("ann", rule_text(resource, less) + "prn::*,READ_UPDATE");
            expect(kDenied, row, request_for(row), basic("ann"));
        }
        set_user("ann", rules + (row.name == "takeMoment" ? "prn::*,READ" : "prn::*,NONE"));
        expect("ok", row, request_for(row), basic("ann"));
    }
}

// Goal: a refusal names all that its user lacks, and a removal takes all of it away again.
// Method: a user without rights makes each call, and runs the commands of the refusals until the call passes.
TEST_F(Matrix, ThePrintedGrantsAllowEachCallUntilTheUserIsRemoved) {
    for (const auto& row : guarded_rows()) {
        if (row.resource == Resource::kNode) continue;
        SCOPED_TRACE(row.name);
        auth::Rules rules{{"prn::/scope:other", Permission::kRead}};
        Result<std::string> reply = std::string{};
        for (int grants = 0; grants <= 2; ++grants) {
            std::string text;
            for (const auth::Rule& rule : rules) text += rule.to_string() + ";";
            set_user("ann", text);
            if (reply = send(row, request_for(row), basic("ann")); reply) break;
            std::string_view command = reply.error().detail();
            ASSERT_TRUE(command.starts_with("cannot ")) << command;
            take_until(command, '`');
            const std::vector<std::string_view> words = split(take_until(command, '`'), " ");
            ASSERT_GE(words.size(), 5u) << reply.error().detail();
            const auto roles = auth::roles_of(words[4].substr(2), words.back()).value();
            for (const auth::Role& role : roles) auth::grant(rules, role);
        }
        ASSERT_EQ(outcome(reply), "ok");
        const std::size_t at = reply->find("eyJ");
        EXPECT_TRUE(at == std::string::npos || holds(reply->substr(at)));
        set_user("ann", "");
        expect(kStranger, row, request_for(row), basic("ann"));
        EXPECT_TRUE(at == std::string::npos || !holds(reply->substr(at)));
    }
}

TEST(Refusals, PrintNoGrantThatMisleads) {
    using testing::HasSubstr;
    const auto why_not = [](const std::string& rule, Permission permission, std::vector<std::string> roles = {}) {
        auto user = std::make_shared<auth::User>();
        user->name = "ann";
        user->rules = {auth::Rule::parse(rule).value()};
        user->rules.front().role = roles.empty() ? 0 : 1;
        const auth::Identity ann{.user = user, .expires = {}, .proof = {.roles = std::move(roles)}};
        return ann.why_not(permission, "prn::/scope:s/stream:x");
    };
    EXPECT_THAT(why_not("prn::/,READ", Permission::kDescribe), HasSubstr("grant ann --append s/x"));
    EXPECT_THAT(why_not("prn::*,NONE", Permission::kRead), testing::Not(HasSubstr("grant")));
    EXPECT_THAT(why_not("prn::/,READ", Permission::kRead, {"staff"}), HasSubstr("grant staff --consume s/x"));
}

TEST_F(Matrix, TenantsStayOutOfOtherScopes) {
    set_user("neighbour", "prn::/scope:t,READ_UPDATE;prn::/scope:t/*,READ_UPDATE");
    set_user("wide", "prn::/scope:*,READ_UPDATE");
    const Namer system = [](const std::string& usual) { return usual == "s" ? "_system" : usual; };
    for (const auto& row : guarded_rows()) {
        if (row.resource == Resource::kLogin) continue;
        expect(kDenied, row, request_for(row), basic("neighbour"));
        if (row.request != "HeatmapRequest") expect(kDenied, row, request_for(row, system), basic("wide"));
    }
}

// Reflection finds the names, so this test fails if a request gains a name that the guard does not check.
TEST_F(Matrix, EveryNameInARequestIsChecked) {
    set_user("ann", "prn::*foreign*,NONE;prn::*,READ_UPDATE");
    for (const auto& row : proto::kControllerMethods) {
        int names = 0;
        request_for(row, [&](const std::string& usual) { return ++names, usual; });
        for (int changed = 0; changed < names; ++changed) {
            const auto with = [&](const std::string& name) {
                int index = 0;
                return request_for(row, [&](const std::string& usual) { return index++ == changed ? name : usual; });
            };
            for (const std::string& bad : {std::string{}, std::string{"*"}, std::string{"s/stream:x"},
                                           std::string{"a:b"}, std::string{"a\n"}, std::string(300, 'a')}) {
                expect(kInvalid, row, with(bad), basic("admin"));
            }
            // As in Pravega, permission on the parent is enough to create an object or to delete an empty scope.
            const bool parent_decides = (row.resource == Resource::kRoot && row.rule == Rule::kAlways) ||
                                        (row.resource == Resource::kScope && changed == 1);
            expect(parent_decides ? "ok" : kDenied, row, with("foreign"), basic("ann"));
        }
    }
}

TEST_F(Matrix, TheLastOfARepeatedFieldCountsAsItDoesForTheHandler) {
    set_user("ann", "prn::/scope:s/*,READ_UPDATE");
    const ControllerMethod row = proto::kTruncateStreamMethod;
    const std::string foreign = request_for(row, [](const std::string&) { return "t"; });
    expect(kDenied, row, request_for(row) + foreign, basic("ann"));
    expect(kInvalid, row, request_for(row) + "\xff", basic("ann"));
}

TEST_F(Matrix, RepliesHaveTheTokenOfTheirRow) {
    for (const auto& row : proto::kControllerMethods) {
        const std::string bytes = send(row, request_for(row), basic("admin")).value();
        if (row.token == proto::Token::kNone || row.token == proto::Token::kEmpty) {
            EXPECT_EQ(bytes.find("eyJ"), std::string::npos) << row.name;
            continue;
        }
        const auto reply = new_message(row.reply);
        ASSERT_TRUE(reply->ParseFromString(bytes));
        const auto* field = reply->GetDescriptor()->FindFieldByName("delegationToken");
        const auth::VerifiedToken token = tokens_.verify(reply->GetReflection()->GetString(*reply, field)).value();
        const std::string segment = row.resource == Resource::kKeyValueTable ? "s/x_kvtable/0" : "s/x/0";
        EXPECT_EQ(token.user, "admin");
        EXPECT_EQ(token.grants.size(), 1u) << row.name;
        EXPECT_TRUE(token.may(Permission::kRead, segment)) << row.name;
        EXPECT_EQ(token.may(Permission::kReadUpdate, segment), row.token != proto::Token::kRead) << row.name;
    }
}

TEST_F(Matrix, CallsWithoutARowFail) {
    EXPECT_EQ(outcome(send({"/millrace.Cluster/new", "", {}, ""})), kStranger);
    EXPECT_TRUE(send({"/millrace.Cluster/new", "", {{"authorization", basic("admin")}}, ""})
                    .error()
                    .is(ErrorCode::kUnsupported));
    const Handlers unlisted{{"/millrace.Cluster/new", port_->otherwise}};
    const auto server = world_.run([&] { return guard_->serve({}, unlisted, port_->otherwise); });
    ASSERT_FALSE(server.ok());
    EXPECT_NE(server.error().detail().find("/millrace.Cluster/new"), std::string::npos);
}

TEST_F(Matrix, OnlyNodesForwardCalls) {
    const ControllerMethod row = proto::kCreateTransactionMethod;
    rpc::Request request{
        row.path(), request_for(row), {{"millrace-forwarded", "1"}, {"authorization", basic("admin")}}, "", "node"};
    ASSERT_TRUE(send(request).ok());
    EXPECT_TRUE(reached_.at(row.path()).metadata.empty());

    const auto channel = guard_->channel({"other", 9090});
    const Deadline deadline = Deadline::after(world_.clock(), std::chrono::seconds{1});
    ASSERT_TRUE(world_.run([&] { return channel->call(row.path(), "", deadline, request.metadata); }).ok());
    request.metadata = port_->sent;
    admitted_.clear();
    EXPECT_EQ(send(request).value(), "") << "the first controller adds the token";
    EXPECT_TRUE(reached_.at(row.path()).metadata.contains("millrace-forwarded"));
    EXPECT_TRUE(admitted_.empty());

    expect(kDenied, proto::kHeatmapMethod, encode(cluster::HeatmapRequest{{"s", "x"}, true}), basic("admin"));
}

TEST_F(Matrix, LimitsSeeOnlyAllowedCalls) {
    set_user("ann", "prn::/scope:s/*,READ");
    admission_ = Error{ErrorCode::kNoSpace, "too many"};
    const ControllerMethod seal = proto::kSealStreamMethod;
    expect(kDenied, seal, request_for(seal), basic("ann"));
    EXPECT_TRUE(admitted_.empty());
    expect(outcome(admission_), seal, request_for(seal), basic("admin"));
    EXPECT_EQ(admitted_, std::vector<std::string>{"s"});
}

TEST_F(Matrix, WaitingForALimitDoesNotExtendAToken) {
    admission_delay_ = std::chrono::seconds{5};
    const WallTime asked = runtime_.clock.wall_now();
    const auto reply = call<pb::DelegationToken>("admin", "getDelegationToken", service::to_info({"s", "x"})).value();
    EXPECT_TRUE(
        tokens_.verify(reply.delegationtoken())->expired(asked + auth::kDefaultTokenLife + std::chrono::seconds{1}));
}

TEST_F(Matrix, LimitsWorkWithoutSecurity) {
    auto owned = std::make_unique<Port>();
    Port& port = *owned;
    const auto limited = limit_calls(std::move(owned), admit());
    const ControllerMethod row = proto::kCreateTransactionMethod;
    const rpc::Handler handler = [](rpc::Request) -> Task<Result<std::string>> { co_return std::string{}; };
    ASSERT_TRUE(world_.run([&] { return limited->serve({}, {{row.path(), handler}}, handler); }).ok());
    const auto ask = [&](rpc::Metadata headers) {
        return outcome(
            world_.run([&] { return port.handlers.at(row.path())({row.path(), request_for(row), headers, ""}); }));
    };
    EXPECT_EQ(ask({}), "ok");
    admission_ = Error{ErrorCode::kNoSpace, "too many"};
    EXPECT_EQ(ask({}), outcome(admission_));
    EXPECT_EQ(ask({{"millrace-forwarded", "1"}}), "ok");
    EXPECT_EQ(admitted_, (std::vector<std::string>{"s", "s"}));
}

// ---- With the real handlers ----

pb::ScopeInfo scope_info(const std::string& name) {
    pb::ScopeInfo info;
    info.set_scope(name);
    return info;
}

pb::StreamConfig stream_config(const std::string& name, int segments = 1) {
    pb::StreamConfig config;
    *config.mutable_streaminfo() = service::to_info({"s", name});
    config.mutable_scalingpolicy()->set_minnumsegments(segments);
    return config;
}

pb::ReaderGroupConfiguration group_config(const std::string& name, const std::string& stream, bool subscribes = false) {
    pb::ReaderGroupConfiguration config;
    config.set_scope("s");
    config.set_readergroupname(name);
    config.set_readergroupid("00000000-0000-0000-0000-000000000001");
    config.set_maxoutstandingcheckpointrequest(1);
    config.set_retentiontype(subscribes ? pb::ReaderGroupConfiguration::MANUAL : pb::ReaderGroupConfiguration::NONE);
    *config.add_startingstreamcuts()->mutable_streaminfo() = service::to_info({"s", stream});
    return config;
}

pb::ReaderGroupInfo group_info(const std::string& name) {
    pb::ReaderGroupInfo info;
    info.set_scope("s");
    info.set_readergroup(name);
    info.set_readergroupid(group_config(name, "x").readergroupid());
    return info;
}

class Guarded : public GuardFixture {
protected:
    Guarded() {
        set_user("reader", "prn::/scope:s,READ;prn::/scope:s/stream:x,READ;prn::/scope:s/reader-group:*,READ");
        call("admin", "createScope", scope_info("s")).value();
    }

    std::string signed_token(const std::string& user, const std::string& stream) {
        return call<pb::DelegationToken>(user, "getDelegationToken", service::to_info({"s", stream}))
            ->delegationtoken();
    }

    // Describes the grants of the token that the user gets, or the refusal.
    std::string token(const std::string& user, const std::string& stream, Operation::AccessOperation operation) {
        pb::StreamInfo info = service::to_info({"s", stream});
        info.set_accessoperation(operation);
        const auto reply = call<pb::DelegationToken>(user, "getDelegationToken", info);
        if (!reply) return outcome(reply);
        if (reply->delegationtoken().empty()) return "";
        const auth::VerifiedToken verified = tokens_.verify(reply->delegationtoken()).value();
        std::set<std::string> grants;
        for (const auth::Grant& grant : verified.grants) {
            grants.insert((grant.permission == Permission::kRead ? "read " : "write ") + grant.stream);
        }
        std::string text;
        for (const std::string& grant : grants) text += (text.empty() ? "" : ", ") + grant;
        return text;
    }

    void make_table(const std::string& name) {
        pb::KeyValueTableConfig table;
        table.set_scope("s");
        table.set_kvtname(name);
        table.set_partitioncount(1);
        table.set_primarykeylength(8);
        call("admin", "createKeyValueTable", table).value();
    }
};

TEST_F(Guarded, AReaderWritesOnlyItsGroupsState) {
    call("admin", "createStream", stream_config("x")).value();
    call("reader", "createReaderGroup", group_config("g", "x")).value();
    EXPECT_EQ(token("reader", "x", Operation::NONE), "");
    for (const auto operation : {Operation::READ, Operation::UNSPECIFIED, Operation::ANY, Operation::READ_WRITE}) {
        EXPECT_EQ(token("reader", "x", operation), "read x");
        EXPECT_EQ(token("reader", "_MARKx", operation), "read _MARKx");
        EXPECT_EQ(token("reader", "_MARKy", operation), kDenied);
    }
    EXPECT_EQ(token("reader", "x", Operation::WRITE), kDenied);
    EXPECT_EQ(token("reader", "_MARKx", Operation::WRITE), kDenied);
    EXPECT_EQ(token("reader", "_RGg", Operation::READ_WRITE), "write _RGg");
    EXPECT_EQ(token("reader", "_RGg", Operation::READ), "read _RGg");
    EXPECT_EQ(token("reader", "_RGg_kvtable", Operation::READ_WRITE), kDenied);
    EXPECT_EQ(token("reader", "x", static_cast<Operation::AccessOperation>(6)), kInvalid);
}

TEST_F(Guarded, NobodyMayWriteAStreamThatDoesNotExist) {
    for (const std::string name : {"x", "_MARKx", "_RGg"}) {
        EXPECT_EQ(token("admin", name, Operation::WRITE), kMissing) << name;
        EXPECT_EQ(token("admin", name, Operation::UNSPECIFIED), "read " + name);
    }
    // Java's token for the table x must not open the stream x.
    make_table("x");
    EXPECT_EQ(token("admin", "x", Operation::READ_WRITE), "read x, write x_kvtable");
    call("admin", "createStream", stream_config("x")).value();
    EXPECT_EQ(token("admin", "x", Operation::WRITE), "write x");
}

TEST_F(Guarded, AReaderGetsNoTokenForAGroupThatDoesNotExist) {
    for (const auto operation : {Operation::READ, Operation::UNSPECIFIED, Operation::READ_WRITE, Operation::WRITE}) {
        EXPECT_EQ(token("reader", "_RGg", operation), kMissing);
    }
    // Another user could create the group between the guard's check and the handler.
    EXPECT_EQ(outcome(call("reader", "getCurrentSegments", service::to_info({"s", "_RGg"}))), kMissing);
    EXPECT_FALSE(reached_.contains(proto::controller_method("getCurrentSegments")));
}

TEST_F(Guarded, NoCallGivesATokenInAScopeThatDoesNotExist) {
    EXPECT_EQ(token("admin", "bare_kvtable", Operation::UNSPECIFIED), "write bare_kvtable");
    call("admin", "deleteScope", scope_info("s")).value();
    for (const auto& row : proto::kControllerMethods) {
        if (row.token == proto::Token::kNone) continue;
        for (const std::string name : {"x", "_MARKx", "_RGx", "bare_kvtable"}) {
            const Namer namer = [&name](const std::string& usual) { return usual == "x" ? name : usual; };
            const Result<std::string> reply = send(row, request_for(row, namer), basic("admin"));
            EXPECT_TRUE(!reply || reply->find("eyJ") == std::string::npos) << row.name << " " << name;
        }
    }
    EXPECT_EQ(token("reader", "x", Operation::READ), kMissing);
    EXPECT_EQ(token("reader", "y", Operation::READ), kDenied);
}

TEST_F(Guarded, OnlyTheRegistrysUserGetsTokensForItsTables) {
    const std::string scope = "_schemaregistry";
    const auto may_write = [&](const std::string& user, const StreamName& name) {
        pb::StreamInfo info = service::to_info(name);
        info.set_accessoperation(Operation::READ_WRITE);
        const auto reply = call<pb::DelegationToken>(user, "getDelegationToken", info);
        return reply && tokens_.verify(reply->delegationtoken())->may(Permission::kReadUpdate, name.to_string() + "/0");
    };
    set_user("registry", "prn::/scope:_schemaregistry,READ_UPDATE;prn::/scope:_schemaregistry/*,READ_UPDATE");
    set_user("wide", "prn::/scope:*,READ_UPDATE");
    EXPECT_FALSE(may_write("registry", {scope, "groups"}));
    EXPECT_EQ(outcome(call("wide", "createScope", scope_info(scope))), kDenied);
    EXPECT_EQ(outcome(call("registry", "createScope", scope_info("other"))), kDenied);
    call("registry", "createScope", scope_info(scope)).value();
    for (const char* table : {"groups", "1234.#.metadata"}) {
        EXPECT_TRUE(may_write("registry", {scope, table}));
        EXPECT_TRUE(may_write("admin", {scope, table}));
        EXPECT_FALSE(may_write("wide", {scope, table}));
        EXPECT_FALSE(may_write("admin", {"s", table}));
    }
    EXPECT_FALSE(may_write("registry", {scope, "_RGg"}));
    EXPECT_FALSE(may_write("registry", {scope, "a/b"}));
}

TEST_F(Guarded, TablesAndStreamsOfOneNameStayApart) {
    call("admin", "createStream", stream_config("t")).value();
    set_user("streams", "prn::/scope:s/stream:*,READ_UPDATE");
    set_user("tables", "prn::/scope:s/key-value-table:*,READ_UPDATE");
    set_user("mixed", "prn::/scope:s/key-value-table:t,READ;prn::/scope:s/stream:t,READ_UPDATE");
    EXPECT_EQ(token("streams", "t", Operation::READ_WRITE), "write t");
    EXPECT_EQ(token("streams", "t_kvtable", Operation::UNSPECIFIED), kDenied);
    EXPECT_EQ(token("tables", "t", Operation::READ_WRITE), "write t_kvtable");
    EXPECT_EQ(token("tables", "t", Operation::WRITE), kDenied);
    EXPECT_EQ(token("tables", "rust_group_kvtable", Operation::UNSPECIFIED), "write rust_group_kvtable");
    EXPECT_EQ(token("mixed", "t", Operation::READ_WRITE), "read t_kvtable, write t");
}

TEST_F(Guarded, OnlyAGroupsOwnerCreatesItsStateAhead) {
    set_user("old", "prn::/scope:s,READ;prn::/scope:s/reader-group:*,READ_UPDATE");
    EXPECT_EQ(outcome(call("old", "createStream", stream_config("_RGg"))), "ok");
    EXPECT_EQ(token("old", "_RGg", Operation::UNSPECIFIED), "write _RGg");
    EXPECT_EQ(outcome(call("old", "createStream", stream_config("_RGh", 100))), kDenied);
    for (const char* name : {"x", "_MARKx", "_RGh", "_other"}) {
        EXPECT_EQ(outcome(call("reader", "createStream", stream_config(name))), kDenied) << name;
    }
    set_user("maker", "prn::/scope:s,READ_UPDATE");
    EXPECT_EQ(outcome(call("maker", "createStream", stream_config("_MARKx"))), kDenied);
}

TEST_F(Guarded, AReaderUsesOnlyGroupsOfItsStreams) {
    ASSERT_EQ(outcome(call("admin", "createReaderGroup", group_config("theirs", "hidden"))), "ok");
    EXPECT_EQ(outcome(call("reader", "createReaderGroup", group_config("theirs", "x"))), kDenied);
    EXPECT_EQ(outcome(call("reader", "updateReaderGroup", group_config("theirs", "x"))), kDenied);
    EXPECT_EQ(outcome(call("reader", "deleteReaderGroup", group_info("theirs"))), kDenied);
    EXPECT_EQ(token("reader", "_RGtheirs", Operation::READ_WRITE), kDenied);
    const auto config = call("reader", "getReaderGroupConfig", group_info("theirs"));
    ASSERT_EQ(outcome(config), kDenied);
    EXPECT_EQ(config.error().detail().find("hidden"), std::string::npos);

    EXPECT_EQ(outcome(call("reader", "createReaderGroup", group_config("mine", "x"))), "ok");
    EXPECT_EQ(token("reader", "_RGmine", Operation::READ_WRITE), "write _RGmine");
    EXPECT_EQ(outcome(call("reader", "updateReaderGroup", group_config("mine", "hidden"))), kDenied);
    EXPECT_EQ(outcome(call("reader", "deleteReaderGroup", group_info("mine"))), "ok");
}

TEST_F(Guarded, AGroupIsForItsOwnerAndForTheRulesThatNameIt) {
    const std::string reads = "prn::/scope:s/*,READ;";
    set_user("intern", reads);
    pb::ReaderGroupConfiguration config = group_config("g", "x");
    config.set_owner("intern");
    call("reader", "createReaderGroup", config).value();
    // A mirror asks for no owner.
    config = group_config("shared", "x");
    config.set_owner("");
    call("admin", "createReaderGroup", config).value();
    for (const std::string name : {"g", "shared"}) {
        const bool may_join = name == "shared";
        EXPECT_EQ(outcome(call("intern", "getReaderGroupConfig", group_info(name))), "ok");
        EXPECT_EQ(token("intern", "_RG" + name, Operation::READ_WRITE), (may_join ? "write _RG" : "read _RG") + name);
        EXPECT_EQ(token("intern", "_RG" + name, Operation::WRITE), may_join ? "write _RGshared" : kDenied);
        const Namer namer = [&name](const std::string& usual) { return usual == "x" ? name : usual; };
        for (const ControllerMethod& row : guarded_rows()) {
            if (row.rule != Rule::kCreatesGroup && row.rule != Rule::kChangesGroup) continue;
            // The first name of such a request is that of a bookmark, unless it has a reader.
            records::BookmarkRequest of_reader;
            if (row.request == "BookmarkRequest") of_reader.mutable_reader()->Clear();
            const auto reply = send(row, request_for(row, namer) + of_reader.SerializeAsString(), basic("intern"));
            const bool is_denied = !may_join || row.rule == Rule::kChangesGroup;
            EXPECT_EQ(outcome(reply) == kDenied, is_denied) << row.name << " " << name;
            EXPECT_EQ(reached_.contains(row.path()), !is_denied) << row.name << " " << name;
        }
    }
    set_user("intern", "prn::/scope:s/stream:x,READ_UPDATE;" + reads);
    EXPECT_EQ(outcome(call("intern", "updateReaderGroup", group_config("shared", "x"))), "ok");
    EXPECT_EQ(outcome(call("intern", "updateReaderGroup", group_config("g", "x"))), kDenied);
    set_user("intern", "prn::/scope:s/reader-group:g,READ;" + reads);
    EXPECT_EQ(outcome(call("intern", "updateReaderGroup", group_config("g", "x"))), "ok");
    const std::string joined = signed_token("intern", "_RGg");
    set_user("intern", reads);
    EXPECT_FALSE(holds(joined));
    EXPECT_EQ(outcome(call("reader", "deleteReaderGroup", group_info("g"))), "ok");
}

TEST_F(Guarded, ATokenEndsWithWhatItRestsOnAndOutlastsOtherChanges) {
    call("admin", "createStream", stream_config("x")).value();
    const std::string groups = "prn::/scope:s/reader-group:*,READ;";
    const std::string rules = groups + "prn::/scope:s/stream:x,READ;";
    set_user("ann", rules);
    call("ann", "createReaderGroup", group_config("g", "x")).value();
    const std::string other = auth::PasswordHash::of("another", 1).to_string();
    for (const std::string name : {"x", "_RGg"}) {
        set_user("ann", rules);
        const std::string issued = signed_token("ann", name);
        const auto holds_with = [&](const std::string& line, const std::string& hash = "") {
            set_user("ann", line, hash);
            return holds(issued);
        };
        EXPECT_TRUE(holds_with(rules + "prn::/scope:t,READ")) << name;
        EXPECT_TRUE(holds_with("prn::*,READ_UPDATE")) << name;
        EXPECT_TRUE(holds_with(rules + "old-password=" + hash_, other)) << name;
        EXPECT_FALSE(holds_with(rules, other)) << name;
        EXPECT_FALSE(holds_with(groups)) << name;
        EXPECT_FALSE(holds_with("prn::/scope:s/stream:x,NONE;" + rules)) << name;
        EXPECT_FALSE(holds_with(rules + "login=certificate")) << name;

        set_user("ann", rules + "old-password=" + hash_, other);
        const std::string by_old_password = signed_token("ann", name);
        set_user("ann", rules, other);
        EXPECT_FALSE(holds(by_old_password)) << name;
    }
}

TEST_F(Guarded, ATokenEndsWithItsStream) {
    const auto create = [this] {
        call("admin", "createStream", stream_config("x")).value();
        const auto current =
            call<pb::SegmentRanges>("admin", "getCurrentSegments", service::to_info({"s", "x"})).value();
        return std::pair{tokens_.verify(current.delegationtoken()).value(),
                         SegmentId{current.segmentranges(0).segmentid().segmentid()}};
    };
    const auto [old_token, old_id] = create();
    for (const char* method : {"sealStream", "deleteStream"})
        call("admin", method, service::to_info({"s", "x"})).value();
    const auto [new_token, new_id] = create();
    for (const Permission permission : {Permission::kAppend, Permission::kRead, Permission::kReadUpdate}) {
        EXPECT_FALSE(old_token.predates(permission, segment_name({"s", "x"}, old_id)));
        EXPECT_TRUE(old_token.predates(permission, segment_name({"s", "x"}, new_id)));
        EXPECT_FALSE(new_token.predates(permission, segment_name({"s", "x"}, new_id)));
        // A writer keeps its token through a scale.
        const std::string successor = segment_name({"s", "x"}, SegmentId::of(new_id.number() + 1, StreamEpoch{1}));
        EXPECT_EQ(new_token.predates(permission, successor + "#transaction.1"), permission != Permission::kAppend);
    }
}

TEST_F(Guarded, AReaderNeitherHoldsBackNorReleasesEvents) {
    EXPECT_EQ(outcome(call("reader", "createReaderGroup", group_config("g", "x", true))), kDenied);
    ASSERT_EQ(outcome(call("admin", "createReaderGroup", group_config("g", "x", true))), "ok");
    EXPECT_EQ(outcome(call("reader", "updateReaderGroup", group_config("g", "x"))), kDenied);
    EXPECT_EQ(outcome(call("reader", "deleteReaderGroup", group_info("g"))), kDenied);
    EXPECT_EQ(token("reader", "_RGg", Operation::READ_WRITE), "read _RGg");
}

TEST_F(Guarded, ListsSkipPagesWithoutAReadableName) {
    for (int i = 0; i < 2100; ++i) call("admin", "createScope", scope_info("n" + std::to_string(i))).value();
    const auto list = [this](const std::string& user) {
        std::vector<std::string> names;
        for (pb::ScopesRequest request;;) {
            const auto page = call<pb::ScopesResponse>(user, "listScopes", request).value();
            names.insert(names.end(), page.scopes().begin(), page.scopes().end());
            const std::string& next = page.continuationtoken().token();
            EXPECT_TRUE(names.empty() ? next.empty() : next.ends_with("+" + names.back())) << next;
            if (page.scopes().empty()) return names;
            request.mutable_continuationtoken()->set_token(next);
        }
    };
    const std::vector<std::string> all = list("admin");
    ASSERT_EQ(all.size(), 2101u);
    set_user("ann", "prn::/scope:" + all[3] + ",READ;prn::/scope:" + all[2090] + ",READ");
    EXPECT_EQ(list("ann"), (std::vector{all[3], all[2090]}));
    set_user("ann", "prn::/,READ");
    EXPECT_TRUE(list("ann").empty());
}

TEST_F(Guarded, ListsOfAScopeShowWhatTheUserMayRead) {
    for (const char* name : {"a", "b", "x", "y", "z"}) {
        pb::StreamConfig config = stream_config(name);
        config.mutable_tags()->add_tag("tag");
        call("admin", "createStream", config).value();
        make_table(name);
    }
    set_user("ann", "prn::/scope:s,READ;prn::/scope:s/stream:x,READ;prn::/scope:s/key-value-table:y,READ");
    const auto expect_only = [this]<class Reply>(Reply, Listed method, auto request, const std::string& name) {
        *request.mutable_scope() = scope_info("s");
        for (const int size : {1, 0}) {
            const Reply page = call<Reply>("ann", method, request).value();
            EXPECT_EQ(page.GetReflection()->FieldSize(page, page.GetDescriptor()->FindFieldByNumber(1)), size);
            EXPECT_TRUE(page.continuationtoken().token().ends_with("+" + name)) << method.row.name;
            *request.mutable_continuationtoken() = page.continuationtoken();
        }
    };
    pb::StreamsInScopeWithTagRequest tagged;
    tagged.set_tag("tag");
    expect_only(pb::StreamsInScopeResponse{}, "listStreamsInScope", pb::StreamsInScopeRequest{}, "x");
    expect_only(pb::StreamsInScopeResponse{}, "listStreamsInScopeForTag", tagged, "x");
    expect_only(pb::KVTablesInScopeResponse{}, "listKeyValueTablesInScope", pb::KVTablesInScopeRequest{}, "y");
}

TEST_F(Guarded, ARecursiveDeletionNeedsEverythingThatItDeletes) {
    call("admin", "createStream", stream_config("x")).value();
    call("admin", "createReaderGroup", group_config("g", "x")).value();
    make_table("t");
    for (const std::string object : {"stream:x", "reader-group:g", "key-value-table:t"}) {
        set_user("ann", "prn::/scope:s/" + object + ",READ;prn::*,READ_UPDATE");
        EXPECT_EQ(outcome(call("ann", "deleteScopeRecursive", scope_info("s"))), kDenied) << object;
        EXPECT_FALSE(reached_.contains(proto::controller_method("deleteScopeRecursive")));
    }
}

TEST_F(Guarded, TheControllerShowsTheStoreAFreshTokenOnAnOldConnection) {
    for (const char* name : {"x", "y"}) {
        call("admin", "createStream", stream_config(name)).value();
        const auth::VerifiedToken shown = tokens_.verify(store_.last_token).value();
        EXPECT_TRUE(shown.node);
        EXPECT_FALSE(shown.expired(runtime_.clock.wall_now()));
        world_.run_for(std::chrono::hours{1});
        EXPECT_TRUE(shown.expired(runtime_.clock.wall_now()));
    }
    EXPECT_EQ(store_.connections, 1u);
}

TEST_F(Guarded, AStoreThatRefusesTheControllerIsNotTheUsersFault) {
    call("admin", "createStream", stream_config("x")).value();
    store_.reply_with = wire::AuthTokenCheckFailed{0, {}, 0};
    pb::StreamCut cut;
    *cut.mutable_streaminfo() = service::to_info({"s", "x"});
    (*cut.mutable_cut())[0] = 10;
    EXPECT_TRUE(call("admin", "truncateStream", cut).error().is(ErrorCode::kUnavailable));
}

TEST_F(Guarded, ChangesAndRefusalsAreLoggedWithTheUser) {
    std::string log;
    log_line::set_log_observer([&log](log_line::Level, std::string_view line) { log.append(line).append("\n"); });
    EXPECT_EQ(outcome(call("admin", "createScope", scope_info("s"))), "ok");
    EXPECT_EQ(outcome(call("reader", "createScope", scope_info("t"))), kDenied);
    log_line::set_log_observer({});
    EXPECT_NE(log.find("user=admin call=createScope object=s outcome=SCOPE_EXISTS"), std::string::npos) << log;
    EXPECT_NE(log.find("user=reader call=createScope reason="), std::string::npos) << log;
    EXPECT_NE(telemetry::render().find("millrace_controller_refusals_total{"), std::string::npos);
}

}  // namespace
}  // namespace millrace::controller::access
