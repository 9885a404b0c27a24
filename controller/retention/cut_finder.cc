// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/cut_finder.h"

#include <algorithm>
#include <numeric>
#include <string>
#include <utility>

#include "common/base/binary.h"
#include "common/model/store_attributes.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/wire/event.h"
#include "controller/segments/requests.h"

namespace millrace::controller::retention {

namespace {

using stream::Cut;
using stream::Reading;
using stream::Span;

constexpr std::chrono::seconds kFinderCallTimeout{30};
constexpr auto kHeaderBytes = static_cast<std::int64_t>(wire::kEventHeaderBytes);
// A round visits 64 streams at once, so their reads hold at most 64 MiB.
constexpr std::int64_t kChunkBytes = 256 * 1024;
constexpr std::size_t kReadsAtOnce = 4;
constexpr std::size_t kQuestionsAtOnce = 64;

// REQUIRES: the cut is underway in the segment.
std::int64_t offset_in(const Cut& cut, SegmentId segment) {
    const auto entry = std::ranges::lower_bound(cut.entries(), segment, {},
                                                [](const stream::CutEntry& one) { return one.segment.id; });
    return std::max<std::int64_t>(entry->offset, 0);
}

std::vector<std::int64_t> column(const std::vector<Span>& spans, std::int64_t Span::* member) {
    std::vector<std::int64_t> values;
    for (const Span& span : spans) values.push_back(span.*member);
    return values;
}

std::int64_t sum_of(const std::vector<std::int64_t>& values) {
    return std::accumulate(values.begin(), values.end(), std::int64_t{0});
}

Result<Cut> cut_of(const std::vector<Span>& spans, const Cut& lower) {
    std::vector<stream::CutEntry> entries;
    for (const std::size_t i : stream::front_of(spans)) entries.push_back({spans[i].segment, spans[i].from});
    MR_TRY(Cut cut, Cut::of(std::move(entries)));
    // A client can truncate in the midst of a merge, where the front of the spans cannot follow.
    return cut.at_or_after(lower) ? cut : lower;
}

// Returns the end of the event whose header begins `bytes`, at `offset`. Empty: these bytes are no event.
std::optional<std::int64_t> event_end(ByteView bytes, std::int64_t offset, std::int64_t limit) {
    BigEndianReader in{bytes};
    const std::int32_t type = in.i32();
    const std::int64_t length = in.i32();
    if (in.failed() || type != 0 || length < 0 || length > limit - offset - kHeaderBytes) return std::nullopt;
    return offset + kHeaderBytes + length;
}

}  // namespace

Deadline CutFinder::deadline() const { return Deadline::after(clock_, kFinderCallTimeout); }

Task<Result<std::int64_t>> CutFinder::bytes_between(const Cut& lower, const Cut& upper) {
    MR_CO_TRY(const Spans spans, co_await spans_between(lower, upper, upper.last_epoch()));
    co_return sum_of(column(spans, &Span::to)) - sum_of(column(spans, &Span::from));
}

Task<Result<Cut>> CutFinder::after(const Cut& lower, const Cut& upper, Drop drop) {
    MR_CO_TRY(Spans spans, co_await spans_between(lower, upper, upper.last_epoch()));
    const std::int64_t before = sum_of(column(spans, &Span::from));
    co_await advance(spans, drop);
    if (sum_of(column(spans, &Span::from)) == before) co_return lower;
    co_return cut_of(spans, lower);
}

Task<Result<Cut>> CutFinder::released(const Cut& lower, const Cut& upper, const std::vector<Cut>& releases) {
    StreamEpoch last = upper.last_epoch();
    for (const Cut& release : releases) last = std::min(last, release.last_epoch());
    MR_CO_TRY(const Spans all, co_await spans_between(lower, upper, std::max(last, lower.last_epoch())));
    Spans spans;
    std::vector<std::int64_t> targets;
    for (const Span& span : all) {
        bool reached = true;
        std::int64_t target = span.to;
        for (const Cut& release : releases) {
            const Reading reading = release.reading(span.segment);
            if (reading == Reading::kDone) continue;
            reached = reached && reading == Reading::kUnderway;
            target = std::min(target, reached ? offset_in(release, span.segment.id) : 0);
        }
        const Reading at_lower = lower.reading(span.segment);
        if (!reached && at_lower != Reading::kDone && at_lower != Reading::kUnderway) continue;
        spans.push_back(span);
        targets.push_back(std::max(target, span.from));
    }
    // A client chooses its release, so look for an event there.
    const auto move = [&](std::size_t i) -> Task<Result<void>> {
        const std::int64_t target = targets[i];
        bool is_border = target == spans[i].from || target == spans[i].to || MR_MUTANT("retention.trust_release");
        if (!is_border) {
            const Result<Bytes> header = co_await segments::read(segments_, segment_name(name_, spans[i].segment.id),
                                                                 target, kHeaderBytes, deadline());
            is_border = header && event_end(*header, target, spans[i].to);
        }
        const std::int64_t bytes = target - spans[i].from;
        std::int64_t whole = bytes;
        if (!is_border) whole = co_await whole_events(spans[i], bytes);
        spans[i].from += whole;
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    MR_CO_TRY_VOID(co_await for_each_at_once(executor, spans.size(), move, kReadsAtOnce));
    co_return cut_of(spans, lower);
}

Task<std::int64_t> CutFinder::whole_events(Span span, std::int64_t bytes) {
    Spans one{span};
    co_await advance(one, {bytes, bytes, bytes, bytes});
    co_return one[0].from - span.from;
}

Task<Result<CutFinder::Spans>> CutFinder::spans_between(const Cut& lower, const Cut& upper, StreamEpoch last) {
    Spans spans;
    std::vector<std::size_t> sealed;
    MR_CO_TRY(const std::int32_t first, co_await store::epoch_reached(store_, name_, stream_, lower));
    for (std::int32_t epoch = first; epoch <= last.number(); ++epoch) {
        MR_CO_TRY(std::vector<stream::Segment> met, co_await store::created_in_epoch(store_, name_, stream_, epoch));
        if (epoch == first) {
            MR_CO_TRY(stream::Epoch whole, co_await store_.epoch(name_, stream_, first));
            met = std::move(whole.segments);
        }
        std::ranges::sort(met, {}, &stream::Segment::id);
        for (const stream::Segment& segment : met) {
            const Reading at_lower = lower.reading(segment);
            const Reading at_upper = upper.reading(segment);
            if (at_upper != Reading::kDone && at_upper != Reading::kUnderway) continue;
            Span span{.segment = segment, .ends = at_upper == Reading::kDone};
            if (at_lower == Reading::kUnderway) span.from = offset_in(lower, segment.id);
            span.to = span.ends ? span.from : std::max(span.from, offset_in(upper, segment.id));
            if (span.ends && at_lower != Reading::kDone) sealed.push_back(spans.size());
            spans.push_back(span);
        }
    }
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(sealed), [&](std::size_t i) -> Task<Result<void>> {
        MR_CO_TRY(const std::int64_t length,
                  co_await segments_.length(segment_name(name_, spans[i].segment.id), deadline()));
        spans[i].to = std::max(spans[i].from, length);
        co_return ok();
    }));
    co_return spans;
}

