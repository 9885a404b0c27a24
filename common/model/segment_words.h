// SPDX-License-Identifier: Apache-2.0
//
// Segments as tables, commands and messages name them. Pure; any thread.
#pragma once

#include <algorithm>
#include <string>

#include "common/model/segment_name.h"

namespace millrace {

// "<epoch>.<number>"
inline std::string spell_segment(SegmentId id) {
    return std::to_string(id.epoch().number()) + "." + std::to_string(id.number());
}

// "segment 0.1 of logs/web"
inline std::string spell_segment(const StreamName& stream, SegmentId id) {
    return "segment " + spell_segment(id) + " of " + stream.to_string();
}

// Stores and their clients speak of "logs/web/1.#epoch.0". This respells such names in a message for a person.
inline std::string respell_segments(std::string text) {
    constexpr std::string_view kWord = "segment ";
    for (std::size_t at = 0; (at = text.find(".#epoch.", at)) != std::string::npos; ++at) {
        std::size_t begin = text.find_last_of(" '", at) + 1;
        std::size_t end = std::min(text.find_first_of(" ',:;", at), text.size());
        if (text[end - 1] == '.') --end;
        const std::string_view name = std::string_view{text}.substr(begin, end - begin);
        const auto parsed = parse_segment_name(name.substr(0, name.find('#', at + 2 - begin)));
        // Quotes mark the user's own input.
        if (!parsed || (begin > 0 && text[begin - 1] == '\'')) continue;
        if (std::string_view{text}.substr(0, begin).ends_with(kWord)) begin -= kWord.size();
        text.replace(begin, end - begin, spell_segment(parsed->stream, parsed->segment));
        at = begin;
    }
    return text;
}

}  // namespace millrace
