// SPDX-License-Identifier: Apache-2.0
//
// The compactor's jobs that rewrite events: joins, and the reclaiming of dead bytes.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/tiering/compactor.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/source_reader.h"

namespace millrace::tiering {

using container::TieredExtent;

Task<Result<void>> Compactor::copy(const CompactionJob& job) {
    const bool joins = job.kind == CompactionJob::Kind::kJoin;
    Object pattern;
    std::uint64_t live = 0;
    std::uint64_t dead = 0;
    for (const ObjectId id : job.objects) {
        const Object& source = *objects().find(id);
        pattern.level = static_cast<std::uint8_t>(source.level + (joins ? 1 : 0));
        pattern.bulk = pattern.bulk || source.bulk;
        live += source.live_bytes;
        dead += source.dead_bytes();
    }
    storage::Claim claim = job.is_urgent ? storage::Claim::kReclaims : storage::Claim::kOrdinary;
    if (job.is_urgent && MR_MUTANT("compaction.shares_room_with_windows")) claim = storage::Claim::kMakesRoom;
    if (job.is_urgent) MR_PROBE("compaction.urgent");

    MR_CO_TRY_VOID(co_await queue_up(live));

    // Large and small shares get an object each, so that later joins of the small ones need not copy the large ones.
    MR_CO_TRY(std::vector<Share> all, co_await shares_of(job.objects));
    std::vector<Share> by_size[2];
    for (Share& share : all) {
        std::uint64_t bytes = 0;
        for (const TieredExtent& extent : share.extents) bytes += extent.length;
        by_size[bytes >= options_.large_run_bytes].push_back(std::move(share));
    }
    std::vector<Object> written;
    for (std::vector<Share>& shares : by_size) {
        if (shares.empty()) continue;
        Object output = pattern;
        MR_CO_TRY(output.id, co_await plan());
        MR_CO_TRY(output.bytes, co_await write_copies(output.id, claim, shares));
        if (output.bytes > 0) written.push_back(output);
    }
    if (written.empty()) co_return ok();

    const container::Lsn lsn = parts_.table.begin_rearranging(now_ms());
    for (const Object& output : written) add_output(output);
    for (const std::vector<Share>& shares : by_size) {
        for (const Share& share : shares) parts_.table.relocate(*share.segment, share.extents);
    }
    settle_outputs(job, lsn);
    if (job.is_urgent) reclaimed_bytes_ += dead;
    if (joins)
        MR_PROBE("compaction.joined");
    else
        MR_PROBE("compaction.reclaimed");
    co_return ok();
}

Bytes Compactor::substitute(const container::Segment& segment, const TieredExtent& extent) const {
    const std::int64_t begin = std::max(extent.offset, segment.committed.start_offset);
    if (parts_.table.damage().losses(segment.key).first_kept(begin) >= extent.end())
        return Bytes{ByteBuffer(extent.length, container::kLossFiller)};
    return parts_.table.cached_copy(parts_.steps.id(), segment.key, extent);
}

Task<Result<std::uint64_t>> Compactor::write_copies(ObjectId id, storage::Claim claim, std::vector<Share>& shares) {
    auto created = co_await DataObjectWriter::create(*parts_.storage, parts_.steps.name_of(id), claim);
    if (!created) {
        if (created.error().is(ErrorCode::kAlreadyExists)) parts_.steps.compacted.use_up();
        co_return std::move(created).error();
    }
    DataObjectWriter& writer = **created;
    std::vector<TieredExtent> wanted;
    for (const Share& share : shares) wanted.insert(wanted.end(), share.extents.begin(), share.extents.end());
    SourceReader sources{*parts_.storage, parts_.steps.id(), std::move(wanted)};
    std::map<ObjectId, Error> unreadable;
    std::set<ObjectId> skipped;
    std::size_t at = 0;
    for (Share& share : shares) {
        const container::Segment& segment = *share.segment;
        const auto is_needed = [&segment](const TieredExtent& extent) {
            return !segment.committed.deleted && extent.end() > segment.committed.start_offset;
        };
        for (const TieredExtent& extent : std::exchange(share.extents, {})) {
            const std::size_t number = at++;
            if (!is_needed(extent)) continue;
            Result<Bytes> bytes = Bytes{};
            if (!unreadable.contains(extent.object)) bytes = co_await sources.read(number);
            MR_CO_TRY_VOID(check_running());
            const bool is_read = bytes && !bytes->empty();
            if (!is_read) {
                // The other extents of a damaged object may be intact.
                const Error error = bytes ? unreadable.at(extent.object) : bytes.error();
                if (!error.is(ErrorCode::kCorrupt)) unreadable.emplace(extent.object, error);
                bytes = to_mend_.contains(extent.object) ? substitute(segment, extent) : Bytes{};
                if (bytes->empty()) {
                    if (skipped.insert(extent.object).second)
                        MR_CO_TRY_VOID(co_await skip_unreadable(extent.object, error));
                    continue;
                }
            }
            if (!is_needed(extent)) continue;
            const std::size_t cut = extent.length - extent.bytes_from(segment.committed.start_offset);
            const std::int64_t offset = extent.offset + static_cast<std::int64_t>(cut);
            if (cut == 0 && is_read) {
                writer.collect(segment.key.number(), segment.name, offset, *bytes, extent.crc);
            } else {
                const std::size_t from = MR_MUTANT("compaction.copy_from_extent_start") ? 0 : cut;
                writer.collect(segment.key.number(), segment.name, offset, bytes->slice(from, extent.length - cut));
            }
            if (const std::size_t collected = writer.collected_bytes(); collected >= Pace::kEvenWriteBytes) {
                has_part_ = true;
                MR_CO_TRY_VOID(co_await writer.hand_over());
                MR_CO_TRY_VOID(co_await pay(collected));
            } else if (turns_.is_over()) {
                co_await turns_.rest();
            }
        }
    }
    const std::uint64_t bytes = writer.size() - kObjectHeaderBytes;
    if (bytes == 0) co_return bytes;
    MR_CO_TRY_VOID(co_await pay(writer.collected_bytes()));
    MR_CO_TRY_VOID(co_await before_finish());
    Result<ObjectFooter> finished = co_await writer.finish();
    parts_.steps.compacted.note_finish(id, finished, writer.was_repeated());
    MR_CO_TRY(const ObjectFooter footer, std::move(finished));
    MR_CO_TRY_VOID(co_await after_finish());
    auto share = shares.begin();
    for (const StoredExtent& extent : footer.extents) {
        while (share->segment->key.number() != extent.segment) ++share;
        share->extents.push_back({id, extent.offset, extent.position, extent.length, extent.crc});
    }
    parts_.metrics.compacted_bytes.add(bytes);
    co_return bytes;
}

}  // namespace millrace::tiering
