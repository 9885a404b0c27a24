// SPDX-License-Identifier: Apache-2.0
//
// The messages of the data port as values, and their conversion to and from frames (docs/protocol/wire.md explains
// each). Encoders always write the newest layout. Decoders use the default for a missing trailing field marked "since
// N", and ignore extra trailing bytes. Any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/frame.h"
#include "common/wire/messages/admin.h"
#include "common/wire/messages/appends.h"
#include "common/wire/messages/attributes.h"
#include "common/wire/messages/connection.h"
#include "common/wire/messages/errors.h"
#include "common/wire/messages/merges.h"
#include "common/wire/messages/reads.h"
#include "common/wire/messages/segments.h"
#include "common/wire/messages/tables.h"

namespace millrace::wire {

namespace detail {
// Builds a variant from the frame table. The dummy first parameter lets each entry start with a comma.
template <class, class... Messages>
struct VariantOf {
    using Type = std::variant<Messages...>;
};
template <class T, class Variant>
inline constexpr bool is_alternative = false;
template <class T, class... Alternatives>
inline constexpr bool is_alternative<T, std::variant<Alternatives...>> = (std::is_same_v<T, Alternatives> || ...);
}  // namespace detail

#define MR_WIRE_ALTERNATIVE(name, code, sender) , name
using MessageVariant = detail::VariantOf<void MR_WIRE_MESSAGES(MR_WIRE_ALTERNATIVE)>::Type;
#undef MR_WIRE_ALTERNATIVE

// Any one of the alternatives of Message.
template <class T>
concept MessageType = detail::is_alternative<T, MessageVariant>;

// Holds any message; a Hello by default. std::get_if() and its relatives work as they do for the variant.
// The special members are defined in one file, because each takes seconds to compile for so many alternatives.
// So does a std::visit(); prefer the functions below.
class Message final : public MessageVariant {
public:
    Message();
    template <MessageType T>
    Message(T message);  // NOLINT(google-explicit-constructor)
    template <MessageType T>
    explicit Message(std::in_place_type_t<T> type);
    Message(const Message& other);
    Message(Message&& other) noexcept;
    Message& operator=(const Message& other);
    Message& operator=(Message&& other) noexcept;
    ~Message();

    bool operator==(const Message& other) const;
};

// Whether clients send this message type to servers.
template <MessageType T>
inline constexpr bool kIsRequest = sender_of(T::kType) == Sender::kClient;

FrameType type_of(const Message& message);
// These return null if the message has no such field.
const RequestId* request_id_in(const Message& message);
RequestId* request_id_in(Message& message);
std::string* token_in(Message& message);

// Payloads share the frame's memory. Decoded strings are always valid UTF-8: malformed bytes cause kBadRequest, and
// unpaired surrogates become U+FFFD. Allocates at most five times the payload's size. Errors: kUnsupported (an unknown
// type code); kBadRequest (the payload does not match its type, and the detail names the field and byte; or the type
// never stands alone, like Event).
Result<Message> decode(const Frame& frame);
// Decodes a payload that lies in `memory`. The message's byte fields share that memory.
Result<Message> decode(FrameType type, ByteView payload, const Bytes& memory);
// Decodes a known type directly, without the variant.
template <class M>
Result<M> decode_as(ByteView payload, const Bytes& memory);

// Appends the whole frame, header included. Strings that take more than 65,535 bytes when encoded
// are cut after the last character that fits; invalid UTF-8 is sent as U+FFFD.
// REQUIRES: a payload of at most kMaxSentPayload.
void encode(const Message& message, ByteBuffer& out);
// Puts `suffix` behind the fields. A peer that does not know it ignores it.
void encode_with_suffix(const Message& message, ByteView suffix, ByteBuffer& out);
// Encodes a known type directly, without the variant.
template <MessageType T>
void encode(const T& message, ByteBuffer& out);

// encode_in_pieces() returns a frame as consecutive pieces. It shares payloads of this size or more instead of copying.
inline constexpr std::size_t kSharedPieceBytes = 1024;
std::vector<Bytes> encode_in_pieces(const Message& message);
template <MessageType T>
std::vector<Bytes> encode_in_pieces(const T& message);

// Encodes the parts of the frame before and after its `data_bytes` of data, so that the caller can send the data
// without a copy. Ignores `message.data`.
void encode_segment_read_around(const SegmentRead& message, std::size_t data_bytes, ByteBuffer& before,
                                ByteBuffer& after);
// Encodes the part of an AppendBlock before its data. The caller must send exactly `data_bytes` bytes after it.
void encode_append_block_before(const WriterId& writer, std::size_t data_bytes, ByteBuffer& before);

// "request_id=7 segment="s/t/0" data=<13 bytes 00000000...>": the fields in human-readable form. Payloads, long strings
// and lists are abbreviated; tokens show only their length.
std::string describe(const Message& message);
// Quotes, escapes and shortens any text to fit on one line.
std::string quoted(std::string_view text);

}  // namespace millrace::wire
