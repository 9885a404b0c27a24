// SPDX-License-Identifier: Apache-2.0
#include "common/schema/schema_files.h"

#include <algorithm>

#include "common/base/lines.h"
#include "common/base/text.h"
#include "common/schema/registry_terms.h"

namespace millrace::schema {
namespace {

bool is_among_words(std::string_view word, std::string_view words) {
    return std::ranges::count(split(words, " "), word) > 0;
}

// The blank between two such characters separates tokens, in JSON and in a .proto file.
bool needs_blank(char c) { return std::string_view{"{}[]()<>,:;="}.find(c) == std::string_view::npos; }

std::size_t after_quoted(std::string_view text, std::size_t quote) {
    std::size_t at = quote + 1;
    while (at < text.size() && text[at] != text[quote]) at += text[at] == '\\' ? 2U : 1U;
    return std::min(at + 1, text.size());
}

std::string without_layout(std::string_view text) {
    std::string out;
    bool after_blank = false;
    for (std::size_t at = 0, end = 0; at < text.size(); at = end) {
        const std::string_view rest = text.substr(at);
        const std::size_t closed = rest.starts_with("/*") ? text.find("*/", at + 2) : text.npos;
        if (closed != text.npos) {
            end = closed + 2;
        } else if (rest.starts_with("//")) {
            end = std::min(text.find('\n', at), text.size());
        } else if (kWhiteSpace.find(rest[0]) != rest.npos) {
            end = at + 1;
        } else {
            end = rest[0] == '"' || rest[0] == '\'' ? after_quoted(text, at) : at + 1;
            // The parser reports a comment without an end.
            if (rest.starts_with("/*")) end = text.size();
            if (after_blank && !out.empty() && needs_blank(out.back()) && needs_blank(rest[0])) out += ' ';
            out += text.substr(at, end - at);
            after_blank = false;
            continue;
        }
        after_blank = true;
    }
    return out;
}

bool begins_like_json(std::string_view compact) {
    return !compact.empty() && std::string_view{"{[\""}.find(compact[0]) != std::string_view::npos;
}

// A file *.json may hold either kind. These forms exist only in Avro.
bool looks_like_avro(const Json& json) {
    if (!json.is(Json::Kind::kObject)) return !json.is(Json::Kind::kBoolean);
    const std::string_view type = json.string_at("type");
    if (is_among_words(lower_case(type), "record error enum fixed map int long float double bytes") &&
        (type == "record" || type == "enum" || type == "fixed" || type == "map" || !json.find("$schema"))) {
        return true;
    }
    if (json.find("$schema") || json.find("properties")) return false;
    if (json.find("logicalType") || (json.find("name") && (json.find("fields") || json.find("symbols")))) return true;
    const Json* const items = type == "array" ? json.find("items") : nullptr;
    if (items == nullptr) return false;
    // An array is a union in Avro, and a tuple in JSON Schema.
    return items->is(Json::Kind::kArray) ? std::ranges::any_of(items->items, looks_like_avro) : looks_like_avro(*items);
}

bool is_json_schema_keyword(const Json& member) {
    const std::string key = lower_case(member.key);
    const auto begins = [&key](std::string_view start) { return key.starts_with(start); };
    return std::ranges::any_of(split("$ min max exclusive dependen content pattern propert", " "), begins) ||
           key.ends_with("items") || key.ends_with("properties") ||
           is_among_words(
               key,
               "type enum const required allof anyof oneof not if then else contains multipleof format title "
               "description default definitions examples deprecated readonly writeonly");
}

}  // namespace

std::string fitted(std::string_view text) {
    // A descriptor in Base64 has no layout, but it can have "//".
    const bool is_one_word = trimmed(text).find_first_of(kWhiteSpace) == text.npos;
    if (text.size() <= kThirdLevelSchemaBytesMax) return std::string{text};
    return is_one_word ? std::string{trimmed(text)} : without_layout(text);
}

Result<Format> guess_format(std::string_view file, std::string_view text) {
    if (file.ends_with(".avsc")) return Format::kAvro;
    if (file.ends_with(".proto")) return Format::kProtobuf;
    const std::string compact = without_layout(without_byte_order_mark(text));
    if (compact == "true" || compact == "false") return Format::kJson;
    const Result<Json> json = Json::parse(compact);
    if (!json) return begins_like_json(compact) ? Format::kAvro : Format::kProtobuf;
    if (looks_like_avro(*json)) return Format::kAvro;
    if (json->items.empty() || std::ranges::any_of(json->items, is_json_schema_keyword)) return Format::kJson;
    if (!json->string_at("schema").empty()) {
        return invalid("the file is a request or a reply of a registry; 'jq -r .schema' prints the schema in it");
    }
    if (json->find("protocol")) return invalid("the file is an Avro protocol; register one of its types instead");
    return invalid(
        "the file has no keyword of Avro or JSON Schema, so it may be an event. To register it as a JSON Schema that "
        "allows every value, add --type json");
}

std::string advice_on(std::string_view file, std::string_view text) {
    if (text.starts_with("Obj\x01")) return "This is a file of Avro data; 'avro-tools getschema' prints its schema";
    if (std::string scratch; text.starts_with('\n') && !append_string(scratch, text)) {
        return "If this is a set of descriptors, register its .proto files instead";
    }
    const std::string compact = without_layout(without_byte_order_mark(text));
    if (file.ends_with(".avdl") || compact.starts_with("@namespace") || compact.starts_with("protocol ")) {
        return "This is Avro IDL; 'avro-tools idl2schemata' turns it into schemas";
    }
    if (file.ends_with(".yaml") || file.ends_with(".yml") || compact.starts_with("---") ||
        compact.starts_with("$schema:") || compact.starts_with("type:")) {
        return Json::parse(compact) ? "" : "This is YAML; convert it to JSON";
    }
    if (!begins_like_json(compact) || Json::parse(compact)) return "";
    for (std::size_t at = 0; at < compact.size(); at = compact[at] == '"' ? after_quoted(compact, at) : at + 1) {
        const std::string_view rest = std::string_view{compact}.substr(at);
        if (rest.starts_with(",}") || rest.starts_with(",]")) return "JSON allows no comma before } or ]";
        if (rest.starts_with('\'') || rest.starts_with("\xE2\x80\x9C")) return "JSON needs straight double quotes";
    }
    return "";
}

}  // namespace millrace::schema
