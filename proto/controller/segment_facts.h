// SPDX-License-Identifier: Apache-2.0
//
// A number that the controller adds to a reply if the request has the same field (docs/protocol/controller.md).
// Pure; any thread.
#pragma once

#include <cstdint>

#include "common/base/text.h"
#include "proto/controller/refusal_reason.h"

namespace millrace::proto {

// In getSegmentsImmediatelyFollowing: the length of a segment that a truncation has deleted.
inline constexpr int kSegmentEndField = 1051;

inline void add_decimal(google::protobuf::Message& message, int field, std::int64_t number = 0) {
    message.GetReflection()->MutableUnknownFields(&message)->AddLengthDelimited(field, std::to_string(number));
}

inline std::optional<std::int64_t> added_decimal(const google::protobuf::Message& message, int field) {
    return parse_number<std::int64_t>(added_text(message, field));
}

}  // namespace millrace::proto
