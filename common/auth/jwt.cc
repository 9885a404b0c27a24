// SPDX-License-Identifier: Apache-2.0
#include "common/auth/jwt.h"

#include <algorithm>

#include "common/auth/crypto.h"
#include "common/auth/text.h"
#include "common/auth/tokens.h"
#include "common/base/text.h"

namespace millrace::auth {
namespace {

constexpr int kMaxJsonDepth = 16;
constexpr double kLastSecondOfYear9999 = 253'402'300'799;

bool nested_too_deeply(std::string_view json) {
    int depth = 0;
    bool in_string = false;
    for (std::size_t i = 0; i < json.size(); ++i) {
        const char c = json[i];
        if (c == '"') {
            in_string = !in_string;
        } else if (in_string) {
            if (c == '\\') ++i;
        } else if (c == '{' || c == '[') {
            if (++depth > kMaxJsonDepth) return true;
        } else if (c == '}' || c == ']') {
            --depth;
        }
    }
    return false;
}

}  // namespace

Result<JwtParts> split_jwt(std::string_view token) {
    if (token.empty()) return unauthenticated("the token is missing");
    if (token.size() > kMaxTokenBytes) return unauthenticated("the token is longer than 16 KiB");
    if (std::ranges::count(token, '.') != 2) return unauthenticated("the token is not a signed JWT");
    JwtParts parts;
    parts.signed_text = token.substr(0, token.rfind('.'));
    parts.header = take_until(token, '.');
    parts.payload = take_until(token, '.');
    auto signature = decode_base64url(token);
    if (!signature || signature->empty()) return unauthenticated("the token is not a signed JWT");
    parts.signature = std::move(*signature);
    return parts;
}

std::optional<nlohmann::json> parse_json_object(std::string_view text) {
    // The parser would take a zero byte for the end of the text.
    if (nested_too_deeply(text) || text.find('\0') != std::string_view::npos) return std::nullopt;
    nlohmann::json parsed = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
    if (!parsed.is_object()) return std::nullopt;
    return std::optional<nlohmann::json>{std::in_place, std::move(parsed)};
}

std::optional<nlohmann::json> decode_json_object(std::string_view base64url) {
    const auto text = decode_base64url(base64url);
    if (!text) return std::nullopt;
    return parse_json_object(*text);
}

std::string_view text_member(const nlohmann::json& object, const char* name) {
    const auto found = object.find(name);
    if (found == object.end() || !found->is_string()) return {};
    return found->get_ref<const std::string&>();
}

std::optional<WallTime> time_member(const nlohmann::json& object, const char* name) {
    const auto found = object.find(name);
    if (found == object.end() || !found->is_number()) return std::nullopt;
    const auto seconds = found->get<double>();
    if (!(seconds >= 0 && seconds <= kLastSecondOfYear9999)) return std::nullopt;
    return WallTime{std::chrono::seconds{static_cast<std::int64_t>(seconds)}};
}

}  // namespace millrace::auth
