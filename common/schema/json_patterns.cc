// SPDX-License-Identifier: Apache-2.0
#include "common/schema/json_patterns.h"

#include <algorithm>
#include <cctype>
#include <optional>

#include <re2/re2.h>

#include "common/base/text.h"
#include "common/base/utf8.h"

namespace millrace::schema::jsonschema {
namespace {

constexpr std::size_t kPatternsMax = 100;
// The parser of RE2 has no limit of its own.
constexpr std::size_t kPatternBytesMax = 1024;
constexpr std::size_t kTranslationBytesMax = 16 * kPatternBytesMax;
// Every pattern may take the first amount of memory. A class such as \p{L} has over 1,000 instructions of 8 bytes, and
// a counted repeat copies them. Such patterns get the second amount while the schema has few instructions in all.
constexpr std::int64_t kPatternMemory = 256 * 1024;
constexpr std::int64_t kLargePatternMemory = 4 * 1024 * 1024;
constexpr std::size_t kInstructionsMax = 1'000'000;
constexpr std::size_t kRepeatMax = 1000;  // RE2's limit for one quantifier

constexpr std::string_view kSpaces =
    R"(\t-\r \xA0\x{1680}\x{2000}-\x{200A}\x{2028}\x{2029}\x{202F}\x{205F}\x{3000}\x{FEFF})";
constexpr std::string_view kNoSpaces =
    R"(\x00-\x08\x0E-\x1F!-\x9F\xA1-\x{167F}\x{1681}-\x{1FFF}\x{200B}-\x{2027}\x{202A}-\x{202E})"
    R"(\x{2030}-\x{205E}\x{2060}-\x{2FFF}\x{3001}-\x{FEFE}\x{FF00}-\x{10FFFF})";

// RE2 knows only the short names of Unicode's categories.
constexpr std::string_view kCategories =
    " Letter=L Uppercase_Letter=Lu Lowercase_Letter=Ll Titlecase_Letter=Lt Modifier_Letter=Lm Other_Letter=Lo Mark=M"
    " Nonspacing_Mark=Mn Spacing_Mark=Mc Enclosing_Mark=Me Number=N Decimal_Number=Nd digit=Nd Letter_Number=Nl"
    " Other_Number=No Punctuation=P punct=P Connector_Punctuation=Pc Dash_Punctuation=Pd Open_Punctuation=Ps"
    " Close_Punctuation=Pe Initial_Punctuation=Pi Final_Punctuation=Pf Other_Punctuation=Po Symbol=S Math_Symbol=Sm"
    " Currency_Symbol=Sc Modifier_Symbol=Sk Other_Symbol=So Separator=Z Space_Separator=Zs Line_Separator=Zl"
    " Paragraph_Separator=Zp Other=C Control=Cc Format=Cf Private_Use=Co ";

// Rewrites the parts that ECMAScript and RE2 spell or read differently. All else passes through, so the syntax that
// only RE2 has works too.
class Translation {
public:
    explicit Translation(std::string_view pattern) : rest_{pattern} {
        while (!rest_.empty() && text.size() <= kTranslationBytesMax) step();
        for (const Group& group : groups_) threads += group.threads;
    }

    std::string text;
    std::size_t threads = 0;
    // The usual limit on a length, ^x{1,5000}$, becomes ^x*$ and these bounds.
    std::size_t least = 0;
    std::size_t most = SIZE_MAX;
    bool backtracks = false;

private:
    struct Group {
        std::size_t start = 0;
        std::size_t threads = 0;
    };

    bool take(std::string_view wanted) {
        if (!rest_.starts_with(wanted)) return false;
        rest_.remove_prefix(wanted.size());
        return true;
    }

    // Returns the text up to and with `end`, or all of it.
    std::string_view take_through(std::string_view end) {
        const std::string_view part = rest_.substr(0, std::min(rest_.find(end), rest_.size()) + end.size());
        rest_.remove_prefix(part.size());
        return part;
    }

