// SPDX-License-Identifier: Apache-2.0
#include "common/limits/limits_file.h"

#include <algorithm>
#include <cctype>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/lines.h"
#include "common/base/text.h"
#include "common/config/units.h"
#include "common/model/segment_name.h"

namespace millrace::limits {

namespace {

// The limits that one line names, indexed by Limit.
using Given = std::array<std::optional<std::uint64_t>, kLimitNames.size()>;

Error bad_line(std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; }

Result<std::uint64_t> parse_value(Limit limit, std::string_view text) {
    if (text == "unlimited") return kUnlimited;
    const bool is_rate = limit != Limit::kConnections && limit != Limit::kStored;
    if (is_rate && text.ends_with("/s")) text.remove_suffix(2);
    std::uint64_t value = 0;
    if (limit == Limit::kConnections || limit == Limit::kRequests) {
        const auto number = parse_number<std::uint64_t>(text);
        if (!number) return bad_line("expected a whole number, or unlimited");
        value = *number;
    } else {
        MR_TRY(const config::ByteSize size, config::parse_byte_size(text));
        value = size.bytes;
    }
    if (is_rate && value == 0) return bad_line("a rate must be above 0; write unlimited for no limit");
    return value;
}

// Splits at blanks, except those inside a limit such as "write = 10 MB/s".
std::vector<std::string> words_of(std::string_view line) {
    std::vector<std::string> words;
    for (const std::string_view part : split(line, kWhiteSpace)) {
        const bool is_unit = words.size() > 1 && std::isdigit(static_cast<unsigned char>(words.back().back())) != 0 &&
                             std::string_view{"bkmgtBKMGT"}.find(part.front()) != part.npos;
        if (words.size() > 1 && (words.back().ends_with('=') || part.starts_with('=') || is_unit))
            words.back() += part;
        else
            words.emplace_back(part);
    }
    return words;
}

// The errors quote nothing unchecked, because the setting may name a file of secrets by mistake.
Result<Given> parse_line(const std::vector<std::string>& words) {
    if (words[0] != "*" && !check_internal_name("scope", words[0]))
        return bad_line("a line must begin with the name of a scope, or with * for all scopes");
    if (words.size() == 1) return bad_line("expected limits after the scope, such as write=10MB/s");
    Given given;
    for (std::size_t i = 1; i < words.size(); ++i) {
        const std::string word = lower_case(words[i]);
        std::string_view value = word;
        const auto name = std::ranges::find(kLimitNames, take_until(value, '='));
        if (name == kLimitNames.end() || value.empty()) {
            return bad_line("word " + std::to_string(i + 1) +
                            " must be connections=, requests=, write=, read= or stored= with a value");
        }
        const auto index = static_cast<std::size_t>(name - kLimitNames.begin());
        if (given[index]) return bad_line(std::string{*name} + " appears twice");
        auto parsed = parse_value(static_cast<Limit>(index), value);
        if (!parsed) return std::move(parsed).error().while_doing(*name);
        given[index] = *parsed;
    }
    return given;
}

ScopeLimits overridden(ScopeLimits limits, const Given& given) {
    for (std::size_t i = 0; i < given.size(); ++i) {
        if (given[i]) limits[static_cast<Limit>(i)] = *given[i];
    }
    return limits;
}

}  // namespace

Result<LimitsFile> parse_limits_file(std::string_view text) {
    // Text that is pasted from a web page often has no-break spaces.
    std::string plain{text};
    for (std::size_t at = 0; (at = plain.find("\xc2\xa0", at)) != std::string::npos;) plain.replace(at, 2, "  ");
    text = plain;
    std::map<std::string, Given> lines;
    for (ContentLines line{text}; line.next();) {
        const std::string_view content = line.content();
        const std::vector<std::string> words = words_of(content.substr(0, content.find('#')));
        Result<Given> given = parse_line(words);
        if (given && !lines.emplace(words[0], *given).second) given = bad_line("'" + words[0] + "' has a line already");
        if (!given) return std::move(given).error().while_doing(line.place());
    }
    LimitsFile file;
    if (const auto all = lines.extract("*")) file.others = overridden({}, all.mapped());
    for (const auto& [scope, given] : lines) file.scopes.emplace(scope, overridden(file.others, given));
    return file;
}

}  // namespace millrace::limits
