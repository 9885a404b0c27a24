// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/leftovers.h"

#include <algorithm>
#include <set>

#include "common/runtime/mutant.h"
#include "segmentstore/inspect/object_check.h"

namespace millrace::recovery {

namespace {

using container::SnapshotSegment;

bool is_worthless(const tiering::StoredExtent& extent, const SalvagedContainer& salvaged) {
    const std::vector<SnapshotSegment>& rows = salvaged.image.segments;
    const auto row = std::ranges::lower_bound(rows, container::SegmentKey{extent.segment}, {}, &SnapshotSegment::key);
    if (row == rows.end() || row->key.number() != extent.segment) {
        // The segment is deleted, or merged into one that has all its bytes.
        return salvaged.lost_bytes == 0 && !salvaged.is_damaged && extent.segment <= salvaged.known_through.number();
    }
    // Damage may have raised the start offset.
    return extent.offset + extent.length <= row->length && (!salvaged.is_damaged || extent.offset >= row->start_offset);
}

}  // namespace

Task<Result<void>> sort_leftovers(storage::ObjectStorage& storage, const std::vector<storage::ObjectName>& listed,
                                  SalvagedContainer& salvaged) {
    const Generation base = salvaged.generation;
    for (const storage::ObjectName& name : listed) {
        const container::ObjectId id = id_of(name);
        if (salvaged.image.garbage.contains(id) || salvaged.spared.contains(id)) continue;
        const Generation generation = generation_of(name.epoch);
        // Keys and offsets of another generation may mean other bytes. An unfinished recovery has used ours.
        if (generation < base || (generation > base && name.epoch != first_epoch_of(generation))) continue;
        if (salvaged.snapshot && name < *salvaged.snapshot && !salvaged.planned.contains(id)) {
            // The container had removed it. But it may be the last copy of bytes whose newer object is missing.
            if (!salvaged.is_damaged || MR_MUTANT("recover.last_copy_is_garbage")) salvaged.image.garbage.insert(id);
            continue;
        }
        const Result<inspect::CheckedObject> object = co_await inspect::inspect_object(storage, name);
        if (!object && (object.error().is(ErrorCode::kCorrupt) || object.error().is(ErrorCode::kNotFound))) continue;
        if (!object) co_return object.error();
        std::set<std::uint64_t> valuable;
        for (const tiering::StoredExtent& extent : object->footer.extents) {
            if (!is_worthless(extent, salvaged)) valuable.insert(extent.segment);
        }
        for (const tiering::StoredSegment& segment : object->footer.segments) {
            if (!valuable.contains(segment.segment)) continue;
            salvaged.findings.push_back(
                {"segment " + segment.name,
                 "its events in object " + name.to_string() +
                     " are not recovered, because no intact snapshot covers that object. It stays in the storage"});
        }
        const bool may_help = object->kind != tiering::ObjectKind::kData && salvaged.is_damaged && generation == base;
        if ((valuable.empty() && !may_help) || MR_MUTANT("recover.newer_is_garbage")) salvaged.image.garbage.insert(id);
    }
    co_return ok();
}

std::vector<storage::ObjectName> kept_leftovers(const std::vector<storage::ObjectName>& listed,
                                                const ContainerImage& image) {
    std::set<container::ObjectId> known = image.garbage;
    for (const SnapshotSegment& segment : image.segments) {
        for (const container::TieredExtent& extent : segment.extents) {
            if (extent.end() <= segment.length) known.insert(extent.object);
        }
    }
    std::vector<storage::ObjectName> kept = listed;
    std::erase_if(kept, [&known](const storage::ObjectName& name) { return known.contains(id_of(name)); });
    return kept;
}

}  // namespace millrace::recovery
