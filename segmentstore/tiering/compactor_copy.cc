// SPDX-License-Identifier: Apache-2.0
//
// The compactor's jobs that rewrite events: joins, the reclaiming of dead bytes, and compression.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/compression/zstd.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/tiering/compactor.h"
#include "segmentstore/tiering/extent_codec.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/source_reader.h"

namespace millrace::tiering {

using container::TieredExtent;

bool Compactor::may_compress() const {
    return options_.compresses() && !parts_.needs_space() && !parts_.pace.is_urgent() &&
           parts_.clock.now() >= parts_.steps.compress_from &&
           (options_.compression == Compression::kAll || !parts_.storage->keeps_removed_objects());
}

Task<Result<void>> Compactor::compress(CompactionJob job) {
    if (!has_tried_removal_) {
        // A bucket tells only in its reply to a removal whether it keeps old versions. No object has the number 0.
        MR_CO_TRY_VOID(co_await parts_.storage->remove(parts_.steps.name_of({parts_.log.epoch(), 0})));
        has_tried_removal_ = true;
        co_return ok();
    }
    if (objects().find(job.objects.front())->role == container::ObjectTable::Role::kIndex) {
        job.kind = CompactionJob::Kind::kOpen;
        co_return co_await rewrite(job);
    }
    for (const ObjectId id : std::exchange(job.objects, {})) {
        const Result<bool> shrinks = co_await would_shrink(id);
        MR_CO_TRY_VOID(check_running());
        if (!shrinks) {
            MR_CO_TRY_VOID(co_await skip_unreadable(id, shrinks.error()));
        } else if (*shrinks) {
            job.objects.push_back(id);
        } else if (is_in_use(id)) {
            MR_PROBE("compaction.stays_plain");
            (void)parts_.table.begin_rearranging(now_ms());
            objects().find(id)->tried_compression = true;
        }
    }
    std::erase_if(job.objects, [this](ObjectId id) { return !is_in_use(id); });
    if (job.objects.empty()) co_return ok();
    co_return co_await rewrite(job);
}

Task<Result<bool>> Compactor::would_shrink(ObjectId id) {
    constexpr std::uint64_t kSamples = 8;
    // A copy costs requests, and a backup must take it again. So it has to save this share of the object.
    constexpr double kLeastSaving = 1.0 / 8;
    const storage::ObjectName name = parts_.steps.name_of(id);
    MR_CO_TRY(const ObjectFooter footer, co_await read_footer(*parts_.storage, name));
    const std::uint64_t step = (footer.bytes() - footer.saved_bytes()) / kSamples + 1;
    std::uint64_t next = kObjectHeaderBytes + step / 2;
    double saving = 0;
    for (const StoredExtent& extent : footer.extents) {
        // An extent stands for all sampled places that it holds.
        double share = 0;
        for (; next < extent.position + extent.stored_length(); next += step) share += 1.0 / kSamples;
        if (share == 0 || extent.packed > 0) continue;
        const std::size_t length = std::min<std::size_t>(extent.length, zstd::kSampleBytes);
        MR_CO_TRY(const Bytes sample, co_await parts_.storage->read(name, extent.position, length));
        const Bytes packed =
            co_await parts_.pace.compression().run(length, [&sample] { return compress_extent({&sample, 1}); });
        if (!packed.empty()) saving += share * (1 - static_cast<double>(packed.size()) / static_cast<double>(length));
        if (saving >= kLeastSaving) break;
    }
    // Requests for small objects would otherwise follow each other without a pause.
    MR_CO_TRY_VOID(co_await pay(kMaxExtentBytes));
    co_return saving >= kLeastSaving;
}

Task<Result<void>> Compactor::copy(const CompactionJob& job) {
    const bool joins = job.kind == CompactionJob::Kind::kJoin;
    Object pattern;
    pattern.tried_compression = options_.compresses();
    std::uint64_t live = 0;
    std::uint64_t dead = 0;
    for (const ObjectId id : job.objects) {
        const Object& source = *objects().find(id);
        pattern.level = static_cast<std::uint8_t>(source.level + (joins ? 1 : 0));
        pattern.bulk = pattern.bulk || source.bulk;
        // Even with compression off, a copy that must free space may not be larger than its source.
        if (job.is_urgent && source.saved_bytes > 0) pattern.tried_compression = true;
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
        MR_CO_TRY_VOID(co_await write_copies(output, claim, shares));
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
    else if (job.kind == CompactionJob::Kind::kCompress)
        MR_PROBE("compaction.compressed");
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

Task<Result<void>> Compactor::write_copies(Object& output, storage::Claim claim, std::vector<Share>& shares) {
    const ObjectId id = output.id;
    auto created = co_await DataObjectWriter::create(*parts_.storage, parts_.steps.name_of(id), claim);
    if (!created) {
        if (created.error().is(ErrorCode::kAlreadyExists)) parts_.steps.compacted.use_up();
        co_return std::move(created).error();
    }
    DataObjectWriter& writer = **created;
    if (output.tried_compression) writer.compress_on(parts_.pace.compression());
    std::vector<TieredExtent> wanted;
    for (const Share& share : shares) wanted.insert(wanted.end(), share.extents.begin(), share.extents.end());
    SourceReader sources{*parts_.storage, parts_.steps.id(), std::move(wanted), parts_.pace.expansion()};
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
    if (writer.size() == kObjectHeaderBytes) co_return ok();
    MR_CO_TRY_VOID(co_await pay(writer.collected_bytes()));
    MR_CO_TRY_VOID(co_await before_finish());
    Result<ObjectFooter> finished = co_await writer.finish();
    parts_.steps.compacted.note_finish(id, finished, writer.was_repeated());
    MR_CO_TRY(const ObjectFooter footer, std::move(finished));
    MR_CO_TRY_VOID(co_await after_finish());
    auto share = shares.begin();
    for (const StoredExtent& extent : footer.extents) {
        while (share->segment->key.number() != extent.segment) ++share;
        share->extents.push_back(extent.in(id));
    }
    output.bytes = footer.bytes();
    output.saved_bytes = footer.saved_bytes();
    parts_.metrics.compacted_bytes.add(output.bytes);
    co_return ok();
}

}  // namespace millrace::tiering
