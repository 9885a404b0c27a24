// SPDX-License-Identifier: Apache-2.0
#include "cli/input/stored_key.h"

#include <algorithm>

#include "common/base/text.h"
#include "common/schema/scalars.h"

namespace millrace::cli {
namespace {

// Removes one value or key from the front of JSON that a decoder has printed, and the character behind it.
// This is many times faster than parsing all fields of each event.
std::string_view take_json_part(std::string_view& rest) {
    std::size_t depth = 0;
    std::size_t at = 0;
    for (bool in_string = false; at < rest.size(); ++at) {
        const char c = rest[at];
        if (c == '"' || in_string) {
            if (c == '\\') ++at;
            if (c == '"') in_string = !in_string;
        } else if (c == '{' || c == '[') {
            ++depth;
        } else if (c == '}' || c == ']' || c == ',' || c == ':') {
            if (depth == 0) break;
            if (c == '}' || c == ']') --depth;
        }
    }
    const std::string_view part = rest.substr(0, at);
    rest.remove_prefix(std::min(at + 1, rest.size()));
    return part;
}

std::string in_camel_case(std::string_view name) {
    std::string camel;
    for (std::size_t at = 0; at < name.size(); ++at) {
        const bool is_raised = at > 0 && name[at - 1] == '_' && name[at] >= 'a' && name[at] <= 'z';
        if (name[at] != '_') camel += is_raised ? static_cast<char>(name[at] - 'a' + 'A') : name[at];
    }
    return camel;
}

// Returns a number without an exponent or trailing zeros, and any other JSON as it is.
std::string plain_number(std::string_view json) {
    const auto number = schema::Decimal::parse(json);
    if (!number) return std::string{json};
    const std::string sign = number->negative ? "-" : "";
    const std::int64_t scale = std::max<std::int64_t>(-number->exponent, 0);
    std::optional<std::string> digits = scale < 400 ? number->scaled(scale, 400) : std::nullopt;
    if (!digits) return sign + number->digits + "e" + std::to_string(number->exponent);
    const auto places = static_cast<std::size_t>(scale);
    if (digits->size() <= places) digits->insert(0, places + 1 - digits->size(), '0');
    if (places > 0) digits->insert(digits->size() - places, 1, '.');
    return sign + *digits;
}

}  // namespace

Result<std::string> StoredKey::key_in_json(std::string_view json) const {
    if (!json.starts_with('"')) {
        // An event of JSON Schema keeps the digits of its input, but 7.0 is the integer 7 there.
        return format_ == schema::Format::kJson ? plain_number(json) : std::string{json};
    }
    if (json.find('\\') == json.npos) return std::string{json.substr(1, json.size() - 2)};
    MR_TRY(schema::Json string, schema::Json::parse(json));
    return std::move(string.text);
}

Result<StoredKey> StoredKey::make(const schema::Schema& schema, std::string field) {
    StoredKey key;
    MR_TRY(key.decoder_, schema.key_decoder());
    key.field_ = std::move(field);
    key.format_ = schema.format();
    return key;
}

std::optional<std::string_view> StoredKey::member(std::string_view json, std::string_view name) const {
    if (!json.starts_with('{')) return std::nullopt;
    std::string quoted;
    schema::append_string(quoted, name);
    std::optional<std::string_view> similar;
    for (json.remove_prefix(1); json.starts_with('"');) {
        const std::string_view key = take_json_part(json);
        const std::string_view value = take_json_part(json);
        if (key == quoted) return value;
        if (format_ != schema::Format::kProtobuf) continue;
        std::string camel = in_camel_case(key);
        if (camel == quoted || camel.replace(1, 1, lower_case(camel.substr(1, 1))) == quoted) similar = value;
    }
    return similar;
}

std::optional<std::string_view> StoredKey::find(std::string_view json, std::string_view path) const {
    // A name may have dots itself.
    if (const auto whole = member(json, path)) return whole;
    for (std::size_t dot = path.find('.'); dot != path.npos; dot = path.find('.', dot + 1)) {
        const std::optional<std::string_view> outer = member(json, path.substr(0, dot));
        if (const auto inner = outer ? find(*outer, path.substr(dot + 1)) : std::nullopt) return inner;
    }
    return std::nullopt;
}

Result<std::string> StoredKey::of(std::string_view event, const schema::Json& input) {
    stored_.clear();
    const std::string_view body = event.substr(schema::kSchemaHeaderBytes);
    // The encoder of JSON Schema has stored just what its decoder would print.
    if (format_ == schema::Format::kJson) {
        stored_ = body;
    } else {
        MR_TRY_VOID(decoder_(body, stored_));
    }
    if (!stored_.starts_with('{')) stored_.insert(0, "{\"value\":") += '}';
    std::optional<std::string_view> found = find(stored_, field_);
    if (found) return key_in_json(*found);
    for (const std::string_view path : split(field_, ",")) {
        const std::optional<std::string_view> one = find(stored_, trimmed(path));
        if (one && found.value_or("null") == "null") found = one;
    }
    if (found) return key_in_json(*found);
    // The input has names that the stored value lacks: that of a union's branch, or Protobuf's json_name.
    if (const schema::Json* const given = input.find(field_)) {
        return given->is(schema::Json::Kind::kNumber) ? plain_number(given->dump()) : key_in_json(given->dump());
    }
    return schema::invalid("it lacks the field " + schema::shown(field_) + " of --key-name");
}

}  // namespace millrace::cli
