// SPDX-License-Identifier: Apache-2.0
//
// The compactor's jobs that move lists of objects and extents between memory and index objects. An index takes only
// objects without dead bytes, and takes all their extents. So it alone refers to them, and its own dead bytes are
// theirs.
#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/state/index_page.h"
#include "segmentstore/tiering/compactor.h"
#include "segmentstore/tiering/history.h"
#include "segmentstore/tiering/index_rebuilder.h"

namespace millrace::tiering {

using container::ObjectTable;
using container::TieredExtent;

namespace {

// Writes a page for each stretch of consecutive extents, and returns the pages.
std::vector<TieredExtent> write_pages(container::ObjectId index, const std::vector<TieredExtent>& extents,
                                      BodyWriter& writer) {
    std::vector<TieredExtent> pages;
    for (const TieredExtent& extent : extents) {
        if (pages.empty() || pages.back().end() != extent.offset ||
            pages.back().length == container::kPageExtentsMax * container::kListedExtentBytes) {
            pages.push_back({index, extent.offset, writer.position()});
        }
        TieredExtent& page = pages.back();
        container::encode_listed_extent(extent, writer.buffer());
        page.crc = crc32c(writer.buffer().view().last(container::kListedExtentBytes), page.crc);
        page.length += container::kListedExtentBytes;
        page.span = extent.end() - page.offset;
    }
    return pages;
}

}  // namespace

Task<Result<void>> Compactor::make_index(const CompactionJob& job) {
    std::vector<Object> members;
    Object index;
    index.role = ObjectTable::Role::kIndex;
    index.tried_compression = true;
    for (const ObjectId id : job.objects) {
        const Object& member = members.emplace_back(*objects().find(id));
        index.bytes += member.bytes;
        index.saved_bytes += member.saved_bytes;
        index.tried_compression = index.tried_compression && member.tried_compression;
        if (member.role == ObjectTable::Role::kIndex) index.level = static_cast<std::uint8_t>(member.level + 1);
    }
    MR_CO_TRY(index.id, co_await plan());
    if (index.id < job.objects.back()) {  // an earlier job left this plan, but an index must be newer than its members
        parts_.steps.compacted.use_up();
        MR_CO_TRY(index.id, co_await plan());
    }
    MR_CO_TRY(std::vector<Share> shares, co_await shares_of(job.objects));
    MR_CO_TRY(const auto writer, co_await create_body(ObjectKind::kIndex, index.id));
    encode_index_members(members, writer->buffer());
    std::uint64_t listed_bytes = 0;
    for (Share& share : shares) {
        for (const TieredExtent& extent : share.extents) listed_bytes += extent.bytes_from(0);
        share.extents = write_pages(index.id, share.extents, *writer);
        if (const std::size_t bytes = writer->buffer().size(); bytes >= Pace::kEvenWriteBytes) {
            MR_CO_TRY_VOID(co_await writer->hand_over());
            MR_CO_TRY_VOID(co_await pay(bytes));
        }
    }
    MR_CO_TRY_VOID(co_await finish_body(*writer));

    // A truncation, a deletion or a merge may have changed the references meanwhile.
    const auto is_clean = [this](ObjectId id) { return is_in_use(id) && objects().find(id)->dead_bytes() == 0; };
    const auto has_ended = [](const Share& share) { return share.segment->committed.deleted; };
    const bool is_current = listed_bytes == index.bytes && std::ranges::all_of(job.objects, is_clean) &&
                            std::ranges::none_of(shares, has_ended);
    if (!is_current && !MR_MUTANT("compaction.index_without_looking_again")) {
        MR_PROBE("compaction.index_overtaken");
        for (const ObjectId id : job.objects) set_aside_[id].until = parts_.clock.now() + options_.max_age / 8;
        co_return ok();
    }
    const container::Lsn lsn = parts_.table.begin_rearranging(now_ms());
    add_output(index);
    for (const Share& share : shares) parts_.table.relocate(*share.segment, share.extents);
    for (const ObjectId id : job.objects) objects().forget(id);
    settle_outputs(job, lsn);
    MR_PROBE("compaction.indexed");
    if (index.level > 0) MR_PROBE("compaction.indexed_indexes");
    co_return ok();
}

bool Compactor::reopen(std::set<ObjectId> indexes) {
    // Once an operator has restored one copy of a lost shelf, the other must not wait for the next try.
    const auto is_back = [&](ObjectId id) { return to_reopen_.contains(id) && !indexes.contains(id); };
    for (const auto& [id, shelf] : parts_.table.shelves().all()) {
        if (std::ranges::none_of(shelf.place.copies, is_back)) continue;
        for (const ObjectId copy : shelf.place.copies) set_aside_.erase(copy);
    }
    to_reopen_ = std::move(indexes);
    if (!next_reopening()) return false;
    wake();
    return true;
}

bool Compactor::mend(std::set<ObjectId> objects) {
    for (const ObjectId id : objects) {
        if (!to_mend_.contains(id) && !to_reopen_.contains(id)) set_aside_.erase(id);
    }
    to_mend_ = std::move(objects);
    if (!next_reopening()) return false;
    wake();
    return true;
}

std::optional<CompactionJob> Compactor::next_reopening() const {
    for (const ObjectId id : to_reopen_) {
        if (is_in_use(id) && !is_set_aside(id)) return CompactionJob{CompactionJob::Kind::kOpen, {id}};
    }
    for (const ObjectId id : to_mend_) {
        if (!is_in_use(id) || is_set_aside(id)) continue;
        const bool has_events = parts_.table.objects().find(id)->role == ObjectTable::Role::kData;
        // On a full storage, the jobs that free space come first.
        if (has_events && lacks_of_space_ > 0) continue;
        return CompactionJob{has_events ? CompactionJob::Kind::kReclaim : CompactionJob::Kind::kOpen, {id}};
    }
    return std::nullopt;
}

Task<Result<void>> Compactor::open_index(const CompactionJob& job) {
    const ObjectId id = job.objects.front();
    const Result<IndexObject> index = co_await read_index(*parts_.storage, parts_.steps.name_of(id));
    if (!index && !is_loss(index.error())) co_return co_await skip_unreadable(id, index.error());
    History history{*parts_.storage, parts_.steps.id()};
    IndexRebuilder rebuilder{*parts_.storage, parts_.steps.id()};
    if (!index) {
        MR_CO_TRY(IndexRebuilder::Objects known, co_await history.objects(objects().objects()));
        MR_CO_TRY_VOID(co_await rebuilder.load(std::move(known), id));
    }
    MR_CO_TRY_VOID(co_await pay(index ? index->body.size() : 0));

    // This pass has no rests, because it must not miss a page that a merge moves.
    parts_.table.finish_window();
    std::vector<Share> shares;
    std::optional<Error> damage;
    parts_.table.for_each([&](const std::shared_ptr<container::Segment>& segment) {
        for (const TieredExtent& page : segment->tiered.extents()) {
            if (page.object != id || damage) continue;
            const Result<std::vector<TieredExtent>> listed =
                index ? index->extents_of(page) : rebuilder.extents_of(segment->key, segment->name, page);
            if (!listed) {
                damage = listed.error();
                return;
            }
            if (shares.empty() || shares.back().segment != segment) shares.push_back({segment, {}});
            shares.back().extents.insert(shares.back().extents.end(), listed->begin(), listed->end());
        }
    });
    if (damage) co_return co_await skip_unreadable(id, *damage);
    if (!is_in_use(id)) co_return ok();
    std::vector<Object> members = index ? index->members : std::vector<Object>{};
    if (!index) {
        // A member that the rebuilder cannot prove becomes an unknown object, which only an operator removes.
        const bool is_only_loss = history.lost().size() == history.lost().count(id);
        for (const auto& [member_id, member] :
             is_only_loss ? rebuilder.all_members(*objects().find(id)) : rebuilder.proven_members()) {
            members.push_back(member);
        }
        MR_LOG_WARN("a lost index is rebuilt", {"object", parts_.steps.name_of(id).to_string()},
                    {"members", members.size()});
    }

    const container::Lsn lsn = parts_.table.begin_rearranging(now_ms());
    const std::int64_t dirty_ms = objects().find(id)->dirty_since_ms;
    for (const Object& member : members) objects().put(member);
    for (const Share& share : shares) parts_.table.relocate(*share.segment, share.extents);
    for (const Object& member : members) {
        objects().settle(member.id, dirty_ms, lsn);
        objects().find(member.id)->shrunk_ms = job_began_ms_;
    }
    Object& opened = *objects().find(id);
    opened.bytes = 0;  // the members count for themselves again
    opened.dead_since = lsn;
    settle_outputs(job, lsn);
    MR_PROBE("compaction.index_opened");
    co_return ok();
}

}  // namespace millrace::tiering
