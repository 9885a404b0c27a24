// SPDX-License-Identifier: Apache-2.0
//
// Pravega's replies have a status but no text. Millrace adds the reason for a refusal as a field that Pravega's clients
// do not know, and therefore skip (docs/protocol/controller.md). A topic's name travels so too. Pure; any thread.
#pragma once

#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include <optional>
#include <string>

namespace millrace::proto {

inline constexpr int kRefusalReasonField = 1000;
inline constexpr int kTopicNameField = 1001;
inline constexpr int kComingTopicNameField = 1003;  // copy_calls.h has 1002
// In the request of updateStream: the StreamConfig that the client has read, and which must still be in force.
inline constexpr int kExpectedConfigField = 1005;
inline constexpr int kTopicRoutingField = 1010;

inline void set_refusal_reason(google::protobuf::Message& reply, const std::string& reason) {
    reply.GetReflection()->MutableUnknownFields(&reply)->AddLengthDelimited(kRefusalReasonField, reason);
}

inline void set_topic_name(google::protobuf::Message& config, const std::string& topic) {
    config.GetReflection()->MutableUnknownFields(&config)->AddLengthDelimited(kTopicNameField, topic);
}

inline void set_coming_topic_name(google::protobuf::Message& config, const std::string& topic) {
    config.GetReflection()->MutableUnknownFields(&config)->AddLengthDelimited(kComingTopicNameField, topic);
}

inline std::optional<std::string> find_added_text(const google::protobuf::Message& reply, int number) {
    const google::protobuf::UnknownFieldSet& fields = reply.GetReflection()->GetUnknownFields(reply);
    for (int i = 0; i < fields.field_count(); ++i) {
        const google::protobuf::UnknownField& field = fields.field(i);
        if (field.number() == number && field.type() == google::protobuf::UnknownField::TYPE_LENGTH_DELIMITED)
            return std::string{field.length_delimited()};
    }
    return std::nullopt;
}
inline std::string added_text(const google::protobuf::Message& reply, int number) {
    return find_added_text(reply, number).value_or("");
}

// Empty if the controller gave no reason.
inline std::string refusal_reason(const google::protobuf::Message& reply) {
    return added_text(reply, kRefusalReasonField);
}
// Empty unless the StreamConfig is that of a topic.
inline std::string topic_name(const google::protobuf::Message& config) { return added_text(config, kTopicNameField); }
// Empty unless the StreamConfig is that of a stream whose conversion to a topic is under way.
inline std::string coming_topic_name(const google::protobuf::Message& config) {
    return added_text(config, kComingTopicNameField);
}

}  // namespace millrace::proto
