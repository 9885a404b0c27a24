// SPDX-License-Identifier: Apache-2.0
//
// The id of a request that creates a scope, a stream or a table (docs/protocol/controller.md). It travels in a field
// that Pravega's controller does not know, and therefore skips. Pure; any thread.
#pragma once

#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include <cstdint>

namespace millrace::proto {

inline constexpr int kCreateIdField = 1004;  // refusal_reason.h has the numbers before it

// `id` is random, and the same in all attempts of one call.
inline void set_create_id(google::protobuf::Message& request, std::uint64_t id) {
    request.GetReflection()->MutableUnknownFields(&request)->AddFixed64(kCreateIdField, id);
}

// Returns 0 if the request lacks the field.
inline std::uint64_t added_number(const google::protobuf::Message& request, int number) {
    const google::protobuf::UnknownFieldSet& fields = request.GetReflection()->GetUnknownFields(request);
    for (int i = 0; i < fields.field_count(); ++i) {
        const google::protobuf::UnknownField& field = fields.field(i);
        if (field.number() == number && field.type() == google::protobuf::UnknownField::TYPE_FIXED64)
            return field.fixed64();
    }
    return 0;
}

inline std::uint64_t create_id(const google::protobuf::Message& request) {
    return added_number(request, kCreateIdField);
}

}  // namespace millrace::proto
