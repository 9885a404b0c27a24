// SPDX-License-Identifier: Apache-2.0
//
// Pravega's replies have a status but no text. Millrace adds the reason for a refusal as a field that Pravega's clients
// do not know, and therefore skip (docs/protocol/controller.md). Pure; any thread.
#pragma once

#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include <string>

namespace millrace::proto {

inline constexpr int kRefusalReasonField = 1000;

inline void set_refusal_reason(google::protobuf::Message& reply, const std::string& reason) {
    reply.GetReflection()->MutableUnknownFields(&reply)->AddLengthDelimited(kRefusalReasonField, reason);
}

// Empty if the controller gave no reason.
inline std::string refusal_reason(const google::protobuf::Message& reply) {
    const google::protobuf::UnknownFieldSet& fields = reply.GetReflection()->GetUnknownFields(reply);
    for (int i = 0; i < fields.field_count(); ++i) {
        const google::protobuf::UnknownField& field = fields.field(i);
        if (field.number() == kRefusalReasonField &&
            field.type() == google::protobuf::UnknownField::TYPE_LENGTH_DELIMITED)
            return std::string{field.length_delimited()};
    }
    return {};
}

}  // namespace millrace::proto
