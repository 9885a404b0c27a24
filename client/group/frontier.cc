// SPDX-License-Identifier: Apache-2.0
#include "client/group/frontier.h"

#include <algorithm>

#include "client/streams/segment_questions.h"
#include "client/streams/stream_admin.h"
#include "common/runtime/at_once.h"

namespace millrace::client::group {

namespace {

// The keys that no range has covered yet.
class Gaps {
public:
    bool empty() const { return lows_.empty(); }
    bool contains(const KeyRange& range) const {
        const auto gap = lows_.lower_bound(range.high);
        return gap != lows_.end() && gap->second <= range.low;
    }
    // Returns whether the range covers any new keys.
    bool cover(const KeyRange& range) {
        for (bool any = false;; any = true) {
            const auto gap = lows_.upper_bound(range.low);
            if (gap == lows_.end() || gap->second >= range.high) return any;
            const auto [high, low] = *gap;
            lows_.erase(gap);
            if (low < range.low) lows_[range.low] = low;
            if (high > range.high) lows_[high] = range.high;
        }
    }

private:
    std::map<double, double> lows_{{1.0, 0.0}};  // maps each gap's upper bound to its lower bound
};

// The unfinished segments found so far, with their predecessors.
using Reached = std::map<SegmentId, Successor>;

class FrontierSearch {
public:
    FrontierSearch(ClientCore& client, StreamName stream) : client_{client}, stream_{std::move(stream)} {}

    Task<Result<Frontier>> run(Cut offsets, Cut until) {
        MR_CO_TRY_VOID(co_await add_active(std::move(offsets)));
        if (!gaps_.empty() && !until.empty()) MR_CO_TRY_VOID(co_await add_finished_ends(std::move(until)));
        MR_CO_TRY_VOID(co_await add_waiting());
        if (!gaps_.empty()) {
            MR_CO_TRY(const auto open,
                      co_await client_.controller.current_segments(stream_, client_.controller.normally()));
            if (open.empty()) {
                StreamAdmin admin{client_};
                MR_CO_TRY(const Position tail, co_await admin.tail(stream_));
                MR_CO_TRY_VOID(co_await add_finished_ends(tail.offsets));
            }
        }
        if (gaps_.empty()) co_return std::move(found_);
        co_return Error{ErrorCode::kInvalidArgument,
                        "the position does not cover all keys of stream " + stream_.to_string()};
    }

    Task<Result<Cut>> complete(Cut offsets, Cut until) {
        MR_CO_TRY_VOID(co_await look_up_ranges(offsets));
        Gaps unnamed;
        for (const auto& [id, offset] : offsets) unnamed.cover(found_.ranges.at(id));
        if (unnamed.empty()) co_return offsets;
        MR_CO_TRY(found_, co_await run(offsets, std::move(until)));
        offsets.insert(found_.active.begin(), found_.active.end());
        Cut finished;
        for (const SegmentId id : found_.finished) finished[id] = 0;
        MR_CO_TRY_VOID(co_await look_up_ranges(finished));
        std::optional<Frontier> head;
        for (auto entry = finished.rbegin(); entry != finished.rend(); ++entry) {
            const SegmentId id = entry->first;
            const KeyRange keys = found_.ranges.at(id);
            // A successor that has begun shows that the segment is finished.
            if (shares_keys(offsets.lower_bound(id), offsets.end(), found_, keys)) continue;
            if (!head) {
                MR_CO_TRY(Cut first, co_await client_.controller.head(stream_));
                MR_CO_TRY(head, co_await find_frontier(client_, stream_, std::move(first), {}));
            }
            // A segment before the head has no events left, and a reader would report them as lost.
            const Cut kept = head->stream_cut();
            if (!shares_keys(kept.begin(), kept.upper_bound(id), *head, keys)) continue;
            MR_CO_TRY_VOID(co_await add_finished(id, offsets));
        }
        co_return offsets;
    }

private:
    // A reader goes on to the successors of each named segment. So the finished ones among them need their ends too,
    // or it would read them again.
    Task<Result<void>> add_finished(SegmentId first, Cut& offsets) {
        const Cut unfinished = found_.stream_cut();
        for (std::set<SegmentId> left{first}; !left.empty();) {
            const SegmentId id = left.extract(left.begin()).value();
            MR_CO_TRY(offsets[id], co_await length_of(id));
            MR_CO_TRY(const auto successors,
                      co_await client_.controller.successors(stream_, id, client_.controller.normally()));
            for (const Successor& one : successors) {
                const auto [next, keys] = one.segment;
                found_.ranges.emplace(next, keys);
                if (!offsets.contains(next) &&
                    !shares_keys(unfinished.begin(), unfinished.upper_bound(next), found_, keys))
                    left.insert(next);
            }
        }
        co_return ok();
    }

