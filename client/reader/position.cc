// SPDX-License-Identifier: Apache-2.0
//
// Formats, parses and locally validates positions.
#include <algorithm>
#include <charconv>

#include "client/reader/check_position.h"
#include "client/reader/partition_starts.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "millrace/event_reader.h"

namespace millrace {

namespace {

// Consumes a non-negative integer from the front of `text`. The number ends at `end` or at the end of the text.
template <class Number>
bool take_number(std::string_view& text, char end, Number& number) {
    const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    const auto length = static_cast<std::size_t>(stop - text.data());
    if (error != std::errc{} || number < 0) return false;
    if (length == text.size()) {
        text = {};
        return end == ',';
    }
    if (text[length] != end) return false;
    text.remove_prefix(length + 1);
    // Reject a trailing comma.
    return end != ',' || !text.empty();
}

constexpr std::size_t kHistoryDigits = 8;
constexpr std::size_t kCheckDigits = 4;

}  // namespace

std::string Position::to_string() const {
    std::string text;
    for (const auto& [segment, offset] : offsets) {
        if (!text.empty()) text += ',';
        text += millrace::to_string(segment.epoch()) + '.' + std::to_string(segment.number()) + '@' +
                std::to_string(offset);
    }
    if (history != 0) {
        text += '~' + hex_digits(history, kHistoryDigits);
        if (!partition_starts.empty()) text += client::spell_starts(partition_starts) + '.';
        // The check leaves out the name, which differs for a copy in another scope.
        text += hex_digits(crc32c(as_bytes(text)) & 0xffff, kCheckDigits);
    }
    return stream.to_string() + ":" + text;
}

Result<Position> Position::parse(std::string_view text) {
    const auto wrong = [whole = std::string{text.substr(0, 200)}](std::string what) {
        return Error{ErrorCode::kInvalidArgument,
                     "'" + whole + "' is not a position: " + what + "; it looks like scope/stream:0.0@1234,0.1@5678"};
    };
    const std::size_t colon = text.find(':');
    if (colon == std::string_view::npos) return wrong("there is no ':' after the stream's name");
    Position position;
    const std::string_view name = text.substr(0, colon);
    const std::size_t slash = name.find('/');
    if (slash == std::string_view::npos) return wrong("there is no '/' between scope and stream");
    position.stream = StreamName{std::string{name.substr(0, slash)}, std::string{name.substr(slash + 1)}};
    if (auto legal = check_internal_name("scope", position.stream.scope); !legal) return wrong(legal.error().detail());
    if (auto legal = check_internal_name("stream", position.stream.stream); !legal)
        return wrong(legal.error().detail());

    const std::size_t tilde = std::min(text.find('~', colon), text.size());
    std::string_view rest = text.substr(colon + 1, tilde - colon - 1);
    if (rest.empty()) return wrong("it names no segment");
    while (!rest.empty()) {
        std::int32_t epoch = 0;
        std::int32_t number = 0;
        std::int64_t offset = 0;
        if (!take_number(rest, '.', epoch) || !take_number(rest, '@', number) || !take_number(rest, ',', offset)) {
            return wrong("segments are written EPOCH.NUMBER@OFFSET, separated by commas");
        }
        if (!position.offsets.emplace(SegmentId::of(number, StreamEpoch{epoch}), offset).second) {
            return wrong("segment " + std::to_string(epoch) + "." + std::to_string(number) + " is named twice");
        }
    }
    if (tilde == text.size()) return position;
    position.history = static_cast<std::uint32_t>(parse_hex_digits(text.substr(tilde + 1, kHistoryDigits)).value_or(0));
    if (const std::size_t dot = text.find('.', tilde); dot != std::string_view::npos)
        position.partition_starts = client::parse_starts(text.substr(dot, text.rfind('.') - dot));
    if (position.history == 0 || !position.to_string().ends_with(text.substr(tilde)) ||
        text.size() - tilde < 1 + kHistoryDigits + kCheckDigits) {
        return Error{ErrorCode::kInvalidArgument,
                     "'" + std::string{text.substr(0, 200)} +
                         "' is not a position: it was changed or cut short. If you have edited it on purpose, remove "
                         "the '~' and all that follows"};
    }
    return position;
}

}  // namespace millrace

namespace millrace::client {

Result<void> check_position(std::string_view what, const Position& position, const StreamName& stream) {
    const std::string name{what};
    if (position.stream != stream) {
        return Error{ErrorCode::kInvalidArgument,
                     name + " belongs to stream " + position.stream.to_string() + ", not to " + stream.to_string()};
    }
    if (position.offsets.empty()) return Error{ErrorCode::kInvalidArgument, name + " names no segment"};
    for (const auto& [segment, offset] : position.offsets) {
        if (segment.value < 0 || offset < 0) {
            return Error{ErrorCode::kInvalidArgument, name + " is not a position: " + position.to_string()};
        }
    }
    return ok();
}

}  // namespace millrace::client
