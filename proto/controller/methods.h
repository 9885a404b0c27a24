// SPDX-License-Identifier: Apache-2.0
//
// Lists the calls of the controller's protocol (docs/protocol/controller.md) with their messages and permissions.
// This file needs no protobuf headers, so it is cheap to include. Constants; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/model/permission.h"

namespace millrace::proto {

inline constexpr std::string_view kControllerService = "io.pravega.controller.stream.api.grpc.v1.ControllerService";
inline constexpr std::string_view kOwnService = "millrace.Cluster";

// Returns the call's gRPC path: "/package.Service/<name>".
inline std::string controller_method(std::string_view name) {
    std::string path = "/";
    path.append(kControllerService).append("/").append(name);
    return path;
}

// The kind of object on which the caller needs the permission. An internal stream counts as the object that it serves:
// "_RGx" as the reader group x, "_MARKx" as the stream x, and "x_kvtable" as the table x.
enum class Resource : std::uint8_t {
    kNone,   // anybody may call, even without credentials
    kLogin,  // any user may call
    kNode,   // only another server may call
    kRoot,
    kScope,
    kStream,
    kKeyValueTable,
    kReaderGroup,  // also needs kRead on the group's scope and on its streams
};
// What a call needs besides its permission. docs/operate/permissions.md has the details.
enum class Rule : std::uint8_t {
    kAlways,
    kByOperation,    // kAppend if the request's accessOperation is WRITE, and kRead if it is READ
    kListsReadable,  // the reply lists only objects that the caller may read
    kCreatesStream,  // an internal stream needs permission on the object that it serves
    kCreatesGroup,   // kReadUpdate on the streams of a subscriber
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
// Whether the log says which user made the call.
enum class Log : std::uint8_t { kNo, kYes };

struct ControllerMethod {
    std::string_view name;
    std::string_view request;  // names of messages
    std::string_view reply;
    Permission permission;
    Resource resource;
    Rule rule;
    Token token;
    Log log = Log::kNo;
    std::string_view service = kControllerService;

