// SPDX-License-Identifier: Apache-2.0
//
// The compactor's job that moves sealed segments from memory to a shelf
// (docs/internals/decisions/compaction.md#shelves). The new shelf also takes in small ones. The same job rewrites the
// shelves that are stale or damaged.
#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/tiering/compactor.h"
#include "segmentstore/tiering/shelf_loader.h"
#include "segmentstore/tiering/snapshot_row.h"

namespace millrace::tiering {

using container::EncodedRow;
using container::Lsn;
using container::Segment;
using container::SegmentKey;
using container::Shelf;

namespace {

// A new shelf takes in those that are at most this many times its size.
constexpr std::uint64_t kShelfRatio = 2;
// Each taken row costs every snapshot 8 bytes.
constexpr std::size_t kTakenRowsMax = 256;
constexpr std::size_t kShelfPageBytes = 16 * 1024;

bool is_stale(const Shelf& shelf) {
    return shelf.is_damaged || shelf.taken.size() >= kTakenRowsMax || 2 * shelf.taken.size() > shelf.rows;
}

}  // namespace

struct Compactor::ShelfDraft {
    // Where a row comes from: a segment in memory with its last operation, or another shelf.
    struct Origin {
        std::shared_ptr<Segment> segment;
        Lsn newest;
        ObjectId shelf;
    };

