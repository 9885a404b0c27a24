// SPDX-License-Identifier: Apache-2.0
//
// Checks that the table of calls, the service descriptor and the documentation agree on every call.
#include "proto/controller/methods.h"

#include <google/protobuf/descriptor.h>
#include <gtest/gtest.h>

#include <set>
#include <type_traits>

#include "proto/controller/controller.pb.h"
#include "proto/controller/ticket.h"
#include "proto/testing/page_tables.h"

namespace millrace::proto {
namespace {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

TEST(ControllerMethods, AreThoseOfTheService) {
    ASSERT_EQ(pb::StreamInfo::descriptor()->file()->service_count(), 1);
    const auto* service = pb::StreamInfo::descriptor()->file()->service(0);
    EXPECT_EQ(service->full_name(), kControllerService);
    std::set<std::string_view> listed;
    for (const ControllerMethod& row : kControllerMethods) {
        EXPECT_TRUE(listed.insert(row.name).second) << row.name << " is there twice";
        const auto* method = service->FindMethodByName(std::string{row.name});
        ASSERT_NE(method, nullptr) << row.name;
        EXPECT_EQ(method->input_type()->name(), row.request) << row.name;
        EXPECT_EQ(method->output_type()->name(), row.reply) << row.name;
        EXPECT_FALSE(method->client_streaming() || method->server_streaming()) << row.name;
        EXPECT_EQ(find_controller_method(row.path()), &row);
    }
    for (int i = 0; i < service->method_count(); ++i) {
        EXPECT_TRUE(listed.contains(service->method(i)->name()))
            << service->method(i)->name() << " has no row in the table";
    }
}

// A handler for a call without a row does not compile.
template <const std::string_view& call>
concept CanBeListed = requires { typename std::bool_constant<Listed{call}.row.name.empty()>; };
constexpr std::string_view kKnownCall = "/millrace.Cluster/change";
constexpr std::string_view kNewCall = "/millrace.Cluster/somethingNew";
static_assert(CanBeListed<kKnownCall> && !CanBeListed<kNewCall>);

TEST(ControllerMethods, TravelUnderTheirFullNames) {
    EXPECT_EQ(controller_method("scale"), "/io.pravega.controller.stream.api.grpc.v1.ControllerService/scale");
    for (const char* path : {"", "/", "scale", "/scale", "/Other/scale",
                             "/io.pravega.controller.stream.api.grpc.v1.ControllerService/Scale",
                             "/io.pravega.controller.stream.api.grpc.v1.ControllerService/scale/"}) {
        EXPECT_EQ(find_controller_method(path), nullptr) << path;
    }
}

// Each call's permission, rule and token must fit its resource and its reply.
TEST(ControllerMethods, AreConsistent) {
    for (const ControllerMethod& row : kControllerMethods) {
        EXPECT_EQ(row.permission == Permission::kNone, row.resource < Resource::kRoot) << row.name;
        EXPECT_EQ(row.resource == Resource::kNone, row.name == "getControllerServerList") << row.name;
        EXPECT_EQ(row.rule == Rule::kListsReadable,
                  row.request.ends_with("ScopesRequest") || row.reply.ends_with("InScopeResponse"))
            << row.name;
        EXPECT_EQ(row.token == Token::kByOperation, row.rule == Rule::kByOperation) << row.name;
        if (row.token == Token::kReadUpdate) EXPECT_EQ(row.permission, Permission::kAppend) << row.name;
        const auto* reply = pb::StreamInfo::descriptor()->file()->FindMessageTypeByName(std::string{row.reply});
        ASSERT_NE(reply, nullptr) << row.name;
        EXPECT_EQ(row.token != Token::kNone, reply->FindFieldByName("delegationToken") != nullptr) << row.name;
    }
}

// A new call must say why a late or repeated request does no harm. tests/endtoend/sim/late_requests_test.cc then fails
// until it delays each call that has a ticket.
TEST(ControllerMethods, EachHasAnIdentityOrChangesNothing) {
    std::vector<ControllerMethod> rows{kControllerMethods.begin(), kControllerMethods.end()};
    rows.insert(rows.end(), kOwnMethods.begin(), kOwnMethods.end());
    for (const ControllerMethod& row : rows) {
        const auto reads = std::ranges::count(kReadingCalls, row.name);
        EXPECT_EQ(reads + std::ranges::count(kCallsWithTicket, row.name) +
                      std::ranges::count(kCallsWithOwnIdentity, row.name, &OwnIdentity::call),
                  1)
            << row.name << " needs one entry in proto/controller/identities.h";
        EXPECT_FALSE(reads > 0 && row.log == Log::kYes) << row.name << " is logged as a change";
    }
    EXPECT_EQ(rows.size(), kReadingCalls.size() + kCallsWithTicket.size() + kCallsWithOwnIdentity.size());
}

TEST(Tickets, TheJavaClientKnowsTheSameCallsAndRefusals) {
    const std::string java = testing::read_source("client/java/src/main/java/io/millrace/Controllers.java");
    std::vector<std::string_view> texts{kTicketMethod, kTicketUnused, kTicketInDoubt};
    texts.insert(texts.end(), kCallsWithTicket.begin(), kCallsWithTicket.end());
    for (const std::string_view text : texts)
        EXPECT_NE(java.find('"' + std::string{text} + '"'), std::string::npos) << text;
}

TEST(Tickets, ARecordTellsRepeatsFromOvertakenCalls) {
    Tickets applied;
    for (Ticket ticket = 10; ticket <= Ticket{10} * kTicketsKept; ticket += 10) note_ticket(applied, ticket);
    EXPECT_TRUE(is_repeat(applied, 10).value());
    EXPECT_FALSE(is_repeat(applied, 0).value());
    EXPECT_FALSE(is_repeat(applied, 1000).value());
    EXPECT_EQ(fate_of_ticket(is_repeat(applied, 15).error()), Fate::kNotApplied);
    note_ticket(applied, 1000);
    EXPECT_EQ(fate_of_ticket(is_repeat(applied, 10).error()), Fate::kUnknown);

    // A restore has written the record to a metadata store whose ids begin anew.
    drop_foreign_tickets(applied, 25);
    EXPECT_FALSE(is_repeat(applied, 26).value());
}

std::string words(Permission permission) {
    switch (permission) {
        case Permission::kNone:
        case Permission::kReadAppend:
            return "";
        case Permission::kDescribe:
            return "describe ";
        case Permission::kAppend:
            return "append ";
        case Permission::kRead:
            return "read ";
        case Permission::kReadUpdate:
            return "update ";
    }
    return "";
}

std::string words(Resource resource) {
    switch (resource) {
        case Resource::kNone:
            return "nothing";
        case Resource::kLogin:
            return "login";
        case Resource::kNode:
            return "node";
        case Resource::kRoot:
            return "root";
        case Resource::kScope:
            return "scope";
        case Resource::kStream:
            return "stream";
        case Resource::kKeyValueTable:
            return "table";
        case Resource::kReaderGroup:
            return "group";
    }
    return "";
}

std::string words(Rule rule) {
    switch (rule) {
        case Rule::kAlways:
            return "";
        case Rule::kByOperation:
            return ", by operation";
        case Rule::kListsReadable:
            return ", lists the readable";
        case Rule::kCreatesStream:
            return ", internal streams differ";
        case Rule::kCreatesGroup:
            return ", with new streams";
        case Rule::kChangesGroup:
            return ", with old and new streams";
        case Rule::kAsSubscriber:
            return ", with the group";
        case Rule::kWholeScope:
            return ", with the whole scope";
        case Rule::kBySubject:
            return ", by subject";
    }
    return "";
}

std::string needs(const ControllerMethod& row) { return words(row.permission) + words(row.resource) + words(row.rule); }

std::string token(Token kind) {
    switch (kind) {
        case Token::kNone:
            return "-";
        case Token::kEmpty:
            return "empty";
        case Token::kRead:
            return "read";
        case Token::kReadUpdate:
            return "update";
        case Token::kByOperation:
            return "by operation";
    }
    return "";
}

TEST(ControllerMethods, AreOnThePageAsTheyAreInTheTable) {
    const auto page = testing::parse_page(testing::read_source("docs/protocol/controller.md"));
    ASSERT_EQ(page.methods.size(), kControllerMethods.size());
    for (std::size_t i = 0; i < kControllerMethods.size(); ++i) {
        const ControllerMethod& row = kControllerMethods[i];
        const testing::PageMethod& said = page.methods[i];
        EXPECT_EQ(said.name, row.name);
        EXPECT_EQ(said.request, row.request) << row.name;
        EXPECT_EQ(said.reply, row.reply) << row.name;
        EXPECT_EQ(said.needs, needs(row)) << row.name;
        EXPECT_EQ(said.token, token(row.token)) << row.name;
    }
}

TEST(OwnMethods, AreOnThePageAsTheyAreInTheTable) {
    std::string table = "| Path | Needs |\n|---|---|\n";
    for (const ControllerMethod& row : kOwnMethods) {
        table += "| " + row.path() + " | " + needs(row) + " |\n";
        EXPECT_EQ(find_method(row.path()), &row);
    }
    EXPECT_NE(testing::read_source("docs/protocol/controller.md").find(table + "\n"), std::string::npos) << table;
}

}  // namespace
}  // namespace millrace::proto
