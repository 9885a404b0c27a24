// SPDX-License-Identifier: Apache-2.0
#include "controller/time/seek.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/model/store_attributes.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "controller/segments/requests.h"
#include "controller/store/records.h"

namespace millrace::controller::time {

namespace {

// The binary search compares the times of seals, which a wrong clock can distort. So it stops within this many epochs
// of its goal, and the walk from there uses only the stores' time indexes. A clock may be behind for fewer scales than
// this without misleading the search.
constexpr std::int32_t kWalkedEpochs = 32;

struct Seek {
    store::StreamStore& store;
    segments::Segments& segments;
    const StreamName name;
    const store::SharedStream stream;
    const stream::Cut head;
    const std::int64_t time_ms;
    const Deadline deadline;

    Task<Result<stream::Cut>> run() {
        const auto current = static_cast<std::int32_t>(stream->record.current().epoch());
        MR_CO_TRY(const std::int32_t reached, co_await store::epoch_reached(store, name, stream, head));
        MR_CO_TRY(const std::int32_t first, co_await search(reached, current));
        MR_CO_TRY(stream::Epoch epoch, co_await store.epoch(name, stream, std::min(first, current)));
        while (epoch.epoch.number() < current) {
            MR_CO_TRY(const auto next, co_await store.epoch_record(name, stream, epoch.epoch.number() + 1));
            MR_CO_TRY(const bool passed, co_await have_only_older_events(store::to_ids(next->sealed())));
            if (!passed) break;
            MR_CO_TRY(epoch, store::follow(epoch, *next));
        }
        co_return co_await cut_in(std::move(epoch));
    }

    // Returns an epoch that had begun before the time. The times in the epochs' records are no help: for a manual
    // scale, the client chooses them.
    Task<Result<std::int32_t>> search(const std::int32_t first, std::int32_t high) {
        const auto earlier = [first](std::int32_t epoch) {
            return MR_MUTANT("time.trust_one_seal") ? epoch : std::max(first, epoch - kWalkedEpochs);
        };
        std::int32_t low = first;
        while (high - low > kWalkedEpochs) {
            const std::int32_t middle = low + (high - low) / 2;
            // At least one of these two seals had a right clock, so both together prove the earlier epoch.
            MR_CO_TRY(bool had_ended, co_await seems_to_end_before(middle));
            if (had_ended && earlier(middle) > first) {
                MR_CO_TRY(had_ended, co_await seems_to_end_before(earlier(middle)));
            }
            (had_ended ? low : high) = middle;
        }
        co_return earlier(low);
    }

    // Scales run one at a time. If the next scale had sealed a segment by then, this epoch's scale had finished.
    Task<Result<bool>> seems_to_end_before(std::int32_t epoch) {
        MR_CO_TRY(const auto next, co_await store.epoch_record(name, stream, epoch + 1));
        if (next->sealed().empty()) co_return false;
        const auto sealed = co_await segments::info(segments, segment_name(name, SegmentId{next->sealed(0)}), deadline);
        if (!sealed && !sealed.error().is(ErrorCode::kNotFound)) co_return sealed.error();
        co_return sealed && sealed->last_modified_ms / 1000 < time_ms / 1000;
    }

    Task<Result<std::int64_t>> offset_in(std::string segment) {
        MR_CO_TRY(const std::int64_t offset,
                  co_await segments::attribute(segments, std::move(segment), offset_at_attribute(time_ms), deadline));
        co_return std::max<std::int64_t>(offset, 0);
    }

    Task<Result<bool>> have_only_older_events(std::vector<SegmentId> sealed) {
        std::vector<std::string> names;
        for (const SegmentId id : sealed) names.push_back(segment_name(name, id));
        bool older = true;
        const auto check = [&](std::string segment) -> Task<Result<void>> {
            const Result<std::int64_t> length = co_await segments.length(segment, deadline);
            if (!length) co_return length.error().is(ErrorCode::kNotFound) ? ok() : Result<void>{length.error()};
            MR_CO_TRY(const std::int64_t offset, co_await offset_in(segment));
            older = older && offset >= *length;
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(std::move(names), check));
        co_return older;
    }

    // Returns the cut within this epoch. For keys that were truncated beyond the epoch, it uses the head.
    Task<Result<stream::Cut>> cut_in(stream::Epoch epoch) {
        std::map<std::string, stream::CutEntry> by_name;
        std::vector<std::string> names;
        for (const stream::Segment& segment : epoch.segments) {
            if (head.reading(segment) == stream::Reading::kDone) continue;
            names.push_back(segment_name(name, segment.id));
            by_name[names.back()] = {segment, 0};
        }
        for (const stream::CutEntry& entry : head.entries()) {
            const std::string segment = segment_name(name, entry.segment.id);
            if (entry.segment.id.epoch() > epoch.epoch || by_name.contains(segment)) by_name[segment] = entry;
        }
        const auto look_up = [&](std::string segment) -> Task<Result<void>> {
            MR_CO_TRY(const std::int64_t offset, co_await offset_in(segment));
            by_name[segment].offset = std::max(by_name[segment].offset, offset);
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(std::move(names), look_up));
        std::vector<stream::CutEntry> entries;
        for (const auto& [segment, entry] : by_name) entries.push_back(entry);
        co_return stream::Cut::of(std::move(entries));
    }
};

}  // namespace

Task<Result<stream::Cut>> cut_at(store::StreamStore& store, segments::Segments& segments, StreamName name,
                                 store::SharedStream stream, std::int64_t time_ms, Deadline deadline) {
    MR_CO_TRY(stream::Cut head, co_await store::accepted_cut(store, name, stream, stream->record.head()));
    // A time of 0 is how clients ask for the head.
    if (time_ms <= 0) co_return head;
    Seek seek{store, segments, name, std::move(stream), std::move(head), time_ms, deadline};
    Result<stream::Cut> cut = co_await seek.run();
    if (cut || !(cut.error().is(ErrorCode::kNotFound) || cut.error().is(ErrorCode::kWrongHost))) co_return cut;
    // A truncation has just deleted a segment, or a container is moving. Clients retry the call after this error.
    co_return Error{ErrorCode::kUnavailable, "cannot seek in '" + name.to_string() + "' now: " + cut.error().detail()};
}

}  // namespace millrace::controller::time
