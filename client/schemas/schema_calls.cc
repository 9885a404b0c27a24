// SPDX-License-Identifier: Apache-2.0
#include "client/schemas/schema_calls.h"

#include "client/control/call_into.h"
#include "common/base/binary.h"
#include "common/base/varint.h"
#include "proto/records/schemas.pb.h"

namespace millrace {

namespace {

constexpr std::size_t kEventHeaderWithIdBytes = 5;

}  // namespace

std::string RegisteredSchema::with_header(std::string_view value) const {
    ByteBuffer header;
    BigEndianWriter out{header};
    out.u8(0);
    out.u32(id);
    if (format == SchemaFormat::kProtobuf) out.u8(0);
    return std::string{as_text(header.view())}.append(value);
}

Result<std::uint32_t> RegisteredSchema::id_of(std::string_view event) {
    BigEndianReader in{as_bytes(event)};
    const std::uint8_t version = in.u8();
    const std::uint32_t named = in.u32();
    if (in.failed() || version != 0) return Error{ErrorCode::kInvalidArgument, "the event names no schema"};
    return named;
}

Result<std::string_view> RegisteredSchema::value_of(std::string_view event) const {
    MR_TRY(const std::uint32_t named, id_of(event));
    if (named != id) {
        return Error{ErrorCode::kInvalidArgument,
                     "the event names schema " + std::to_string(named) + ", and not " + std::to_string(id)};
    }
    ByteView rest = as_bytes(event).subspan(kEventHeaderWithIdBytes);
    // The path to the message in its file: a count, and that many indexes.
    std::int64_t count = 0;
    bool is_whole = format != SchemaFormat::kProtobuf || (take_zigzag(rest, count) && count >= 0);
    for (std::int64_t index = 0; is_whole && count > 0; --count) is_whole = take_zigzag(rest, index);
    if (!is_whole) return Error{ErrorCode::kInvalidArgument, "the event names no message of its Protobuf schema"};
    return as_text(rest);
}

namespace client {

namespace {

class SchemaRegistryFace final : public SchemaRegistry {
    using Request = records::SchemaRequest;

public:
    explicit SchemaRegistryFace(ClientCore& client) : client_{client} {}

    Result<RegisteredSchema> add(const std::string& scope, const std::string& subject, SchemaFormat format,
                                 const std::string& text) override {
        Request request;
        request.set_action(Request::REGISTER);
        request.set_subject(subject);
        request.mutable_schema()->set_format(static_cast<std::uint32_t>(format));
        request.mutable_schema()->set_text(text);
        MR_TRY(const RegisteredSchema added, call(scope, std::move(request)));
        return RegisteredSchema{added.id, format, text};
    }

    Result<RegisteredSchema> newest(const std::string& scope, const std::string& subject) override {
        Request request;
        request.set_action(Request::GET_VERSION);
        request.set_subject(subject);
        request.set_number(-1);
        return call(scope, std::move(request));
    }

    Result<RegisteredSchema> find(const std::string& scope, std::uint32_t id) override {
        Request request;
        request.set_action(Request::GET_SCHEMA);
        request.set_id(id);
        return call(scope, std::move(request));
    }

private:
    // The first three digits of a refusal are an HTTP status.
    static Error refusal_in(const records::SchemaReply& reply) {
        std::string reasons;
        for (const std::string& reason : reply.reasons()) reasons += (reasons.empty() ? "" : "; ") + reason;
        const std::string code = std::to_string(reply.refusal());
        if (code.starts_with("404")) return {ErrorCode::kNotFound, reasons};
        return {code == "409" || code == "42205" ? ErrorCode::kFailedPrecondition : ErrorCode::kInvalidArgument,
                reasons};
    }

    Result<RegisteredSchema> call(const std::string& scope, Request request) {
        request.set_scope(scope);
        const auto send = [&] { return ask(client_.controller, proto::call_for(request), request); };
        MR_TRY(const records::SchemaReply reply, block_on<records::SchemaReply>(client_.home, send));
        if (reply.refusal() != 0) return refusal_in(reply);
        return RegisteredSchema{reply.versions().empty() ? request.id() : reply.versions(0).id(),
                                static_cast<SchemaFormat>(reply.schema().format()), reply.schema().text()};
    }

    ClientCore& client_;
};

}  // namespace

std::unique_ptr<SchemaRegistry> make_schema_registry(ClientCore& client) {
    return std::make_unique<SchemaRegistryFace>(client);
}

}  // namespace client

}  // namespace millrace
