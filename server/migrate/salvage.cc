// SPDX-License-Identifier: Apache-2.0
#include "server/migrate/salvage.h"

#include <algorithm>
#include <map>
#include <span>
#include <utility>

#include "segmentstore/container/transient.h"
#include "segmentstore/inspect/object_check.h"
#include "segmentstore/state/time_marks.h"
#include "segmentstore/tables/changelog_names.h"
#include "segmentstore/tiering/history.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::migrate {

namespace {

using container::ObjectId;
using container::SnapshotSegment;
using container::TieredExtent;
using controller::backup::SegmentState;

bool is_table_archive(const std::string& name) {
    return name == tables::kChangelog || name.starts_with(tables::kFilePrefix);
}

// Returns the wall time before which no removed byte was stored.
std::int64_t cut_times(container::TimeIndex& times, std::int64_t length) {
    std::int64_t complete_ms = 0;
    for (const container::TimeIndex::Mark mark : marks_of(std::exchange(times, {}))) {
        times.note(mark.second * 1000, std::min(mark.end, length));
        if (mark.end <= length) complete_ms = mark.second * 1000;
    }
    return complete_ms;
}

// The objects of a segment end at the ends of appends, so a cut between two of them splits no event.
std::span<const TieredExtent> longest_intact_run(std::span<const TieredExtent> extents,
                                                 const std::set<ObjectId>& missing) {
    const auto bytes_of = [](std::span<const TieredExtent> run) {
        return run.empty() ? 0 : run.back().end() - run.front().offset;
    };
    std::span<const TieredExtent> longest;
    for (auto begin = extents.begin(); begin != extents.end();) {
        const auto end =
            std::find_if(begin, extents.end(), [&](const TieredExtent& one) { return missing.contains(one.object); });
        if (bytes_of({begin, end}) > bytes_of(longest)) longest = {begin, end};
        begin = end == extents.end() ? end : end + 1;
    }
    return longest;
}

// Returns whether the segment has lost bytes that were tiered.
bool drop_missing(SnapshotSegment& segment, const std::set<ObjectId>& missing, std::set<ObjectId>& garbage) {
    const std::span<const TieredExtent> run = longest_intact_run(segment.extents, missing);
    if (run.size() == segment.extents.size()) return false;
    // The other objects have events that a person may still want to extract.
    for (const TieredExtent& extent : segment.extents) garbage.erase(extent.object);
    segment.start_offset = std::max(segment.start_offset, run.empty() ? segment.tiered_end : run.front().offset);
    if (!run.empty()) segment.tiered_end = run.back().end();
    segment.extents = std::vector<TieredExtent>(run.begin(), run.end());
    return true;
}

// The log orders a checkpoint's files before its manifest. So if the manifest is tiered, they are too.
// `incomplete` names the segments that have lost bytes. Returns false if the tables cannot be rebuilt.
bool keep_tables(std::vector<SnapshotSegment>& segments, const std::set<std::string>& incomplete) {
    const auto changelog = std::ranges::find(segments, tables::kChangelog, &SnapshotSegment::name);
    if (changelog == segments.end()) return true;
    auto& attributes = changelog->attributes;
    const auto find = [&attributes](const container::AttributeId& id) {
        return std::ranges::find_if(attributes, [&id](const auto& one) { return one.first == id; });
    };
    const auto is_tiered = [&](std::int64_t number) {
        const std::string manifest = tables::file_segment(static_cast<std::uint64_t>(number));
        return !incomplete.contains(manifest) &&
               std::ranges::find(segments, manifest, &SnapshotSegment::name) != segments.end();
    };
    if (const auto newest = find(tables::manifest_attribute()); newest != attributes.end()) {
        if (is_tiered(newest->second)) return true;
        const auto previous = find(tables::previous_manifest_attribute());
        if (previous != attributes.end() && is_tiered(previous->second)) {
            newest->second = previous->second;
            return true;
        }
        attributes.erase(newest);
    }
    return changelog->start_offset == 0;
}

// Whether the snapshot has all these bytes of the segment elsewhere, as after a compaction that it does not yet know.
bool is_only_copied(std::uint64_t key, const tiering::ObjectFooter& footer, const container::Snapshot& snapshot) {
    const auto row = std::ranges::lower_bound(snapshot.segments, container::SegmentKey{key}, {}, &SnapshotSegment::key);
    if (row == snapshot.segments.end() || row->key.number() != key) return false;
    const auto extents = std::ranges::equal_range(footer.extents, key, {}, &tiering::StoredExtent::segment);
    return !extents.empty() && extents.back().offset + extents.back().length <= row->tiered_end;
}

// Makes the snapshot list all extents, attributes and objects itself. Returns the objects that this needed in vain.
Task<Result<std::map<ObjectId, Error>>> expand_snapshot(storage::ObjectStorage& storage, ContainerId id,
                                                        container::Snapshot& snapshot) {
    tiering::History history{storage, id};
    for (SnapshotSegment& segment : snapshot.segments) MR_CO_TRY_VOID(co_await history.expand(segment));
    std::map<ObjectId, container::ObjectTable::Object> objects;
    for (const container::ObjectTable::Object& object : snapshot.objects) objects[object.id] = object;
    MR_CO_TRY(objects, co_await history.objects(std::move(objects)));
    snapshot.objects.clear();
    for (const auto& [object_id, object] : objects) snapshot.objects.push_back(object);
    co_return history.lost();
}

std::string range_text(std::int64_t begin, std::int64_t end) {
    return "offsets " + std::to_string(begin) + " to " + std::to_string(end);
}

}  // namespace

