// SPDX-License-Identifier: Apache-2.0
#include "controller/store/cuts.h"

#include <algorithm>
#include <map>

#include "controller/store/paths.h"
#include "controller/store/records.h"

namespace millrace::controller::store {

namespace {

Error not_of_stream(const StreamName& name, SegmentId segment) {
    return {ErrorCode::kInvalidArgument,
            "stream cut: stream '" + name.to_string() + "' has no segment " + std::to_string(segment.value)};
}

// The cut was valid when it was stored, so an invalid one means corruption.
Error as_corrupt(Error error) {
    if (!error.is(ErrorCode::kInvalidArgument)) return error;
    return {ErrorCode::kCorrupt, error.detail()};
}

// Looks up the key ranges of the cut's segments. Does not check that they form a valid cut. kTruncated: a
// segment is forgotten.
Task<Result<std::vector<stream::CutEntry>>> find_entries(StreamStore& store, StreamName name, SharedStream stream,
                                                         records::StreamCutRecord cut) {
    if (static_cast<std::size_t>(cut.segments_size()) > stream::kMaxCutSegments) {
        co_return Error{ErrorCode::kInvalidArgument, "stream cut: it names " + std::to_string(cut.segments_size()) +
                                                         " segments; at most " +
                                                         std::to_string(stream::kMaxCutSegments)};
    }
    std::map<SegmentId, std::int64_t> offsets;
    for (int i = 0; i < cut.segments_size(); ++i) offsets.emplace(SegmentId{cut.segments(i)}, cut.offsets(i));
    std::vector<stream::CutEntry> entries;
    const std::int32_t newest = newest_announced_epoch(stream->record);
    for (auto at = offsets.begin(); at != offsets.end();) {
        if (at->first.epoch().number() < 0 || at->first.epoch().number() > newest)
            co_return not_of_stream(name, at->first);
        const std::int32_t first = stream->first_epoch();
        const std::int32_t epoch = std::max(at->first.epoch().number(), first);
        MR_CO_TRY(std::vector<stream::Segment> met, co_await segments_met(store, name, stream, first, epoch));
        std::ranges::sort(met, {}, &stream::Segment::id);
        for (; at != offsets.end() && at->first.epoch().number() <= epoch; ++at) {
            const auto found = std::ranges::lower_bound(met, at->first, {}, &stream::Segment::id);
            if (found == met.end() || found->id != at->first) {
                if (at->first.epoch().number() >= first) co_return not_of_stream(name, at->first);
                co_return Error{ErrorCode::kTruncated, "stream cut: segment " + std::to_string(at->first.value) +
                                                           " of stream '" + name.to_string() +
                                                           "' was truncated long ago; its history begins at epoch " +
                                                           std::to_string(first)};
            }
            entries.push_back({*found, at->second});
        }
    }
    co_return entries;
}

}  // namespace

std::int32_t newest_announced_epoch(const records::StreamRecord& record) {
    const auto current = static_cast<std::int32_t>(record.current().epoch());
    if (!record.scale().published()) return current;
    return current + (record.scale().has_barrier() ? 2 : 1);
}

Task<Result<std::vector<stream::Segment>>> created_in_epoch(StreamStore& store, StreamName name, SharedStream stream,
                                                            std::int32_t epoch) {
    std::vector<stream::Segment> created;
    if (epoch > static_cast<std::int32_t>(stream->record.current().epoch())) {
        const std::int32_t newest = newest_announced_epoch(stream->record);
        if (epoch > newest) {
            co_return Error{ErrorCode::kCorrupt, "stream '" + name.to_string() + "' has segments of epoch " +
                                                     std::to_string(epoch) + ", which does not exist yet"};
        }
        const records::ScaleIntent& scale = stream->record.scale();
        created = epoch == newest ? to_segments(scale.created()) : std::vector{to_segment(scale.barrier())};
    } else {
        MR_CO_TRY(const std::shared_ptr<const records::EpochRecord> record,
                  co_await store.epoch_record(name, stream, std::max(epoch, stream->first_epoch())));
        for (const records::SegmentRecord& segment : record->segments()) {
            if (std::cmp_equal(segment.created_epoch(), epoch)) created.push_back(to_segment(segment));
        }
    }
    for (const stream::Segment& segment : created) {
        if (!(segment.range.low >= 0.0 && segment.range.low < segment.range.high && segment.range.high <= 1.0)) {
            co_return Error{ErrorCode::kCorrupt, "segment " + std::to_string(segment.id.value) + " of '" +
                                                     name.to_string() + "' has no keys"};
        }
    }
    co_return created;
}

Task<Result<std::int32_t>> epoch_reached(StreamStore& store, StreamName name, SharedStream stream, stream::Cut cut) {
    std::int32_t reached = std::max(cut.first_epoch().number(), stream->first_epoch());
    std::int32_t high = std::min(cut.last_epoch().number(), stream->current_epoch()) / kEpochsPerChunk;
    // The search looks only at the epochs that the history stores in full.
    while (reached / kEpochsPerChunk + 1 < high) {
        const std::int32_t middle = (reached / kEpochsPerChunk + high + 1) / 2;
        MR_CO_TRY(const stream::Epoch epoch, co_await store.epoch(name, stream, middle * kEpochsPerChunk));
        MR_CO_TRY_VOID(stream::check_tiles(epoch.segments));
        if (cut.at_or_after(stream::Cut::before(epoch))) {
            reached = middle * kEpochsPerChunk;
        } else {
            high = middle - 1;
        }
    }
    co_return reached;
}

Task<Result<std::vector<stream::Segment>>> segments_met(StreamStore& store, StreamName name, SharedStream stream,
                                                        std::int32_t first, std::int32_t epoch) {
    // Any other first epoch is that of the cut's oldest segment.
    if (epoch != first || epoch % kEpochsPerChunk != 0 || epoch > stream->current_epoch())
        co_return co_await created_in_epoch(store, name, stream, epoch);
    MR_CO_TRY(stream::Epoch full, co_await store.epoch(name, stream, epoch));
    MR_CO_TRY_VOID(stream::check_tiles(full.segments));
    std::ranges::sort(full.segments, {},
                      [](const stream::Segment& one) { return std::pair{one.id.epoch(), one.range.low}; });
    co_return std::move(full.segments);
}

Task<Result<std::vector<stream::Segment>>> kept_segments(StreamStore& store, StreamName name, SharedStream stream,
                                                         stream::Cut cut) {
    std::vector<stream::Segment> kept;
    MR_CO_TRY(const std::int32_t first, co_await epoch_reached(store, name, stream, cut));
    for (std::int32_t epoch = first; epoch <= stream->current_epoch(); ++epoch) {
        MR_CO_TRY(const std::vector<stream::Segment> met, co_await segments_met(store, name, stream, first, epoch));
        std::ranges::copy_if(met, std::back_inserter(kept),
                             [&cut](const auto& one) { return cut.reading(one) != stream::Reading::kDone; });
    }
    std::ranges::sort(kept);
    co_return kept;
}

Task<Result<stream::Cut>> find_cut(StreamStore& store, StreamName name, SharedStream stream,
                                   records::StreamCutRecord cut) {
    Result<std::vector<stream::CutEntry>> entries = co_await find_entries(store, name, stream, std::move(cut));
    if (!entries && entries.error().is(ErrorCode::kTruncated))
        co_return Error{ErrorCode::kInvalidArgument, entries.error().detail()};
    if (!entries) co_return entries.error();
    MR_CO_TRY(stream::Cut found, stream::Cut::of(std::move(*entries)));
    MR_CO_TRY(const std::int32_t first, co_await epoch_reached(store, name, stream, found));
    for (std::int32_t epoch = first; epoch <= found.last_epoch().number(); ++epoch) {
        MR_CO_TRY(const std::vector<stream::Segment> created, co_await segments_met(store, name, stream, first, epoch));
        for (const stream::Segment& segment : created) {
            if (found.reading(segment) != stream::Reading::kTorn) continue;
            co_return Error{ErrorCode::kInvalidArgument,
                            "stream cut: segment " + std::to_string(segment.id.value) +
                                " would have been read for some of its keys and not for others"};
        }
    }
    co_return found;
}

Task<Result<stream::Cut>> accepted_cut(StreamStore& store, StreamName name, SharedStream stream,
                                       records::StreamCutRecord cut) {
    if (cut.segments_size() == 0) {
        MR_CO_TRY(const stream::Epoch first, co_await store.epoch(name, stream, stream->first_epoch()));
        MR_CO_TRY_VOID(stream::check_tiles(first.segments));
        co_return stream::Cut::before(first);
    }
    Result<std::vector<stream::CutEntry>> entries = co_await find_entries(store, name, stream, std::move(cut));
    if (!entries && entries.error().is(ErrorCode::kTruncated)) co_return co_await accepted_cut(store, name, stream, {});
    if (!entries) co_return as_corrupt(std::move(entries).error());
    Result<stream::Cut> found = stream::Cut::of(std::move(*entries));
    if (!found) co_return as_corrupt(std::move(found).error());
    co_return found;
}

}  // namespace millrace::controller::store