    std::vector<EncodedRow> rows;
    std::map<SegmentKey, Origin> origins;
    std::vector<ObjectId> replaced;
    std::uint64_t bytes = 0;
};

bool Compactor::may_shelve() const {
    return !parts_.table.shelves().empty() || parts_.table.size() >= options_.sealed_kept + options_.shelf_rows_min;
}

std::optional<CompactionJob> Compactor::with_shelves(std::optional<CompactionJob> job) const {
    const auto is_shelf = [this](ObjectId id) { return parts_.table.shelves().has_copy(id); };
    if (!job || std::ranges::none_of(job->objects, is_shelf)) return job;
    std::erase_if(job->objects, std::not_fn(is_shelf));
    return CompactionJob{CompactionJob::Kind::kShelve, std::move(job->objects)};
}

Task<Result<bool>> Compactor::take_back_users(const CompactionJob& job) {
    const auto is_shelved = [this](ObjectId id) { return parts_.table.shelves().references_to(id) > 0; };
    if (std::ranges::none_of(job.objects, is_shelved) || MR_MUTANT("shelf.compact_without_shelved")) co_return true;
    MR_PROBE("shelf.taken_back_for_compaction");
    has_more_to_shelve_ = true;
    ShelfLoader loader{
        {parts_.steps.container(), parts_.steps.id(), parts_.clock, parts_.storage, nullptr, parts_.table}};
    const Result<void> taken = co_await loader.take_back_users(job.objects);
    MR_CO_TRY_VOID(check_running());
    if (std::ranges::none_of(job.objects, is_shelved))
        co_return std::ranges::all_of(job.objects, [this](ObjectId id) { return is_in_use(id); });
    const Error error = taken ? Error{ErrorCode::kCorrupt, "no paged-out segment uses it"} : taken.error();
    for (const ObjectId id : job.objects) {
        if (is_shelved(id)) MR_CO_TRY_VOID(co_await skip_unreadable(id, error));
    }
    co_return false;
}

Task<Result<void>> Compactor::draft_fresh_rows(ShelfDraft& draft) {
    std::vector<std::shared_ptr<Segment>> sealed;
    std::vector<Lsn> changes;
    MR_CO_TRY_VOID(co_await visit_segments([&](const std::shared_ptr<Segment>& segment) {
        if (!parts_.table.can_shelve(*segment)) return;
        sealed.push_back(segment);
        changes.push_back(segment->admitted.newest);
    }));
    if (sealed.size() <= options_.sealed_kept) co_return ok();
    // The latest ones stay, because their writers may yet ask for their last event numbers.
    const auto latest_to_go = changes.end() - 1 - static_cast<std::ptrdiff_t>(options_.sealed_kept);
    std::ranges::nth_element(changes, latest_to_go);
    const Lsn through = std::min(*latest_to_go, idle_through_);
    const auto stays = [through](const std::shared_ptr<Segment>& segment) {
        return segment->admitted.newest > through;
    };
    std::erase_if(sealed, stays);
    if (sealed.size() < options_.shelf_rows_min) co_return ok();
    for (const std::shared_ptr<Segment>& segment : sealed) {
        if (draft.bytes >= options_.shelf_bytes) {
            has_more_to_shelve_ = true;
            break;
        }
        if (turns_.is_over()) co_await turns_.rest();
        if (stays(segment)) continue;
        draft.rows.push_back(container::encode_shelf_row(snapshot_row(*segment, parts_.table.committed())));
        draft.origins[segment->key] = {segment, segment->admitted.newest, {}};
        draft.bytes += draft.rows.back().bytes.size();
    }
    co_return check_running();
}

Task<Result<bool>> Compactor::draft_old_rows(ShelfDraft& draft) {
    for (const ObjectId id : draft.replaced) {
        // Only this job removes a shelf, so the reference lasts.
        const Shelf& shelf = *parts_.table.shelves().find(id);
        if (shelf.taken.size() == shelf.rows) continue;
        ShelfReader reader{*parts_.storage, parts_.steps.id(), shelf.place};
        const Result<std::vector<container::ShelvedRow>> rows = co_await reader.rows();
        MR_CO_TRY_VOID(check_running());
        if (!rows) {
            for (const ObjectId copy : shelf.place.copies) MR_CO_TRY_VOID(co_await skip_unreadable(copy, rows.error()));
            co_return false;
        }
        turns_.begin();
        for (const container::ShelvedRow& old : *rows) {
            if (turns_.is_over()) co_await turns_.rest();
            if (shelf.taken.contains(old.row.key)) continue;
            draft.rows.push_back(container::encode_shelf_row(old.row));
            draft.origins[old.row.key].shelf = id;
        }
        MR_PROBE("shelf.rewritten");
    }
    co_return true;
}

Task<Result<void>> Compactor::write_shelf(ShelfDraft& draft, Shelf& shelf) {
    // Segments that were created together are read together.
    std::ranges::sort(draft.rows, {}, &EncodedRow::key);
    const container::ShelfBody body = container::encode_shelf(draft.rows, kShelfPageBytes);
    shelf.place.directory_position = kObjectHeaderBytes + body.pages.size();
    shelf.place.directory_bytes = static_cast<std::uint32_t>(body.directory.size());
    shelf.place.directory_crc = crc32c(body.directory.view());
    shelf.newest_object = body.newest_object;
    shelf.rows = static_cast<std::uint32_t>(draft.rows.size());
    shelf.live_bytes = body.pages.size();
    for (const EncodedRow& row : draft.rows) {
        if (row.partition.empty()) continue;
        container::ShelvedOffsets& offsets = shelf.partitions[row.partition];
        offsets = {std::min(offsets.first, row.offsets.first), std::max(offsets.end, row.offsets.end),
                   std::max(offsets.greatest_ms, row.offsets.greatest_ms)};
    }
    MR_CO_TRY_VOID(co_await queue_up(body.pages.size()));
    for (ObjectId& copy : shelf.place.copies) {
        MR_CO_TRY(copy, co_await plan());
        MR_CO_TRY(const auto writer, co_await create_body(ObjectKind::kShelf, copy));
        for (ByteView left = body.pages.view(); !left.empty();) {
            const std::size_t bytes = std::min<std::size_t>(left.size(), Pace::kEvenWriteBytes);
            writer->buffer().append(left.first(bytes));
            left = left.subspan(bytes);
            if (!left.empty()) MR_CO_TRY_VOID(co_await writer->hand_over());
            MR_CO_TRY_VOID(co_await pay(bytes));
        }
        writer->buffer().append(body.directory.view());
        MR_CO_TRY_VOID(co_await finish_body(*writer));
    }
    co_return ok();
}

void Compactor::put_up_shelf(ShelfDraft draft, Shelf shelf) {
    container::SegmentTable& table = parts_.table;
    const Lsn lsn = table.begin_rearranging(now_ms());
    if (shelf.rows > 0) {
        // An erasure that has marked the first copy may have come before the plan of the second.
        if (objects().find(shelf.place.id())->dirty_since_ms == container::ObjectTable::kEraseNow)
            objects().find(shelf.place.copies[1])->dirty_since_ms = container::ObjectTable::kEraseNow;
        for (const ObjectId copy : shelf.place.copies) {
            Object output;
            output.id = copy;
            output.role = container::ObjectTable::Role::kPast;
            output.bytes = shelf.live_bytes;
            add_output(output);
        }
    }
    // A segment may have changed since its row was made.
    for (const EncodedRow& row : draft.rows) {
        const ShelfDraft::Origin& origin = draft.origins.at(row.key);
        const bool is_current = origin.segment ? origin.segment->admitted.newest == origin.newest ||
                                                     MR_MUTANT("shelf.shelve_changed_segment")
                                               : !table.shelves().find(origin.shelf)->taken.contains(row.key);
        if (!is_current) {
            MR_PROBE("shelf.row_overtaken");
            shelf.taken.insert(row.key);
            shelf.live_bytes -= row.bytes.size();
        } else if (origin.segment) {
            table.shelve(origin.segment, shelf.place.id(), static_cast<std::uint32_t>(row.bytes.size()));
        }
    }
    CompactionJob replaced{CompactionJob::Kind::kShelve, {}};
    for (const ObjectId id : draft.replaced)
        std::ranges::copy(table.shelves().find(id)->place.copies, std::back_inserter(replaced.objects));
    table.add_shelf(shelf, draft.replaced);
    settle_outputs(replaced, lsn);
    draft.origins.clear();
    table.sweep_lent();
    MR_PROBE("shelf.stored");
}

Task<Result<void>> Compactor::shelve(const CompactionJob& job) {
    has_more_to_shelve_ = false;
    if (parts_.clock.now() >= shelving_due_) {
        shelving_due_ = parts_.clock.now() + options_.max_age;
        idle_through_ = std::exchange(last_look_at_, parts_.table.cursor().lsn);
        parts_.table.sweep_lent();
    }
    // Only an erasure or a lost copy is worth the space on a full storage.
    if (job.objects.empty() && parts_.needs_space()) co_return ok();

    ShelfDraft draft;
    const auto take_in = [&](const Shelf& shelf) {
        if (draft.bytes > 0 && draft.bytes + shelf.live_bytes > options_.shelf_bytes) return false;
        draft.replaced.push_back(shelf.place.id());
        draft.bytes += shelf.live_bytes;
        return true;
    };
    std::vector<const Shelf*> others;
    for (const auto& [id, shelf] : parts_.table.shelves().all()) {
        const bool is_named = std::ranges::find_first_of(job.objects, shelf.place.copies) != job.objects.end();
        if (!is_named && is_set_aside(id)) continue;
        if (!is_named && !is_stale(shelf))
            others.push_back(&shelf);
        else if (!take_in(shelf))
            has_more_to_shelve_ = true;
    }
    if (draft.replaced.empty()) {
        MR_CO_TRY_VOID(co_await draft_fresh_rows(draft));
        if (draft.rows.empty()) co_return ok();
        std::ranges::sort(others, {},
                          [](const Shelf* shelf) { return std::pair{shelf->live_bytes, shelf->place.id()}; });
        for (const Shelf* shelf : others) {
            if (shelf->live_bytes > kShelfRatio * draft.bytes || !take_in(*shelf)) break;
        }
    } else {
        // Fresh rows get the next job. A join soon takes them back, which would make a large shelf stale again.
        has_more_to_shelve_ = true;
    }
    MR_CO_TRY(const bool is_whole, co_await draft_old_rows(draft));
    if (!is_whole) {
        has_more_to_shelve_ = true;  // the next job leaves the unreadable shelf as it is
        co_return ok();
    }
    Shelf shelf;
    if (!draft.rows.empty()) MR_CO_TRY_VOID(co_await write_shelf(draft, shelf));
    put_up_shelf(std::move(draft), std::move(shelf));
    co_return ok();
}

}  // namespace millrace::tiering
