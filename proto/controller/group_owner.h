// SPDX-License-Identifier: Apache-2.0
//
// The owner of a reader group (docs/protocol/controller.md). It travels between a controller's guard and its handlers,
// in a field that Pravega's messages do not have. Pure; any thread.
#pragma once

#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include <optional>
#include <string>

#include "proto/controller/refusal_reason.h"

namespace millrace::proto {

inline constexpr int kGroupOwnerField = 1020;

inline void set_group_owner(google::protobuf::Message& message, const std::string& user) {
    google::protobuf::UnknownFieldSet& fields = *message.GetReflection()->MutableUnknownFields(&message);
    fields.DeleteByNumber(kGroupOwnerField);
    fields.AddLengthDelimited(kGroupOwnerField, user);
}

inline std::optional<std::string> group_owner(const google::protobuf::Message& message) {
    return find_added_text(message, kGroupOwnerField);
}

}  // namespace millrace::proto