void cut_to_storage(ContainerId id, container::Snapshot snapshot, const std::set<ObjectId>& missing,
                    SalvagedContainer& into) {
    ContainerImage& image = into.image;
    image.lsn = snapshot.head.lsn;
    image.wall_ms = into.complete_ms = snapshot.head.wall_ms;
    // An object that is only planned may hold the next window. It stays, although nothing refers to it.
    for (const container::ObjectTable::Object& object : snapshot.objects) {
        if (object.written || object.snapshot || object.dead_since != container::Lsn{}) image.garbage.insert(object.id);
    }
    std::set<std::string> incomplete;
    bool tables_damaged = false;
    for (SnapshotSegment& segment : snapshot.segments) {
        // Tiering had not passed the merge, so the target counts these bytes as lost.
        if (segment.merged || container::is_transient(segment.name)) continue;
        const bool is_internal = is_table_archive(segment.name);
        const std::int64_t start = segment.start_offset;
        const std::int64_t length = segment.length;
        const bool damaged = drop_missing(segment, missing, image.garbage);
        segment.length = segment.tiered_end = std::max(segment.tiered_end, segment.start_offset);
        const std::int64_t lost = (length - start) - (segment.length - segment.start_offset);
        into.lost_bytes += lost;
        tables_damaged = tables_damaged || (damaged && is_internal);

        std::int64_t complete_ms = segment.sealed ? controller::backup::kCompleteForGood : snapshot.head.wall_ms;
        if (lost > 0) {
            complete_ms = cut_times(segment.times, segment.length);
            incomplete.insert(segment.name);
            // A state synchronizer would begin to read at its mark.
            std::erase_if(segment.attributes, [&segment](const auto& one) {
                return one.first.bytes == mark_attribute().bytes && one.second >= segment.length;
            });
        }
        if (damaged) complete_ms = 0;
        if (!segment.name.starts_with(tables::kFilePrefix)) into.complete_ms = std::min(into.complete_ms, complete_ms);
        if (damaged && !is_internal) {
            into.findings.push_back({"segment " + segment.name,
                                     "objects are missing or damaged: of " + range_text(start, length) + ", only " +
                                         range_text(segment.start_offset, segment.length) + " remain"});
        } else if (lost > 0 && !is_internal) {
            into.findings.push_back(
                {"segment " + segment.name, range_text(segment.length, length) + " were never tiered"});
        }
        const container::ScalePolicy& policy = segment.policy;
        if (!is_internal) {
            into.states[segment.name] = {segment.start_offset,
                                         segment.length,
                                         segment.sealed,
                                         {policy.scale_type, policy.target_rate, policy.rollover_size_bytes},
                                         policy.is_table() ? static_cast<std::int32_t>(policy.table_key_bytes()) : -1,
                                         complete_ms};
        }
        image.segments.push_back(std::move(segment));
    }
    if (!tables_damaged && keep_tables(image.segments, incomplete)) return;
    std::erase_if(image.segments, [&](const SnapshotSegment& segment) {
        if (into.states.contains(segment.name)) return false;
        for (const TieredExtent& extent : segment.extents) image.garbage.erase(extent.object);
        return true;
    });
    for (const auto& [name, state] : into.states) {
        if (state.table_key_bytes < 0) continue;
        into.findings.push_back({"segment " + name,
                                 "all its keys are lost, because the storage lacks a part of the table "
                                 "checkpoint of container " +
                                     to_string(id)});
    }
}

