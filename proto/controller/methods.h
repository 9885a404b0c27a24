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

// Returns the call's gRPC path: "/package.Service/<name>".
inline std::string controller_method(std::string_view name) {
    std::string path = "/";
    path.append(kControllerService).append("/").append(name);
    return path;
}

// The kind of object on which the caller needs the permission. An internal stream counts as the object that it serves:
// "_RGx" as the reader group x, "_MARKx" as the stream x.
enum class Resource : std::uint8_t { kNone, kRoot, kScope, kStream, kKeyValueTable };
// Exceptions to the permission.
enum class Rule : std::uint8_t {
    kAlways,
    kReadWithoutToken,        // kRead is enough when the request's accessOperation is NONE
    kReadForInternalStreams,  // kRead is enough for the clients' internal streams
    kReadForReaderGroups,     // kRead is enough if readers may manage their groups (the default)
    kByOperation,             // the request's accessOperation determines the permission
    kListsReadable,           // the reply lists only objects that the caller may read
};
// The delegation token in the reply.
enum class Token : std::uint8_t {
    kNone,         // the reply has no token field
    kEmpty,        // always ""
    kRead,         // for reading
    kReadUpdate,   // for reading and writing
    kByOperation,  // for the request's accessOperation; "" if that is NONE
};

struct ControllerMethod {
    std::string_view name;
    std::string_view request;  // names of messages of controller.proto
    std::string_view reply;
    Permission permission;
    Resource resource;
    Rule rule;
    Token token;

    std::string path() const { return controller_method(name); }
};

