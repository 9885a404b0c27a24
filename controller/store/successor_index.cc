// SPDX-License-Identifier: Apache-2.0
#include "controller/store/successor_index.h"

#include <algorithm>

#include "common/runtime/mutant.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"

namespace millrace::controller::store {

namespace {

Error never_had(const StreamName& name, SegmentId segment) {
    return {ErrorCode::kNotFound,
            "stream '" + name.to_string() + "' never had a segment " + std::to_string(segment.value)};
}

Error misfit_epoch(const StreamName& name, std::int32_t epoch) {
    return {ErrorCode::kCorrupt,
            "epoch " + std::to_string(epoch) + " of '" + name.to_string() + "' does not fit into its history"};
}

// Returns whether no two segments overlap.
bool sort_by_range(std::vector<stream::Segment>& segments) {
    std::ranges::sort(segments, {}, [](const stream::Segment& one) { return one.range.low; });
    const auto overlap = [](const auto& a, const auto& b) { return a.range.high > b.range.low; };
    return std::ranges::adjacent_find(segments, overlap) == segments.end();
}

}  // namespace

Task<Result<std::vector<stream::Successor>>> SuccessorIndex::find(StreamName name, SharedStream stream,
                                                                  SegmentId segment) {
    const std::int32_t born = segment.epoch().number();
    const std::int32_t newest = newest_announced_epoch(stream->record);
    if (born < 0 || born > newest) co_return never_had(name, segment);
    MR_CO_TRY(SharedChunk chunk,
              co_await chunk_of(name, stream, std::clamp(born, stream->first_epoch(), stream->current_epoch())));
    if (born < stream->first_epoch() && !chunk->segments.contains(segment))
        co_return co_await forgotten(name, stream, segment);

    // Most segments end in their own chunk, so try the next one first.
    std::int32_t high = stream->current_epoch() / kEpochsPerChunk;
    for (std::int32_t probe = chunk->first / kEpochsPerChunk + 1; chunk->first / kEpochsPerChunk < high;
         probe = (chunk->first / kEpochsPerChunk + high + 1) / 2) {
        MR_CO_TRY(SharedChunk later, co_await chunk_of(name, stream, probe * kEpochsPerChunk));
        if (later->segments.contains(segment)) {
            chunk = std::move(later);
        } else {
            high = probe - 1;
        }
    }

    // The two epochs of a running scale with a barrier may both lie beyond the current chunk.
    const std::int32_t next_chunk = chunk->first + kEpochsPerChunk;
    const std::int32_t last = next_chunk > stream->current_epoch() ? newest : next_chunk;
    auto life = chunk->segments.find(segment);
    while (chunk->last() < last &&
           (life == chunk->segments.end() ? chunk->last() < born : life->second.sealed_in == 0)) {
        MR_CO_TRY_VOID(co_await extend(name, stream, chunk, chunk->last() + 1));
        life = chunk->segments.find(segment);
    }
    if (life == chunk->segments.end()) co_return never_had(name, segment);
    const std::int32_t sealed_in = life->second.sealed_in;
    if (sealed_in == 0 && last < newest) co_return misfit_epoch(name, last);
    // A caller with an older record must not see a scale that its record lacks.
    if (sealed_in == 0 || sealed_in > newest) co_return std::vector<stream::Successor>{};
    const Scale& scale = chunk->scales[static_cast<std::size_t>(sealed_in - chunk->first - 1)];
    std::vector<stream::Successor> found = stream::successors(scale.sealed, scale.created, life->second.range);
    if (found.empty()) co_return misfit_epoch(name, sealed_in);
    for (const stream::Successor& one : found) work_ += one.predecessors.size();
    co_return found;
}

Task<Result<SuccessorIndex::SharedChunk>> SuccessorIndex::chunk_of(StreamName name, SharedStream stream,
                                                                   std::int32_t epoch) {
    ++work_;
    const std::int32_t first = epoch - epoch % kEpochsPerChunk;
    const SharedChunk* const known = chunks_.find(std::pair{stream->record.nonce(), first});
    const SharedChunk chunk = known != nullptr ? *known : std::make_shared<Chunk>();
    if (!chunk->segments.empty()) co_return chunk;
    // Calls that arrive meanwhile find the empty chunk, and wait for this one.
    chunk->first = first;
    remember(*stream, chunk);
    const Permits::Permit permit = co_await chunk->reading.take();
    if (!chunk->segments.empty()) co_return chunk;
    MR_CO_TRY(const stream::Epoch full, co_await store_.epoch(name, stream, first));
    MR_CO_TRY_VOID(stream::check_tiles(full.segments));
    for (const stream::Segment& one : full.segments) chunk->segments.emplace(one.id, Life{one.range});
    work_ += full.segments.size();
    remember(*stream, chunk);
    co_return chunk;
}

Task<Result<void>> SuccessorIndex::extend(StreamName name, SharedStream stream, SharedChunk chunk, std::int32_t epoch) {
    const Permits::Permit permit = co_await chunk->reading.take();
    if (chunk->last() >= epoch) co_return ok();
    Scale scale;
    MR_CO_TRY(scale.created, co_await created_in_epoch(store_, name, stream, epoch));
    // A published scale never changes, so the index may keep it.
    std::vector<SegmentId> sealed;
    if (epoch > stream->current_epoch() + 1) {
        sealed = {to_segment(stream->record.scale().barrier()).id};
    } else if (epoch > stream->current_epoch()) {
        sealed = to_ids(stream->record.scale().sealed());
    } else {
        MR_CO_TRY(const auto record, co_await store_.epoch_record(name, stream, epoch));
        sealed = to_ids(record->sealed());
    }
    for (const SegmentId id : sealed) {
        const auto life = chunk->segments.find(id);
        if (life == chunk->segments.end() || life->second.sealed_in != 0) co_return misfit_epoch(name, epoch);
        scale.sealed.push_back({id, life->second.range});
    }
    if (!sort_by_range(scale.sealed) || !sort_by_range(scale.created)) co_return misfit_epoch(name, epoch);
    for (const SegmentId id : sealed) chunk->segments.at(id).sealed_in = epoch;
    for (const stream::Segment& one : scale.created) chunk->segments.emplace(one.id, Life{one.range});
    work_ += scale.sealed.size() + scale.created.size();
    chunk->scales.push_back(std::move(scale));
    remember(*stream, chunk);
    co_return ok();
}

void SuccessorIndex::remember(const StoredStream& stream, const SharedChunk& chunk) {
    chunks_.put({stream.record.nonce(), chunk->first}, chunk, 4 + chunk->segments.size() + chunk->scales.size());
}

Task<Result<std::vector<stream::Successor>>> SuccessorIndex::forgotten(StreamName name, SharedStream stream,
                                                                       SegmentId segment) {
    // Clients retry after most other codes, or take them for a deleted stream.
    if (stream::is_stand_in(segment)) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "the position in epoch " + to_string(segment.epoch()) + " of stream '" + name.to_string() +
                            "' was truncated so long ago that the server no longer knows the way from there to the "
                            "head. Start again at the head, or reset the reader group"};
    }
    // Lower numbers belong to earlier streams of the same name.
    MR_CO_TRY(const SharedChunk origin, co_await chunk_of(name, stream, 0));
    if (segment.number() < origin->segments.begin()->first.number() ||
        std::cmp_greater_equal(segment.number(), stream->record.next_number())) {
        co_return never_had(name, segment);
    }
    auto found = stream::successors_of_forgotten(segment, to_segments(stream->record.current().segments()));
    if (MR_MUTANT("controller.readers_skip_forgotten_epochs")) found.front().predecessors.pop_back();
    co_return found;
}

}  // namespace millrace::controller::store