    void copy_character() {
        do {
            text += rest_.front();
            rest_.remove_prefix(1);
        } while (!rest_.empty() && (rest_.front() & 0xC0) == 0x80);
    }

    void step() {
        if (rest_.starts_with('{') && repeat()) return;
        if (std::string_view{"*+?|^$"}.find(rest_.front()) != std::string_view::npos) return copy_character();
        if (rest_.starts_with('(')) return open_group();
        atom_ = {text.size(), 1};
        is_character_ = !rest_.starts_with(')');
        if (groups_.size() > 1 && take(")")) {
            text += ')';
            atom_ = groups_.back();
            groups_.pop_back();
        } else if (take("[")) {
            character_class();
        } else if (take("\\")) {
            escape(false);
        } else if (!has_flags_ && take(".")) {
            text += R"([^\n\r\x{2028}\x{2029}])";
        } else {
            copy_character();
        }
        groups_.back().threads += atom_.threads;
    }

    void open_group() {
        groups_.push_back({text.size(), 0});
        take("(");
        text += '(';
        if (take("?=") || take("?!") || take("?<=") || take("?<!")) {
            backtracks = true;
        } else if (take("?<") || take("?P<")) {
            take_through(">");
        } else if (rest_.starts_with('?') && !rest_.starts_with("?:")) {
            has_flags_ = true;
        }
    }

    void character_class() {
        const bool negated = take("^");
        // ECMAScript has empty classes. Other languages read the ] as a member.
        if (rest_.starts_with(']') && (rest_.find(']', 1) == rest_.npos || rest_.find_first_of("*+?{") == 1)) {
            take("]");
            text += negated ? R"([\x00-\x{10FFFF}])" : R"([^\x00-\x{10FFFF}])";
            return;
        }
        text += negated ? "[^" : "[";
        for (bool first = true; !rest_.empty() && (first || !rest_.starts_with(']')); first = false) {
            if (rest_.starts_with("[:") && rest_.find(":]") != rest_.npos) {
                text += take_through(":]");
            } else if (rest_.starts_with("-\\s") || rest_.starts_with("-\\S") || rest_.starts_with("-\\w") ||
                       rest_.starts_with("-\\d") || rest_.starts_with("-\\p")) {
                // A class is never the end of a range.
                take("-");
                text += "\\-";
            } else if (take("\\")) {
                escape(true);
            } else {
                copy_character();
            }
        }
        if (take("]")) text += ']';
    }

    std::optional<std::uint64_t> take_code_unit() {
        std::uint64_t unit = 0;
        for (std::size_t i = 0; i < 4; ++i) {
            if (i == rest_.size() || hex_value(rest_[i]) < 0) return std::nullopt;
            unit = unit * 16 + static_cast<unsigned>(hex_value(rest_[i]));
        }
        rest_.remove_prefix(4);
        return unit;
    }

    void code_point(std::uint64_t point) { text += "\\x{" + hex_digits(point, 6) + "}"; }

    void escape(bool in_class) {
        const char letter = rest_.empty() ? '\0' : rest_.front();
        if (take("s") || take("S")) {
            text.append(in_class ? "" : "[").append(letter == 's' ? kSpaces : kNoSpaces).append(in_class ? "" : "]");
            if (in_class && take("-")) text += "\\-";
        } else if (take("u{") || take("x{")) {
            text.append("\\x{").append(take_through("}"));
        } else if (take("u")) {
            unicode_escape();
        } else if (take("p{") || take("P{")) {
            category(letter);
        } else if (letter == 'c' && rest_.size() > 1) {
            code_point(static_cast<unsigned char>(rest_[1]) % 32);
            rest_.remove_prefix(2);
        } else if (in_class && take("b")) {
            code_point('\b');
        } else {
            if (letter == 'k' || (letter >= '1' && letter <= '9' && !in_class)) backtracks = true;
            is_character_ = in_class || std::string_view{"bBAzZQ"}.find(letter) == std::string_view::npos;
            text += '\\';
            if (letter == 'Q') {
                text += take_through("\\E");
            } else if (take("Z")) {
                text += 'z';
            } else if (!rest_.empty()) {
                // A quantifier applies to the whole of \x41 and \pL.
                const int length = letter == 'x' ? 3 : letter == 'p' || letter == 'P' ? 2 : 1;
                if (length == 2) atom_.threads = kCategoryThreads;
                for (int i = 0; i < length && !rest_.empty(); ++i) copy_character();
            }
        }
    }