Task<void> CutFinder::advance(Spans& spans, Drop drop) {
    const std::int64_t origin = sum_of(column(spans, &Span::from));
    const auto dropped = [&] { return sum_of(column(spans, &Span::from)) - origin; };
    std::vector<std::int64_t> limits = column(spans, &Span::to);
    // A wrong wall clock only widens the part that the walk must read.
    std::int64_t early = std::max<std::int64_t>(stream_->record.created_ms() / 1000 - 1, 0);
    std::int64_t late = std::max<std::int64_t>(clock_.wall_now().time_since_epoch().count() / 1000, early) + 2;
    while (late - early > 1) {
        const std::int64_t middle = std::midpoint(early, late);
        Result<std::vector<std::int64_t>> offsets = co_await offsets_at(spans, limits, middle);
        if (!offsets) {
            obstacle_ = offsets.error();
            co_return;
        }
        if (sum_of(*offsets) - origin > drop.high) {
            limits = std::move(*offsets);
            late = middle;
            continue;
        }
        for (std::size_t i = 0; i < spans.size(); ++i) spans[i].from = (*offsets)[i];
        if (dropped() >= drop.low) co_return;
        early = middle;
    }
    if (drop.takes_whole_seconds) co_return;

    const std::vector<std::int64_t> targets = stream::spread(spans, limits, drop.aim - dropped());
    std::vector<std::int64_t> next(spans.size());
    const auto walk_one = [&](std::size_t i) -> Task<Result<void>> {
        Borders borders{targets[i], targets[i]};
        if (targets[i] != limits[i] && !MR_MUTANT("retention.cut_anywhere"))
            borders = co_await walk(spans[i], targets[i]);
        spans[i].from = borders.reached;
        next[i] = borders.next;
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    (void)co_await for_each_at_once(executor, spans.size(), walk_one, kReadsAtOnce);

    // Drop one more event from some segments. A segment's last event may be the newest of all, so it goes last.
    std::vector<std::size_t> order(spans.size());
    std::iota(order.begin(), order.end(), std::size_t{0});
    std::ranges::sort(order, {},
                      [&](std::size_t i) { return std::tuple{next[i] == spans[i].to, next[i] - spans[i].from, i}; });
    std::int64_t bytes = dropped();
    for (const std::size_t i : order) {
        const std::int64_t step = next[i] - spans[i].from;
        if (bytes >= drop.aim || (step > drop.limit - bytes && !MR_MUTANT("retention.pass_limit"))) continue;
        bytes += step;
        spans[i].from = next[i];
    }
}

Task<Result<std::vector<std::int64_t>>> CutFinder::offsets_at(const Spans& spans,
                                                              const std::vector<std::int64_t>& limits,
                                                              std::int64_t second) {
    std::vector<std::int64_t> offsets = column(spans, &Span::from);
    const auto ask = [&](std::size_t i) -> Task<Result<void>> {
        if (offsets[i] == limits[i]) co_return ok();
        MR_CO_TRY(const std::int64_t offset,
                  co_await segments::attribute(segments_, segment_name(name_, spans[i].segment.id),
                                               offset_at_attribute(second * 1000), deadline()));
        offsets[i] = std::clamp(offset, offsets[i], limits[i]);
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    MR_CO_TRY_VOID(co_await for_each_at_once(executor, spans.size(), ask, kQuestionsAtOnce));
    // The clocks of two stores differ, and segments of the first release have no index.
    stream::finish_predecessors(spans, offsets);
    co_return offsets;
}

Task<CutFinder::Borders> CutFinder::walk(Span span, std::int64_t target) {
    const std::string segment = segment_name(name_, span.segment.id);
    std::int64_t border = span.from;
    ByteBuffer chunk;
    std::int64_t chunk_at = border;
    while (border < target) {
        if (border + kHeaderBytes > chunk_at + std::ssize(chunk.view())) {
            if (read_bytes_ >= kReadBytesPerVisit) break;
            const std::int64_t wanted = std::min({kChunkBytes, target + kHeaderBytes - border, span.to - border});
            chunk = ByteBuffer{};
            chunk_at = border;
            read_bytes_ += wanted;
            while (std::ssize(chunk.view()) < std::min(kHeaderBytes, wanted)) {
                const std::int64_t has = std::ssize(chunk.view());
                const Result<Bytes> more =
                    co_await segments::read(segments_, segment, border + has, wanted - has, deadline());
                if (!more) {
                    obstacle_ = more.error();
                    co_return Borders{border, border};
                }
                chunk.append(more->view());
            }
        }
        const auto end = event_end(chunk.view().subspan(static_cast<std::size_t>(border - chunk_at)), border, span.to);
        // This is a byte stream, or the walk began inside an event. Then the earlier headers were chance too.
        if (!end) co_return Borders{span.from, span.from};
        if (*end > target) co_return Borders{border, *end};
        border = *end;
    }
    co_return Borders{border, border};
}

}  // namespace millrace::controller::retention
