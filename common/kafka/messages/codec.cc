// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/messages/codec.h"

#include <string>

#include "common/kafka/messages/field_reader.h"
#include "common/kafka/messages/field_writer.h"
#include "common/kafka/messages/messages.h"

namespace millrace::kafka {
namespace {

// REQUIRES: a known call.
bool is_flexible(Call call, Version version) {
    const CallInfo* info = find_call(call);
    MR_CHECK(info != nullptr);
    return version >= info->first_flexible;
}

// A client reads the response to ApiVersions before it knows the server's versions, so that header never changes.
bool has_flexible_response_header(Call call, Version version) {
    return call != Call::kApiVersions && is_flexible(call, version);
}

Error unknown_version(Call call, Version version) {
    return {ErrorCode::kUnsupported,
            "version " + std::to_string(version) + " of " + std::string{to_string(call)} + " is not supported"};
}

FieldWriter begin_response(Call call, Version version, std::int32_t correlation_id) {
    FieldWriter out{version, is_flexible(call, version)};
    out.write(correlation_id);
    if (has_flexible_response_header(call, version)) out.write_no_tagged_fields();
    return out;
}

FieldWriter begin_request(Call call, Version version, std::int32_t correlation_id, std::string_view client_id) {
    FieldWriter out{version, is_flexible(call, version)};
    out.write(call);
    out.write(version);
    out.write(correlation_id);
    out.write_client_id(client_id);
    out.write_no_tagged_fields();
    return out;
}

}  // namespace

bool RequestHeader::is_known() const {
    const CallInfo* info = find_call(call);
    return info != nullptr && info->has(version);
}

Result<Request> split_request(const Bytes& frame) {
    Request request;
    RequestHeader& header = request.header;
    FieldReader in{frame, 0, false};
    in.read(header.call);
    in.read(header.version);
    in.read(header.correlation_id);
    in.version = header.version;
    if (header.is_known()) {
        in.field("client_id", header.client_id);
        if (is_flexible(header.call, header.version)) in.skip_tagged_fields();
        request.body = in.rest();
    }
    if (in.failed()) return in.error("a request");
    if (!header.is_known()) in.field("client_id", header.client_id);
    return request;
}

Result<Response> split_response(const Bytes& frame, Call call, Version version) {
    Response response;
    FieldReader in{frame, version, false};
    in.read(response.correlation_id);
    if (has_flexible_response_header(call, version)) in.skip_tagged_fields();
    if (in.failed()) return in.error("a response");
    response.body = in.rest();
    return response;
}

Bytes Frame::joined() const {
    if (parts.size() == 1) return parts.front();
    ByteBuffer all;
    all.reserve(size);
    for (const Bytes& part : parts) all.append(part);
    return Bytes{std::move(all)};
}

template <class Message>
Result<Message> decode(const Bytes& body, Version version) {
    const CallInfo& info = *find_call(Message::kCall);
    if (!info.has(version)) return unknown_version(info.call, version);
    FieldReader in{body, version, version >= info.first_flexible};
    Message message;
    in.read(message);
    if (in.failed()) return in.error(info.name);
    return message;
}

template <class Message>
Frame encode_response(const Message& message, Version version, std::int32_t correlation_id) {
    FieldWriter out = begin_response(Message::kCall, version, correlation_id);
    out.write(message);
    return std::move(out).finish();
}

template <class Message>
Frame encode_request(const Message& message, Version version, std::int32_t correlation_id, std::string_view client_id) {
    FieldWriter out = begin_request(Message::kCall, version, correlation_id, client_id);
    out.write(message);
    return std::move(out).finish();
}

template <class Message>
Result<Message> decode_consumer_data(const Bytes& bytes) {
    FieldReader in{bytes, 0, false};
    in.field("the version", in.version);
    if (in.version < 0) return Error{ErrorCode::kBadRequest, "cannot read a consumer's data: its version is negative"};
    Message message;
    in.read(message);
    if (in.failed()) return in.error("a consumer's data");
    return message;
}

template <class Message>
Bytes encode_consumer_data(const Message& message, Version version) {
    FieldWriter out{version, false};
    out.write(version);
    out.write(message);
    return std::move(out).finish().joined().slice(4);
}

#define MR_KAFKA_INSTANTIATE(name, key, first, last, flexible)                                    \
    template Result<name##Request> decode(const Bytes&, Version);                                 \
    template Result<name##Response> decode(const Bytes&, Version);                                \
    template Frame encode_request(const name##Request&, Version, std::int32_t, std::string_view); \
    template Frame encode_response(const name##Response&, Version, std::int32_t);
MR_KAFKA_CALLS(MR_KAFKA_INSTANTIATE)
#undef MR_KAFKA_INSTANTIATE

template Result<Subscription> decode_consumer_data(const Bytes&);
template Result<ConsumerAssignment> decode_consumer_data(const Bytes&);
template Bytes encode_consumer_data(const Subscription&, Version);
template Bytes encode_consumer_data(const ConsumerAssignment&, Version);

}  // namespace millrace::kafka