    void unicode_escape() {
        const std::optional<std::uint64_t> unit = take_code_unit();
        if (!unit) {
            text += "\\u";
            return;
        }
        const std::string_view behind = rest_;
        const auto low = *unit >> 10 == 0x36 && take("\\u") ? take_code_unit() : std::nullopt;
        if (low && *low >> 10 == 0x37) return code_point(0x10000 + ((*unit & 0x3FF) << 10 | (*low & 0x3FF)));
        rest_ = behind;
        code_point(*unit);
    }

    void category(char letter) {
        std::string_view name = take_until(rest_, '}');
        if (!name.starts_with("Script_Ext") && !name.starts_with("scx")) name.remove_prefix(name.find('=') + 1);
        if (const std::size_t at = kCategories.find(" " + std::string{name} + "="); at != kCategories.npos) {
            std::string_view behind = kCategories.substr(at + name.size() + 2);
            name = take_until(behind, ' ');
        }
        text.append("\\").append(1, letter).append("{").append(name) += '}';
        atom_.threads = kCategoryThreads;
    }

    // Returns false if the brace is a plain character.
    bool repeat() {
        const std::size_t end = rest_.find('}');
        if (end == rest_.npos) return false;
        std::string_view second = rest_.substr(1, end - 1);
        const bool exact = second.find(',') == second.npos;
        const auto low = parse_number<std::uint32_t>(take_until(second, ','));
        const auto high = exact || second.empty() ? low : parse_number<std::uint32_t>(second);
        if (!low || !high || *high < *low) return false;
        const bool endless = !exact && second.empty();
        const std::string_view quantifier = take_through("}");
        if (is_character_ && atom_.start == 1 && text.starts_with('^') && rest_ == "$") {
            least = *low;
            most = endless ? SIZE_MAX : *high;
            text += '*';
            return true;
        }
        const std::size_t copies = std::clamp<std::size_t>(*high, 1, kInstructionsMax);
        groups_.back().threads += std::min(atom_.threads * (copies - 1), kInstructionsMax);
        if (*high <= kRepeatMax) {
            text += quantifier;
            return true;
        }
        const std::string atom = text.substr(atom_.start);
        text.resize(atom_.start);
        for (std::size_t done = 0; done < *high && text.size() <= kTranslationBytesMax; done += kRepeatMax) {
            const std::size_t needed = std::min(*low - std::min<std::size_t>(*low, done), kRepeatMax);
            text +=
                atom + "{" + std::to_string(needed) + "," + std::to_string(std::min(*high - done, kRepeatMax)) + "}";
        }
        if (endless) text += atom + "*";
        return true;
    }

    // RE2 tries the byte ranges of a category one by one.
    static constexpr std::size_t kCategoryThreads = 16;

