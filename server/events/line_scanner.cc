// SPDX-License-Identifier: Apache-2.0
#include "server/events/line_scanner.h"

#include <algorithm>
#include <cstdint>
#include <span>
#include <utility>

#include "common/base/base64.h"
#include "common/base/crc32c.h"
#include "common/schema/json.h"

namespace millrace::server::events {
namespace {

// These bounds lie well within the limits of schema::Json::parse(), which decides the lines beyond them.
constexpr std::size_t kScannedLevelsMax = 64;
constexpr std::size_t kScannedValuesMax = 100'000;

// May reorder the numbers.
bool has_equal_numbers(std::span<std::uint32_t> numbers) {
    constexpr std::size_t kComparedInPairsMax = 32;
    if (numbers.size() > kComparedInPairsMax) {
        std::ranges::sort(numbers);
        return std::ranges::adjacent_find(numbers) != numbers.end();
    }
    for (std::size_t i = 1; i < numbers.size(); ++i) {
        for (std::size_t j = 0; j < i; ++j) {
            if (numbers[i] == numbers[j]) return true;
        }
    }
    return false;
}

}  // namespace

bool LineScanner::scan(std::string_view line) {
    at_ = line.data();
    end_ = at_ + line.size();
    has_key_member_ = has_event_ = false;
    key_.reset();
    if (!take_after_blanks('{')) return false;
    do {
        if (!take_member()) return false;
    } while (take_after_blanks(','));
    if (!take('}')) return false;
    skip_blanks();
    return at_ == end_ && has_event_;
}

bool LineScanner::take_member() {
    using namespace std::string_view_literals;
    std::string_view name;
    if (!take_string(name, unescaped_) || !take_after_blanks(':')) return false;
    if (name != "key"sv) return !std::exchange(has_event_, true) && take_event(name);
    if (std::exchange(has_key_member_, true)) return false;
    skip_blanks();
    return take_word("null") || take_string(key_.emplace(), key_bytes_);
}

bool LineScanner::take_event(std::string_view name) {
    using namespace std::string_view_literals;
    if (name == "text"sv) return take_string(event_, event_bytes_);
    if (name == "data"sv) {
        std::optional<std::string> bytes = take_string(event_, unescaped_) ? from_base64(event_) : std::nullopt;
        if (bytes) event_ = event_bytes_ = std::move(*bytes);
        return bytes.has_value();
    }
    if (name != "json"sv) return false;
    event_bytes_.resize(std::max(event_bytes_.size(), static_cast<std::size_t>(end_ - at_)));
    to_ = event_bytes_.data();
    values_ = 0;
    name_checks_.clear();
    if (!copy_value(0)) return false;
    event_ = {event_bytes_.data(), to_};
    return true;
}

bool LineScanner::copy_value(std::size_t depth) {
    skip_blanks();
    if (at_ == end_ || depth > kScannedLevelsMax || ++values_ > kScannedValuesMax) return false;
    if (*at_ == '"') return copy_string();
    if (copy_sign('{')) return copy_object(depth + 1);
    if (copy_sign('[')) return copy_array(depth + 1);
    const char* const begin = at_;
    bool is_plain = false;
    if (!(*at_ >= 'a' ? take_word("true") || take_word("false") || take_word("null")
                      : take_number(is_plain) && is_plain))
        return false;
    to_ = std::copy(begin, at_, to_);
    return true;
}

bool LineScanner::copy_object(std::size_t depth) {
    if (copy_sign('}')) return true;
    const auto outer = name_checks_.size();
    do {
        const char* const name = to_;
        if (!copy_string()) return false;
        // A copied name has only one spelling, so a repeated name repeats its check.
        name_checks_.push_back(crc32c(as_bytes(std::string_view{name, to_})));
        if (!copy_sign(':') || !copy_value(depth)) return false;
    } while (copy_sign(','));
    if (has_equal_numbers(std::span{name_checks_}.subspan(outer))) return false;
    name_checks_.resize(outer);
    return copy_sign('}');
}

bool LineScanner::copy_array(std::size_t depth) {
    if (copy_sign(']')) return true;
    do {
        if (!copy_value(depth)) return false;
    } while (copy_sign(','));
    return copy_sign(']');
}

bool LineScanner::copy_string() {
    skip_blanks();
    const char* const begin = at_;
    std::string_view text;
    if (!take_string(text, unescaped_)) return false;
    std::string_view quoted{begin, at_};
    if (text.data() == unescaped_.data()) {
        escaped_.clear();
        // \b and \f grow to six bytes, for which to_ may lack the room.
        if (!schema::append_string(escaped_, text) || escaped_.size() > quoted.size()) return false;
        quoted = escaped_;
    }
    to_ = std::copy(quoted.begin(), quoted.end(), to_);
    return true;
}

[[gnu::always_inline]] inline bool LineScanner::copy_sign(char sign) {
    if (!take_after_blanks(sign)) return false;
    *to_++ = sign;
    return true;
}

}  // namespace millrace::server::events
