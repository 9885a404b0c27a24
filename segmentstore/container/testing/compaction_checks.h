// SPDX-License-Identifier: Apache-2.0
//
// For tests of compaction: options that make it busy on little data, and checks of what it leaves in the storage.
#pragma once

#include <map>
#include <string>

#include "common/runtime/random.h"
#include "segmentstore/container/container.h"
#include "segmentstore/tiering/body_object.h"

namespace millrace::container {

using StoredObjects = std::map<storage::ObjectName, Bytes>;

// Derives the times from max_age.
inline void draw_compaction(Random& random, TieringOptions& options) {
    options.erase_within = options.max_age * static_cast<int>(random.between(16, 64));
    options.grace = random.one_in(2) ? std::chrono::nanoseconds{0} : options.max_age;
    options.compaction_bytes_per_second = random.one_in(3) ? 20'000'000 : 1'000'000'000;
    options.fan_in = random.between(2, 4);
    options.large_run_bytes = std::uint64_t{1} << (random.one_in(2) ? random.between(0, 12) : 18);
    options.dead_bytes_allowed = random.one_in(2) ? 0 : 100'000;
    options.past_bytes = random.between(2, 80);
    options.compression = options.past_bytes % 4 == 0 ? tiering::Compression::kOff : tiering::Compression::kOn;
    options.compresses_log = options.past_bytes % 3 == 0;
}

// Some owners do not compress, so their successors find plain and compressed bytes side by side.
inline TieringOptions options_of_owner(TieringOptions options, OwnerEpoch epoch) {
    if ((epoch.number() + options.past_bytes) % 3 != 0) return options;
    options.compression = tiering::Compression::kOff;
    options.compresses_log = false;
    return options;
}

// Makes a container shelve its few sealed segments, on many small shelves.
inline void draw_shelving(Random& random, TieringOptions& options) {
    options.max_age = std::chrono::milliseconds{random.between(1, 8)};
    options.sealed_kept = random.between(0, 2);
    options.shelf_rows_min = random.between(1, 3);
    options.shelf_bytes = random.one_in(2) ? 500 : 100'000;
}

// Counts the references to each object again, and compares the sums with the table. Returns the first difference.
inline std::string check_references(const Container& container) {
    std::map<ObjectId, std::pair<std::uint64_t, std::uint64_t>> counted;
    for (const auto& segment : container.segments()) {
        const auto count = [&counted](ObjectId id, std::uint64_t bytes) {
            ++counted[id].first;
            counted[id].second += bytes;
        };
        for_each_reference(*segment, count);
    }
    for (const auto& [id, use] : container.shelves().uses()) {
        counted[id].first += use.references;
        counted[id].second += use.bytes;
    }
    for (const auto& [id, shelf] : container.shelves().all()) {
        for (const ObjectId copy : shelf.place.copies) counted[copy] = {1, shelf.live_bytes};
    }
    for (const auto& [id, object] : container.objects().objects()) counted[id];
    for (const auto& [id, sums] : counted) {
        const ObjectTable::Object* const object = container.objects().find(id);
        const std::string name = "object " + tiering::object_name(container.id(), id).to_string();
        if (object == nullptr || (sums.first > 0 && object->dead_since != Lsn{}))
            return name + " is used and not alive";
        // A window that is being applied counts its references at its end.
        if (object->written && sums != std::pair{object->live_extents, object->live_bytes})
            return name + " has other references than the table says";
    }
    return {};
}

// The container's objects, with the members of its indexes. Omits the members of an index that `stored` lacks.
inline std::map<ObjectId, ObjectTable::Object> known_objects(const Container& container, const StoredObjects& stored) {
    std::map<ObjectId, ObjectTable::Object> known = container.objects().objects();
    for (auto at = known.end(); at != known.begin();) {
        const ObjectTable::Object& object = (--at)->second;
        const auto bytes = stored.find(tiering::object_name(container.id(), object.id));
        if (object.role != ObjectTable::Role::kIndex || !object.in_use() || bytes == stored.end()) continue;
        const std::size_t body_bytes = bytes->second.size() - tiering::kObjectHeaderBytes - kSnapshotEndBytes;
        const auto index =
            tiering::decode_index(object.id, bytes->second.slice(tiering::kObjectHeaderBytes, body_bytes));
        for (ObjectTable::Object member : index.value().members) {
            member.live_extents = 1;
            known.emplace(member.id, member);
        }
    }
    return known;
}

// The start offset and the length of each segment, also of the shelved ones.
inline std::map<SegmentKey, std::pair<std::int64_t, std::int64_t>> live_ranges(const Container& container,
                                                                               const StoredObjects& stored) {
    std::map<SegmentKey, std::pair<std::int64_t, std::int64_t>> ranges;
    for (const auto& segment : container.segments())
        ranges[segment->key] = {segment->committed.start_offset, segment->committed.length};
    for (const auto& [id, shelf] : container.shelves().all()) {
        const ByteView body = stored.at(tiering::object_name(container.id(), id)).view();
        const auto rows =
            decode_shelf_page(body.first(shelf.place.directory_position).subspan(tiering::kObjectHeaderBytes));
        for (const auto& [row, bytes] : rows.value()) {
            if (!shelf.taken.contains(row.key)) ranges[row.key] = {row.start_offset, row.length};
        }
    }
    return ranges;
}

// The bytes of events in these objects, by their own footers.
inline std::uint64_t event_bytes_in(const StoredObjects& stored) {
    std::uint64_t sum = 0;
    for (const auto& [name, bytes] : stored) {
        const auto trailer = tiering::decode_object_trailer(bytes.view().last(tiering::kObjectTrailerBytes));
        if (!trailer) continue;
        const ByteView footer = bytes.view().subspan(trailer->footer_begin, trailer->footer_bytes);
        sum += tiering::decode_object_footer(footer, *trailer).value().bytes();
    }
    return sum;
}

}  // namespace millrace::container
