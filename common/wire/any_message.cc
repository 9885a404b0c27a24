// SPDX-License-Identifier: Apache-2.0
#include <memory>
#include <utility>

#include "common/base/binary.h"
#include "common/wire/messages.h"

namespace millrace::wire {

Message::Message() = default;
template <MessageType T>
Message::Message(T message) : MessageVariant{std::in_place_type<T>, std::move(message)} {}
template <MessageType T>
Message::Message(std::in_place_type_t<T> type) : MessageVariant{type} {}
Message::Message(const Message& other) = default;
Message::Message(Message&& other) noexcept = default;
Message::~Message() = default;

Message& Message::operator=(const Message& other) { return *this = Message{other}; }

// The variant's own assignment would compile two more functions for each alternative.
Message& Message::operator=(Message&& other) noexcept {
    if (this == &other) return *this;
    std::destroy_at(this);
    return *std::construct_at(this, std::move(other));
}

bool Message::operator==(const Message& other) const {
    return index() == other.index() &&
           std::visit([&other]<class T>(const T& one) { return one == *std::get_if<T>(&other); }, *this);
}

#define MR_WIRE_CONSTRUCTORS(name, code, sender) \
    template Message::Message(name);             \
    template Message::Message(std::in_place_type_t<name>);
MR_WIRE_MESSAGES(MR_WIRE_CONSTRUCTORS)
#undef MR_WIRE_CONSTRUCTORS

const RequestId* request_id_in(const Message& message) {
    return std::visit(
        [](const auto& one) -> const RequestId* {
            if constexpr (requires { one.request_id; }) return &one.request_id;
            return nullptr;
        },
        message);
}

RequestId* request_id_in(Message& message) { return const_cast<RequestId*>(request_id_in(std::as_const(message))); }

void encode_with_suffix(const Message& message, ByteView suffix, ByteBuffer& out) {
    const std::size_t begin = out.size();
    encode(message, out);
    out.append(suffix);
    BigEndianWriter{out}.patch_u32(begin + 4, static_cast<std::uint32_t>(out.size() - begin - kFrameHeaderBytes));
}

std::string* token_in(Message& message) {
    return std::visit(
        [](auto& one) -> std::string* {
            if constexpr (requires { one.delegation_token; }) return &one.delegation_token;
            return nullptr;
        },
        message);
}

}  // namespace millrace::wire