    std::string_view rest_;
    std::vector<Group> groups_{1};
    Group atom_;
    bool is_character_ = false;  // the atom matches exactly one character
    bool has_flags_ = false;
};

std::shared_ptr<const RE2> program_for(const std::string& pattern, std::int64_t memory) {
    RE2::Options options;
    options.set_log_errors(false);
    options.set_never_capture(true);
    options.set_max_mem(memory);
    return std::make_shared<const RE2>(pattern, options);
}

// Returns the characters with which every match begins.
std::string_view fixed_start(std::string_view pattern) {
    if (!pattern.starts_with('^') || pattern.find('|') != pattern.npos) return {};
    pattern.remove_prefix(1);
    const auto is_plain = [](char c) { return c == '_' || c == '-' || c == '/' || (c > 0 && std::isalnum(c) != 0); };
    const auto end = std::ranges::find_if_not(pattern, is_plain);
    const bool last_is_optional =
        end != pattern.begin() && end != pattern.end() && *end != '$' && *end != '[' && *end != '.' && *end != '+';
    return {pattern.begin(), end - last_is_optional};
}

}  // namespace

bool exclude_each_other(std::string_view a, std::string_view b) {
    return !fixed_start(a).starts_with(fixed_start(b)) && !fixed_start(b).starts_with(fixed_start(a));
}

void Patterns::compile(const std::string& pattern, Compiled& result) const {
    result.obstacle = "is too large";
    if (pattern.size() > kPatternBytesMax) return;
    const Translation translation{pattern};
    const bool is_whole = translation.text.size() <= kTranslationBytesMax;
    auto program = is_whole && !translation.backtracks ? program_for(translation.text, kPatternMemory) : nullptr;
    const auto is_too_large = [&] { return program->error_code() == RE2::ErrorPatternTooLarge; };
    if (program != nullptr && is_too_large() && instructions_ < kInstructionsMax) {
        program = program_for(translation.text, kLargePatternMemory);
        if (is_too_large()) instructions_ += kLargePatternMemory / 12;
    }
    if (program != nullptr && program->ok()) {
        result.least = translation.least;
        result.most = translation.most;
    } else {
        if (translation.backtracks) {
            result.obstacle = "is not RE2: it looks ahead or behind, or refers to a group";
        } else if (is_whole && !is_too_large() && program->error_code() != RE2::ErrorRepeatSize) {
            result.obstacle = "is not RE2";
        }
        // A translation can be larger than its original.
        program = program_for(pattern, kPatternMemory);
        if (!program->ok()) return;
    }
    const auto instructions = static_cast<std::size_t>(program->ProgramSize());
    instructions_ += instructions;
    result.threads = std::min(instructions, 8 + translation.threads);
    result.obstacle = "";
    result.program = std::move(program);
}

const std::map<std::string, Patterns::Compiled>& Patterns::compiled() const {
    std::call_once(once_, [this] {
        for (std::size_t count = 0; auto& [pattern, result] : patterns_) {
            result.obstacle = "is one too many; a schema may have 100";
            if (++count <= kPatternsMax) compile(pattern, result);
        }
    });
    return patterns_;
}

Patterns::Match Patterns::match(const std::string& pattern, std::string_view text, Walk& walk) const {
    const Compiled& one = compiled().at(pattern);
    if (!walk.spend(16 + pattern.size() / 16 + text.size() * one.threads / 4)) return Match::kNo;
    if (one.program == nullptr) return Match::kUnknown;
    const auto length = count_code_points(text);
    const bool fits = length >= one.least && length <= one.most &&
                      RE2::PartialMatch(re2::StringPiece{text.data(), text.size()}, *one.program);
    return fits ? Match::kYes : Match::kNo;
}

std::string Patterns::obstacle(const std::string& pattern) const {
    const Compiled& one = compiled().at(pattern);
    return one.program != nullptr ? "" : "the pattern " + shown(pattern) + ", which " + one.obstacle;
}

std::vector<std::string> Patterns::obstacles() const {
    std::vector<std::string> all;
    for (const auto& [pattern, one] : compiled()) {
        if (one.program == nullptr) all.push_back(obstacle(pattern));
    }
    return all;
}

std::size_t Patterns::compile_steps() const {
    compiled();
    return instructions_ / 2;
}

}  // namespace millrace::schema::jsonschema
