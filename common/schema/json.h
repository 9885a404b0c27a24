// SPDX-License-Identifier: Apache-2.0
//
// JSON values that keep the digits of their numbers, and the writing of JSON text. Any thread.
#pragma once

#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/result.h"

namespace millrace::schema {

struct Json {
    enum class Kind : std::uint8_t { kNull, kBoolean, kNumber, kString, kArray, kObject };

    // kEvent also takes the numbers NaN, Infinity and -Infinity, as Python and DuckDB write them. It allows twice the
    // levels, because the name of a union's branch adds a level that the event lacks.
    // kLastKeyWins is kStrict, but keeps the last of the members that have one key, as Java's libraries do.
    enum class Syntax : std::uint8_t { kStrict, kEvent, kLastKeyWins };
    // Refuses a key that occurs twice, more than kDepthMax levels, and more than 500,000 values.
    static Result<Json> parse(std::string_view text, Syntax syntax = Syntax::kStrict);

    bool is(Kind other) const { return kind == other; }
    bool is_true() const { return kind == Kind::kBoolean && text == "true"; }
    // False for the three numbers of Syntax::kEvent, whose dump() is not JSON.
    bool is_finite() const { return kind != Kind::kNumber || !(text.ends_with('N') || text.ends_with('y')); }
    // Returns null unless this is an object with that key.
    const Json* find(std::string_view name) const;
    // Returns "" unless the member is a string.
    std::string_view string_at(std::string_view name) const;
    // About the number of bytes of its text.
    std::size_t size() const;
    // The value as a message names it, such as "the string 'abc'".
    std::string described() const;

    // kComparable sorts the keys and gives equal numbers the same digits.
    enum class Form : std::uint8_t { kAsGiven, kComparable };
    std::string dump(Form form = Form::kAsGiven) const;

    Kind kind = Kind::kNull;
    std::string text;                   // a string's characters, or the literal of a number, a boolean or null
    std::string key;                    // if this is a member of an object
    std::vector<Json> items;            // of an array or an object, in the given order
    std::vector<std::uint32_t> by_key;  // indexes into an object's items
};

// The tree of one event. It hands its memory to the thread's next one, which is then several times cheaper to parse.
class ShortLivedJson : public Json {
public:
    static Result<ShortLivedJson> parse(std::string_view text, Syntax syntax = Syntax::kStrict);
    ShortLivedJson(ShortLivedJson&&) = default;
    ~ShortLivedJson();

private:
    ShortLivedJson(Json tree, std::size_t text_bytes) : Json{std::move(tree)}, text_bytes_{text_bytes} {}

    std::size_t text_bytes_;  // of all texts that the tree has held
};

// Removes the comments of C and C++ outside strings. Every other byte stays, and stays in its line.
std::string without_comments(std::string_view text);

void append_json(std::string& out, const Json& value, Json::Form form = Json::Form::kAsGiven);
// Appends a quoted string. Returns false, and appends only a part, if the text is not UTF-8.
bool append_string(std::string& out, std::string_view text);
void append_base64(std::string& out, std::string_view bytes);
// The shortest digits that give the same number, always with a point or an exponent. The numbers that JSON lacks become
// the strings "NaN", "Infinity" and "-Infinity".
void append_real(std::string& out, double number);
void append_real(std::string& out, float number);

template <class Integer>
void append_integer(std::string& out, Integer number) {
    char digits[24];
    out.append(digits, static_cast<std::size_t>(std::to_chars(digits, digits + sizeof digits, number).ptr - digits));
}

}  // namespace millrace::schema