    std::string path() const { return std::string{"/"}.append(service).append("/").append(name); }
    constexpr bool has_path(std::string_view path) const {
        return path.size() == service.size() + name.size() + 2 && path.ends_with(name) && path[0] == '/' &&
               path.substr(1).starts_with(service) && path[service.size() + 1] == '/';
    }
};

// Every call of the protocol has a row.
inline constexpr std::array<ControllerMethod, 46> kControllerMethods = {{
    {"getControllerServerList", "ServerRequest", "ServerResponse", Permission::kNone, Resource::kNone, Rule::kAlways,
     Token::kNone},
    {"createStream", "StreamConfig", "CreateStreamStatus", Permission::kReadUpdate, Resource::kScope,
     Rule::kCreatesStream, Token::kNone, Log::kYes},
    {"updateStream", "StreamConfig", "UpdateStreamStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone, Log::kYes},
    {"truncateStream", "StreamCut", "UpdateStreamStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone, Log::kYes},
    {"sealStream", "StreamInfo", "UpdateStreamStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone, Log::kYes},
    {"deleteStream", "StreamInfo", "DeleteStreamStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone, Log::kYes},
    {"getCurrentSegments", "StreamInfo", "SegmentRanges", Permission::kDescribe, Resource::kStream, Rule::kByOperation,
     Token::kByOperation},
    {"getEpochSegments", "GetEpochSegmentsRequest", "SegmentRanges", Permission::kDescribe, Resource::kStream,
     Rule::kByOperation, Token::kByOperation},
    {"getSegments", "GetSegmentsRequest", "SegmentsAtTime", Permission::kRead, Resource::kStream, Rule::kByOperation,
     Token::kByOperation},
    {"getSegmentsImmediatlyFollowing", "SegmentId", "SuccessorResponse", Permission::kDescribe, Resource::kStream,
     Rule::kAlways, Token::kEmpty},
    {"getSegmentsImmediatelyFollowing", "SegmentId", "SuccessorResponse", Permission::kDescribe, Resource::kStream,
     Rule::kAlways, Token::kEmpty},
    {"getSegmentsBetween", "StreamCutRange", "StreamCutRangeResponse", Permission::kRead, Resource::kStream,
     Rule::kAlways, Token::kRead},
    {"scale", "ScaleRequest", "ScaleResponse", Permission::kReadUpdate, Resource::kStream, Rule::kAlways, Token::kNone,
     Log::kYes},
    {"checkScale", "ScaleStatusRequest", "ScaleStatusResponse", Permission::kRead, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"getURI", "SegmentId", "NodeUri", Permission::kDescribe, Resource::kStream, Rule::kAlways, Token::kNone},
    {"isSegmentValid", "SegmentId", "SegmentValidityResponse", Permission::kDescribe, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"isStreamCutValid", "StreamCut", "StreamCutValidityResponse", Permission::kRead, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"createTransaction", "CreateTxnRequest", "CreateTxnResponse", Permission::kAppend, Resource::kStream,
     Rule::kAlways, Token::kReadUpdate},
    {"commitTransaction", "TxnRequest", "TxnStatus", Permission::kAppend, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"abortTransaction", "TxnRequest", "TxnStatus", Permission::kAppend, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"pingTransaction", "PingTxnRequest", "PingTxnStatus", Permission::kAppend, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"checkTransactionState", "TxnRequest", "TxnState", Permission::kDescribe, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"listCompletedTransactions", "ListCompletedTxnRequest", "ListCompletedTxnResponse", Permission::kRead,
     Resource::kStream, Rule::kAlways, Token::kNone},
    {"createScope", "ScopeInfo", "CreateScopeStatus", Permission::kReadUpdate, Resource::kRoot, Rule::kAlways,
     Token::kNone, Log::kYes},
    {"listScopes", "ScopesRequest", "ScopesResponse", Permission::kNone, Resource::kLogin, Rule::kListsReadable,
     Token::kNone},
    {"checkScopeExists", "ScopeInfo", "ExistsResponse", Permission::kRead, Resource::kScope, Rule::kAlways,
     Token::kNone},
    {"checkStreamExists", "StreamInfo", "ExistsResponse", Permission::kDescribe, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"listStreamsInScope", "StreamsInScopeRequest", "StreamsInScopeResponse", Permission::kRead, Resource::kScope,
     Rule::kListsReadable, Token::kNone},
    {"deleteScope", "ScopeInfo", "DeleteScopeStatus", Permission::kReadUpdate, Resource::kRoot, Rule::kAlways,
     Token::kNone, Log::kYes},
    {"deleteScopeRecursive", "ScopeInfo", "DeleteScopeStatus", Permission::kReadUpdate, Resource::kRoot,
     Rule::kWholeScope, Token::kNone, Log::kYes},
    {"getDelegationToken", "StreamInfo", "DelegationToken", Permission::kDescribe, Resource::kStream,
     Rule::kByOperation, Token::kByOperation},
    {"removeWriter", "RemoveWriterRequest", "RemoveWriterResponse", Permission::kAppend, Resource::kStream,
     Rule::kAlways, Token::kNone},
    {"noteTimestampFromWriter", "TimestampFromWriter", "TimestampResponse", Permission::kAppend, Resource::kStream,
     Rule::kAlways, Token::kNone},
    {"createKeyValueTable", "KeyValueTableConfig", "CreateKeyValueTableStatus", Permission::kReadUpdate,
     Resource::kScope, Rule::kAlways, Token::kNone, Log::kYes},
    {"getCurrentSegmentsKeyValueTable", "KeyValueTableInfo", "SegmentRanges", Permission::kRead,
     Resource::kKeyValueTable, Rule::kByOperation, Token::kByOperation},
    {"listKeyValueTablesInScope", "KVTablesInScopeRequest", "KVTablesInScopeResponse", Permission::kRead,
     Resource::kScope, Rule::kListsReadable, Token::kNone},
    {"getKeyValueTableConfiguration", "KeyValueTableInfo", "KeyValueTableConfigResponse", Permission::kRead,
     Resource::kKeyValueTable, Rule::kAlways, Token::kNone},
    {"deleteKeyValueTable", "KeyValueTableInfo", "DeleteKVTableStatus", Permission::kReadUpdate,
     Resource::kKeyValueTable, Rule::kAlways, Token::kNone, Log::kYes},
    {"listSubscribers", "StreamInfo", "SubscribersResponse", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"updateSubscriberStreamCut", "SubscriberStreamCut", "UpdateSubscriberStatus", Permission::kReadUpdate,
     Resource::kStream, Rule::kAsSubscriber, Token::kNone},
    {"createReaderGroup", "ReaderGroupConfiguration", "CreateReaderGroupResponse", Permission::kRead,
     Resource::kReaderGroup, Rule::kCreatesGroup, Token::kNone, Log::kYes},
    {"getReaderGroupConfig", "ReaderGroupInfo", "ReaderGroupConfigResponse", Permission::kRead, Resource::kReaderGroup,
     Rule::kAlways, Token::kNone},
    {"deleteReaderGroup", "ReaderGroupInfo", "DeleteReaderGroupStatus", Permission::kRead, Resource::kReaderGroup,
     Rule::kChangesGroup, Token::kNone, Log::kYes},
    {"updateReaderGroup", "ReaderGroupConfiguration", "UpdateReaderGroupResponse", Permission::kRead,
     Resource::kReaderGroup, Rule::kChangesGroup, Token::kNone, Log::kYes},
    {"getStreamConfiguration", "StreamInfo", "StreamConfig", Permission::kDescribe, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"listStreamsInScopeForTag", "StreamsInScopeWithTagRequest", "StreamsInScopeResponse", Permission::kRead,
     Resource::kScope, Rule::kListsReadable, Token::kNone},
}};

// The calls that Millrace adds on the same port. A request is named only if its contents matter for access.
inline constexpr std::array<ControllerMethod, 41> kOwnMethods = {{
    {"getStatus", "", "", Permission::kRead, Resource::kRoot, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
    {"change", "Change", "", Permission::kReadUpdate, Resource::kRoot, Rule::kAlways, Token::kNone, Log::kYes,
     kOwnService},
    {"getHeatmap", "HeatmapRequest", "", Permission::kRead, Resource::kStream, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"getHistory", "HistoryRequest", "", Permission::kRead, Resource::kStream, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"readSchemas", "SchemaRequest", "", Permission::kDescribe, Resource::kStream, Rule::kBySubject, Token::kNone,
     Log::kNo, kOwnService},
    {"changeSchemas", "SchemaRequest", "", Permission::kReadUpdate, Resource::kStream, Rule::kBySubject, Token::kNone,
     Log::kYes, kOwnService},
    {"findSchemas", "", "", Permission::kNone, Resource::kLogin, Rule::kListsReadable, Token::kNone, Log::kNo,
     kOwnService},
    {"getRates", "", "", Permission::kNone, Resource::kLogin, Rule::kListsReadable, Token::kNone, Log::kNo,
     kOwnService},
    {"reportLoad", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
    {"shareUsage", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
    {"resumeRetention", "", "", Permission::kReadUpdate, Resource::kRoot, Rule::kAlways, Token::kNone, Log::kYes,
     kOwnService},
    {"getAgeClock", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
    {"describePartitions", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"getSafeTime", "", "", Permission::kNone, Resource::kLogin, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
    {"getTicket", "", "", Permission::kNone, Resource::kLogin, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
    {"getChanges", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
    {"refreshTransactions", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"allowSegments", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
    {"openBookmark", "BookmarkRequest", "", Permission::kRead, Resource::kReaderGroup, Rule::kCreatesGroup,
     Token::kNone, Log::kYes, kOwnService},
    {"commitBookmark", "BookmarkRequest", "", Permission::kRead, Resource::kReaderGroup, Rule::kCreatesGroup,
     Token::kNone, Log::kNo, kOwnService},
    {"describeBookmark", "BookmarkRequest", "", Permission::kRead, Resource::kReaderGroup, Rule::kAlways, Token::kNone,
     Log::kNo, kOwnService},
    {"deleteBookmark", "BookmarkRequest", "", Permission::kRead, Resource::kReaderGroup, Rule::kCreatesGroup,
     Token::kNone, Log::kYes, kOwnService},
    {"recoverBookmarks", "BookmarkRequest", "", Permission::kRead, Resource::kReaderGroup, Rule::kCreatesGroup,
     Token::kNone, Log::kNo, kOwnService},
    {"listBookmarks", "BookmarksRequest", "", Permission::kRead, Resource::kScope, Rule::kListsReadable, Token::kNone,
     Log::kNo, kOwnService},
    {"bindTransactions", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"beginTransactions", "BeginTransactionsRequest", "", Permission::kAppend, Resource::kStream, Rule::kAlways,
     Token::kNone, Log::kNo, kOwnService},
    {"commitTransactions", "CommitTransactionsRequest", "", Permission::kAppend, Resource::kStream, Rule::kAlways,
     Token::kNone, Log::kNo, kOwnService},
    {"listTransactions", "ListTransactionsRequest", "", Permission::kAppend, Resource::kStream, Rule::kAlways,
     Token::kNone, Log::kNo, kOwnService},
    {"createCopy", "CopyRequest", "", Permission::kReadUpdate, Resource::kScope, Rule::kAlways, Token::kNone, Log::kYes,
     kOwnService},
    {"describeCopy", "CopyRequest", "", Permission::kRead, Resource::kStream, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"changeCopy", "CopyRequest", "", Permission::kReadUpdate, Resource::kStream, Rule::kAlways, Token::kNone,
     Log::kYes, kOwnService},
    {"createTopic", "TopicRequest", "", Permission::kReadUpdate, Resource::kScope, Rule::kAlways, Token::kNone,
     Log::kYes, kOwnService},
    {"describeTopic", "TopicRequest", "", Permission::kRead, Resource::kStream, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"changeTopic", "TopicRequest", "", Permission::kReadUpdate, Resource::kStream, Rule::kAlways, Token::kNone,
     Log::kYes, kOwnService},
    {"partitionTopic", "TopicRequest", "", Permission::kReadUpdate, Resource::kStream, Rule::kAlways, Token::kNone,
     Log::kYes, kOwnService},
    {"listPrelude", "TopicRequest", "", Permission::kRead, Resource::kStream, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"truncateTopic", "TopicRequest", "", Permission::kReadUpdate, Resource::kStream, Rule::kAlways, Token::kNone,
     Log::kYes, kOwnService},
    {"deleteTopic", "TopicRequest", "", Permission::kReadUpdate, Resource::kStream, Rule::kAlways, Token::kNone,
     Log::kYes, kOwnService},
    {"listTopics", "TopicsRequest", "", Permission::kRead, Resource::kScope, Rule::kListsReadable, Token::kNone,
     Log::kNo, kOwnService},
    {"getTopicsVersion", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo,
     kOwnService},
    {"takeProducerIds", "", "", Permission::kNone, Resource::kNode, Rule::kAlways, Token::kNone, Log::kNo, kOwnService},
}};

// Looks up a call by its gRPC path. Returns null if the protocol has no such call.
inline const ControllerMethod* find_controller_method(std::string_view path) {
    for (const ControllerMethod& method : kControllerMethods) {
        if (method.has_path(path)) return &method;
    }
    return nullptr;
}

// Like find_controller_method(), but also finds Millrace's own calls.
inline const ControllerMethod* find_method(std::string_view path) {
    for (const ControllerMethod& method : kOwnMethods) {
        if (method.has_path(path)) return &method;
    }
    return find_controller_method(path);
}

// The row of a call. A server names its handlers with this type, so a handler without a row does not compile.
struct Listed {
    // Takes the name of a call of the protocol, or the path of one of Millrace's own.
    consteval Listed(std::string_view call) : row{row_of(call)} {}          // NOLINT(google-explicit-constructor)
    consteval Listed(const char* call) : Listed{std::string_view{call}} {}  // NOLINT(google-explicit-constructor)

    ControllerMethod row;

private:
    // Not constexpr: the compiler's error names this function.
    static void this_call_needs_a_row_in_methods_h() {}

    static consteval ControllerMethod row_of(std::string_view call) {
        for (const ControllerMethod& method : kControllerMethods) {
            if (method.name == call) return method;
        }
        for (const ControllerMethod& method : kOwnMethods) {
            if (method.has_path(call)) return method;
        }
        this_call_needs_a_row_in_methods_h();
        return {};
    }
};

}  // namespace millrace::proto