// An owner stores only committed state, and its successor replays all of that. So the snapshot with the highest name is
// the newest, whether or not an anchor named it, and no owner has removed an object that it needs.
Task<Result<SalvagedContainer>> salvage(storage::ObjectStorage& storage, ContainerId id,
                                        const std::vector<storage::ObjectName>& listed, SalvageOptions options) {
    SalvagedContainer result;
    const auto note = [&](std::string text) {
        result.findings.push_back({"container " + to_string(id), std::move(text)});
    };
    std::optional<container::Snapshot> snapshot;
    std::vector<storage::ObjectName> newer;
    for (auto name = listed.rbegin(); name != listed.rend() && !snapshot; ++name) {
        if (generation_of(name->epoch) > options.generation) continue;
        Result<std::optional<container::Snapshot>> read = co_await inspect::read_snapshot(storage, *name);
        if (!read && !read.error().is(ErrorCode::kCorrupt)) co_return read.error();
        if (!read) {
            note(read.error().detail());
        } else if (*read) {
            snapshot = std::move(*read);
            result.snapshot = *name;
        } else {
            newer.push_back(*name);
        }
    }
    for (const storage::ObjectName& name : newer) {
        MR_CO_TRY(const inspect::CheckedObject object, co_await inspect::inspect_object(storage, name));
        for (const tiering::StoredSegment& segment : object.footer.segments) {
            if (snapshot && is_only_copied(segment.segment, object.footer, *snapshot)) continue;
            result.findings.push_back(
                {"segment " + segment.name,
                 "its events in object " + name.to_string() +
                     " are not recovered, because no intact snapshot covers that object. It stays in the storage"});
        }
    }
    if (!snapshot) co_return result;

    std::set<ObjectId> missing;
    MR_CO_TRY(const auto lost, co_await expand_snapshot(storage, id, *snapshot));
    for (const auto& [object, error] : lost) {
        note(error.detail() + "; it listed old events, or past writers, whose repeated events are no longer detected");
        missing.insert(object);
    }
    std::set<ObjectId> needed;
    for (const SnapshotSegment& segment : snapshot->segments) {
        for (const TieredExtent& extent : segment.extents) needed.insert(extent.object);
    }
    for (const ObjectId object : needed) {
        if (missing.contains(object)) continue;
        const storage::ObjectName name{id, object.epoch, object.sequence};
        if (!options.verify && std::ranges::binary_search(listed, name)) continue;
        // A listing can lag, so ask for the object itself.
        const Result<inspect::CheckedObject> checked = co_await inspect::check_object(storage, name);
        if (checked) continue;
        const Error& error = checked.error();
        if (!error.is(ErrorCode::kNotFound) && !error.is(ErrorCode::kCorrupt)) co_return error;
        note(error.is(ErrorCode::kNotFound) ? "object " + name.to_string() + " is missing" : error.detail());
        missing.insert(object);
    }
    cut_to_storage(id, std::move(*snapshot), missing, result);
    co_return result;
}

void apply_states(const controller::backup::SegmentStates& states, std::int64_t now_ms, ContainerImage& image) {
    image.wall_ms = now_ms;
    std::map<std::string, std::string> names;  // by the name in the storage
    for (const auto& [name, state] : states) {
        if (!state.is_new) names[state.stored_as.empty() ? name : state.stored_as] = name;
    }
    std::erase_if(image.segments, [&names](const SnapshotSegment& segment) {
        return !is_table_archive(segment.name) && !names.contains(segment.name);
    });
    for (SnapshotSegment& segment : image.segments) {
        if (!is_table_archive(segment.name)) segment.name = names.at(segment.name);
    }
    for (const auto& [name, state] : states) {
        if (!state.is_new) continue;
        image.lsn = next(image.lsn);
        SnapshotSegment& segment = image.segments.emplace_back();
        segment.key = container::SegmentKey{image.lsn.number()};
        segment.name = name;
        segment.last_modified_ms = now_ms;
        segment.newest = image.lsn;
    }
    for (SnapshotSegment& segment : image.segments) {
        const auto found = states.find(segment.name);
        if (found == states.end()) continue;
        const SegmentState& state = found->second;
        segment.policy = state.table_key_bytes >= 0
                             ? container::ScalePolicy::of_table(state.table_key_bytes)
                             : container::ScalePolicy{state.policy.target_rate, state.policy.scale_type,
                                                      state.policy.rollover_bytes};
        segment.sealed = state.sealed;
        segment.start_offset = state.start;
        segment.length = segment.tiered_end = state.length;
        std::erase_if(segment.extents, [&state](const TieredExtent& extent) { return extent.end() <= state.start; });
    }
}

}  // namespace millrace::migrate
