// SPDX-License-Identifier: Apache-2.0
#include "common/schema/json.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>

#include <nlohmann/json.hpp>

#include "common/base/base64.h"
#include "common/base/lines.h"
#include "common/base/utf8.h"
#include "common/schema/scalars.h"
#include "common/schema/walk.h"

namespace millrace::schema {
namespace {

// A value takes 120 bytes of memory, and can be as short as two bytes of text.
constexpr std::size_t kJsonValuesMax = 500'000;

// Returns the place behind the string that begins at `at`.
std::size_t end_of_string(std::string_view text, std::size_t at) {
    for (++at; at < text.size() && text[at] != '"'; ++at) {
        if (text[at] == '\\') ++at;
    }
    return std::min(at + 1, text.size());
}

// The numbers that JSON lacks, by their place among all numbers, booleans and nulls of a text.
using OddNumbers = std::map<std::size_t, std::string_view>;

// Overwrites each such number with a 0 and blanks, so that the library takes it and faults keep their places.
OddNumbers hide_odd_numbers(std::string& text) {
    constexpr std::string_view kBetweenWords = " \t\r\n,:[]{}\"";
    OddNumbers found;
    std::size_t words = 0;
    for (std::size_t at = text.size() - without_byte_order_mark(text).size();
         at < text.size() && words <= kJsonValuesMax;) {
        if (kBetweenWords.find(text[at]) != std::string_view::npos) {
            at = text[at] == '"' ? end_of_string(text, at) : at + 1;
            continue;
        }
        const std::size_t length = std::min(text.find_first_of(kBetweenWords, at), text.size()) - at;
        for (const std::string_view odd : {"NaN", "Infinity", "-Infinity"}) {
            if (text.compare(at, length, odd) != 0) continue;
            found.emplace(words, odd);
            text.replace(at, length, length, ' ')[at] = '0';
        }
        ++words;
        at += length;
    }
    return found;
}

// `position` counts from 1.
std::string place_in(std::string_view text, std::size_t position) {
    if (trimmed(text).find('\n') == std::string_view::npos) return "byte " + std::to_string(position);
    const std::string_view before = text.substr(0, position > 0 ? position - 1 : 0);
    return "line " + std::to_string(std::ranges::count(before, '\n') + 1) + ", column " +
           std::to_string(before.size() - (before.rfind('\n') + 1) + 1);
}

// The last value of a key takes the place of the first.
void drop_repeated_keys(std::vector<Json>& members) {
    std::map<std::string, std::size_t> places;
    std::vector<Json> kept;
    for (Json& member : members) {
        const auto [place, is_new] = places.emplace(member.key, kept.size());
        (is_new ? kept.emplace_back() : kept[place->second]) = std::move(member);
    }
    members = std::move(kept);
}

// Receives the events of the library's parser. The library's own tree would round long numbers.
class TreeBuilder {
public:
    TreeBuilder(std::string_view text, Json::Syntax syntax, OddNumbers odd = {})
        : text_{text},
          levels_{syntax == Json::Syntax::kEvent ? 2 * kDepthMax + 2 : kDepthMax},
          odd_{std::move(odd)},
          last_key_wins_{syntax == Json::Syntax::kLastKeyWins} {}

    Result<Json> build() {
        if (!nlohmann::json::sax_parse(text_.data(), text_.data() + text_.size(), this)) return invalid(refusal_);
        return std::move(top_.items.front());
    }

