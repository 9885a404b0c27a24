// SPDX-License-Identifier: Apache-2.0
//
// Parses JSON into a tree (docs/internals/decisions/rest.md#scanning-json-lines).
#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <map>
#include <numeric>
#include <utility>

#include "common/base/lines.h"
#include "common/base/text.h"
#include "common/base/utf8.h"
#include "common/schema/json.h"
#include "common/schema/json_lexer.h"
#include "common/schema/walk.h"

namespace millrace::schema {
namespace {

// A value takes 120 bytes of memory, and can be as short as two bytes of text.
constexpr std::size_t kJsonValuesMax = 500'000;
// A tree keeps the memory of every value that it has held, so a thread drops its tree after this much text.
constexpr std::size_t kReusedTextBytesMax = 64 * 1024;

thread_local Json spare_tree;
thread_local std::size_t spare_text_bytes = 0;

// `position` counts from 0.
std::string place_in(std::string_view text, std::size_t position) {
    if (trimmed(text).find('\n') == std::string_view::npos) return "byte " + std::to_string(position + 1);
    const std::string_view before = text.substr(0, position);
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

// Overwrites a tree. Where the text has the shape of that tree, it allocates nothing and sorts no keys.
class TreeParser : JsonLexer {
public:
    TreeParser(std::string_view text, Json::Syntax syntax)
        : text_{text}, syntax_{syntax}, levels_{syntax == Json::Syntax::kEvent ? 2 * kDepthMax + 2 : kDepthMax} {
        at_ = without_byte_order_mark(text).data();
        end_ = text.data() + text.size();
    }

    // After an error, the tree is inconsistent.
    Result<void> parse(Json& tree) {
        if (take_value(tree, 0) && take_end()) return ok();
        // This is typical of UTF-16 and of binary events, where the place of the first fault would not help.
        return invalid(text_.find('\0') == text_.npos ? std::move(refusal_) : "not JSON: it has a zero byte");
    }

private:
    bool take_end() {
        skip_blanks();
        return at_ == end_ || expected("the end of the text");
    }

    bool take_value(Json& value, std::size_t depth) {
        skip_blanks();
        if (++values_ > kJsonValuesMax) return refuse("the JSON has over " + with_commas(kJsonValuesMax) + " values");
        if (take('{')) return take_items(value, Json::Kind::kObject, depth);
        if (take('[')) return take_items(value, Json::Kind::kArray, depth);
        value.items.clear();
        value.by_key.clear();
        if (at_ == end_ || *at_ != '"') return take_literal(value);
        value.kind = Json::Kind::kString;
        std::string_view text;
        if (!take_string(text, unescaped_)) return bad_string();
        value.text = text;
        return true;
    }

    bool take_literal(Json& value) {
        const char* const begin = at_;
        bool is_plain = true;
        value.kind = take_word("null")                         ? Json::Kind::kNull
                     : take_word("true") || take_word("false") ? Json::Kind::kBoolean
                                                               : Json::Kind::kNumber;
        const bool is_taken = at_ != begin || take_odd_number() || take_number(is_plain);
        if (!is_taken || (at_ != end_ && !ends_word(*at_))) {
            at_ = begin;
            return expected("a value");
        }
        value.text = std::string_view{begin, at_};
        if (is_plain) return true;
        if (value.text == "-0") value.text = "0";
        if (std::isfinite(std::strtod(value.text.c_str(), nullptr))) return true;
        at_ = begin;
        return malformed("the number is too large");
    }

    bool take_odd_number() {
        return syntax_ == Json::Syntax::kEvent && (take_word("NaN") || take_word("Infinity") || take_word("-Infinity"));
    }

    bool take_items(Json& value, Json::Kind kind, std::size_t depth) {
        if (depth == levels_) return refuse("the JSON nests deeper than " + counted(levels_, "level"));
        const bool is_object = kind == Json::Kind::kObject;
        const char closing = is_object ? '}' : ']';
        bool has_same_keys = std::exchange(value.kind, kind) == kind;
        value.text.clear();
        std::size_t count = 0;
        for (; !take_after_blanks(closing); ++count) {
            if (count > 0 && !take(',')) return expected(is_object ? "',' or '}'" : "',' or ']'");
            std::string_view key;
            if (is_object && !take_key(key)) return false;
            Json& item = count < value.items.size() ? value.items[count] : value.items.emplace_back();
            if (item.key != key) {
                item.key = key;
                has_same_keys = false;
            }
            if (!take_value(item, depth + 1)) return false;
        }
        value.items.resize(count);
        if (!is_object) value.by_key.clear();
        return !is_object || (has_same_keys && value.by_key.size() == count) || index_keys(value);
    }

    bool take_key(std::string_view& key) {
        skip_blanks();
        if (at_ == end_ || *at_ != '"') return expected("a key in double quotes");
        if (!take_string(key, unescaped_)) return bad_string();
        return take_after_blanks(':') || expected("':'");
    }

    bool index_keys(Json& object) {
        if (syntax_ == Json::Syntax::kLastKeyWins) drop_repeated_keys(object.items);
        object.by_key.resize(object.items.size());
        std::iota(object.by_key.begin(), object.by_key.end(), 0u);
        const auto key_of = [&object](std::uint32_t index) -> const std::string& { return object.items[index].key; };
        std::ranges::sort(object.by_key, {}, key_of);
        const auto twice = std::ranges::adjacent_find(object.by_key, {}, key_of);
        return twice == object.by_key.end() || refuse("the key " + shown(key_of(*twice)) + " occurs twice");
    }

    static bool ends_word(char c) {
        return c == ',' || c == '}' || c == ']' || c == '"' || c == ':' || c == '{' || c == '[' ||
               static_cast<unsigned char>(c) <= ' ';
    }

    // These four return false.
    bool expected(const char* wanted) {
        const std::string_view word{at_, at_ == end_ ? end_ : std::max(at_ + 1, std::find_if(at_, end_, ends_word))};
        return malformed(std::string{"expected "} + wanted + ", found " +
                         (word.empty() ? "the end of the text" : shown(word)));
    }
    bool bad_string() {
        return malformed(at_ == end_          ? "a string lacks its closing quote"
                         : *at_ == '\\'       ? "a string has an invalid escape, or half of a surrogate pair"
                         : (*at_ & 0x80) != 0 ? "a string is not UTF-8"
                                              : "a control character in a string needs an escape, such as \\n or \\t");
    }
    bool malformed(const std::string& why) {
        return refuse("not JSON at " + place_in(text_, static_cast<std::size_t>(at_ - text_.data())) + ": " + why);
    }
    bool refuse(std::string why) {
        refusal_ = std::move(why);
        return false;
    }

    const std::string_view text_;
    const Json::Syntax syntax_;
    const std::size_t levels_;
    std::size_t values_ = 0;
    std::string unescaped_;
    std::string refusal_;
};

}  // namespace

Result<Json> Json::parse(std::string_view text, Syntax syntax) {
    Json tree;
    MR_TRY_VOID((TreeParser{text, syntax}.parse(tree)));
    return tree;
}

Result<ShortLivedJson> ShortLivedJson::parse(std::string_view text, Json::Syntax syntax) {
    Json tree = std::exchange(spare_tree, {});
    const std::size_t text_bytes = std::exchange(spare_text_bytes, 0) + text.size();
    MR_TRY_VOID((TreeParser{text, syntax}.parse(tree)));
    return ShortLivedJson{std::move(tree), text_bytes};
}

ShortLivedJson::~ShortLivedJson() {
    // The tree of an object that was moved from has no items.
    if (items.empty() || text_bytes_ > kReusedTextBytesMax) return;
    spare_text_bytes = text_bytes_;
    spare_tree = std::move(*this);
}

}  // namespace millrace::schema
