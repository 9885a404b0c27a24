// SPDX-License-Identifier: Apache-2.0
#include "common/schema/schema.h"

#include "common/base/text.h"
#include "common/schema/formats.h"

namespace millrace::schema {
namespace {

std::string other_format(const Schema& reader, const Schema& writer) {
    return "a schema of type " + std::string{format_name(reader.format())} + " cannot read events of type " +
           std::string{format_name(writer.format())};
}

}  // namespace

std::string_view format_name(Format format) {
    return format == Format::kAvro ? "AVRO" : format == Format::kProtobuf ? "PROTOBUF" : "JSON";
}

std::optional<Format> parse_format(std::string_view name) {
    for (const Format format : {Format::kAvro, Format::kProtobuf, Format::kJson}) {
        if (lower_case(name) == lower_case(format_name(format))) return format;
    }
    return std::nullopt;
}

Result<std::shared_ptr<const Schema>> Schema::parse(const Source& source) {
    std::size_t imported = 0;
    for (const Source::Import& import : source.imports) imported += import.text.size();
    if (source.text.size() > kSchemaBytesMax) {
        return Error{ErrorCode::kTooLarge, "the schema has over " + with_commas(kSchemaBytesMax) + " bytes"};
    }
    if (source.imports.size() > kImportsMax || imported > kImportedBytesMax) {
        return Error{ErrorCode::kTooLarge, "the schema refers to over " + counted(kImportsMax, "schema") + " or " +
                                               with_commas(kImportedBytesMax) + " bytes"};
    }
    if (trimmed(source.text).empty()) return invalid("the schema is empty");
    if (source.format == Format::kAvro) return parse_avro(source);
    return source.format == Format::kProtobuf ? parse_protobuf(source) : parse_json_schema(source);
}

Result<Decoder> Schema::decoder_for(const Schema& writer, Dialect dialect) const {
    if (writer.format() != format()) return invalid(other_format(*this, writer));
    MR_TRY(Decoder decoder, make_decoder(writer, dialect));
    return Decoder{[decoder = std::move(decoder), schemas = std::pair{shared_from_this(), writer.shared_from_this()}](
                       std::string_view body, std::string& out) -> Result<void> {
        if (body.size() <= kEncodedEventBytesMax) return decoder(body, out);
        return Error{ErrorCode::kTooLarge, "it has over " + with_commas(kEncodedEventBytesMax) + " bytes"};
    }};
}

Result<std::vector<std::string>> Schema::conflicts_with(const Schema& writer, Walk& walk) const {
    if (writer.format() != format()) return std::vector{other_format(*this, writer)};
    std::vector<std::string> conflicts = compare(writer, walk);
    if (walk.gave_up()) return walk.error().while_doing("comparing the schemas");
    return conflicts;
}

}  // namespace millrace::schema
