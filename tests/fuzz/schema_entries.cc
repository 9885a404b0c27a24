// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes the parsers, comparisons, encoders and decoders of schemas. '~' separates the parts of an input.
#include <nlohmann/json.hpp>

#include "common/base/text.h"
#include "common/schema/schema.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {
namespace {

// Returns whether the body decodes or reaches a limit. The output must be JSON, though Avro's map may repeat a key.
bool decodes(const schema::Schema& reader, const schema::Schema& writer, std::string_view body,
             schema::Dialect dialect = schema::Dialect::kPlain) {
    const Result<schema::Decoder> decoder = reader.decoder_for(writer, dialect);
    if (!decoder) return decoder.error().is(ErrorCode::kTooLarge);
    const ByteBuffer own = own_buffer(as_bytes(body));
    std::string text;
    if (const auto done = (*decoder)(as_text(own.view()), text); !done) return done.error().is(ErrorCode::kTooLarge);
    const Result<schema::Json> json = schema::Json::parse(text);
    MR_CHECK(json.ok() || !json.error().detail().starts_with("not JSON"));
    return true;
}

// A value must print the same after the encoder has stored its printed form.
void check_copy(const schema::Schema& avro, std::string_view body, schema::Dialect dialect) {
    const Result<schema::Decoder> decoder = avro.decoder_for(avro, dialect);
    std::string text;
    if (!decoder || !(*decoder)(body, text)) return;
    const Result<schema::Json> json = schema::Json::parse(text, schema::Json::Syntax::kEvent);
    std::string copy;
    std::string again;
    if (json && avro.encode(*json, "", copy, dialect) && (*decoder)(copy, again)) MR_CHECK(again == text);
}

// Another parser must take the same texts, and find the same values.
void check_json(std::string_view text) {
    const ByteBuffer own = own_buffer(as_bytes(text));
    const auto ours = schema::ShortLivedJson::parse(as_text(own.view()), schema::Json::Syntax::kLastKeyWins);
    // The other one has no limits, and takes a zero byte for the end.
    if (text.find('\0') != text.npos || (!ours && !ours.error().detail().starts_with("not JSON"))) return;
    const nlohmann::json theirs = nlohmann::json::parse(text, nullptr, false);
    MR_CHECK(ours.ok() != theirs.is_discarded());
    if (ours) MR_CHECK(nlohmann::json::parse(ours->dump()) == theirs);
}

bool may_conflict(const schema::Schema& reader, const schema::Schema& writer) {
    schema::Walk walk{schema::kSchemaStepsMax};
    const auto conflicts = reader.conflicts_with(writer, walk);
    return conflicts.ok() && !conflicts->empty();
}

}  // namespace

void schemas(ByteView input) {
    std::string_view rest = as_text(input);
    for (const std::string_view part : split(rest, "~")) check_json(part);
    const schema::Format format = schema::parse_format(take_until(rest, '~')).value_or(schema::Format::kAvro);
    const auto writer = schema::Schema::parse({format, std::string{take_until(rest, '~')}});
    const auto reader = schema::Schema::parse({format, std::string{take_until(rest, '~')}});
    const auto syntax = format == schema::Format::kJson ? schema::Json::Syntax::kStrict : schema::Json::Syntax::kEvent;
    const auto value = schema::Json::parse(take_until(rest, '~'), syntax);
    if (!writer) return;
    MR_CHECK(!may_conflict(**writer, **writer));
    MR_CHECK(schema::Schema::parse({format, (*writer)->text()}).ok());
    MR_CHECK(!(*writer)->meaning(true).empty());
    for (const std::string& remark : (*writer)->remarks()) MR_CHECK(!remark.empty());

    std::string body;
    if (value && (*writer)->encode(*value, "", body)) {
        MR_CHECK(decodes(**writer, **writer, body));
    }
    if (format == schema::Format::kAvro) {
        MR_CHECK(!(*writer)->meaning(false).empty());
        for (const auto dialect : {schema::Dialect::kPlain, schema::Dialect::kNative})
            check_copy(**writer, body, dialect);
    }
    for (std::size_t at = 0; at <= body.size() && at < 64; ++at) {
        std::string changed = body;
        changed.resize(std::max(body.size(), at + rest.size()));
        for (std::size_t i = 0; i < rest.size(); ++i) changed[at + i] ^= rest[i];
        decodes(**writer, **writer, changed);
        if (format == schema::Format::kProtobuf) decodes(**writer, **writer, changed, schema::Dialect::kNative);
    }
    if (reader && !may_conflict(**reader, **writer)) decodes(**reader, **writer, body);
}

}  // namespace millrace::fuzz
