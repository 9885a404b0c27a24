// SPDX-License-Identifier: Apache-2.0
#include "common/schema/json.h"

#include <algorithm>
#include <cmath>

#include "common/base/base64.h"
#include "common/base/text.h"
#include "common/schema/json_lexer.h"
#include "common/schema/scalars.h"
#include "common/schema/walk.h"

namespace millrace::schema {
namespace {

constexpr std::size_t kSearchedInOrderMax = 16;

// Returns the place behind the string that begins at `at`.
std::size_t end_of_string(std::string_view text, std::size_t at) {
    for (++at; at < text.size() && text[at] != '"'; ++at) {
        if (text[at] == '\\') ++at;
    }
    return std::min(at + 1, text.size());
}

template <class Real>
void append_any_real(std::string& out, Real number) {
    if (!std::isfinite(number)) {
        out += std::isnan(number) ? "\"NaN\"" : number > 0 ? "\"Infinity\"" : "\"-Infinity\"";
        return;
    }
    char digits[32];
    const std::string_view text{digits, std::to_chars(digits, digits + sizeof digits, number).ptr};
    out += text;
    // Programs that infer a column's type would otherwise take it for an integer.
    if (text.find('.') == text.npos && text.find('e') == text.npos) out += ".0";
}

}  // namespace

std::string without_comments(std::string_view text) {
    std::string rest;
    for (std::size_t at = 0; at < text.size();) {
        const std::string_view two = text.substr(at, 2);
        std::size_t end = text[at] == '"' ? end_of_string(text, at) : at + 1;
        if (two == "//") {
            end = std::min(text.find_first_of("\r\n", at), text.size());
        } else if (two != "/*") {
            rest += text.substr(at, end - at);
        } else if (const std::size_t closing = text.find("*/", at + 2); closing != text.npos) {
            end = closing + 2;
            const auto lines = static_cast<std::size_t>(std::ranges::count(text.substr(at, end - at), '\n'));
            rest.append(std::max<std::size_t>(lines, 1), lines > 0 ? '\n' : ' ');
        } else {
            // The parser reports the comment that never ends.
            return rest.append(text.substr(at));
        }
        at = end;
    }
    return rest;
}

const Json* Json::find(std::string_view name) const {
    // Most keys differ in length, so a short search in order compares fewer bytes than a binary one.
    if (by_key.size() <= kSearchedInOrderMax) {
        for (std::size_t i = 0; i < by_key.size(); ++i) {
            if (items[i].key == name) return &items[i];
        }
        return nullptr;
    }
    const auto key_of = [this](std::uint32_t index) { return std::string_view{items[index].key}; };
    const auto found = std::ranges::lower_bound(by_key, name, {}, key_of);
    return found != by_key.end() && key_of(*found) == name ? &items[*found] : nullptr;
}

std::string_view Json::string_at(std::string_view name) const {
    const Json* const member = find(name);
    return member != nullptr && member->is(Kind::kString) ? std::string_view{member->text} : std::string_view{};
}

std::size_t Json::size() const {
    std::size_t bytes = key.size() + text.size() + 1;
    for (const Json& item : items) bytes += item.size();
    return bytes;
}

std::string Json::described() const {
    if (is(Kind::kString)) return "the string " + shown(text);
    if (is(Kind::kArray)) return "an array";
    return is(Kind::kObject) ? "an object" : text.substr(0, 80);
}

std::string Json::dump(Form form) const {
    std::string out;
    append_json(out, *this, form);
    return out;
}

void append_json(std::string& out, const Json& value, Json::Form form) {
    const bool comparable = form == Json::Form::kComparable;
    if (value.is(Json::Kind::kString)) {
        append_string(out, value.text);
    } else if (value.is(Json::Kind::kArray) || value.is(Json::Kind::kObject)) {
        const bool keyed = value.is(Json::Kind::kObject);
        out += keyed ? '{' : '[';
        for (std::size_t i = 0; i < value.items.size(); ++i) {
            const Json& item = value.items[keyed && comparable ? value.by_key[i] : i];
            if (i > 0) out += ',';
            if (keyed && append_string(out, item.key)) out += ':';
            append_json(out, item, form);
        }
        out += keyed ? '}' : ']';
    } else if (value.is(Json::Kind::kNumber) && comparable) {
        const Decimal number = Decimal::parse(value.text).value_or(Decimal{});
        out += (number.negative ? "-0" : "0") + number.digits + "e" + std::to_string(number.exponent);
    } else {
        out += value.text;
    }
}

bool append_string(std::string& out, std::string_view text) {
    out += '"';
    const char* const end = text.data() + text.size();
    for (const char* at = text.data();;) {
        const char* const stop = behind_plain_text(at, end);
        out.append(at, static_cast<std::size_t>(stop - at));
        if (stop == end) break;
        const auto byte = static_cast<unsigned char>(*stop);
        if (byte >= 0x80) return false;
        out += '\\';
        if (byte >= 0x20) {
            out += *stop;
        } else {
            out += byte == '\n' ? "n" : byte == '\t' ? "t" : byte == '\r' ? "r" : "u" + hex_digits(byte, 4);
        }
        at = stop + 1;
    }
    out += '"';
    return true;
}

void append_base64(std::string& out, std::string_view bytes) { out.append(1, '"').append(to_base64(bytes)) += '"'; }
void append_real(std::string& out, double number) { append_any_real(out, number); }
void append_real(std::string& out, float number) { append_any_real(out, number); }

}  // namespace millrace::schema