    bool null() { return add(Json::Kind::kNull, "null"); }
    bool boolean(bool value) { return add(Json::Kind::kBoolean, value ? "true" : "false"); }
    bool number_integer(std::int64_t value) { return add(Json::Kind::kNumber, std::to_string(value)); }
    bool number_unsigned(std::uint64_t value) {
        const auto odd = odd_.find(words_);
        return add(Json::Kind::kNumber, odd == odd_.end() ? std::to_string(value) : std::string{odd->second});
    }
    bool number_float(double, const std::string& literal) { return add(Json::Kind::kNumber, literal); }
    bool string(std::string& text) { return add(Json::Kind::kString, std::move(text)); }
    bool binary(nlohmann::json::binary_t&) { return false; }
    bool key(std::string& name) {
        key_ = std::move(name);
        return true;
    }
    bool start_array(std::size_t) { return open(Json::Kind::kArray); }
    bool start_object(std::size_t) { return open(Json::Kind::kObject); }
    bool end_array() {
        open_.pop_back();
        return true;
    }
    bool end_object() {
        Json& object = *open_.back();
        open_.pop_back();
        if (last_key_wins_) drop_repeated_keys(object.items);
        object.by_key.resize(object.items.size());
        std::iota(object.by_key.begin(), object.by_key.end(), 0u);
        const auto key_of = [&object](std::uint32_t index) -> const std::string& { return object.items[index].key; };
        std::ranges::sort(object.by_key, {}, key_of);
        const auto twice = std::ranges::adjacent_find(object.by_key, {}, key_of);
        return twice == object.by_key.end() || refuse("the key " + shown(key_of(*twice)) + " occurs twice");
    }
    bool parse_error(std::size_t position, const std::string&, const nlohmann::json::exception& error) {
        // The library's text has its own code in front, and raw bytes of the input behind.
        std::string_view why = error.what();
        why = why.substr(0, why.find("; last read"));
        const std::size_t dash = why.find(" - ");
        why = dash == why.npos ? "the number is too large" : why.substr(dash + 3);
        return refuse("not JSON at " + place_in(text_, position) + ": " + std::string{why});
    }

private:
    bool refuse(std::string why) {
        refusal_ = std::move(why);
        return false;
    }
    bool add(Json::Kind kind, std::string text) {
        if (++values_ > kJsonValuesMax) return refuse("the JSON has over " + with_commas(kJsonValuesMax) + " values");
        if (kind < Json::Kind::kString) ++words_;
        Json& value = open_.back()->items.emplace_back();
        value.kind = kind;
        value.text = std::move(text);
        value.key = std::exchange(key_, {});
        return true;
    }
    bool open(Json::Kind kind) {
        if (open_.size() > levels_) return refuse("the JSON nests deeper than " + counted(levels_, "level"));
        if (!add(kind, {})) return false;
        open_.push_back(&open_.back()->items.back());
        return true;
    }

    const std::string_view text_;
    const std::size_t levels_;
    const OddNumbers odd_;
    const bool last_key_wins_;
    Json top_{.kind = Json::Kind::kArray, .text = {}, .key = {}, .items = {}, .by_key = {}};
    std::vector<Json*> open_{&top_};
    std::string key_;
    std::string refusal_;
    std::size_t words_ = 0;
    std::size_t values_ = 0;
};

void dump_into(std::string& out, const Json& value, Json::Form form) {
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
            dump_into(out, item, form);
        }
        out += keyed ? '}' : ']';
    } else if (value.is(Json::Kind::kNumber) && comparable) {
        const Decimal number = Decimal::parse(value.text).value_or(Decimal{});
        out += (number.negative ? "-0" : "0") + number.digits + "e" + std::to_string(number.exponent);
    } else {
        out += value.text;
    }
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

Result<Json> Json::parse(std::string_view text, Syntax syntax) {
    // The library would take a zero byte for the end of the input.
    if (text.find('\0') != text.npos) return invalid("not JSON: it has a zero byte");
    Result<Json> value = TreeBuilder{text, syntax}.build();
    if (value || syntax != Syntax::kEvent) return value;
    std::string changed{text};
    OddNumbers odd = hide_odd_numbers(changed);
    if (odd.empty()) return value;
    return TreeBuilder{changed, syntax, std::move(odd)}.build();
}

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
    dump_into(out, *this, form);
    return out;
}

bool append_string(std::string& out, std::string_view text) {
    out += '"';
    std::size_t copied = 0;
    for (std::size_t at = 0; at < text.size();) {
        const auto byte = static_cast<unsigned char>(text[at]);
        if (byte >= 0x80) {
            const CodePoint point = code_point_at(text, at);
            if (!point.is_valid()) return false;
            at += point.bytes;
        } else if (byte >= 0x20 && byte != '"' && byte != '\\') {
            ++at;
        } else {
            out.append(text, copied, at - copied) += '\\';
            if (byte >= 0x20) {
                out += text[at];
            } else {
                out += byte == '\n' ? "n" : byte == '\t' ? "t" : byte == '\r' ? "r" : "u" + hex_digits(byte, 4);
            }
            copied = ++at;
        }
    }
    out.append(text, copied) += '"';
    return true;
}

void append_base64(std::string& out, std::string_view bytes) { out.append(1, '"').append(to_base64(bytes)) += '"'; }
void append_real(std::string& out, double number) { append_any_real(out, number); }
void append_real(std::string& out, float number) { append_any_real(out, number); }

}  // namespace millrace::schema
