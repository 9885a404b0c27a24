// SPDX-License-Identifier: Apache-2.0
#include "common/schema/events.h"

#include "common/base/text.h"

namespace millrace::schema {
namespace {

constexpr std::size_t kSchemaHeaderBytes = 5;

}  // namespace

std::optional<SchemaId> schema_id_of(std::string_view event) {
    if (event.size() < kSchemaHeaderBytes || event[0] != 0) return std::nullopt;
    SchemaId id = 0;
    for (std::size_t i = 1; i < kSchemaHeaderBytes; ++i) id = id << 8 | static_cast<unsigned char>(event[i]);
    return id;
}

Result<void> EventEncoder::encode(const Json& value, std::string& out) const {
    const std::size_t before = out.size();
    out += '\0';
    for (int shift = 24; shift >= 0; shift -= 8) out += static_cast<char>(id_ >> shift);
    Result<void> encoded = schema_->encode(value, message_, out, dialect_);
    if (encoded && out.size() - before > kEncodedEventBytesMax) {
        encoded = Error{ErrorCode::kTooLarge, "its event has over " + with_commas(kEncodedEventBytesMax) + " bytes"};
    }
    if (!encoded) out.resize(before);
    return encoded;
}

const Result<Decoder>* EventDecoder::find(SchemaId id) {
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
    const auto make = [&]() -> Result<Decoder> {
        if (!source) return source.error();
        weight += source->text.size();
        for (const Source::Import& import : source->imports) weight += import.text.size();
        MR_TRY(const auto writer, Schema::parse(*source));
        return (reader_ ? reader_ : writer)->decoder_for(*writer, dialect_);
    };
    Result<Decoder> decoder = make();
    last_ = nullptr;
    decoders_.put(id, std::move(decoder), weight);
}

Result<void> EventDecoder::decode(std::string_view event, std::string& out) {
    const std::optional<SchemaId> id = schema_id_of(event);
    if (!id) return invalid("it does not begin with the id of a schema");
    const Result<Decoder>* const decoder = find(*id);
    if (decoder == nullptr) return Error{ErrorCode::kNotFound, "the schema " + std::to_string(*id) + " is not loaded"};
    if (!*decoder) return decoder->error();
    const std::size_t before = out.size();
    Result<void> decoded = (**decoder)(event.substr(kSchemaHeaderBytes), out);
    if (!decoded) out.resize(before);
    return decoded;
}

}  // namespace millrace::schema