    static bool shares_keys(Cut::const_iterator begin, Cut::const_iterator end, const Frontier& with_ranges,
                            const KeyRange& keys) {
        return std::any_of(begin, end,
                           [&](const auto& one) { return with_ranges.ranges.at(one.first).overlaps(keys); });
    }

    Task<Result<std::int64_t>> length_of(SegmentId id) {
        SegmentQuestions ask{client_};
        const auto info = co_await ask.info(stream_, id);
        if (!info && !info.error().is(ErrorCode::kNotFound)) co_return info.error();
        co_return info ? info->write_offset : 0;
    }

    // `offsets` lives in the caller's frame.
    Task<Result<void>> look_up_ranges(const Cut& offsets) {
        // Newest first, because an epoch also lists the older segments that are still open.
        for (auto entry = offsets.rbegin(); entry != offsets.rend(); ++entry) {
            const SegmentId id = entry->first;
            if (found_.ranges.contains(id)) continue;
            MR_CO_TRY(const auto epoch, co_await client_.controller.epoch_segments(stream_, id.epoch()));
            for (const SegmentRange& segment : epoch) found_.ranges.emplace(segment.id, segment.range);
            if (!found_.ranges.contains(id)) {
                co_return Error{ErrorCode::kNotFound, "segment " + segment_name(stream_, id) +
                                                          " does not exist: its stream was deleted and recreated"};
            }
        }
        co_return ok();
    }

    Task<Result<void>> add_active(Cut offsets) {
        MR_CO_TRY_VOID(co_await look_up_ranges(offsets));
        Gaps unnamed;
        for (auto entry = offsets.rbegin(); entry != offsets.rend(); ++entry) {
            auto [id, offset] = *entry;
            const KeyRange range = found_.ranges.at(id);
            // An EventReader's position may still name a segment whose successor has started.
            const bool superseded = !unnamed.contains(range);
            unnamed.cover(range);
            if (superseded || !gaps_.cover(range)) continue;
            if (offset < 0) {
                MR_CO_TRY(offset, co_await length_of(id));
            }
            found_.active[id] = offset;
        }
        co_return ok();
    }

    // Visits the active segments and their descendants epoch by epoch, so each one after all its unfinished
    // predecessors. `visit` returns whether to look up the segment's successors.
    Task<Result<Reached>> descend(std::function<bool(const Successor&, const Reached&)> visit) {
        Reached reached;
        for (const auto& [id, offset] : found_.active) reached[id].segment = {id, found_.ranges.at(id)};
        for (auto next = reached.begin(); next != reached.end();) {
            std::vector<SegmentId> level;
            SegmentId last = next->first;
            for (; next != reached.end() && next->first.epoch() == last.epoch(); ++next) {
                last = next->first;
                if (visit(next->second, reached)) level.push_back(last);
            }
            const auto expand = [&](std::size_t i) -> Task<Result<void>> {
                MR_CO_TRY(const auto successors,
                          co_await client_.controller.successors(stream_, level[i], client_.controller.normally()));
                for (const Successor& successor : successors) reached.emplace(successor.segment.id, successor);
                co_return ok();
            };
            MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, level.size(), expand));
            next = reached.upper_bound(last);
        }
        co_return reached;
    }

    // A segment of the end position is finished if no active segment leads to it.
    Task<Result<void>> add_finished_ends(Cut ends) {
        const auto precedes_end = [&](const Successor& one, const Reached&) {
            return !ends.contains(one.segment.id) && ends.upper_bound(one.segment.id) != ends.end();
        };
        MR_CO_TRY(const Reached reached, co_await descend(precedes_end));
        std::erase_if(ends, [&](const auto& end) { return reached.contains(end.first); });
        co_return co_await add_active(std::move(ends));
    }

    Task<Result<void>> add_waiting() {
        const auto fill_gap = [this](const Successor& one, const Reached& reached) {
            if (gaps_.cover(one.segment.range)) {
                found_.ranges[one.segment.id] = one.segment.range;
                for (const SegmentId predecessor : one.predecessors) {
                    (reached.contains(predecessor) ? found_.waiting[one.segment.id] : found_.finished)
                        .insert(predecessor);
                }
            }
            return !gaps_.empty();
        };
        MR_CO_TRY_VOID(co_await descend(fill_gap));
        co_return ok();
    }

    ClientCore& client_;
    const StreamName stream_;
    Frontier found_;
    Gaps gaps_;
};

}  // namespace

