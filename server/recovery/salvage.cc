// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/salvage.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/text.h"
#include "common/base/transient.h"
#include "common/model/copy.h"
#include "common/model/void_number.h"
#include "common/runtime/mutant.h"
#include "segmentstore/container/transient.h"
#include "segmentstore/groups/group_log.h"
#include "segmentstore/inspect/object_check.h"
#include "segmentstore/state/time_marks.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tables/changelog_names.h"
#include "segmentstore/tiering/history.h"
#include "server/recovery/intact_run.h"
#include "server/recovery/lost_extents.h"

namespace millrace::recovery {

namespace {

using container::ObjectId;
using container::SnapshotSegment;
using container::TieredExtent;
using controller::backup::LogCoverage;
using controller::backup::SegmentState;

constexpr const char* kCopyIsIntact = "; nothing is lost, because this snapshot has an intact copy";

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

// The other objects have events that a person may still want to extract.
void spare_objects(const SnapshotSegment& segment, SalvagedContainer& into) {
    for (const TieredExtent& extent : segment.extents) {
        into.image.garbage.erase(extent.object);
        into.spared.insert(extent.object);
    }
}

// Returns whether the segment has lost bytes that were tiered.
bool drop_missing(SnapshotSegment& segment, const std::set<ObjectId>& missing, const EventEnds& event_ends,
                  SalvagedContainer& into) {
    const auto is_missing = [&missing](const TieredExtent& one) { return missing.contains(one.object); };
    if (into.uncut.contains(segment.key) || std::ranges::none_of(segment.extents, is_missing)) return false;
    spare_objects(segment, into);
    const auto ends = event_ends.find(segment.key);
    keep_longest_run(segment, missing, ends == event_ends.end() ? std::vector<std::int64_t>{} : ends->second);
    return true;
}

// Like drop_missing(), for a topic's segment.
bool drop_missing_frames(SnapshotSegment& segment, const std::set<ObjectId>& missing,
                         const container::SegmentFrames& kept, SalvagedContainer& into) {
    const bool damaged =
        !into.uncut.contains(segment.key) && std::ranges::any_of(segment.extents, [&missing](const TieredExtent& one) {
            return missing.contains(one.object);
        });
    if (damaged) spare_objects(segment, into);
    fit_row(kept, segment);
    *into.image.topics.find(segment.key) = kept;
    return damaged;
}

// Returns the start and the length as stream clients see them.
std::pair<std::int64_t, std::int64_t> visible_range(const SnapshotSegment& segment, ContainerImage& image) {
    const container::SegmentFrames* const frames = image.topics.find(segment.key);
    if (frames == nullptr) return {segment.start_offset, segment.length};
    return {frames->start.event.number(), frames->end.event.number()};
}

// A writer's id is random. The other attributes have a tag, or are the mark of a state synchronizer.
bool is_writer(const container::AttributeId& id) {
    return !as_text(id.bytes).starts_with("mr-") && id.bytes != mark_attribute().bytes;
}

bool is_mirrored(const SnapshotSegment& segment) {
    const auto is_of_mirror = [](const auto& one) { return as_text(one.first.bytes).starts_with(kMirrorTag); };
    return is_copy(segment.policy) || std::ranges::any_of(segment.attributes, is_of_mirror);
}

// A set-up that returns a number acknowledges the events up to it, and nothing tells which of them remain.
void forget_writers(SnapshotSegment& segment) {
    if (MR_MUTANT("recover.writers_keep_their_numbers")) return;
    std::erase_if(segment.attributes, [](const auto& one) {
        return is_writer(one.first) && one.second < kHttpMarkMin && one.second != kVoidEventNumber;
    });
}

// Without its marks, an HTTP writer would store its requests again.
void void_marks(SnapshotSegment& segment) {
    for (auto& [id, value] : segment.attributes) {
        if (is_writer(id) && value >= kHttpMarkMin) value = kVoidEventNumber;
    }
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

// Makes the snapshot list all extents, attributes and objects itself. Returns the objects that this needed in vain.
Task<Result<std::map<ObjectId, Error>>> expand_snapshot(storage::ObjectStorage& storage, ContainerId id,
                                                        container::Snapshot& snapshot) {
    tiering::History history{storage, id};
    history.rebuild_lost_indexes(snapshot.objects);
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

// Identifies a segment of a stream without its epoch. A commit after a scale merges into a later epoch.
std::string without_epoch(const std::string& segment) { return segment.substr(0, segment.find('#')); }

Task<Result<void>> replay_log(OldLog& log, ContainerId id, container::Snapshot& snapshot, SalvagedContainer& into) {
    OldLog::Replayed replayed{LogCoverage::kNone, "its log is not used, because the snapshot that it follows is lost"};
    if ((into.snapshot ? generation_of(into.snapshot->epoch) : 0) == into.generation) {
        MR_CO_TRY(replayed, co_await log.replay(snapshot, into.snapshot, into.commits));
    }
    into.coverage = replayed.coverage;
    if (replayed.coverage == LogCoverage::kWhole) into.known_through = snapshot.head.lsn;
    if (!replayed.loss.empty()) into.findings.push_back({"container " + to_string(id), replayed.loss});
    co_return ok();
}

Task<Result<void>> end_and_report(const RowSource& source, const container::SnapshotTopics& before,
                                  const DecidedCommits& decided, SalvagedContainer& into) {
    MR_CO_TRY(const std::size_t aborted, co_await end_transactions(source, before, decided, into.image));
    if (aborted > 0) {
        into.findings.push_back(
            {"container " + to_string(source.id),
             "the recovery has aborted " + counted(aborted, "Kafka transaction") + " without a known end"});
    }
    // A commit gives its batches event positions.
    for (const SnapshotSegment& segment : into.image.segments) {
        if (into.image.before_ends.contains(segment.key))
            into.states.at(segment.name).length = visible_range(segment, into.image).second;
    }
    co_return ok();
}

void note_finding(ContainerId id, std::string text, SalvagedContainer& into) {
    into.findings.push_back({"container " + to_string(id), std::move(text)});
}

std::string damage_text(const storage::ObjectName& name, const Error& error) {
    return error.is(ErrorCode::kNotFound) ? "object " + name.to_string() + " is missing" : error.detail();
}

// The objects that hold this snapshot.
std::set<ObjectId> copies_of(const container::Snapshot& snapshot) {
    std::set<ObjectId> ids;
    for (const container::ObjectTable::Object& object : snapshot.objects) {
        if (object.snapshot && object.dead_since == container::Lsn{}) ids.insert(object.id);
    }
    return ids;
}

// A missing copy is no damage: a backup may have come between the two writes.
Task<Result<void>> check_other_copy(storage::ObjectStorage& storage, const container::Snapshot& snapshot,
                                    SalvagedContainer& into) {
    for (const ObjectId id : copies_of(snapshot)) {
        const storage::ObjectName name{into.snapshot->container, id.epoch, id.sequence};
        if (name >= *into.snapshot) break;
        const Result<inspect::CheckedObject> checked = co_await inspect::check_object(storage, name);
        if (checked || checked.error().is(ErrorCode::kNotFound)) continue;
        if (is_transient(checked.error())) co_return checked.error();
        note_finding(name.container, checked.error().detail() + kCopyIsIntact, into);
        if (!storage::is_refusal(checked.error())) into.has_bad_snapshot = true;
    }
    co_return ok();
}

// Reads all objects that the rows need, except the `trusted` ones.
Task<Result<void>> find_missing_objects(storage::ObjectStorage& storage, ContainerId id,
                                        const container::Snapshot& snapshot,
                                        std::span<const storage::ObjectName> trusted, SalvagedContainer& into) {
    std::set<ObjectId> needed;
    for (const SnapshotSegment& segment : snapshot.segments) {
        for (const TieredExtent& extent : segment.extents) {
            if (!is_logged(extent)) needed.insert(extent.object);
        }
    }
    for (const ObjectId object : needed) {
        const storage::ObjectName name{id, object.epoch, object.sequence};
        if (into.image.damaged.contains(object) || std::ranges::binary_search(trusted, name)) continue;
        // A listing can lag, so ask for the object itself.
        const Result<inspect::CheckedObject> checked = co_await inspect::check_object(storage, name);
        if (checked) continue;
        // A snapshot that this version can read names no object of a newer one.
        if (!tiering::is_loss(checked.error()) && !checked.error().is(ErrorCode::kUnsupported))
            co_return checked.error();
        note_finding(id, damage_text(name, checked.error()), into);
        into.image.damaged.insert(object);
    }
    co_return ok();
}

}  // namespace

// An owner stores only committed state, and its successor replays all of that. So the snapshot with the highest name is
// the newest, whether or not an anchor named it, and no owner has removed an object that it needs.
Task<Result<std::optional<container::Snapshot>>> read_newest_snapshot(storage::ObjectStorage& storage,
                                                                      const std::vector<storage::ObjectName>& listed,
                                                                      SalvagedContainer& into) {
    std::optional<container::Snapshot> snapshot;
    std::map<storage::ObjectName, Error> unusable;
    for (auto name = listed.rbegin(); name != listed.rend() && !snapshot; ++name) {
        if (generation_of(name->epoch) > into.generation) continue;
        Result<std::optional<container::Snapshot>> read = co_await inspect::read_snapshot(storage, *name);
        if (!read && (read.error().is(ErrorCode::kNotFound) || is_transient(read.error()))) co_return read.error();
        if (!read) unusable.emplace(*name, read.error());
        if (read) snapshot = std::move(*read);
        if (snapshot) into.snapshot = *name;
    }
    for (const auto& [name, error] : unusable) {
        const bool has_copy = snapshot && copies_of(*snapshot).contains(id_of(name));
        if (!has_copy && !error.is(ErrorCode::kCorrupt)) co_return error;
        note_finding(name.container, error.detail() + (has_copy ? kCopyIsIntact : ""), into);
        if (!storage::is_refusal(error)) (has_copy ? into.has_bad_snapshot : into.is_damaged) = true;
    }
    co_return snapshot;
}

void cut_to_storage(ContainerId id, container::Snapshot snapshot, const std::set<ObjectId>& missing,
                    SalvagedContainer& into, const EventEnds& event_ends, const KeptFrames& kept) {
    ContainerImage& image = into.image;
    image.lsn = std::max(image.lsn, snapshot.head.lsn);
    image.wall_ms = into.complete_ms = snapshot.head.wall_ms;
    // An object that is only planned may hold the next window.
    for (const container::ObjectTable::Object& object : snapshot.objects) {
        const bool is_known = object.written || object.snapshot || object.dead_since != container::Lsn{};
        (is_known ? image.garbage : into.planned).insert(object.id);
    }
    std::set<std::string> incomplete;
    bool tables_damaged = false;
    for (SnapshotSegment& segment : snapshot.segments) {
        // Tiering had not passed the merge, so the target counts these bytes as lost.
        if (segment.merged || container::is_transient(segment.name)) continue;
        const auto frames = kept.find(segment.key);
        const bool is_topic = frames != kept.end();
        const bool is_internal = container::is_internal_name(segment.name);
        const auto [start, length] = visible_range(segment, image);
        const std::int64_t stored_length = segment.length;
        const bool damaged = is_topic ? drop_missing_frames(segment, missing, frames->second, into)
                                      : drop_missing(segment, missing, event_ends, into);
        segment.length = segment.tiered_end = std::max(segment.tiered_end, segment.start_offset);
        const auto [kept_start, kept_length] = visible_range(segment, image);
        const std::int64_t lost = (length - start) - (kept_length - kept_start);
        into.lost_bytes += lost;
        tables_damaged = tables_damaged || (damaged && is_table_archive(segment.name));

        std::int64_t complete_ms = segment.sealed ? controller::backup::kCompleteForGood : snapshot.head.wall_ms;
        if (lost > 0) {
            complete_ms = cut_times(segment.times, kept_length);
            incomplete.insert(segment.name);
            if (!is_internal) forget_writers(segment);
            // A state synchronizer would begin to read at its mark.
            std::erase_if(segment.attributes, [end = kept_length](const auto& one) {
                return one.first.bytes == mark_attribute().bytes && one.second >= end;
            });
        }
        // On a full disk, a segment may begin to use a front that only the log has.
        const bool is_cut_front = is_topic && is_internal && segment.length < stored_length;
        if (damaged || is_cut_front) complete_ms = 0;
        if (is_cut_front) into.lacks_old_data = true;
        if (!segment.name.starts_with(tables::kFilePrefix)) into.complete_ms = std::min(into.complete_ms, complete_ms);
        if (damaged && !is_internal) {
            into.findings.push_back({"segment " + segment.name, "objects are missing or damaged: of " +
                                                                    range_text(start, length) + ", only " +
                                                                    range_text(kept_start, kept_length) + " remain"});
        } else if (damaged && is_topic) {
            into.findings.push_back(
                {"container " + to_string(id),
                 "objects are missing or damaged, so a topic has lost records that its cleaner had kept"});
        } else if (is_cut_front) {
            into.findings.push_back(
                {"container " + to_string(id),
                 "a topic has lost records of any age, because its cleaner's copy was never tiered"});
        } else if (lost > 0 && segment.name == kafka::groups::kGroupSegment) {
            into.findings.push_back(
                {"container " + to_string(id), damaged ? "objects are missing or damaged, so Kafka's groups may have "
                                                         "old offsets or none; check them before their consumers start"
                                                       : "the newest commits of Kafka's groups were never tiered, so "
                                                         "their consumers will repeat records"});
            into.findings.push_back({"container " + to_string(id),
                                     "a share group may be missing; create it again before its consumers start"});
        } else if (lost > 0 && !is_internal) {
            into.findings.push_back(
                {"segment " + segment.name, range_text(kept_length, length) + " were never tiered"});
        }
        const container::ScalePolicy& policy = segment.policy;
        if (!is_internal) {
            into.states[segment.name] = {
                kept_start,
                kept_length,
                segment.sealed,
                {policy.scale_type, policy.target_rate, policy.rollover_size_bytes, spec_of(image.topics, segment.key)},
                policy.is_table() ? static_cast<std::int32_t>(policy.table_key_bytes()) : -1,
                complete_ms};
            into.states[segment.name].is_cut = lost > 0 || segment.length != stored_length;
            into.states[segment.name].is_mirrored = is_mirrored(segment);
            into.states[segment.name].modified_ms = segment.last_modified_ms;
            if (is_topic && frames->second.first_position().number() < kept_start)
                into.states[segment.name].cleaned_from = frames->second.first_position().number();
        }
        image.segments.push_back(std::move(segment));
    }
    if (!tables_damaged && keep_tables(image.segments, incomplete)) return;
    into.lacks_old_data = true;
    std::erase_if(image.segments, [&](const SnapshotSegment& segment) {
        if (!is_table_archive(segment.name)) return false;
        spare_objects(segment, into);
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

Task<Result<SalvagedContainer>> salvage(storage::ObjectStorage& storage, ContainerId id,
                                        const std::vector<storage::ObjectName>& listed, SalvageOptions options) {
    SalvagedContainer result;
    result.generation = options.generation;
    const auto note = [&](std::string text) { note_finding(id, std::move(text), result); };
    MR_CO_TRY(std::optional<container::Snapshot> snapshot, co_await read_newest_snapshot(storage, listed, result));
    if (snapshot && options.verify) MR_CO_TRY_VOID(co_await check_other_copy(storage, *snapshot, result));
    // A container that has never stored a snapshot has everything in its log.
    if (!snapshot) snapshot.emplace();
    result.known_through = snapshot->head.lsn;

    tiering::History shelves{storage, id};
    MR_CO_TRY(const bool has_all_rows, co_await shelves.unshelve(*snapshot));
    for (const auto& [object, error] : shelves.lost())
        note(error.detail() + ". Otherwise their events are not recovered, but stay in the storage");
    std::set<ObjectId>& missing = result.image.damaged;
    MR_CO_TRY(const auto lost, co_await expand_snapshot(storage, id, *snapshot));
    for (const auto& [object, error] : lost) {
        note(error.detail() + "; it listed old events, or past writers, whose repeated events are no longer detected");
        missing.insert(object);
    }
    MR_CO_TRY(container::SnapshotTopics topics, container::SnapshotTopics::read(*snapshot));
    if (options.log != nullptr) {
        MR_CO_TRY_VOID(co_await replay_log(*options.log, id, *snapshot, result));
        MR_CO_TRY(topics, container::SnapshotTopics::read(*snapshot));
    }
    MR_CO_TRY_VOID(co_await find_missing_objects(
        storage, id, *snapshot, options.verify ? std::span<const storage::ObjectName>{} : listed, result));
    const RowSource source{storage, id, options.log, missing};
    MR_CO_TRY(const LostExtents lost_extents, co_await find_lost_extents(source, *snapshot));
    if (!options.cuts_all) result.uncut = choose_uncut(*snapshot, topics, lost_extents);
    EventEnds event_ends;
    for (auto segment = snapshot->segments.begin(); segment != snapshot->segments.end() && !missing.empty();
         ++segment) {
        if (topics.find(segment->key) != nullptr || result.uncut.contains(segment->key)) continue;
        MR_CO_TRY(event_ends[segment->key], co_await find_event_ends(storage, id, *segment, missing));
    }
    result.is_damaged = result.is_damaged || !missing.empty() || !has_all_rows;
    // Any object may have the events of the segments whose rows are lost.
    for (const container::ObjectTable::Object& object : snapshot->objects) {
        if (!has_all_rows && object.in_use() && object.role == container::ObjectTable::Role::kData)
            result.spared.insert(object.id);
    }
    MR_CO_TRY(const KeptFrames kept, co_await recount_topics(source, *snapshot, topics, result.uncut));
    result.image.topics = topics;
    cut_to_storage(id, std::move(*snapshot), missing, result, event_ends, kept);
    MR_CO_TRY_VOID(co_await report_lost_extents(source, lost_extents, result));
    if (const std::size_t gaps =
            settle_partitions(topics, result.coverage == LogCoverage::kWhole, options.now_ms, result.image)) {
        note("Kafka's clients may have seen records that are lost, so the offsets of " + counted(gaps, "partition") +
             " go on at least " + std::to_string(kRecoveryOffsetGap) + " higher");
    }
    MR_CO_TRY(result.decided, co_await read_decided_commits(source, result.image));
    result.awaits_decisions = result.coverage == LogCoverage::kWhole &&
                              result.image.topics.segments == topics.segments &&
                              !MR_MUTANT("recover.aborts_decided_commits");
    if (!result.awaits_decisions) MR_CO_TRY_VOID(co_await end_and_report(source, topics, DecidedCommits{}, result));
    if (!has_all_rows) {
        for (const ObjectId object : result.spared) result.image.garbage.erase(object);
        result.complete_ms = 0;
        result.coverage = std::min(result.coverage, LogCoverage::kPartial);
    }
    if (result.lost_bytes > 0) result.coverage = std::min(result.coverage, LogCoverage::kPartial);
    if (result.coverage == LogCoverage::kWhole) result.complete_ms = controller::backup::kCompleteToTheEnd;
    co_return result;
}

Task<Result<void>> finish_transactions(storage::ObjectStorage& storage, ContainerId id, const DecidedCommits& decided,
                                       SalvagedContainer& salvaged) {
    if (!std::exchange(salvaged.awaits_decisions, false)) co_return ok();
    const RowSource source{storage, id};
    const container::SnapshotTopics before = salvaged.image.topics;
    co_return co_await end_and_report(source, before, decided, salvaged);
}

void finish_commits(const Commits& commits, SalvagedContainer& salvaged) {
    if (MR_MUTANT("recover.commit_stays_half_done")) return;
    std::map<std::string, SnapshotSegment*> parents;
    std::multimap<std::int64_t, SnapshotSegment*> sources;  // by the time of their commits
    for (SnapshotSegment& segment : salvaged.image.segments) {
        const auto state = salvaged.states.find(segment.name);
        if (state == salvaged.states.end() || state->second.is_cut) continue;
        const std::string transaction = transaction_of(segment.name);
        if (transaction.empty() && !segment.sealed) parents[without_epoch(segment.name)] = &segment;
        if (const auto commit = commits.find(transaction); commit != commits.end())
            sources.emplace(commit->second, &segment);
    }
    for (const auto& [time_ms, source] : sources) {
        const auto found = parents.find(without_epoch(source->name));
        if (found == parents.end()) continue;
        SnapshotSegment& parent = *found->second;
        if (!merge_frames(parent, *source, std::max(parent.last_modified_ms, time_ms), salvaged.image)) continue;
        for (TieredExtent extent : source->extents) {
            extent.offset += parent.length;
            parent.extents.push_back(extent);
        }
        parent.length = parent.tiered_end = parent.length + source->length;
        const std::int64_t length = salvaged.states.at(parent.name).length =
            visible_range(parent, salvaged.image).second;
        parent.last_modified_ms = std::max(parent.last_modified_ms, time_ms);
        parent.times.note(parent.last_modified_ms, length);
        salvaged.states.erase(source->name);
    }
}

void apply_states(const controller::backup::SegmentStates& states, std::int64_t now_ms, ContainerImage& image) {
    image.wall_ms = now_ms;
    std::map<std::string, std::string> names;  // by the name in the storage
    for (const auto& [name, state] : states) {
        if (!state.is_new) names[state.stored_as.empty() ? name : state.stored_as] = name;
    }
    std::erase_if(image.segments, [&names](const SnapshotSegment& segment) {
        return !container::is_internal_name(segment.name) && !names.contains(segment.name);
    });
    for (SnapshotSegment& segment : image.segments) {
        if (!container::is_internal_name(segment.name)) segment.name = names.at(segment.name);
    }
    for (const auto& [name, state] : states) {
        if (state.is_new) add_empty_row(name, image);
    }
    for (SnapshotSegment& segment : image.segments) {
        const auto found = states.find(segment.name);
        if (found == states.end()) continue;
        const SegmentState& state = found->second;
        segment.policy = state.table_key_bytes >= 0
                             ? container::ScalePolicy::of_table(state.table_key_bytes)
                             : container::ScalePolicy{state.policy.target_rate, state.policy.scale_type,
                                                      state.policy.rollover_bytes};
        if (state.voids_writers) void_marks(segment);
        segment.sealed = state.sealed;
        if (apply_topic_state(state, segment, image)) continue;
        segment.start_offset = state.start;
        segment.length = segment.tiered_end = state.length;
        std::erase_if(segment.extents, [&state](const TieredExtent& extent) { return extent.end() <= state.start; });
    }
}

}  // namespace millrace::recovery
