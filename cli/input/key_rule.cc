// SPDX-License-Identifier: Apache-2.0
#include "cli/input/key_rule.h"

#include <algorithm>

#include <re2/re2.h>

#include "common/base/lines.h"
#include "common/base/utf8.h"

namespace millrace::cli {
namespace {

class ConstantKey final : public KeyRule {
public:
    explicit ConstantKey(std::string key) : key_{std::move(key)} {}
    std::optional<std::string_view> find(std::string_view) override { return key_; }

private:
    const std::string key_;
};

class FieldKey final : public KeyRule {
public:
    explicit FieldKey(std::uint32_t number) : number_{number} {}

    std::optional<std::string_view> find(std::string_view line) override {
        constexpr std::string_view kBlanks = " \t";
        std::size_t at = 0;
        for (std::uint32_t field = 1;; ++field) {
            at = line.find_first_not_of(kBlanks, at);
            if (at == std::string_view::npos) return std::nullopt;
            const std::size_t end = std::min(line.find_first_of(kBlanks, at), line.size());
            if (field == number_) return line.substr(at, end - at);
            at = end;
        }
    }

private:
    const std::uint32_t number_;
};

// RE2 runs in linear time for any expression and does not recurse. std::regex overflows the stack on long lines.
class RegexKey final : public KeyRule {
public:
    RegexKey(std::unique_ptr<re2::RE2> expression, std::unique_ptr<re2::RE2> of_bytes)
        : expression_{std::move(expression)},
          of_bytes_{std::move(of_bytes)},
          group_{expression_->NumberOfCapturingGroups() > 0 ? 1 : 0} {}

    std::optional<std::string_view> find(std::string_view line) override {
        re2::StringPiece groups[2];
        const re2::StringPiece text{line.data(), line.size()};
        const re2::RE2& expression = is_utf8(line) || !of_bytes_->ok() ? *expression_ : *of_bytes_;
        if (!expression.Match(text, 0, text.size(), re2::RE2::UNANCHORED, groups, group_ + 1)) return std::nullopt;
        return std::string_view{groups[group_].data(), groups[group_].size()};
    }
    bool may_ask_for_all() const override { return true; }

private:
    const std::unique_ptr<re2::RE2> expression_;
    // The fallback for lines in another encoding, because a UTF-8 expression never matches an invalid byte.
    const std::unique_ptr<re2::RE2> of_bytes_;
    const int group_;
};

}  // namespace

std::optional<std::string_view> KeyRule::key_of(std::string_view line) {
    std::string_view seen = without_byte_order_mark(line);
    if (seen.ends_with('\r')) seen.remove_suffix(1);
    const std::optional<std::string_view> key = find(seen);
    return key || seen.size() == line.size() || !may_ask_for_all() ? key : find(line);
}

std::unique_ptr<KeyRule> KeyRule::constant(std::string key) { return std::make_unique<ConstantKey>(std::move(key)); }

std::unique_ptr<KeyRule> KeyRule::field(std::uint32_t number) { return std::make_unique<FieldKey>(number); }

Result<std::unique_ptr<KeyRule>> KeyRule::regex(const std::string& expression) {
    re2::RE2::Options options;
    options.set_log_errors(false);
    auto compiled = std::make_unique<re2::RE2>(expression, options);
    if (!compiled->ok()) {
        return Error{ErrorCode::kInvalidArgument,
                     "'" + expression + "' is not a regular expression: " + compiled->error()};
    }
    options.set_encoding(re2::RE2::Options::EncodingLatin1);
    auto of_bytes = std::make_unique<re2::RE2>(expression, options);
    return std::unique_ptr<KeyRule>{std::make_unique<RegexKey>(std::move(compiled), std::move(of_bytes))};
}

}  // namespace millrace::cli
