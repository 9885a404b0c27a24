// SPDX-License-Identifier: Apache-2.0
//
// Says for each call of methods.h why a delayed or repeated request does no harm (docs/protocol/controller.md,
// "Tickets"). A test fails for a call that none of the lists has. Needs no protobuf headers. Pure; any thread.
#pragma once

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/error.h"

namespace millrace::proto {

inline constexpr std::string_view kTicketMethod = "/millrace.Cluster/getTicket";

// A client takes a ticket before each of these calls.
inline constexpr auto kCallsWithTicket = std::to_array<std::string_view>({"createScope",
                                                                          "deleteScope",
                                                                          "deleteScopeRecursive",
                                                                          "createStream",
                                                                          "updateStream",
                                                                          "scale",
                                                                          "truncateStream",
                                                                          "sealStream",
                                                                          "deleteStream",
                                                                          "createKeyValueTable",
                                                                          "deleteKeyValueTable",
                                                                          "createReaderGroup",
                                                                          "deleteReaderGroup",
                                                                          "removeWriter",
                                                                          "openBookmark",
                                                                          "deleteBookmark",
                                                                          "changeSchemas",
                                                                          "createCopy",
                                                                          "changeCopy",
                                                                          "createTopic",
                                                                          "changeTopic",
                                                                          "partitionTopic",
                                                                          "truncateTopic",
                                                                          "deleteTopic",
                                                                          "change"});

// These calls change something too, and need no ticket.
struct OwnIdentity {
    std::string_view call;
    std::string_view identity;
};
inline constexpr auto kCallsWithOwnIdentity = std::to_array<OwnIdentity>({
    {"updateReaderGroup", "the group's id and generation"},
    {"updateSubscriberStreamCut", "the group's id and generation; a cut never goes back"},
    {"noteTimestampFromWriter", "the ids of the stream's segments; a time never goes back; a ticket to add a writer"},
    {"commitBookmark", "the bookmark's version"},
    {"recoverBookmarks", "the group's id and generation, and the numbers of its readers"},
    {"createTransaction", "the new id: nobody uses a second transaction, and its lease ends it"},
    {"beginTransactions", "likewise"},
    {"pingTransaction", "the transaction's id"},
    {"commitTransaction", "likewise"},
    {"abortTransaction", "likewise"},
    {"commitTransactions", "likewise"},
    {"bindTransactions", "likewise"},
    {"allowSegments", "likewise"},
    {"takeProducerIds", "the new ids: nobody uses a second block"},
    {"getTicket", "the new ticket: nobody uses a second one"},
    {"resumeRetention", "the hold, which only a restore or recovery of the stopped server begins"},
});

// These calls store nothing.
inline constexpr auto kReadingCalls = std::to_array<std::string_view>({"getControllerServerList",
                                                                       "getCurrentSegments",
                                                                       "getEpochSegments",
                                                                       "getSegments",
                                                                       "getSegmentsImmediatlyFollowing",
                                                                       "getSegmentsImmediatelyFollowing",
                                                                       "getSegmentsBetween",
                                                                       "checkScale",
                                                                       "getURI",
                                                                       "isSegmentValid",
                                                                       "isStreamCutValid",
                                                                       "checkTransactionState",
                                                                       "listCompletedTransactions",
                                                                       "listTransactions",
                                                                       "listScopes",
                                                                       "checkScopeExists",
                                                                       "checkStreamExists",
                                                                       "listStreamsInScope",
                                                                       "getDelegationToken",
                                                                       "getCurrentSegmentsKeyValueTable",
                                                                       "listKeyValueTablesInScope",
                                                                       "getKeyValueTableConfiguration",
                                                                       "listSubscribers",
                                                                       "getReaderGroupConfig",
                                                                       "getStreamConfiguration",
                                                                       "listStreamsInScopeForTag",
                                                                       "getStatus",
                                                                       "getHeatmap",
                                                                       "getHistory",
                                                                       "readSchemas",
                                                                       "findSchemas",
                                                                       "getRates",
                                                                       "reportLoad",
                                                                       "shareUsage",
                                                                       "getAgeClock",
                                                                       "describePartitions",
                                                                       "getSafeTime",
                                                                       "getChanges",
                                                                       "refreshTransactions",
                                                                       "describeBookmark",
                                                                       "listBookmarks",
                                                                       "describeCopy",
                                                                       "describeTopic",
                                                                       "listPrelude",
                                                                       "listTopics",
                                                                       "getTopicsVersion"});

inline bool needs_ticket(std::string_view path) {
    return std::ranges::count(kCallsWithTicket, path.substr(path.rfind('/') + 1)) > 0;
}

// The texts of the status OUT_OF_RANGE, with which a server refuses a ticket for good.
inline constexpr std::string_view kTicketUnused = "the ticket is outdated, and no request with it has taken effect";
inline constexpr std::string_view kTicketInDoubt =
    "the ticket is outdated, and a request with it may have taken effect";

// `earlier` is the fate of all earlier requests with the ticket. This one has no effect.
inline Error outdated_ticket(Fate earlier) {
    return {ErrorCode::kTruncated, std::string{earlier == Fate::kUnknown ? kTicketInDoubt : kTicketUnused}};
}

// The reverse of outdated_ticket(). Returns nothing for any other error.
inline std::optional<Fate> fate_of_ticket(const Error& error) {
    if (!error.is(ErrorCode::kTruncated)) return std::nullopt;
    if (error.detail().find(kTicketUnused) != std::string::npos) return Fate::kNotApplied;
    if (error.detail().find(kTicketInDoubt) != std::string::npos) return Fate::kUnknown;
    return std::nullopt;
}

}  // namespace millrace::proto
