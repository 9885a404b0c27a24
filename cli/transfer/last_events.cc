// SPDX-License-Identifier: Apache-2.0
//
// A segment has no index of its events, so the search counts them between the positions of two times.
#include "cli/transfer/last_events.h"

#include <algorithm>
#include <chrono>

#include "server/os/clocks.h"

namespace millrace::cli {
namespace {

struct CountedEvents {
    std::uint64_t events = 0;
    Position after;
};

Result<CountedEvents> count_events(Client& client, const Position& from, const Position& until, std::uint64_t most) {
    if (most == 0 || from == until) return CountedEvents{0, from};
    MR_TRY(const auto reader, client.create_reader(from.stream, {.position = from, .until = until}));
    std::uint64_t events = 0;
    while (events < most) {
        const auto next = reader->next(std::chrono::seconds{1});
        if (!next && next.error().is(ErrorCode::kTruncated)) continue;
        if (!next) return next.error();
        if (next->outcome == EventReader::Outcome::kEndOfStream) break;
        if (next->outcome != EventReader::Outcome::kTimedOut) ++events;
    }
    return CountedEvents{events, reader->position()};
}

bool lies_beyond(const Position& position, const Position& end) {
    return std::ranges::any_of(position.offsets, [&](const auto& entry) {
        const auto bound = end.offsets.lower_bound(entry.first);
        return bound == end.offsets.end() || (bound->first == entry.first && entry.second > bound->second);
    });
}

}  // namespace

Result<Position> position_before(Client& client, const Position& end, std::uint64_t count) {
    // The wanted position lies between `low` and `high`, and has `missing` events up to `high`.
    MR_TRY(Position low, client.streams().head(end.stream));
    Position high = end;
    std::uint64_t missing = count;
    const std::int64_t now = unix_now_ms() / 1000;
    std::int64_t low_second = 0;
    std::int64_t high_second = now + 86'400;  // the server's clock may be ahead
    // Small steps back come first, so that the search seldom reads from long-term storage.
    for (std::int64_t age = 0; high_second - low_second > 1; age = std::min(4 * age + 1, now)) {
        const bool steps_back = low_second == 0 && age < now;
        const std::int64_t second = steps_back ? now - age : (low_second + high_second) / 2;
        MR_TRY(Position at, client.streams().position_at(
                                end.stream, std::chrono::system_clock::time_point{std::chrono::seconds{second}}));
        if (lies_beyond(at, high)) at = high;
        if (at == low) {
            low_second = second;
            continue;
        }
        MR_TRY(const CountedEvents counted, count_events(client, at, high, missing));
        const bool suffices = counted.events == missing;
        (suffices ? low : high) = std::move(at);
        (suffices ? low_second : high_second) = second;
        if (!suffices) missing -= counted.events;
    }
    MR_TRY(const CountedEvents all, count_events(client, low, high, UINT64_MAX));
    MR_TRY(CountedEvents skipped, count_events(client, low, high, all.events - std::min(all.events, missing)));
    return std::move(skipped.after);
}

}  // namespace millrace::cli
