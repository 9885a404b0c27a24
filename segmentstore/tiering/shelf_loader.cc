// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/shelf_loader.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "common/runtime/executor.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/state/topic_snapshot.h"
#include "segmentstore/tiering/snapshot_row.h"

namespace millrace::tiering {

using container::ObjectId;
using container::Segment;
using container::ShelfDirectory;
using container::ShelfPlace;
using container::ShelvedRow;
using container::SnapshotSegment;

Result<void> ShelfLoader::check_running() const {
    if (parts_.container.stopped()) return Error{ErrorCode::kClosed, "the container stopped"};
    return ok();
}

std::vector<ShelfPlace> ShelfLoader::places() const {
    std::vector<ShelfPlace> all;
    for (const auto& [id, shelf] : parts_.table.shelves().all()) {
        if (shelf.taken.size() < shelf.rows) all.push_back(shelf.place);
    }
    return all;
}

void ShelfLoader::note_damage(const ShelfReader& reader, ObjectId shelf) {
    container::Shelf* const found = parts_.table.shelves().find(shelf);
    if (found != nullptr && reader.used_second_copy()) found->is_damaged = true;
}

ShelfLoader::Found ShelfLoader::lend_row(ObjectId shelf, ShelvedRow& row) {
    const container::Shelf* const found = parts_.table.shelves().find(shelf);
    if (found == nullptr || found->taken.contains(row.row.key)) return std::shared_ptr<Segment>{};
    MR_TRY(const std::optional<container::SegmentFrames> frames, container::frames_of(row.row));
    std::shared_ptr<Segment> segment = segment_of(parts_.table, row.row);
    if (frames) segment->topic = std::make_shared<container::TopicSegment>(container::TopicSegment{*frames, *frames});
    std::shared_ptr<Segment> lent = parts_.table.lend(std::move(segment), shelf, row.bytes);
    if (!lent) return Error{ErrorCode::kCorrupt, "segment '" + row.row.name + "' is both paged out and in memory"};
    return lent;
}

Task<ShelfLoader::Found> ShelfLoader::search_shelf(ShelfPlace place, const Wanted& wanted) {
    ShelfReader reader{*parts_.storage, parts_.id, place, parts_.cache};
    MR_CO_TRY(const ShelfDirectory directory, co_await reader.directory());
    note_damage(reader, place.id());
    const std::string* const name = std::get_if<std::string>(&wanted);
    const std::vector<ShelfDirectory::Match> matches =
        name != nullptr ? directory.find(*name) : directory.find(std::get<container::SegmentKey>(wanted));
    for (const ShelfDirectory::Match& match : matches) {
        MR_CO_TRY(std::vector<ShelvedRow> rows, co_await reader.page(match.page));
        note_damage(reader, place.id());
        if (MR_RARE("shelf.lookup_lingers")) co_await sleep_for(parts_.clock, std::chrono::milliseconds{30});
        for (ShelvedRow& row : rows) {
            if (row.row.key != match.key || (name != nullptr && row.row.name != *name)) continue;
            Found lent = lend_row(place.id(), row);
            if (!lent || *lent) co_return lent;
        }
    }
    co_return std::shared_ptr<Segment>{};
}

Task<ShelfLoader::Found> ShelfLoader::search(Wanted wanted) {
    for (;;) {
        const std::uint64_t generation = parts_.table.shelves().generation();
        std::vector<ShelfPlace> all = places();
        std::ranges::sort(all, std::greater{},
                          [this](const ShelfPlace& place) { return std::pair{place.id() == last_hit_, place.id()}; });
        std::optional<Error> loss;
        for (const ShelfPlace& place : all) {
            MR_CO_TRY_VOID(check_running());
            Found found = co_await search_shelf(place, wanted);
            if (found && *found) last_hit_ = place.id();
            if (found ? *found != nullptr : !found.error().is(ErrorCode::kCorrupt)) co_return found;
            if (!found) loss = found.error();
        }
        // The row may have moved to a shelf that this pass did not know.
        if (parts_.table.shelves().generation() != generation && !MR_MUTANT("shelf.trust_stale_search")) {
            MR_PROBE("shelf.search_overtaken");
            continue;
        }
        if (loss) co_return *loss;
        co_return std::shared_ptr<Segment>{};
    }
}

Task<Result<void>> ShelfLoader::lend(std::string name) {
    if (!parts_.table.may_be_shelved(name)) co_return ok();
    MR_CO_TRY(const std::shared_ptr<Segment> found, co_await search(name));
    if (found)
        MR_PROBE("shelf.lent");
    else
        parts_.table.note_absent(name);
    co_return ok();
}

Task<Result<ShelvedSegments>> ShelfLoader::lend_offsets(std::string partition, container::RecordOffset from,
                                                        std::int64_t time_ms) {
    // Each costs a page, but a fetch ends before the first one that is left out.
    constexpr std::size_t kSegmentsAhead = 16;
    const container::Shelves& shelves = parts_.table.shelves();
    std::multimap<container::RecordOffset, ShelfPlace> candidates;
    for (const auto& [id, shelf] : shelves.all()) {
        const auto found = shelf.partitions.find(partition);
        if (found != shelf.partitions.end() && found->second.end > from && found->second.greatest_ms >= time_ms &&
            shelf.taken.size() < shelf.rows) {
            candidates.emplace(found->second.first, shelf.place);
        }
    }
    ShelvedSegments result;
    std::vector<container::OffsetRange> ranges;
    std::map<container::SegmentKey, ShelfPlace> places;
    for (auto next = candidates.begin(); next != candidates.end() && next->first < result.until; ++next) {
        MR_CO_TRY_VOID(check_running());
        const ShelfPlace& place = next->second;
        ShelfReader reader{*parts_.storage, parts_.id, place, parts_.cache};
        MR_CO_TRY(const ShelfDirectory directory, co_await reader.directory());
        note_damage(reader, place.id());
        const container::Shelf* const shelf = parts_.table.shelves().find(place.id());
        if (shelf == nullptr) co_return result;
        for (const container::OffsetRange& range : directory.offsets_of(partition)) {
            if (range.reaches(from, time_ms) && !shelf->taken.contains(range.segment)) ranges.push_back(range);
        }
        result.until = std::min(result.until, container::keep_nearest(ranges, from, kSegmentsAhead));
        for (const container::OffsetRange& range : ranges) places.try_emplace(range.segment, place);
    }
    for (const container::OffsetRange& range : ranges) {
        std::shared_ptr<Segment> segment = shelves.find_lent(range.segment);
        if (!segment) {
            MR_CO_TRY_VOID(check_running());
            const Wanted wanted{range.segment};
            MR_CO_TRY(segment, co_await search_shelf(places.at(range.segment), wanted));
        }
        if (segment && segment->topic && segment->topic->committed.partition == partition)
            result.segments.push_back(std::move(segment));
    }
    co_return result;
}

Task<Result<void>> ShelfLoader::take_back(container::SegmentKey key) {
    MR_CO_TRY_VOID(co_await search(key));
    parts_.table.take_back(key, now_ms());
    co_return ok();
}

Task<Result<void>> ShelfLoader::take_back_rows(ShelfReader& reader, ObjectId shelf,
                                               std::function<bool(const SnapshotSegment&)> is_wanted) {
    constexpr std::size_t kRowsPerTurn = 128;
    MR_CO_TRY(std::vector<ShelvedRow> rows, co_await reader.rows());
    note_damage(reader, shelf);
    for (std::size_t i = 0; i < rows.size(); ++i) {
        if (i % kRowsPerTurn == kRowsPerTurn - 1) co_await yield();
        if (!is_wanted(rows[i].row)) continue;
        MR_CO_TRY_VOID(lend_row(shelf, rows[i]));
        parts_.table.take_back(rows[i].row.key, now_ms());
    }
    co_return ok();
}

Task<Result<void>> ShelfLoader::take_back_users(std::vector<ObjectId> objects) {
    const container::Shelves& shelves = parts_.table.shelves();
    const auto is_listed = [&objects](ObjectId id) { return std::ranges::binary_search(objects, id); };
    const auto is_user = [&is_listed](const SnapshotSegment& row) {
        return std::ranges::any_of(row.extents, is_listed, &container::TieredExtent::object) ||
               std::ranges::any_of(row.past, is_listed, &container::PastRun::object);
    };
    Result<void> result = ok();
    for (const ShelfPlace& place : places()) {
        MR_CO_TRY_VOID(check_running());
        std::erase_if(objects, [&shelves](ObjectId id) { return shelves.references_to(id) == 0; });
        if (objects.empty()) co_return ok();
        if (shelves.all().at(place.id()).newest_object < objects.front()) continue;
        ShelfReader reader{*parts_.storage, parts_.id, place, parts_.cache};
        const Result<ShelfDirectory> directory = co_await reader.directory();
        if (directory && std::ranges::none_of(directory->objects(), is_listed)) continue;
        Result<void> taken = ok();
        if (directory)
            taken = co_await take_back_rows(reader, place.id(), is_user);
        else
            taken = directory.error();
        if (!taken && !taken.error().is(ErrorCode::kCorrupt)) co_return taken;
        if (!taken) result = std::move(taken);
    }
    co_return result;
}

Task<Result<void>> ShelfLoader::take_back_all() {
    for (const ShelfPlace& place : places()) {
        ShelfReader reader{*parts_.storage, parts_.id, place};
        MR_CO_TRY_VOID(co_await take_back_rows(reader, place.id(), [](const SnapshotSegment&) { return true; }));
    }
    co_return ok();
}

}  // namespace millrace::tiering
