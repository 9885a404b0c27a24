// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/kcat_file.h"

#include <optional>

#include "common/base/lines.h"

namespace millrace::mirror {
namespace {

// Java writes a backslash before each colon and equals sign. Other backslashes belong to the value.
std::string without_java_escapes(std::string_view line) {
    std::string plain;
    for (const char c : line) {
        if ((c == ':' || c == '=') && plain.ends_with('\\')) plain.pop_back();
        plain += c;
    }
    return plain;
}

// Finds NAME="VALUE" among the options of a login module.
std::optional<std::string> jaas_option(std::string_view rest, std::string_view name) {
    while (!rest.empty()) {
        const std::vector<std::string_view> words = split(take_until(rest, '='), " \t");
        rest = trimmed(rest);
        if (!rest.starts_with('"') && !rest.starts_with('\'')) continue;
        const std::size_t end = rest.find(rest.front(), 1);
        if (end == rest.npos) break;
        if (!words.empty() && words.back() == name) return std::string{rest.substr(1, end - 1)};
        rest.remove_prefix(end + 1);
    }
    return std::nullopt;
}

bool is_for_others(std::string_view name, std::string_view value) {
    return name.starts_with("group.") || name == "session.timeout.ms" || name == "max.poll.interval.ms" ||
           name.starts_with("schema.registry.") || (name == "ssl.endpoint.identification.algorithm" && value.empty());
}

}  // namespace

Result<std::vector<std::pair<std::string, std::string>>> parse_kafka_settings(std::string_view text) {
    std::vector<std::pair<std::string, std::string>> settings;
    for (ContentLines lines{text}; lines.next();) {
        const std::string line = without_java_escapes(lines.content());
        const std::size_t sign = line.find('=');
        const std::string_view name = trimmed(std::string_view{line}.substr(0, sign));
        if (sign == line.npos || name.empty() || name.find_first_of("\"':") != line.npos)
            return Error{ErrorCode::kInvalidArgument, lines.place() + " is not of the form NAME=VALUE"};
        const std::string_view value = trimmed(std::string_view{line}.substr(sign + 1));
        if (name != "sasl.jaas.config") {
            if (!is_for_others(name, value)) settings.emplace_back(name, value);
            continue;
        }
        for (const std::string option : {"username", "password"}) {
            std::optional<std::string> found = jaas_option(value, option);
            if (!found) {
                return Error{ErrorCode::kInvalidArgument,
                             lines.place() + ": sasl.jaas.config has no quoted " + option +
                                 " in this line. Use librdkafka's settings, such as sasl.username"};
            }
            settings.emplace_back("sasl." + option, std::move(*found));
        }
    }
    return settings;
}

}  // namespace millrace::mirror
