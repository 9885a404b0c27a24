// SPDX-License-Identifier: Apache-2.0
//
// Translates between our ids of topics and those that Kafka's clients see. Pure; any thread.
#pragma once

#include <algorithm>
#include <cstdint>

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

// The constant first half keeps an id apart from those that Kafka reserves.
inline TopicId to_topic_id(std::uint64_t number) {
    TopicId id{};
    std::ranges::copy(as_bytes("millrace"), id.begin());
    for (std::size_t i = 0; i < 8; ++i) id[8 + i] = static_cast<std::byte>(number >> (56 - 8 * i));
    return id;
}

// Returns 0, which no topic has, for an id of another server.
inline std::uint64_t from_topic_id(const TopicId& id) {
    std::uint64_t number = 0;
    for (std::size_t i = 8; i < id.size(); ++i) number = number << 8 | std::to_integer<std::uint64_t>(id[i]);
    return to_topic_id(number) == id ? number : 0;
}

}  // namespace millrace::kafka
