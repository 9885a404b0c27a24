// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/user_cut.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "controller/store/records.h"

namespace millrace::controller::retention {

Task<Result<UserCut>> UserCut::find(PartitionCuts& topic, const stream::Cut& cut, records::TopicRequest::Cut meaning) {
    UserCut found{std::vector<PartitionCuts::Within>(topic.partitions().size()), meaning.is_tail()};
    const auto find_in = [&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY_VOID(co_await topic.measure(index));
        PartitionCuts::Within& within = found.partitions[index];
        const std::int64_t stable = topic.partitions()[index].stable;
        within.reach.offset = stable;
        if (meaning.is_tail()) co_return ok();
        MR_CO_TRY(within, co_await topic.within(index, cut));
        if (within.cleaned.empty() || meaning.time_ms() <= 0) co_return ok();
        // The store knows only the time of the newest cleaned record, so all of them go, or none.
        MR_CO_TRY(const std::int64_t old, co_await topic.ask(index, Query::Kind::kStoredBefore, meaning.time_ms()));
        if (old <= 0) co_return ok();
        within.reach = {std::min(old, stable)};
        // That offset may pass only the partition's older segments.
        for (const SegmentId segment : std::exchange(within.cleaned, {})) {
            MR_CO_TRY(const bool takes_all, co_await topic.reaches(within.reach.offset, segment, cut));
            if (!takes_all) within.cleaned.insert(segment);
        }
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await topic.for_each(find_in));
    co_return found;
}

Task<Result<std::vector<std::int64_t>>> UserCut::excess(PartitionCuts& topic, const stream::Cut& cut) const {
    std::vector<std::int64_t> offsets(partitions.size());
    const auto count = [&](std::size_t index) -> Task<Result<void>> {
        const std::int64_t wanted = partitions[index].reach.offset;
        const std::int64_t kept = std::max(wanted, topic.partitions()[index].start);
        MR_CO_TRY(const std::int64_t forced, co_await topic.forced_start(index, cut, wanted));
        if (forced > kept) offsets[index] = forced - kept + (wanted < 0 ? topic.record_of(index).prelude_bytes() : 0);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await topic.for_each(count));
    co_return offsets;
}

Task<Result<void>> UserCut::plan(PartitionCuts& topic, const stream::Cut& cut, records::StreamRecord& record) const {
    if (is_tail) {
        // The tail may have moved on, and the head must not stay behind the partitions' starts.
        MR_CO_TRY_VOID(co_await topic.for_each(
            [&](std::size_t index) { return topic.take_from_all(index, partitions[index].reach); }));
        const auto before_cut = [&cut](const stream::Segment& segment) {
            const std::int64_t position = position_in(cut, segment);
            return stream::Deletable{position, position == Query::kAll};
        };
        co_return co_await topic.plan(record, before_cut, true);
    }
    std::set<SegmentId> held;
    for (const PartitionCuts::Within& one : partitions) held.insert(one.cleaned.begin(), one.cleaned.end());
    records::StreamCutRecord head;
    for (const stream::CutEntry& entry : cut.entries()) {
        head.add_segments(entry.segment.id.value);
        head.add_offsets(held.contains(entry.segment.id) ? position_in(topic.head(), entry.segment) : entry.offset);
    }
    store::begin_truncation(record, std::move(head));
    for (const PartitionCuts::Within& one : partitions)
        record.mutable_truncate()->add_starts(std::max<std::int64_t>(one.reach.offset, 0));
    co_return ok();
}

Result<void> UserCut::check_complete() const {
    constexpr std::size_t kNamedMax = 10;
    std::vector<std::string> missed;
    for (std::size_t index = 0; index < partitions.size() && missed.size() <= kNamedMax; ++index) {
        if (!partitions[index].cleaned.empty())
            missed.push_back(missed.size() < kNamedMax ? std::to_string(index) : "and more");
    }
    if (missed.empty()) return ok();
    return Error{ErrorCode::kFailedPrecondition,
                 "the cleaned records of partition " + join(missed, ", ") +
                     " remain, because some may lie behind the position; all else before it is deleted. Remove them "
                     "with Kafka's DeleteRecords, or with 'millrace stream truncate --at tail'"};
}

}  // namespace millrace::controller::retention