// Every call of the protocol has a row.
inline constexpr std::array<ControllerMethod, 46> kControllerMethods = {{
    {"getControllerServerList", "ServerRequest", "ServerResponse", Permission::kNone, Resource::kNone, Rule::kAlways,
     Token::kNone},
    {"createStream", "StreamConfig", "CreateStreamStatus", Permission::kReadUpdate, Resource::kScope,
     Rule::kReadForInternalStreams, Token::kNone},
    {"updateStream", "StreamConfig", "UpdateStreamStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"truncateStream", "StreamCut", "UpdateStreamStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"sealStream", "StreamInfo", "UpdateStreamStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"deleteStream", "StreamInfo", "DeleteStreamStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"getCurrentSegments", "StreamInfo", "SegmentRanges", Permission::kReadUpdate, Resource::kStream,
     Rule::kReadWithoutToken, Token::kByOperation},
    {"getEpochSegments", "GetEpochSegmentsRequest", "SegmentRanges", Permission::kReadUpdate, Resource::kStream,
     Rule::kAlways, Token::kReadUpdate},
    {"getSegments", "GetSegmentsRequest", "SegmentsAtTime", Permission::kReadUpdate, Resource::kStream,
     Rule::kReadWithoutToken, Token::kByOperation},
    {"getSegmentsImmediatlyFollowing", "SegmentId", "SuccessorResponse", Permission::kRead, Resource::kStream,
     Rule::kAlways, Token::kEmpty},
    {"getSegmentsImmediatelyFollowing", "SegmentId", "SuccessorResponse", Permission::kRead, Resource::kStream,
     Rule::kAlways, Token::kEmpty},
    {"getSegmentsBetween", "StreamCutRange", "StreamCutRangeResponse", Permission::kRead, Resource::kStream,
     Rule::kAlways, Token::kRead},
    {"scale", "ScaleRequest", "ScaleResponse", Permission::kReadUpdate, Resource::kStream, Rule::kAlways, Token::kNone},
    {"checkScale", "ScaleStatusRequest", "ScaleStatusResponse", Permission::kRead, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"getURI", "SegmentId", "NodeUri", Permission::kRead, Resource::kStream, Rule::kAlways, Token::kNone},
    {"isSegmentValid", "SegmentId", "SegmentValidityResponse", Permission::kRead, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"isStreamCutValid", "StreamCut", "StreamCutValidityResponse", Permission::kRead, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"createTransaction", "CreateTxnRequest", "CreateTxnResponse", Permission::kReadUpdate, Resource::kStream,
     Rule::kAlways, Token::kReadUpdate},
    {"commitTransaction", "TxnRequest", "TxnStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"abortTransaction", "TxnRequest", "TxnStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"pingTransaction", "PingTxnRequest", "PingTxnStatus", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"checkTransactionState", "TxnRequest", "TxnState", Permission::kRead, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"listCompletedTransactions", "ListCompletedTxnRequest", "ListCompletedTxnResponse", Permission::kRead,
     Resource::kStream, Rule::kAlways, Token::kNone},
    {"createScope", "ScopeInfo", "CreateScopeStatus", Permission::kReadUpdate, Resource::kRoot, Rule::kAlways,
     Token::kNone},
    {"listScopes", "ScopesRequest", "ScopesResponse", Permission::kRead, Resource::kRoot, Rule::kListsReadable,
     Token::kNone},
    {"checkScopeExists", "ScopeInfo", "ExistsResponse", Permission::kRead, Resource::kScope, Rule::kAlways,
     Token::kNone},
    {"checkStreamExists", "StreamInfo", "ExistsResponse", Permission::kRead, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"listStreamsInScope", "StreamsInScopeRequest", "StreamsInScopeResponse", Permission::kRead, Resource::kScope,
     Rule::kListsReadable, Token::kNone},
    {"deleteScope", "ScopeInfo", "DeleteScopeStatus", Permission::kReadUpdate, Resource::kRoot, Rule::kAlways,
     Token::kNone},
    {"deleteScopeRecursive", "ScopeInfo", "DeleteScopeStatus", Permission::kReadUpdate, Resource::kRoot, Rule::kAlways,
     Token::kNone},
    {"getDelegationToken", "StreamInfo", "DelegationToken", Permission::kReadUpdate, Resource::kStream,
     Rule::kByOperation, Token::kByOperation},
    {"removeWriter", "RemoveWriterRequest", "RemoveWriterResponse", Permission::kReadUpdate, Resource::kStream,
     Rule::kAlways, Token::kNone},
    {"noteTimestampFromWriter", "TimestampFromWriter", "TimestampResponse", Permission::kReadUpdate, Resource::kStream,
     Rule::kAlways, Token::kNone},
    {"createKeyValueTable", "KeyValueTableConfig", "CreateKeyValueTableStatus", Permission::kReadUpdate,
     Resource::kScope, Rule::kAlways, Token::kNone},
    {"getCurrentSegmentsKeyValueTable", "KeyValueTableInfo", "SegmentRanges", Permission::kReadUpdate,
     Resource::kKeyValueTable, Rule::kAlways, Token::kReadUpdate},
    {"listKeyValueTablesInScope", "KVTablesInScopeRequest", "KVTablesInScopeResponse", Permission::kRead,
     Resource::kScope, Rule::kListsReadable, Token::kNone},
    {"getKeyValueTableConfiguration", "KeyValueTableInfo", "KeyValueTableConfigResponse", Permission::kRead,
     Resource::kKeyValueTable, Rule::kAlways, Token::kNone},
    {"deleteKeyValueTable", "KeyValueTableInfo", "DeleteKVTableStatus", Permission::kReadUpdate,
     Resource::kKeyValueTable, Rule::kAlways, Token::kNone},
    {"listSubscribers", "StreamInfo", "SubscribersResponse", Permission::kReadUpdate, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"updateSubscriberStreamCut", "SubscriberStreamCut", "UpdateSubscriberStatus", Permission::kReadUpdate,
     Resource::kStream, Rule::kAlways, Token::kNone},
    {"createReaderGroup", "ReaderGroupConfiguration", "CreateReaderGroupResponse", Permission::kReadUpdate,
     Resource::kScope, Rule::kReadForReaderGroups, Token::kNone},
    {"getReaderGroupConfig", "ReaderGroupInfo", "ReaderGroupConfigResponse", Permission::kRead, Resource::kScope,
     Rule::kAlways, Token::kNone},
    {"deleteReaderGroup", "ReaderGroupInfo", "DeleteReaderGroupStatus", Permission::kReadUpdate, Resource::kScope,
     Rule::kReadForReaderGroups, Token::kNone},
    {"updateReaderGroup", "ReaderGroupConfiguration", "UpdateReaderGroupResponse", Permission::kReadUpdate,
     Resource::kScope, Rule::kReadForReaderGroups, Token::kNone},
    {"getStreamConfiguration", "StreamInfo", "StreamConfig", Permission::kRead, Resource::kStream, Rule::kAlways,
     Token::kNone},
    {"listStreamsInScopeForTag", "StreamsInScopeWithTagRequest", "StreamsInScopeResponse", Permission::kRead,
     Resource::kScope, Rule::kListsReadable, Token::kNone},
}};

// Looks up a call by its gRPC path. Returns null if the protocol has no such call.
inline const ControllerMethod* find_controller_method(std::string_view path) {
    for (const ControllerMethod& method : kControllerMethods) {
        if (path.ends_with(method.name) && path == method.path()) return &method;
    }
    return nullptr;
}

}  // namespace millrace::proto
