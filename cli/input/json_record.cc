// SPDX-License-Identifier: Apache-2.0
#include "cli/input/json_record.h"

#include <algorithm>

#include "common/base/lines.h"

namespace millrace::cli {

Result<JsonRecord> parse_json_record(std::string_view line) {
    const auto misshapen = [](const std::string& fact) {
        return Error{ErrorCode::kInvalidArgument,
                     fact +
                         "; a line is an object with payload or payload_base64, and optionally with key, headers, "
                         "timestamp and null"};
    };
    MR_TRY(const auto object, schema::ShortLivedJson::parse(without_byte_order_mark(line)));
    if (!object.is(schema::Json::Kind::kObject)) return misshapen("it is not an object");
    JsonRecord record;
    bool has_value = false;
    for (const schema::Json& member : object.items) {
        if (server::events::is_value_member(member)) {
            if (std::exchange(has_value, true)) return misshapen("it has two payloads");
            MR_TRY(record.value, server::events::value_in(member));
            continue;
        }
        MR_TRY(const bool is_known, record.fields.take(member));
        if (!is_known) return misshapen("it has the unknown field '" + member.key.substr(0, 100) + "'");
    }
    if (record.fields.is_null && !record.value.empty()) return misshapen("it has both null and a payload");
    if (!record.fields.is_null && !has_value) return misshapen("it has no payload");
    return record;
}

Result<std::vector<EventHeader>> parse_header_options(const std::vector<std::string>& options) {
    std::vector<EventHeader> headers;
    for (const std::string& option : options) {
        const std::size_t sign = option.find('=');
        if (option.empty() || sign == 0)
            return Error{ErrorCode::kInvalidArgument, "the header '" + option + "' has no name; give NAME=VALUE"};
        headers.push_back({option.substr(0, sign)});
        if (sign != option.npos) headers.back().value = option.substr(sign + 1);
    }
    return headers;
}

void spell_out_record_headers(std::vector<std::string>& arguments) {
    constexpr std::string_view kJoined = "--header=";
    const auto is_column = [](const std::string& argument) { return argument.starts_with("--key-column"); };
    if (arguments.empty() || arguments.front() != "write" || std::ranges::any_of(arguments, is_column)) return;
    for (auto at = arguments.begin(); at != arguments.end() && *at != "--"; ++at) {
        if (at->starts_with(kJoined)) {
            at->erase(0, kJoined.size());
            at = arguments.insert(at, "-H") + 1;
        } else if (*at == "--header" && at + 1 != arguments.end() && at[1].find('=') != std::string::npos) {
            *at = "-H";
        }
    }
}

}  // namespace millrace::cli
