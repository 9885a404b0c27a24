// SPDX-License-Identifier: Apache-2.0
//
// Checks that the table of calls, the service descriptor and the documentation agree on every call.
#include "proto/controller/methods.h"

#include <google/protobuf/descriptor.pb.h>
#include <gtest/gtest.h>

#include <fstream>
#include <set>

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
        EXPECT_EQ(find_method(row.path()), &row);
    }
    for (int i = 0; i < service->method_count(); ++i) {
        EXPECT_TRUE(listed.contains(service->method(i)->name()))
            << service->method(i)->name() << " has no row in the table";
    }
}

TEST(OwnMethods, AreThoseOfTheirService) {
    std::ifstream input{MILLRACE_PROTO_SOURCES, std::ios::binary};
    google::protobuf::FileDescriptorSet files;
    ASSERT_TRUE(files.ParseFromIstream(&input));
    std::vector<std::string> declared;
    for (const auto& file : files.file()) {
        if (!file.name().ends_with("controller/cluster.proto")) continue;
        for (const auto& method : file.service(0).method()) {
            declared.push_back("/" + file.package() + "." + file.service(0).name() + "/" + method.name() + " " +
                               method.input_type() + " " + method.output_type());
        }
    }
    std::vector<std::string> rows;
    for (const ControllerMethod& row : kOwnMethods) {
        rows.push_back(row.path() + " .millrace.records." + std::string{row.request} + " .millrace.records." +
                       std::string{row.reply});
    }
    std::ranges::sort(declared);
    std::ranges::sort(rows);
    EXPECT_EQ(declared, rows);
}

TEST(ControllerMethods, TravelUnderTheirFullNames) {
    EXPECT_EQ(controller_method("scale"), "/io.pravega.controller.stream.api.grpc.v1.ControllerService/scale");
    for (const char* path : {"", "/", "scale", "/scale", "/Other/scale",
                             "/io.pravega.controller.stream.api.grpc.v1.ControllerService/Scale",
                             "/io.pravega.controller.stream.api.grpc.v1.ControllerService/scale/"}) {
        EXPECT_EQ(find_method(path), nullptr) << path;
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

// tests/endtoend/sim/late_requests_test.cc fails until it delays each call that has a ticket.
TEST(Tickets, TheJavaClientKnowsTheSameCalls) {
    const std::string java = testing::read_source("client/java/src/main/java/io/millrace/Controllers.java");
    for (const ControllerMethod& row : kAllMethods) {
        EXPECT_FALSE(row.identity == Identity::kReads && row.log == Log::kYes) << row.name << " is logged as a change";
        if (row.identity == Identity::kTicket)
            EXPECT_TRUE(java.contains('"' + std::string{row.name} + '"')) << row.name;
    }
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
        case Resource::kByHandler:
            return "by handler";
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
