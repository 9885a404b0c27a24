// SPDX-License-Identifier: Apache-2.0
//
// The requests for table segments, and their answers.
#pragma once

#include <variant>

#include "common/wire/messages/tables.h"
#include "segmentstore/container/outcomes.h"

namespace millrace::tables {

using Request = std::variant<wire::CreateTableSegment, wire::DeleteTableSegment, wire::GetTableSegmentInfo,
                             wire::UpdateTableEntries, wire::RemoveTableKeys, wire::ChangeTable, wire::ReadTable,
                             wire::ReadTableKeys, wire::ReadTableEntries, wire::ReadTableEntriesDelta>;

struct Answer {
    // With kOk, `frame` is the reply, which may be a table-specific refusal. For any other status, the session replies
    // as it does for ordinary segments.
    container::Status status = container::Status::kStopped;
    container::Dependency depends_on{};
    ByteBuffer frame{};
};

inline const std::string& segment_of(const Request& request) {
    return std::visit([](const auto& message) -> const std::string& { return message.segment; }, request);
}
inline wire::RequestId id_of(const Request& request) {
    return std::visit([](const auto& message) { return message.request_id; }, request);
}
inline bool changes_keys(const Request& request) {
    return std::holds_alternative<wire::UpdateTableEntries>(request) ||
           std::holds_alternative<wire::RemoveTableKeys>(request) || std::holds_alternative<wire::ChangeTable>(request);
}
inline bool puts_keys(const Request& request) {
    const auto* const change = std::get_if<wire::ChangeTable>(&request);
    return change != nullptr ? !change->removes : std::holds_alternative<wire::UpdateTableEntries>(request);
}

// Calls visit(key, value) for each key that the message names. Only an update has values.
template <class Message, class Visit>
void for_each_key(const Message& message, const Visit& visit) {
    if constexpr (std::is_same_v<Message, Request>) {
        std::visit([&visit](const auto& one) { for_each_key(one, visit); }, message);
    } else if constexpr (requires { message.entries; }) {
        for (const wire::TableEntry& entry : message.entries) visit(entry.key, as_text(entry.value));
    } else if constexpr (requires { message.keys; }) {
        for (const wire::TableKey& key : message.keys) visit(key, std::string_view{});
    }
}

// The size of the keys and values of a message.
template <class Message>
std::size_t data_bytes(const Message& message) {
    std::size_t bytes = 0;
    for_each_key(message, [&bytes](const wire::TableKey& key, std::string_view value) {
        bytes += key.key.size() + value.size();
    });
    return bytes;
}

// The memory that the keys and values of a message hold.
template <class Message>
std::size_t payload_bytes(const Message& message) {
    std::size_t bytes = 0;
    for_each_key(message, [&bytes](const wire::TableKey& key, std::string_view value) {
        bytes += sizeof(wire::TableEntry) + key.key.size() + value.size();
    });
    if constexpr (requires { message.args; }) {
        bytes += message.args.continuation_token.size() + message.args.from_key.size() + message.args.to_key.size();
    }
    return bytes;
}

}  // namespace millrace::tables
