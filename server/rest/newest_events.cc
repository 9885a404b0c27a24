// SPDX-License-Identifier: Apache-2.0
//
// Takes a sample of the newest events of a stream, from each of its segments in turn.
#include <algorithm>
#include <set>

#include "client/streams/segment_questions.h"
#include "common/runtime/at_once.h"
#include "server/rest/event_window.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {
namespace {

// After a scale, the newest events lie in the segments that it replaced.
constexpr std::int64_t kSampleEpochsMax = 32;
constexpr std::size_t kSampleSegmentsMax = 1024;

class EventSample {
public:
    EventSample(Call& call, std::size_t limit, std::size_t shown_bytes, bool decodes)
        : call_{call}, limit_{limit}, shown_bytes_{shown_bytes}, decodes_{decodes} {}

    // Takes events from these segments in turns, up to the limit.
    Task<Result<void>> add_from(std::vector<SegmentId> ids) {
        if (events_.size() == limit_) co_return ok();
        ids.resize(std::min(ids.size(), kSampleSegmentsMax));
        MR_CO_TRY(std::vector<Extent> extents, co_await filled_extents(std::move(ids)));
        const std::size_t wanted = limit_ - events_.size();
        extents.resize(std::min(extents.size(), wanted));
        std::vector<std::vector<Json>> found;
        for (const Extent& extent : extents) {
            MR_CO_TRY(std::vector<Json> events,
                      co_await last_events(extent, (wanted - 1) / extents.size() + 1, wanted));
            if (events.empty()) ++skipped_;
            found.push_back(std::move(events));
        }
        for (std::size_t turn = 0; turn < wanted; ++turn) {
            for (std::vector<Json>& events : found) {
                if (turn < events.size() && events_.size() < limit_) events_.push_back(std::move(events[turn]));
            }
        }
        co_return ok();
    }

    Task<Result<void>> decode() { return decode_window_events(call_, events_); }

    // Whether the sample lacks newer events, so that older ones must not take their place.
    bool has_gap() const { return has_gap_; }
    HttpResponse reply() const { return json_reply({{"events", events_}, {"skipped_segments", skipped_}}); }

private:
    struct Extent {
        SegmentId id;
        std::int64_t start = 0;
        std::int64_t end = 0;
    };

    Task<Result<std::vector<Extent>>> filled_extents(std::vector<SegmentId> ids) {
        std::vector<Extent> extents(ids.size());
        const auto ask = [&](std::size_t i) -> Task<Result<void>> {
            const auto info = co_await questions_.info(call_.stream(), ids[i]);
            if (!info && !is_truncated_away(info.error())) co_return info.error();
            if (info) extents[i] = {ids[i], info->start_offset, info->write_offset};
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(call_.client.runtime.executor, ids.size(), ask));
        std::erase_if(extents, [](const Extent& extent) { return extent.start >= extent.end; });
        co_return extents;
    }

    // Returns at most `most` events, newest first. Widens the window until it has `least`, or reaches a limit.
    Task<Result<std::vector<Json>>> last_events(Extent extent, std::size_t least, std::size_t most) {
        std::vector<Json> events;
        for (std::int64_t size = kFirstWindowBytes; size <= kWindowBytesMax && events.size() < least; size *= 8) {
            const std::int64_t begin = std::max(extent.start, extent.end - size);
            if (read_bytes_ + extent.end - begin > kSampleReadBytesMax) break;
            read_bytes_ += extent.end - begin;
            const Result<ByteBuffer> window = co_await questions_.bytes(call_.stream(), extent.id, begin, extent.end);
            if (!window && is_truncated_away(window.error())) break;
            if (!window) co_return window.error();
            const bool inferred = begin > extent.start;
            events = co_await run_blocking(call_.client.runtime.blocking, [&] {
                return events_in({window->view(), extent.id, begin, inferred}, {most, shown_bytes_, decodes_}).events;
            });
            if (!inferred) co_return events;
        }
        has_gap_ = true;
        co_return events;
    }

    Call& call_;
    const std::size_t limit_;
    const std::size_t shown_bytes_;
    const bool decodes_;
    client::SegmentQuestions questions_{call_.client};
    std::vector<Json> events_;
    std::size_t skipped_ = 0;
    std::int64_t read_bytes_ = 0;
    bool has_gap_ = false;
};

}  // namespace

Answer get_newest_events(Call& call) {
    MR_CO_TRY(const std::int64_t limit, call.number("limit", 1, 100, 20));
    MR_CO_TRY(const std::int64_t shown_bytes, call.number("max_bytes", 0, 65'536, 4096));
    MR_CO_TRY(const records::History history, co_await fetch_history(call, kSampleEpochsMax));
    EventSample sample{call, static_cast<std::size_t>(limit), static_cast<std::size_t>(shown_bytes),
                       call.text("decode") == "true"};
    std::set<std::int64_t> seen;
    for (auto epoch = history.epochs().rbegin(); epoch != history.epochs().rend() && !sample.has_gap(); ++epoch) {
        std::vector<SegmentId> ids;
        for (const records::History::Segment& segment : epoch->segments()) {
            if (seen.insert(segment.id()).second) ids.push_back(SegmentId{segment.id()});
        }
        MR_CO_TRY_VOID(co_await sample.add_from(std::move(ids)));
    }
    MR_CO_TRY_VOID(co_await sample.decode());
    const HttpResponse reply = co_await run_blocking(call.client.runtime.blocking, [&] { return sample.reply(); });
    co_return reply;
}

}  // namespace millrace::server::rest
