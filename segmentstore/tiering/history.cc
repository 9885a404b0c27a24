// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/history.h"

#include <algorithm>
#include <utility>

#include "segmentstore/state/index_page.h"
#include "segmentstore/state/time_marks.h"
#include "segmentstore/state/topic_snapshot.h"
#include "segmentstore/tiering/body_object.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/past_reader.h"
#include "segmentstore/tiering/shelf_reader.h"
#include "segmentstore/tiering/snapshot_row.h"

namespace millrace::tiering {

using container::ObjectId;
using container::ObjectTable;
using container::TieredExtent;

Result<void> History::check_whole() const {
    if (lost_.empty()) return ok();
    return lost_.begin()->second;
}

Result<void> History::note_lost(ObjectId id, const Error& error) {
    if (error.is(ErrorCode::kNotFound)) {
        lost_.emplace(id,
                      Error{ErrorCode::kNotFound, "object " + object_name(container_, id).to_string() + " is missing"});
    } else if (error.is(ErrorCode::kCorrupt)) {
        lost_.emplace(id, error);
    } else {
        return error;
    }
    return ok();
}

Task<Result<std::vector<TieredExtent>>> History::extents(std::vector<TieredExtent> listed, std::int64_t start) {
    std::vector<TieredExtent> found;
    std::ranges::reverse(listed);
    while (!listed.empty()) {
        const TieredExtent next = listed.back();
        listed.pop_back();
        if (next.end() <= start) continue;
        if (next.is_page()) {
            const Result<Bytes> bytes = co_await read_extent(storage_, container_, next);
            const Result<std::vector<TieredExtent>> page =
                bytes ? container::decode_page(next, bytes->view()) : Result<std::vector<TieredExtent>>{bytes.error()};
            if (page) {
                listed.insert(listed.end(), page->rbegin(), page->rend());
                continue;
            }
            MR_CO_TRY_VOID(note_lost(next.object, page.error()));
        }
        found.push_back(next);
    }
    co_return found;
}

Task<Result<std::map<ObjectId, ObjectTable::Object>>> History::objects(std::map<ObjectId, ObjectTable::Object> listed) {
    if (rebuilder_) listed.insert(rebuilder_->proven_members().begin(), rebuilder_->proven_members().end());
    // Members are older than their index, so this order visits those that it adds.
    for (auto at = listed.end(); at != listed.begin();) {
        const ObjectTable::Object& object = (--at)->second;
        if (object.role != ObjectTable::Role::kIndex || !object.in_use() || rebuilt_.contains(object.id)) continue;
        const Result<IndexObject> index = co_await read_index(storage_, object_name(container_, object.id));
        if (!index) {
            MR_CO_TRY_VOID(note_lost(object.id, index.error()));
            continue;
        }
        for (const ObjectTable::Object& member : index->members) listed.emplace(member.id, member);
    }
    co_return listed;
}

void History::rebuild_lost_indexes(const std::vector<ObjectTable::Object>& listed) {
    listed_.emplace();
    for (const ObjectTable::Object& object : listed) listed_->emplace(object.id, object);
}

Task<Result<void>> History::rebuild_pages(container::SnapshotSegment& row) {
    if (!rebuilder_) {
        History all{storage_, container_};
        MR_CO_TRY(IndexRebuilder::Objects known, co_await all.objects(*listed_));
        const ObjectId newest = (all.lost_.empty() ? lost_ : all.lost_).rbegin()->first;
        MR_CO_TRY_VOID(co_await rebuilder_.emplace(storage_, container_).load(std::move(known), newest));
    }
    for (const TieredExtent& extent : std::exchange(row.extents, {})) {
        if (!extent.is_page()) {
            row.extents.push_back(extent);
        } else if (auto page = rebuilder_->extents_of(row.key, row.name, extent)) {
            MR_CO_TRY(const std::vector<TieredExtent> below, co_await extents(std::move(*page), row.start_offset));
            row.extents.insert(row.extents.end(), below.begin(), below.end());
            if (!beyond_repair_.contains(extent.object)) rebuilt_.insert(extent.object);
        } else {
            row.extents.push_back(extent);
            beyond_repair_.insert(extent.object);
            rebuilt_.erase(extent.object);
        }
    }
    for (const ObjectId id : rebuilt_) lost_.erase(id);
    co_return ok();
}

Task<Result<void>> History::add_run(const container::PastRun& run,
                                    std::map<container::AttributeId, std::int64_t>& attributes,
                                    container::TimeIndex& times) {
    PastReader reader{storage_, container_, run};
    for (bool more = true; more;) {
        MR_CO_TRY(const std::vector<container::PastAttribute> next, co_await reader.next());
        for (const auto& [id, value] : next) attributes[id] = value;
        more = !next.empty();
    }
    MR_CO_TRY(const container::TimeIndex older, co_await reader.times());
    append_marks(marks_of(older), times);
    co_return ok();
}

Task<Result<bool>> History::unshelve(container::Snapshot& snapshot) {
    MR_CO_TRY(const container::Shelves shelves, shelves_of(snapshot));
    bool is_whole = true;
    for (const auto& [id, shelf] : shelves.all()) {
        if (shelf.taken.size() == shelf.rows) continue;
        ShelfReader reader{storage_, container_, shelf.place};
        Result<std::vector<container::ShelvedRow>> rows = co_await reader.rows();
        if (!rows) {
            MR_CO_TRY_VOID(note_lost(id, rows.error()));
            is_whole = false;
            continue;
        }
        for (container::ShelvedRow& one : *rows) {
            if (!shelf.taken.contains(one.row.key)) snapshot.segments.push_back(std::move(one.row));
        }
    }
    std::ranges::sort(snapshot.segments, {}, &container::SnapshotSegment::key);
    snapshot.head.segments = snapshot.segments.size();
    std::erase_if(snapshot.parts, [](const auto& part) { return part.type == container::kShelvesPart; });
    if (!is_whole) {
        MR_CO_TRY(const container::SnapshotTopics topics, container::SnapshotTopics::read(snapshot, true));
        topics.write(snapshot.segments, snapshot.parts);
    }
    co_return is_whole;
}

Task<Result<void>> History::expand(container::SnapshotSegment& row) {
    MR_CO_TRY(row.extents, co_await extents(std::move(row.extents), row.start_offset));
    if (listed_ && std::ranges::any_of(row.extents, &TieredExtent::is_page))
        MR_CO_TRY_VOID(co_await rebuild_pages(row));
    if (row.past.empty()) co_return ok();
    std::map<container::AttributeId, std::int64_t> attributes;
    container::TimeIndex times;
    for (const container::PastRun& run : row.past) {
        const Result<void> added = co_await add_run(run, attributes, times);
        if (!added) MR_CO_TRY_VOID(note_lost(run.object, added.error()));
    }
    for (const auto& [id, value] : row.attributes) attributes[id] = value;
    std::erase_if(attributes, [](const auto& one) { return one.second == container::kNoAttributeValue; });
    append_marks(marks_of(row.times), times);
    row.attributes.assign(attributes.begin(), attributes.end());
    row.times = std::move(times);
    row.past.clear();
    std::erase_if(row.parts, [](const auto& part) { return part.type == container::kPeaksRowPart; });
    co_return ok();
}

}  // namespace millrace::tiering