Cut Frontier::stream_cut() const {
    Cut cut = active;
    for (const auto& [id, predecessors] : waiting) cut[id] = -1;
    return cut;
}

bool Frontier::passes(const Frontier& end) const {
    // Go newest first: a segment of the end position must not share keys with a newer segment of this frontier.
    Gaps not_younger;
    auto mine = active.rbegin();
    const Cut bounds = end.stream_cut();
    for (auto bound = bounds.rbegin(); bound != bounds.rend(); ++bound) {
        for (; mine != active.rend() && *mine > *bound; ++mine) not_younger.cover(ranges.at(mine->first));
        if (!not_younger.contains(end.ranges.at(bound->first))) return true;
    }
    return false;
}

Task<Result<Frontier>> find_frontier(ClientCore& client, StreamName stream, Cut offsets, Cut until) {
    FrontierSearch search{client, std::move(stream)};
    co_return co_await search.run(std::move(offsets), std::move(until));
}

Task<Result<Cut>> complete_offsets(ClientCore& client, StreamName stream, Cut offsets, Cut until) {
    FrontierSearch search{client, std::move(stream)};
    co_return co_await search.complete(std::move(offsets), std::move(until));
}

Task<Result<Cut>> complete_offsets(ClientCore& client, StreamName stream, Frontier frontier) {
    if (frontier.finished.empty()) co_return std::move(frontier.active);
    co_return co_await complete_offsets(client, std::move(stream), std::move(frontier.active));
}

Task<Result<Position>> complete_stored(ClientCore& client, Position position, Cut until) {
    Result<Cut> whole = co_await complete_offsets(client, position.stream, position.offsets, std::move(until));
    if (!whole && is_worth_retry(whole.error()) && !whole.error().is(ErrorCode::kFailedPrecondition))
        co_return whole.error();
    if (whole) position.offsets = std::move(*whole);
    co_return position;
}

Task<Result<void>> check_complete(ClientCore& client, std::string what, Position position) {
    Result<Cut> whole = co_await complete_offsets(client, position.stream, position.offsets);
    // The server has dropped the position's epochs, so it lies before the head, and a reader reports that.
    if (!whole && whole.error().is(ErrorCode::kNotFound)) co_return ok();
    if (!whole && whole.error().is(ErrorCode::kInvalidArgument)) {
        StreamAdmin admin{client};
        MR_CO_TRY(Position tail, co_await admin.tail(position.stream));
        whole = co_await complete_offsets(client, position.stream, position.offsets, std::move(tail.offsets));
    }
    if (!whole) co_return whole.error();
    if (whole->size() == position.offsets.size()) co_return ok();
    position.offsets = std::move(*whole);
    co_return Error{ErrorCode::kInvalidArgument,
                    what + " does not cover all keys of stream " + position.stream.to_string() +
                        ". If it should lie behind all present events of the other keys, use " + position.to_string()};
}

Task<Result<std::vector<UnreadPart>>> parts_after(ClientCore& client, StreamName stream, Frontier from, Cut until) {
    Frontier end;
    if (!until.empty()) {
        MR_CO_TRY(end, co_await find_frontier(client, stream, std::move(until), {}));
    }
    MR_CO_TRY(const auto segments,
              co_await client.controller.segments_between(stream, from.stream_cut(), end.stream_cut()));
    SegmentQuestions ask{client};
    MR_CO_TRY(const auto infos, co_await ask.infos(stream, segments));
    std::vector<UnreadPart> parts;
    const auto measure = [&](std::size_t i) -> Task<Result<void>> {
        const SegmentId id = segments[i];
        const auto& info = infos[i];
        if (!info) co_return ok();
        const std::int64_t last = end.active.contains(id) ? end.active.at(id) : info->write_offset;
        MR_CO_TRY(const std::int64_t first,
                  co_await ask.first_position(stream, id, info->start_offset, from.active[id]));
        parts.push_back({id, first, std::max<std::int64_t>(0, last - first), info->last_modified_ms});
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client.runtime.executor, segments.size(), measure));
    std::ranges::sort(parts, {}, &UnreadPart::segment);
    co_return parts;
}

Task<Result<std::int64_t>> bytes_after(ClientCore& client, StreamName stream, Frontier from, Cut until) {
    MR_CO_TRY(const auto parts, co_await parts_after(client, std::move(stream), std::move(from), std::move(until)));
    std::int64_t bytes = 0;
    for (const UnreadPart& part : parts) bytes += part.bytes;
    co_return bytes;
}

}  // namespace millrace::client::group
