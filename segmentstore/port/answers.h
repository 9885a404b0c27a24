// SPDX-License-Identifier: Apache-2.0
//
// Maps a container's error status to the frame that clients expect. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/bytes.h"
#include "common/wire/messages.h"
#include "segmentstore/container/outcomes.h"
#include "segmentstore/store/held_requests.h"

namespace millrace::segmentstore {

// Codes of wire::ErrorMessage.
inline constexpr std::int32_t kUnspecifiedError = -1;
inline constexpr std::int32_t kIllegalArgument = 0;
// Codes of wire::AuthTokenCheckFailed; clients fetch a new token after the second code.
inline constexpr std::int32_t kTokenCheckFailed = 0;
inline constexpr std::int32_t kTokenExpired = 1;

inline constexpr const char* kFullMessage =
    "the segment store's disk is full and accepts no new data; free some space, and it resumes automatically";
inline constexpr const char* kStoppedMessage =
    "the segment's container has closed here; ask the controller where it serves";
inline constexpr const char* kStorageAwayMessage =
    "long-term storage does not answer, and only it has the segment, or its past writers and times; the request works "
    "again "
    "once the storage is back";
inline constexpr const char* kPastLostMessage =
    "long-term storage has lost the segment's past writers; the store's log names the object and the remedy";
inline constexpr const char* kShelfLostMessage =
    "long-term storage has lost a list of sealed segments; the store's log names the objects and the remedy";

// One of the messages above, or null without a hindrance.
const char* message_for(Hindrance hindrance);

// The fields of a request that its answer echoes. Valid as long as the request.
struct Asked {
    wire::RequestId request = 0;
    const std::string& segment;
    std::int64_t offset = -1;  // the requested offset, or an event number
};

// Builds the error reply for `status`. `start_offset` is the segment's start, used with kTruncated.
// REQUIRES: kAlreadyExists, kNoSuchSegment, kSealed, kTruncated, kFull, or kInvalidArgument for an illegal name.
ByteBuffer error_frame(container::Status status, const Asked& asked, std::int64_t start_offset = 0);

wire::ErrorMessage error_message(wire::RequestId request, const std::string& segment, std::string text,
                                 std::int32_t code);
wire::WrongHost wrong_host(const Asked& asked, std::string why = {});
// The error text for an illegal segment name.
std::string illegal_name(const std::string& segment);

}  // namespace millrace::segmentstore
