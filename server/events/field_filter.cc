// SPDX-License-Identifier: Apache-2.0
#include "server/events/field_filter.h"

#include <algorithm>
#include <array>
#include <compare>
#include <cstring>

#include "common/base/text.h"
#include "common/schema/json.h"

namespace millrace::server::events {
namespace {

constexpr std::size_t kFilterBytesMax = 1024;

// Ids have more digits than a double keeps.
std::partial_ordering compare_numbers(std::string_view a, std::string_view b) {
    if (const auto x = parse_number<std::int64_t>(a), y = parse_number<std::int64_t>(b); x && y) return *x <=> *y;
    if (const auto x = parse_number<std::uint64_t>(a), y = parse_number<std::uint64_t>(b); x && y) return *x <=> *y;
    if (const auto x = parse_number<double>(a), y = parse_number<double>(b); x && y) return *x <=> *y;
    return std::partial_ordering::unordered;
}

}  // namespace

Result<std::optional<FieldFilter>> FieldFilter::parse(std::string_view text) {
    // In the order of Test, which puts the longer signs first.
    constexpr std::array<std::string_view, 7> kSigns{"!=", "<=", ">=", "=", "<", ">", "~"};
    if (text.empty()) return std::optional<FieldFilter>{};
    const std::size_t at = std::min(text.find_first_of("!<>=~"), text.size());
    const auto sign = std::ranges::find_if(kSigns, [&](auto one) { return text.substr(at).starts_with(one); });
    FieldFilter filter;
    for (const std::string_view name : split(trimmed(text.substr(0, at)), ".")) filter.path_.emplace_back(name);
    if (sign == kSigns.end() || filter.path_.empty() || text.size() > kFilterBytesMax) {
        return Error{ErrorCode::kInvalidArgument,
                     "where needs a field, one of = != < <= > >= ~ and a value, such as user.id=42, in at most 1 KiB"};
    }
    filter.test_ = static_cast<Test>(sign - kSigns.begin());
    std::string_view value = text.substr(at + sign->size());
    if (filter.test_ == Test::kEqual && value.starts_with('=')) value.remove_prefix(1);
    value = trimmed(value);
    filter.is_quoted_ = value.size() >= 2 && value.starts_with('"') && value.ends_with('"');
    if (filter.is_quoted_) value = value.substr(1, value.size() - 2);
    filter.value_ = filter.test_ == Test::kContains ? lower_case(value) : std::string{value};
    return std::optional{std::move(filter)};
}

bool FieldFilter::matches(std::string_view json) const {
    const auto parsed = schema::ShortLivedJson::parse(json, schema::Json::Syntax::kEvent);
    return parsed && matches(*parsed, 0);
}

bool FieldFilter::matches(const schema::Json& json, std::size_t depth) const {
    if (json.is(schema::Json::Kind::kArray))
        return std::ranges::any_of(json.items, [&](const schema::Json& item) { return matches(item, depth); });
    if (depth == path_.size()) return !json.is(schema::Json::Kind::kObject) && passes(json);
    // A key may have dots of its own, as "http.status" does.
    std::string key;
    for (std::size_t next = depth; next < path_.size(); key += '.') {
        const schema::Json* const member = json.find(key += path_[next++]);
        if (member != nullptr) return matches(*member, next);
    }
    return false;
}

bool FieldFilter::passes(const schema::Json& value) const {
    const bool is_string = value.is(schema::Json::Kind::kString);
    std::partial_ordering order = std::partial_ordering::unordered;
    if (is_string) {
        order = value.text <=> value_;
    } else if (!is_quoted_ && value.is(schema::Json::Kind::kNumber)) {
        order = compare_numbers(value.text, value_);
    } else if (!is_quoted_ && value.text == value_) {
        order = std::partial_ordering::equivalent;
    }
    switch (test_) {
        case Test::kEqual:
            return std::is_eq(order);
        case Test::kNotEqual:
            return !std::is_eq(order);
        case Test::kLess:
            return std::is_lt(order);
        case Test::kAtMost:
            return std::is_lteq(order);
        case Test::kGreater:
            return std::is_gt(order);
        case Test::kAtLeast:
            return std::is_gteq(order);
        case Test::kContains:
            break;
    }
    // memmem() takes linear time for any text.
    const std::string text = lower_case(value.text);
    return value_.empty() || ::memmem(text.data(), text.size(), value_.data(), value_.size()) != nullptr;
}

}  // namespace millrace::server::events
