// SPDX-License-Identifier: Apache-2.0
#include "common/telemetry/json_line.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <set>

#include "common/base/text.h"
#include "common/base/utf8.h"

namespace millrace::telemetry {
namespace {

// Returns the position of the first " key=", or the text's size.
std::size_t start_of_fields(std::string_view text) {
    for (std::size_t at = text.find(' '); at != text.npos; at = text.find(' ', at + 1)) {
        const std::size_t end = text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_", at + 1);
        if (end != text.npos && end > at + 1 && text[end] == '=') return at;
    }
    return text.size();
}

// Removes a value and the space after it from `rest`, and undoes its escapes. The line may have been cut anywhere.
std::string take_log_value(std::string_view& rest) {
    if (!rest.starts_with('"')) return std::string{take_until(rest, ' ')};
    std::string value;
    std::size_t at = 1;
    for (; at < rest.size() && rest[at] != '"'; ++at) {
        if (rest[at] != '\\' || at + 1 == rest.size()) {
            value += rest[at];
            continue;
        }
        const char code = rest[++at];
        if (const auto byte = code == 'x' ? parse_hex_digits(rest.substr(at + 1, 2)) : std::nullopt) {
            value += static_cast<char>(*byte);
            at += 2;
        } else {
            value += code == 'n' ? '\n' : code == 't' ? '\t' : code == 'r' ? '\r' : code;
        }
    }
    rest.remove_prefix(std::min(at + 1, rest.size()));
    return value.append(take_until(rest, ' '));  // the "..." of a value that was cut
}

}  // namespace

void append_json_string(std::string& line, std::string_view text, std::size_t bytes_max) {
    line += '"';
    const std::size_t begin = line.size();
    std::size_t cut = begin;  // the last end of a character that leaves room for "..."
    while (!text.empty()) {
        const CodePoint point = code_point_at(text, 0);
        const auto first = static_cast<unsigned char>(text.front());
        if (!point.is_valid()) {
            line += "\\ufffd";
        } else if (first == '"' || first == '\\') {
            line.append(1, '\\').append(1, text.front());
        } else if (first < 0x20 || first == 0x7f) {
            line += "\\u" + hex_digits(first, 4);
        } else {
            line += text.substr(0, point.bytes);
        }
        text.remove_prefix(point.bytes);
        if (line.size() - begin > bytes_max) {
            line.resize(cut);
            line += "...";
            break;
        }
        if (line.size() - begin + 3 <= bytes_max) cut = line.size();
    }
    line += '"';
}

std::string utc_text(std::int64_t wall_ms) {
    wall_ms = std::max<std::int64_t>(wall_ms, 0);
    const std::time_t seconds = wall_ms / 1000;
    std::tm parts{};
    ::gmtime_r(&seconds, &parts);
    std::array<char, 40> text{};
    const std::size_t length = std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%S.", &parts);
    return std::string{text.data(), length} + std::to_string(1000 + wall_ms % 1000).substr(1) + "Z";
}

std::string log_line_as_json(std::int64_t wall_ms, std::string_view line) {
    std::string json = R"({"time":")" + utc_text(wall_ms) + "\"";
    std::set<std::string> keys{"time"};
    const auto add = [&](std::string key, std::string_view value) {
        while (!keys.insert(key).second) key += '_';
        append_json_string(json += ',', key);
        append_json_string(json += ':', value);
    };
    add("level", take_until(line, ' '));
    const std::size_t fields = start_of_fields(line);
    add("message", line.substr(0, fields));
    line.remove_prefix(std::min(fields + 1, line.size()));
    while (!line.empty()) {
        std::string key{take_until(line, '=')};
        add(std::move(key), take_log_value(line));
    }
    return json + "}";
}

}  // namespace millrace::telemetry
