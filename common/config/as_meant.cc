// SPDX-License-Identifier: Apache-2.0
#include "common/config/as_meant.h"

#include <array>
#include <utility>

#include "common/base/lines.h"

namespace millrace::config {

namespace {

Result<std::string> with_home_directory(std::string_view text, std::string_view home) {
    const auto wrong = [](const char* why) {
        return Error{ErrorCode::kInvalidArgument,
                     std::string{why} + "; write the whole path, or ./ before a name that really begins like this"};
    };
    if (text.starts_with('$')) return wrong("Millrace expands no variables");
    if (text.find("${") != std::string_view::npos || text.find("$(") != std::string_view::npos)
        return Error{ErrorCode::kInvalidArgument, "Millrace expands no variables; write the whole path"};
    if (!text.starts_with('~')) return std::string{text};
    text.remove_prefix(1);
    if (!text.empty() && !text.starts_with('/')) return wrong("only ~/ stands for a home directory");
    if (!home.starts_with('/')) return wrong("~ stands for the home directory, but HOME does not name one");
    return std::string{home}.append(text);
}

}  // namespace

std::string_view unwrapped(std::string_view text) {
    constexpr std::array<std::pair<std::string_view, std::string_view>, 4> kQuotes{
        {{"'", "'"}, {"\"", "\""}, {"\xe2\x80\x98", "\xe2\x80\x99"}, {"\xe2\x80\x9c", "\xe2\x80\x9d"}}};
    text = trimmed(without_byte_order_mark(text));
    for (const auto& [open, close] : kQuotes) {
        if (text.size() >= open.size() + close.size() && text.starts_with(open) && text.ends_with(close))
            return text.substr(open.size(), text.size() - open.size() - close.size());
    }
    return text;
}

Result<MeantPath> path_as_meant(const std::string& text, bool unwrap, const Surroundings& surroundings) {
    Result<std::string> meant = with_home_directory(unwrap ? unwrapped(text) : text, surroundings.home);
    if (meant && *meant == text) return MeantPath{text};
    if (surroundings.exists && surroundings.exists(text)) {
        return MeantPath{text, "using this path letter by letter, because it exists" +
                                   (meant ? "; if you meant " + *meant + ", move it there" : std::string{})};
    }
    if (!meant) return std::move(meant).error();
    return MeantPath{std::move(*meant)};
}

}  // namespace millrace::config
