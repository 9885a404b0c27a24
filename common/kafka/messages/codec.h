// SPDX-License-Identifier: Apache-2.0
//
// Encodes and decodes the messages of Kafka's protocol (docs/protocol/kafka.md). On the wire, a frame follows its
// length of four bytes. The decoders take a frame without that length, and the encoders write it. The templates exist
// for the structs of messages.h. Pure; any thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/kafka/messages/message.h"

namespace millrace::kafka {

struct RequestHeader {
    Call call{};
    Version version = 0;
    std::int32_t correlation_id = 0;
    NullableString client_id{};

    // Whether the codec has this version of this call.
    bool is_known() const;
};

struct Request {
    RequestHeader header;
    Bytes body;  // empty unless header.is_known()
};

// An unknown call or version is no error; its header may then lack the client id. Errors: kBadRequest.
Result<Request> split_request(const Bytes& frame);

// The lists of a decoded message take at most this much memory. Its strings and bytes take at most the body's size
// more. The factor refuses only long lists of empty names. The cap admits 200,000 partitions in a Fetch.
constexpr std::size_t list_bytes_max(std::size_t body_bytes) { return std::min(32 * body_bytes, std::size_t{8} << 20); }

// Skips tagged fields, and ignores bytes behind the message, as Kafka does. Strings need not be valid UTF-8.
// Errors: kBadRequest names the malformed field; kTooLarge beyond list_bytes_max(); kUnsupported for an unknown
// version.
template <class Message>
Result<Message> decode(const Bytes& body, Version version);

// A frame with its length, for a gathered write. Slices of records are shared, unless they are tiny.
struct Frame {
    std::vector<Bytes> parts;
    std::size_t size = 0;

    Bytes joined() const;
};

// Cuts a string after 32,767 bytes, the most that a client reads. REQUIRES: less than 2 GiB; a known version, except in
// an ApiVersionsResponse with Code::kUnsupportedVersion, which always takes the layout of version 0.
template <class Message>
Frame encode_response(const Message& message, Version version, std::int32_t correlation_id);

// The client's side:

template <class Message>
Frame encode_request(const Message& message, Version version, std::int32_t correlation_id,
                     std::string_view client_id = {});

struct Response {
    std::int32_t correlation_id = 0;
    Bytes body;
};

// `call` and `version` are those of the request. Errors: kBadRequest.
Result<Response> split_response(const Bytes& frame, Call call, Version version);

// A Subscription or a ConsumerAssignment begins with its own version. Newer versions only add fields, so they decode
// too.

inline constexpr Version kConsumerVersionMax = 3;

template <class Message>
Result<Message> decode_consumer_data(const Bytes& bytes);
template <class Message>
Bytes encode_consumer_data(const Message& message, Version version);

}  // namespace millrace::kafka
