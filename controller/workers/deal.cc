// SPDX-License-Identifier: Apache-2.0
#include "controller/workers/deal.h"

#include <numeric>

#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::controller::workers {

std::string new_range_id(std::uint64_t revision, Random& random) {
    ByteBuffer id;
    BigEndianWriter out{id};
    out.u64(revision);
    out.u64(random.next());
    return std::string{as_text(id.view())};
}

Task<Result<RangePlaces>> load_places(Context& context, store::StoredWorkers workers,
                                      std::vector<records::RangeTimers>* timers) {
    RangePlaces places(static_cast<std::size_t>(workers.record.ranges_size()));
    if (timers != nullptr) timers->resize(places.size());
    store::BookmarkStore bookmarks{context.streams};
    const auto load = [&](std::size_t i) -> Task<Result<void>> {
        MR_CO_TRY(const auto bookmark,
                  co_await bookmarks.load(workers.bookmark_of(workers.record.ranges(static_cast<int>(i)))));
        records::RangeTimers* const own = timers != nullptr ? &(*timers)[i] : nullptr;
        if (bookmark) places[i] = proto::decode_places(bookmark->record.places(), own);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(context.runtime.executor, places.size(), load, 64));
    co_return places;
}

Task<Result<RangePlaces>> Deal::fence(std::vector<int> indexes, bool may_be_missing) {
    RangePlaces places(static_cast<std::size_t>(was_.record.ranges_size()));
    store::BookmarkStore unfenced{context_.streams};
    const auto end = [&](int index) -> Task<Result<void>> {
        const records::RangeRecord& range = was_.record.ranges(index);
        const store::BookmarkKey key = was_.bookmark_of(range);
        auto last = MR_MUTANT("workers.deal_before_fence") ? unfenced.load(key) : context_.bookmarks.end(key);
        MR_CO_TRY(const std::optional<store::StoredBookmark> bookmark, co_await std::move(last));
        if (!bookmark && !may_be_missing) co_return Error{ErrorCode::kVersionMismatch, "a key range has gone"};
        auto& ranges = *next_.mutable_ranges();
        ranges.erase(std::ranges::find(ranges, range.id(), &records::RangeRecord::id));
        if (!bookmark) co_return ok();
        records::RangeTimers& timers = fenced_.emplace_back(proto::keys_of(range), records::RangeTimers{}).second;
        places[static_cast<std::size_t>(index)] = proto::decode_places(bookmark->record.places(), &timers);
        if (bookmark->record.decided() == 0 || next_.table().name().empty()) co_return ok();
        records::EndedRange& ended = *next_.add_ended();
        ended.set_id(range.id());
        ended.set_decided(bookmark->record.decided());
        ended.set_low(range.low());
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(indexes), std::cref(end)));
    co_return places;
}

Task<Result<RangePlaces>> Deal::fence_all(bool may_be_missing) {
    std::vector<int> all(static_cast<std::size_t>(was_.record.ranges_size()));
    std::iota(all.begin(), all.end(), 0);
    return fence(std::move(all), may_be_missing);
}

// An heir goes on from the lowest values of the ranges that had its keys.
records::RangeTimers Deal::timers_for(const KeyRange& keys) const {
    std::optional<records::RangeTimers> lowest;
    for (const auto& [had, timers] : fenced_) {
        if (!had.overlaps(keys)) continue;
        if (!lowest) lowest = timers;
        lowest->set_cursor_ms(std::min(lowest->cursor_ms(), timers.cursor_ms()));
        if (timers.scanned() < lowest->scanned()) lowest->set_scanned(timers.scanned());
        if (timers.import_ms() != 0 && (lowest->import_ms() == 0 || timers.import_ms() < lowest->import_ms()))
            lowest->set_import_ms(timers.import_ms());
    }
    if (lowest && proto::has_timer_rows(next_)) return *lowest;
    // After a reset, the table may have other rows, but an import may still run.
    records::RangeTimers anew;
    if (lowest) anew.set_import_ms(lowest->import_ms());
    return anew;
}

void Deal::add(records::RangeRecord heir, const proto::PlacesByStream& places) {
    heir.set_id(new_range_id(was_.record.revision(), context_.runtime.random));
    proto::PlacesByStream start;
    for (const records::WorkersInput& input : next_.inputs()) {
        const auto found = places.find(proto::stream_of(input));
        if (found == places.end()) continue;
        SegmentPlaces& own = start[found->first];
        for (const auto& one : found->second) {
            if (one.second.keys.overlaps(proto::keys_read(heir, input))) own.insert(own.end(), one);
        }
    }
    heirs_[heir.id()] = proto::encode_places(start, timers_for(proto::keys_of(heir)));
    if (heir.worker() != 0) next_.mutable_table()->set_may_change(false);
    *next_.add_ranges() = std::move(heir);
}

Task<Result<void>> Deal::finish(std::string reason, std::optional<store::WorkersStore::GroupChange> group) {
    auto& ranges = *next_.mutable_ranges();
    std::sort(ranges.begin(), ranges.end(), [](const auto& a, const auto& b) { return a.low() < b.low(); });
    MR_CO_TRY_VOID(co_await context_.store.replace(was_, next_, heirs_, std::move(group)));
    if (!heirs_.empty()) {
        MR_LOG_INFO("key ranges have changed", {"group", was_.name.to_string()}, {"reason", reason},
                    {"ranges", ranges.size()});
    }
    co_return ok();
}

}  // namespace millrace::controller::workers
