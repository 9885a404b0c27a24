// SPDX-License-Identifier: Apache-2.0
#include "common/schema/events.h"

#include "common/base/text.h"
#include "common/base/varint.h"
#include "common/schema/scalars.h"

namespace millrace::schema {
namespace {

constexpr std::string_view kWrapperKey = "value";

// Returns the rest of a body that begins with the length of that rest.
std::optional<std::string_view> after_length(std::string_view body) {
    std::int64_t length = 0;
    if (!take_zigzag(body, length) || length != std::ssize(body)) return std::nullopt;
    return body;
}

}  // namespace

std::optional<SchemaId> schema_id_of(std::string_view event) {
    if (event.size() < kSchemaHeaderBytes || event[0] != 0) return std::nullopt;
    SchemaId id = 0;
    for (std::size_t i = 1; i < kSchemaHeaderBytes; ++i) id = id << 8 | static_cast<unsigned char>(event[i]);
    return id;
}

Result<ShortLivedJson> EventEncoder::parse(std::string_view text) const {
    return ShortLivedJson::parse(text,
                                 schema_->format() == Format::kJson ? Json::Syntax::kStrict : Json::Syntax::kEvent);
}

Result<void> EventEncoder::encode(const Json& value, std::string& out, std::string* doubt) const {
    const std::size_t before = out.size();
    out += '\0';
    for (int shift = 24; shift >= 0; shift -= 8) out += static_cast<char>(id_ >> shift);
    std::string ignored;
    const auto encode_body = [&](const Json& body) {
        out.resize(before + kSchemaHeaderBytes);
        return schema_->encode_noting(body, message_, out, dialect_, doubt != nullptr ? *doubt : ignored);
    };
    const Json* const wrapped =
        value.by_key.size() == 1 && dialect_ == Dialect::kPlain ? value.find(kWrapperKey) : nullptr;
    const bool may_be_wrapper =
        wrapped != nullptr && !wrapped->is(Json::Kind::kObject) && !schema_->describes_members();
    const bool is_wrapper = may_be_wrapper && !schema_->may_take_member(kWrapperKey);
    Result<void> encoded = encode_body(is_wrapper ? *wrapped : value);
    if (!encoded && may_be_wrapper && !is_wrapper && encoded.error().is(ErrorCode::kInvalidArgument) &&
        encode_body(*wrapped)) {
        encoded = ok();
    }
    if (encoded && out.size() - before > kEncodedEventBytesMax) {
        encoded = Error{ErrorCode::kTooLarge, "its event has over " + with_commas(kEncodedEventBytesMax) + " bytes"};
    }
    if (!encoded) out.resize(before);
    return encoded;
}

const Result<EventDecoder::Learned>* EventDecoder::find(SchemaId id) {
    if (last_ == nullptr || last_id_ != id) last_ = decoders_.find(id);
    last_id_ = id;
    return last_;
}

std::optional<SchemaId> EventDecoder::missing(std::string_view event) {
    const std::optional<SchemaId> id = schema_id_of(event);
    return id && find(*id) == nullptr ? id : std::nullopt;
}

void EventDecoder::learn(SchemaId id, const Result<Source>& source) {
    std::size_t weight = 256;
    const auto make = [&]() -> Result<Learned> {
        if (!source) return source.error();
        weight += source->text.size();
        for (const Source::Import& import : source->imports) weight += import.text.size();
        MR_TRY(const auto writer, Schema::parse(*source));
        const std::shared_ptr<const Schema>& shape = reader_ ? reader_ : writer;
        MR_TRY(Decoder decoder, shape->decoder_for(*writer, options_.dialect));
        return Learned{std::move(decoder), shape, writer->omits_length()};
    };
    Result<Learned> decoder = make();
    last_ = nullptr;
    decoders_.put(id, std::move(decoder), weight);
}

Result<void> EventDecoder::decode(std::string_view event, std::string& out) {
    const std::optional<SchemaId> id = schema_id_of(event);
    if (!id) return invalid("it does not begin with the id of a schema");
    const Result<Learned>* const decoder = find(*id);
    if (decoder == nullptr) return Error{ErrorCode::kNotFound, "the schema " + std::to_string(*id) + " is not loaded"};
    if (!*decoder) return decoder->error();
    const std::size_t before = out.size();
    std::string_view body = event.substr(kSchemaHeaderBytes);
    if (const auto rest = (*decoder)->omits_length ? after_length(body) : std::nullopt) {
        if (options_.strips_length) {
            body = *rest;
        } else {
            ++kept_lengths_;
        }
    }
    Result<void> decoded = (*decoder)->decoder(body, out);
    if (!decoded) out.resize(before);
    return decoded;
}

Result<void> EventDecoder::decode_line(std::string_view event, std::string& out) {
    const std::size_t start = out.size();
    MR_TRY_VOID(decode(event, out));
    if (options_.dialect == Dialect::kNative || out[start] == '{' || (*last_)->shape->describes_members()) return ok();
    const std::string opening = "{\"" + std::string{kWrapperKey} + "\":";
    if (const Schema& shape = *(*last_)->shape; shape.may_take_member(kWrapperKey)) {
        const Result<Json> wrapper = Json::parse(opening + out.substr(start) + '}');
        if (std::string scratch; wrapper && shape.encode(*wrapper, "", scratch)) return ok();
    }
    out.insert(start, opening) += '}';
    return ok();
}

}  // namespace millrace::schema
