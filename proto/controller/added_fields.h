// SPDX-License-Identifier: Apache-2.0
//
// Millrace adds fields from number 1000 on to a message. They belong to one call, and not to the object that the
// message describes. Pure; any thread.
#pragma once

#include <google/protobuf/message.h>

#include <vector>

namespace millrace::proto {

// Also removes the fields that this version does not know.
inline void clear_added_fields(google::protobuf::Message& message) {
    constexpr int kFirstAdded = 1000;
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    message.GetReflection()->ListFields(message, &fields);
    for (const google::protobuf::FieldDescriptor* field : fields) {
        if (field->number() >= kFirstAdded) message.GetReflection()->ClearField(&message, field);
    }
    message.DiscardUnknownFields();
}

}  // namespace millrace::proto
