// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/container_image.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/crc32c.h"
#include "segmentstore/state/past_peaks.h"
#include "segmentstore/tiering/object_format.h"

namespace millrace::recovery {

namespace {

ByteBuffer encode_image(const ContainerImage& image, const std::vector<container::ObjectId>& own) {
    std::map<container::ObjectId, container::ObjectTable::Object> objects;
    bool is_compressed = false;
    for (const container::SnapshotSegment& segment : image.segments) {
        for (const container::TieredExtent& extent : segment.extents) {
            ++objects[extent.object].live_extents;
            is_compressed = is_compressed || extent.is_compressed();
        }
    }
    for (const container::ObjectId id : image.garbage) {
        if (!objects.contains(id)) objects[id].dead_since = image.lsn;
    }
    for (auto& [id, object] : objects) {
        object.id = id;
        object.written = true;
    }
    // A snapshot lists itself as planned, so that the next one replaces it.
    for (const container::ObjectId id : own) objects[id] = {id, true, false, 0, container::Lsn{}};

    std::vector<container::SnapshotSegment> rows_with_parts;
    std::vector<container::SnapshotPart> parts;
    if (!image.topics.segments.empty()) image.topics.write(rows_with_parts = image.segments, parts);
    std::uint32_t version = parts.empty() ? container::kCompactedSnapshotVersion : container::kPartedSnapshotVersion;
    if (is_compressed) version = container::kCompressedSnapshotVersion;

    ByteBuffer body;
    container::encode_snapshot_head(
        {image.lsn, {log::Index{1}, image.lsn}, image.wall_ms, image.segments.size(), objects.size(), version}, body);
    for (const container::SnapshotSegment& segment : parts.empty() ? image.segments : rows_with_parts)
        container::encode_snapshot_segment(segment, body, version);
    for (const auto& [id, object] : objects) container::encode_snapshot_object(object, body);
    if (version >= container::kPartedSnapshotVersion) container::encode_snapshot_parts(parts, body);
    return body;
}

}  // namespace

void add_empty_row(const std::string& name, ContainerImage& image) {
    image.lsn = next(image.lsn);
    container::SnapshotSegment& row = image.segments.emplace_back();
    row.key = container::SegmentKey{image.lsn.number()};
    row.name = name;
    row.last_modified_ms = image.wall_ms;
    row.newest = image.lsn;
}

Task<Result<Listing>> list_objects(storage::ObjectStorage& storage, std::uint32_t containers) {
    Listing listing(containers);
    for (std::uint32_t number = 0; number < containers; ++number) {
        MR_CO_TRY(listing[number], co_await storage.list(ContainerId{number}));
    }
    co_return listing;
}

Generation newest_generation(const Listing& listing) {
    Generation newest = 0;
    for (const auto& names : listing) {
        if (!names.empty()) newest = std::max(newest, generation_of(names.back().epoch));
    }
    return newest;
}

Task<Result<Bytes>> store_image(storage::ObjectStorage& storage, storage::ObjectName name,
                                const ContainerImage& image) {
    const storage::ObjectName copy{name.container, name.epoch, name.sequence + 1};
    const Bytes body{encode_image(image, {id_of(name), id_of(copy)})};
    // Check now that a node could read it, while the old server's data still exists.
    MR_CO_TRY(const container::Snapshot decoded, container::decode_snapshot(body.view()));
    // A snapshot omits the offsets of extents, so a gap would move the events before it.
    constexpr auto kExtents = &container::SnapshotSegment::extents;
    if (!std::ranges::equal(decoded.segments, image.segments, {}, kExtents, kExtents))
        co_return Error{ErrorCode::kCorrupt, "the extents of a segment in " + name.to_string() + " have a gap"};
    MR_CO_TRY_VOID(container::SnapshotTopics::read(decoded));
    container::PastDigests digests;
    for (const container::SnapshotSegment& row : decoded.segments) MR_CO_TRY_VOID(restore_peaks(row, digests));
    const container::Anchor anchor{id_of(name), image.lsn, body.size(), crc32c(body.view()), id_of(copy)};
    for (const storage::ObjectName& one : {name, copy}) {
        MR_CO_TRY(const auto writer, co_await storage.create(one, storage::Claim::kProves));
        std::vector<Bytes> pieces{Bytes{tiering::encode_object_header({tiering::ObjectKind::kSnapshot, one})}, body,
                                  Bytes{container::encode_snapshot_end(anchor.body_bytes, anchor.body_crc)}};
        MR_CO_TRY_VOID(co_await writer->append(std::move(pieces)));
        MR_CO_TRY_VOID(co_await writer->finish());
    }
    co_return container::encode_anchor(anchor);
}

}  // namespace millrace::recovery
