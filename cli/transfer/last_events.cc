// SPDX-License-Identifier: Apache-2.0
//
// A segment has no index of its events, so the search counts them between the positions of two times. A second
// can hold many megabytes, so it first counts near the later position.
#include "cli/transfer/last_events.h"

#include <algorithm>
#include <chrono>
#include <ranges>

#include "client/bridge/blocking_call.h"
#include "client/core_of.h"
#include "client/streams/segment_questions.h"
#include "common/model/stored_attributes.h"
#include "common/runtime/at_once.h"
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

// Returns a position from `from` on that lies about `bytes` before `until` in each segment.
Result<Position> shortly_before(client::ClientCore& core, Position from, const Position& until, std::int64_t bytes) {
    const auto segments = std::views::keys(until.offsets);
    if (!std::ranges::equal(std::views::keys(from.offsets), segments)) return from;
    const std::vector<SegmentId> ids{segments.begin(), segments.end()};
    client::SegmentQuestions questions{core};
    const auto advance = [&](std::size_t i) -> Task<Result<void>> {
        std::int64_t& offset = from.offsets.at(ids[i]);
        const RecordLookup lookup{RecordLookup::kBorder, until.offsets.at(ids[i]) - bytes};
        if (lookup.number <= offset) co_return ok();
        // Pravega's stores have no answer, and the reader reports any error that lasts.
        const Result<std::int64_t> border = co_await questions.attribute(from.stream, ids[i], lookup.attribute());
        if (border) offset = std::max(offset, *border);
        co_return ok();
    };
    MR_TRY_VOID(
        client::block_on<void>(core.home, [&] { return for_each_at_once(core.home.executor, ids.size(), advance); }));
    return from;
}

// Counts up to `most` events before `until`. Moves `from` forwards if a later position has so many too.
Result<std::uint64_t> count_last_events(Client& client, Position& from, const Position& until, std::uint64_t most) {
    constexpr std::int64_t kFirstBytes = 16 * 1024;
    for (std::int64_t bytes = 1 + kFirstBytes / std::max<std::int64_t>(1, std::ssize(until.offsets));; bytes *= 8) {
        MR_TRY(const Position near, shortly_before(client::core_of(client), from, until, bytes));
        MR_TRY(const CountedEvents counted, count_events(client, near, until, most));
        if (counted.events < most && near != from) continue;
        from = near;
        return counted.events;
    }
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
        Position near = at;
        MR_TRY(const std::uint64_t counted, count_last_events(client, near, high, missing));
        const bool suffices = counted == missing;
        (suffices ? low : high) = std::move(at);
        (suffices ? low_second : high_second) = second;
        if (!suffices) missing -= counted;
    }
    MR_TRY_VOID(count_last_events(client, low, high, missing));
    MR_TRY(const CountedEvents all, count_events(client, low, high, UINT64_MAX));
    MR_TRY(CountedEvents skipped, count_events(client, low, high, all.events - std::min(all.events, missing)));
    return std::move(skipped.after);
}

}  // namespace millrace::cli
