// SPDX-License-Identifier: Apache-2.0
#include "cli/input/arguments.h"

#include <algorithm>
#include <charconv>

#include "cli/settings_options.h"
#include "common/base/lines.h"
#include "common/base/text_file.h"
#include "common/config/as_meant.h"
#include "server/os/files.h"

namespace millrace::cli {
namespace {

// Calls `each` for every comma-separated part.
template <class Each>
Result<void> for_each_part(std::string_view text, Each each) {
    while (true) {
        const std::size_t comma = text.find(',');
        MR_TRY_VOID(each(text.substr(0, comma)));
        if (comma == std::string_view::npos) return ok();
        text.remove_prefix(comma + 1);
    }
}

template <class Number>
bool parse_whole(std::string_view text, Number& number) {
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    return error == std::errc{} && end == text.data() + text.size();
}

Result<KeyRange> parse_key_range(std::string_view text) {
    // The separator is the '-' that is not an exponent's sign.
    std::size_t dash = text.find('-');
    while (dash != std::string_view::npos && dash > 0 && (text[dash - 1] == 'e' || text[dash - 1] == 'E')) {
        dash = text.find('-', dash + 1);
    }
    KeyRange range;
    if (dash == std::string_view::npos || !parse_whole(text.substr(0, dash), range.low) ||
        !parse_whole(text.substr(dash + 1), range.high) ||
        !(range.low >= 0 && range.low < range.high && range.high <= 1)) {
        return Error{ErrorCode::kInvalidArgument,
                     "'" + std::string{text} +
                         "' is not a key range; it should be LOW-HIGH with 0 <= LOW < HIGH <= 1, "
                         "such as 0.25-0.5"};
    }
    return range;
}

}  // namespace

Result<SegmentId> parse_segment_id(std::string_view text) {
    const Error wrong{ErrorCode::kInvalidArgument, "'" + std::string{text} +
                                                       "' is not a segment id; it should be a number that 'millrace "
                                                       "stream describe' shows, or EPOCH.NUMBER"};
    const std::size_t dot = text.find('.');
    if (dot == std::string_view::npos) {
        SegmentId id;
        if (!parse_whole(text, id.value) || id.value < 0) return wrong;
        return id;
    }
    std::int32_t epoch = 0;
    std::int32_t number = 0;
    if (!parse_whole(text.substr(0, dot), epoch) || !parse_whole(text.substr(dot + 1), number) || epoch < 0 ||
        number < 0) {
        return wrong;
    }
    return SegmentId::of(number, StreamEpoch{epoch});
}

Result<std::vector<SegmentId>> parse_segment_ids(std::string_view text) {
    std::vector<SegmentId> ids;
    MR_TRY_VOID(for_each_part(text, [&](std::string_view part) -> Result<void> {
        MR_TRY(const SegmentId id, parse_segment_id(part));
        ids.push_back(id);
        return ok();
    }));
    return ids;
}

Result<std::vector<KeyRange>> parse_key_ranges(std::string_view text) {
    std::vector<KeyRange> ranges;
    MR_TRY_VOID(for_each_part(text, [&](std::string_view part) -> Result<void> {
        MR_TRY(const KeyRange range, parse_key_range(part));
        ranges.push_back(range);
        return ok();
    }));
    return ranges;
}

Result<Position> parse_position(const std::string& text, const std::optional<StreamName>& stream) {
    std::string spelled = text;
    if (text.starts_with('@')) {
        MR_TRY(const std::string contents, load_text_file(with_home(text.substr(1))));
        if (contents.find('\0') != std::string::npos) {
            return Error{ErrorCode::kInvalidArgument,
                         "file '" + text.substr(1) +
                             "' has NUL bytes, so it is binary, or UTF-16 without a byte order mark. Save it as UTF-8"};
        }
        ContentLines lines{contents};
        spelled = lines.next() ? lines.content() : "";
        // A script that appends to the file would otherwise start at its oldest position each time.
        if (lines.next()) {
            return Error{ErrorCode::kInvalidArgument, "file '" + text.substr(1) + "': " + lines.place() +
                                                          " follows the position; keep only one line"};
        }
    }
    auto position = Position::parse(config::unwrapped(spelled));
    if (!position) {
        return Error{
            ErrorCode::kInvalidArgument,
            (text.starts_with('@') ? "file '" + text.substr(1) + "': " : std::string{}) + position.error().detail()};
    }
    if (stream && position->stream != *stream) {
        return Error{ErrorCode::kInvalidArgument, "the position '" + text + "' belongs to stream " +
                                                      position->stream.to_string() + ", not to " + stream->to_string()};
    }
    return position;
}

}  // namespace millrace::cli
