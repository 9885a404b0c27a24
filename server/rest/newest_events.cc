// SPDX-License-Identifier: Apache-2.0
//
// Finds the newest events of a stream. A segment has no index of its events, and an event's header only leads to the
// next event. So this reads a window at the segment's end, and looks for a chain of headers that ends exactly there.
#include <algorithm>
#include <set>

#include "client/streams/segment_questions.h"
#include "common/base/base64.h"
#include "common/base/binary.h"
#include "common/runtime/at_once.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {
namespace {

constexpr std::size_t kEventHeaderBytes = 8;  // a type of 0 and a length
constexpr std::int64_t kFirstWindowBytes = 64 * 1024;
constexpr std::int64_t kWindowBytesMax = 4 * 1024 * 1024;
constexpr std::int64_t kSampleReadBytesMax = 16 * 1024 * 1024;
// After a scale, the newest events lie in the segments that it replaced.
constexpr std::int64_t kSampleEpochsMax = 32;
constexpr std::size_t kSampleSegmentsMax = 1024;
constexpr std::size_t kSampleDecodedBytesMax = 64 * 1024;

// Returns the end of the event whose header is at `at`, or 0 if no event fits there.
std::size_t end_of_event(ByteView window, std::size_t at) {
    if (window.size() - at < kEventHeaderBytes) return 0;
    BigEndianReader header{window.subspan(at, kEventHeaderBytes)};
    if (header.u32() != 0) return 0;
    const std::size_t end = at + kEventHeaderBytes + header.u32();
    return end <= window.size() ? end : 0;
}

// Returns the start of the chain whose non-empty events cover the most bytes, or the window's size if there is none.
// Empty events do not count, because any run of zeros looks like them.
std::size_t likeliest_start(ByteView window) {
    constexpr std::int32_t kNoChain = -1;
    std::vector<std::int32_t> covered(window.size() + 1, kNoChain);
    std::size_t best = window.size();
    covered[best] = 0;
    for (std::size_t at = window.size(); at-- > 0;) {
        const std::size_t end = end_of_event(window, at);
        if (end == 0 || covered[end] == kNoChain) continue;
        covered[at] = covered[end] + static_cast<std::int32_t>(end - at > kEventHeaderBytes ? end - at : 0);
        if (covered[at] > covered[best]) best = at;
    }
    return best;
}

// Returns the starts of the events from `at` to the window's end, or nothing if these bytes are not events.
std::vector<std::size_t> event_starts(ByteView window, std::size_t at) {
    std::vector<std::size_t> starts;
    while (at < window.size()) {
        starts.push_back(at);
        at = end_of_event(window, at);
        if (at == 0) return {};
    }
    return starts;
}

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

    // Replaces the field "whole" of the events that name a schema.
    Task<Result<void>> decode() {
        schema::EventDecoder decoder;
        for (Json& event : events_) {
            if (!event.contains("whole")) continue;
            const std::string whole = event["whole"].get<std::string>();
            event.erase("whole");
            event["schema_id"] = schema::schema_id_of(whole).value_or(0);
            DecodedEvent decoded;
            if (whole.size() <= kSampleDecodedBytesMax) {
                MR_CO_TRY(decoded, co_await decode_event(call_, decoder, whole));
            }
            if (std::max(whole.size(), decoded.json.size()) > kSampleDecodedBytesMax) {
                decoded.fault = "it is too large for this view; use millrace read --decode";
            }
            event[decoded.fault.empty() ? "decoded" : "decode_error"] =
                decoded.fault.empty() ? decoded.json : decoded.fault;
        }
        co_return ok();
    }

    // Whether the sample lacks newer events, so that older ones must not take their place.
    bool has_gap() const { return has_gap_; }
    HttpResponse reply() const { return json_reply({{"events", events_}, {"skipped_segments", skipped_}}); }

private:
    struct Extent {
        SegmentId id;
        std::int64_t start = 0;
        std::int64_t end = 0;
    };

    // A truncation can remove a segment or its bytes at any time.
    static bool is_gone(const Error& error) {
        return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kTruncated);
    }

    Task<Result<std::vector<Extent>>> filled_extents(std::vector<SegmentId> ids) {
        std::vector<Extent> extents(ids.size());
        const auto ask = [&](std::size_t i) -> Task<Result<void>> {
            const auto info = co_await questions_.info(call_.stream(), ids[i]);
            if (!info && !is_gone(info.error())) co_return info.error();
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
            if (!window && is_gone(window.error())) break;
            if (!window) co_return window.error();
            const bool inferred = begin > extent.start;
            events = co_await run_blocking(call_.client.runtime.blocking, [&] {
                return events_in(window->view(), {extent.id, begin, extent.end}, inferred, most);
            });
            if (!inferred) co_return events;
        }
        has_gap_ = true;
        co_return events;
    }

    std::vector<Json> events_in(ByteView window, Extent place, bool inferred, std::size_t most) const {
        std::vector<std::size_t> starts = event_starts(window, inferred ? likeliest_start(window) : 0);
        // A chain's first link may be payload that happens to point at a real event. In the widest window, a single
        // link is more likely a large event.
        const bool is_one_large = starts.size() == 1 && std::ssize(window) == kWindowBytesMax;
        const std::size_t doubtful = inferred && !is_one_large ? 1 : 0;
        std::vector<Json> events;
        for (; starts.size() > doubtful && events.size() < most; starts.pop_back()) {
            const std::size_t at = starts.back();
            const std::size_t size = end_of_event(window, at) - at - kEventHeaderBytes;
            const ByteView shown = window.subspan(at + kEventHeaderBytes, std::min(size, shown_bytes_));
            events.push_back({{"segment", place.id.value},
                              {"offset", place.start + static_cast<std::int64_t>(at)},
                              {"size", size},
                              {"data", to_base64(as_text(shown))},
                              {"inferred", inferred}});
            const auto whole =
                as_text(window.subspan(at + kEventHeaderBytes, std::min(size, kSampleDecodedBytesMax + 1)));
            if (decodes_ && schema::schema_id_of(whole)) events.back()["whole"] = std::string{whole};
        }
        return events;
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
