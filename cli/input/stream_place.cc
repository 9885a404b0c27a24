// SPDX-License-Identifier: Apache-2.0
#include "cli/input/stream_place.h"

#include <algorithm>
#include <utility>

#include "cli/input/arguments.h"
#include "server/os/clocks.h"

namespace millrace::cli {

Result<std::chrono::system_clock::time_point> parse_time_option(const CommandLine& line, const std::string& option,
                                                                const std::string& text) {
    using TimePoint = std::chrono::system_clock::time_point;
    const Instant now = instant_now();
    auto parsed = parse_time(text, now);
    if (!parsed) return std::move(parsed).error().while_doing(option);
    if (!parsed->remark.empty()) remark(line, option + " " + parsed->remark);
    if (parsed->time > now)
        remark(line, option + " " + text + " is in the future, so it means the current end of the stream");
    // The clock's nanoseconds overflow in the year 2262.
    return TimePoint{std::clamp(parsed->time, Instant{}, std::chrono::floor<Instant::duration>(TimePoint::max()))};
}

Result<StreamPlace> parse_place(const CommandLine& line, const std::string& option, const std::string& text,
                                const std::optional<StreamName>& stream) {
    if (text == "head" || text == "tail") return StreamPlace{.tail = text == "tail"};
    // A position always contains '@'; a time never does.
    const bool like_a_time = text.find('@') == std::string::npos && text.find_first_of("0123456789") == 0;
    if (like_a_time || parse_time(text, instant_now())) {
        MR_TRY(const auto time, parse_time_option(line, option, text));
        return StreamPlace{.time = time};
    }
    auto position = parse_position(text, stream);
    if (position) return StreamPlace{.position = std::move(*position)};
    const char* hint =
        text.find_first_of("@/") == std::string::npos ? ". A time looks like 2026-12-18T10:00Z or 2h" : "";
    return Error{position.error().code(), position.error().detail() + hint}.while_doing(option);
}

Result<Position> locate(const StreamPlace& place, const StreamName& stream, StreamManager& streams) {
    if (place.position) return *place.position;
    if (!place.time) return place.tail ? streams.tail(stream) : streams.head(stream);
    // The position of a time can move until that time is a second old, and --until and --from must agree on it.
    const std::chrono::nanoseconds age = instant_now() - *place.time;
    constexpr std::chrono::seconds kSettled{1};
    if (age.count() >= 0 && age < kSettled) sleep_until_ns(now_ns() + (kSettled - age).count());
    return streams.position_at(stream, *place.time);
}

}  // namespace millrace::cli
