// SPDX-License-Identifier: Apache-2.0
//
// Turns each row of calls.inc into a typed constant, such as kCreateTopicMethod. This file needs no protobuf headers,
// so it is cheap to include. Constants; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "common/model/permission.h"

// NOLINTBEGIN(bugprone-macro-parentheses)
namespace io::pravega::controller::stream::api::grpc::v1 {
#define MR_PRAVEGA_CALL(constant, name, Request, Reply, ...) \
    class Request;                                           \
    class Reply;
#include "proto/controller/calls.inc"
}  // namespace io::pravega::controller::stream::api::grpc::v1

namespace millrace::records {
#define MR_OWN_CALL(constant, name, Request, Reply, ...) \
    class Request;                                       \
    class Reply;
#include "proto/controller/calls.inc"
}  // namespace millrace::records
// NOLINTEND(bugprone-macro-parentheses)

namespace millrace::proto {

namespace pravega = io::pravega::controller::stream::api::grpc::v1;

inline constexpr std::string_view kControllerService = "io.pravega.controller.stream.api.grpc.v1.ControllerService";
inline constexpr std::string_view kOwnPrefix = "/millrace.Cluster/";
// A dry run has a path of its own, so that a server without dry runs refuses it instead of making the change.
inline constexpr std::string_view kDryRunPrefix = "/millrace.DryRun/";

// Returns the gRPC path of one of Pravega's calls: "/package.Service/<name>".
inline std::string controller_method(std::string_view name) {
    std::string path = "/";
    path.append(kControllerService).append("/").append(name);
    return path;
}

inline bool is_dry_run(std::string_view path) { return path.starts_with(kDryRunPrefix); }

// The kind of object on which the caller needs the permission. An internal stream counts as the object that it serves:
// "_RGx" as the reader group x, "_MARKx" as the stream x, and "x_kvtable" as the table x.
enum class Resource : std::uint8_t {
    kNone,       // anybody may call, even without credentials
    kLogin,      // any user may call
    kNode,       // only another server may call
    kByHandler,  // the guard never sees the call, because the permissions depend on a group's topics
    kRoot,
    kScope,
    kStream,
    kKeyValueTable,
    kReaderGroup,  // also needs kRead on the group's streams
};
// What a call needs besides its permission. docs/operate/permissions.md has the details.
enum class Rule : std::uint8_t {
    kAlways,
    kByOperation,    // kAppend if the request's accessOperation is WRITE, and kRead if it is READ
    kListsReadable,  // the reply lists only objects that the caller may read
    kCreatesStream,  // an internal stream needs permission on the object that it serves
    kCreatesGroup,   // joins the group, so needs its owner's rights; kReadUpdate on the streams of a subscriber
    kChangesGroup,   // the same, also for the streams that the group has now
    kAsSubscriber,   // permission to use the reader group that the request names
    kWholeScope,     // kReadUpdate on the scope and on everything in it
    kBySubject,      // on the scope instead if the subject of a schema names no stream; kRead on its references
};
// The delegation token in the reply.
enum class Token : std::uint8_t {
    kNone,         // the reply has no token field
    kEmpty,        // always ""
    kRead,         // for reading
    kReadUpdate,   // for writing, and for as much more as the caller may do
    kByOperation,  // for the request's accessOperation; "" if that is NONE
};
// Why a delayed or repeated request does no harm (docs/protocol/controller.md, "Tickets").
enum class Identity : std::uint8_t {
    kReads,     // the call stores nothing
    kTicket,    // a client takes a ticket before the call
    kOwn,       // the request has another identity, which a comment in calls.inc names
    kByAction,  // see group_actions.h
};
// Whether the call is an operator's change. The log then names its user, and the call has a dry run.
enum class Log : std::uint8_t { kNo, kYes };

struct ControllerMethod {
    std::string_view name;
    std::string_view full_path;
    std::string_view request;  // names of messages
    std::string_view reply;
    Permission permission;
    Resource resource;
    Rule rule;
    Identity identity;
    Log log;
    Token token = Token::kNone;

    std::string path() const { return std::string{full_path}; }
    constexpr operator std::string_view() const { return full_path; }  // NOLINT(google-explicit-constructor)
    friend constexpr bool operator==(const ControllerMethod& row, std::string_view path) {
        return row.full_path == path;
    }
    constexpr bool is_own() const { return full_path.starts_with(kOwnPrefix); }
    constexpr bool has_dry_run() const { return log == Log::kYes; }
    std::string dry_run_path() const { return std::string{kDryRunPrefix}.append(name); }
};

template <class RequestType, class ReplyType>
struct Call : ControllerMethod {
    using Request = RequestType;
    using Reply = ReplyType;
};
using TopicCall = Call<records::TopicRequest, records::Topic>;
using SchemaCall = Call<records::SchemaRequest, records::SchemaReply>;

// NOLINTBEGIN(bugprone-macro-parentheses)
#define MR_PRAVEGA_CALL(constant, name, Request, Reply, permission, resource, rule, identity, log, token) \
    inline constexpr Call<pravega::Request, pravega::Reply> constant{                                     \
        {#name, "/io.pravega.controller.stream.api.grpc.v1.ControllerService/" #name, #Request, #Reply,   \
         Permission::permission, Resource::resource, Rule::rule, Identity::identity, Log::log, Token::token}};
#define MR_OWN_CALL(constant, name, Request, Reply, permission, resource, rule, identity, log)                        \
    inline constexpr Call<records::Request, records::Reply> constant{                                                 \
        {#name, "/millrace.Cluster/" #name, #Request, #Reply, Permission::permission, Resource::resource, Rule::rule, \
         Identity::identity, Log::log}};
#include "proto/controller/calls.inc"

inline constexpr auto kAllMethods = std::to_array<ControllerMethod>({
#define MR_PRAVEGA_CALL(constant, ...) constant,
#define MR_OWN_CALL(constant, ...) constant,
#include "proto/controller/calls.inc"
});
inline constexpr auto kControllerMethods = std::span{kAllMethods}.first<46>();  // Pravega's
inline constexpr auto kOwnMethods = std::span{kAllMethods}.subspan<kControllerMethods.size()>();
// NOLINTEND(bugprone-macro-parentheses)

// Looks up a call by its path, or by that of its dry run. Returns null if there is no such call.
inline const ControllerMethod* find_method(std::string_view path) {
    const std::string_view tried = is_dry_run(path) ? path.substr(kDryRunPrefix.size()) : "";
    for (const ControllerMethod& row : kAllMethods) {
        if (row.full_path == path || (row.name == tried && row.has_dry_run())) return &row;
    }
    return nullptr;
}

// The call that serves the action of a records::SchemaRequest.
template <class Request>
const SchemaCall& call_for(const Request& request) {
    if (request.action() < Request::REGISTER) return kReadSchemasMethod;
    const bool finds = request.action() >= Request::LIST_SUBJECTS && request.action() <= Request::GET_SCHEMAS;
    return finds ? kFindSchemasMethod : kChangeSchemasMethod;
}

}  // namespace millrace::proto
