// SPDX-License-Identifier: Apache-2.0
//
// How code recognises an error when its code says too little. No code may search an error for words of its own choice,
// because a better sentence would then change behaviour. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/error.h"

namespace millrace {

// A reason stays with its Error through copies and while_doing().
enum class ErrorReason : std::uint8_t {
    kNone = 0,
    kControllerAway,       // the client has given up on the controllers
    kEndPosition,          // the position at which a read should end is at fault
    kNoSubject,            // the registry has no schema under this name
    kNotSealed,            // the stream must be sealed before its deletion
    kOthersNeedMemory,     // a peer read too slowly while other connections waited for memory
    kScopeLimit,           // a store refused the request because of a scope's limit
    kUnsafePeer,           // the peer has no TLS, or a certificate that we do not accept
    kAcceptedLoss,         // a read has met events whose loss an operator has accepted
    kChangedSincePreview,  // a confirmed change would no longer do what its preview showed
    kDamagedRecord,        // a record of the controller cannot be read
    kNeedsKey,             // a compacted topic has refused an event without a key
    kNoCopy,               // a store refuses a mirror, because the copy is finished
    kNotEmpty,             // a scope still has objects
    kSourceIsTopic,        // a mirror cannot copy a topic as a stream

    // These travel with the status of a call, so their numbers never change (docs/protocol/controller.md).
    kTicketUnused = 32,   // the ticket is outdated, and no request with it has taken effect
    kTicketInDoubt = 33,  // the ticket is outdated, and a request with it may have taken effect
    kWrongNode = 34,      // another node has the address now, and has not looked at the request
    kRecordsLocked = 35,  // workers may hold records, so only a forced change would succeed
    kNodeState = 36,      // the state of a node stands in the way of a change to the cluster
    kNoScope = 37,        // the scope of a share group is missing
    kNoDryRun = 38,       // the server, or the node that has the object, cannot answer a dry run
    kLastTopic = 39,      // the change would leave a share group without a topic
};
inline constexpr ErrorReason kFirstTravellingReason = ErrorReason::kTicketUnused;

// The errors below are recognised after they have become text: on the wire, in a log line or in a node's health.
// Released versions write and look for the same words, so these must not change.

// Begins the refusal of a request that exceeds a limit.
inline constexpr const char* kLimitExceeded = "limit exceeded: ";
// Follows the name of a bookie that doubts its disk.
inline constexpr const char* kMayHaveLostEntries = " (it may have lost entries)";
// Begins a store's refusal of an event without a key.
inline constexpr const char* kTopicIsCompacted = "the topic is compacted";
// Precedes the path of a record of the controller.
inline constexpr const char* kRecordAt = "the record at ";

// A parser that refuses a newer format uses kUnsupported and one of these phrases.
inline constexpr const char* kNewerVersionWrote = "a newer version of Millrace wrote ";
inline constexpr const char* kProgramReads = ", this program reads version ";
inline constexpr const char* kVersionReadsUpTo = ", this version reads up to ";
inline constexpr const char* kVersionKnows = "; this version knows ";
inline constexpr const char* kThisOneKnows = "; this one knows ";
bool names_newer_format(std::string_view text);

// Something that a user has named, and that does not exist.
struct Missing {
    enum class Kind : std::uint8_t { kScope, kStream, kTable, kGroup };
    Kind kind{};
    std::string name;
};
// kNotFound: "stream shop/orders does not exist".
Error does_not_exist(Missing::Kind kind, std::string_view name);
// Reverses does_not_exist(), and removes quotes around the name. Empty for all other errors.
std::optional<Missing> missing_in(const Error& error);

}  // namespace millrace
