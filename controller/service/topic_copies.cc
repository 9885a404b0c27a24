// SPDX-License-Identifier: Apache-2.0
#include "controller/service/topic_copies.h"

#include "common/runtime/at_once.h"
#include "controller/retention/topic_rules.h"
#include "controller/store/copied_ages.h"
#include "controller/store/topic_limits.h"
#include "controller/store/topics.h"

namespace millrace::controller::service {
namespace {

// Both bound the stream's record. Beyond the first, a partition's newest range grows instead.
constexpr int kExactSkipsMax = 1024;
constexpr int kAgeNumbersMax = 3 * kMaxPartitions;

Result<void> check_copied_partition(const records::StreamRecord& record, std::int32_t index) {
    if (index >= 0 && index < record.topic().partitions_size()) return ok();
    return Error{ErrorCode::kInvalidArgument, "the topic has no partition " + std::to_string(index)};
}

void add_skip(const records::CopySkip& skip, records::CopyRecord& copy) {
    records::SkippedRecord* near = nullptr;
    for (records::SkippedRecord& old : *copy.mutable_skipped()) {
        if (old.partition() != skip.partition() || old.is_cleaned() != skip.is_cleaned()) continue;
        if (old.begin() <= skip.begin() && skip.end() <= old.end()) return;
        const bool touches = skip.begin() <= old.end() && old.begin() <= skip.end();
        if (touches || copy.skipped_size() >= kExactSkipsMax) near = &old;
    }
    if (near == nullptr) {
        near = copy.add_skipped();
        near->set_partition(skip.partition());
        near->set_is_cleaned(skip.is_cleaned());
        near->set_begin(skip.begin());
    }
    near->set_begin(std::min(near->begin(), skip.begin()));
    near->set_end(std::max(near->end(), skip.end()));
}

// The sizes to which the topic's limits for all partitions together would shrink each of them now.
Task<Result<std::vector<retention::SizesToKeep>>> find_whole_sizes(segments::Segments& stores, const StreamName& name,
                                                                   records::StreamRecord record, Deadline deadline) {
    store::convert_limits(record);
    const TopicLimits all = limits_in(store::present_settings(record));
    // A size that is carried over takes no copied record before newer ones have filled it.
    const TopicLimits limits{
        .topic_bytes = store::is_carried_over(record.topic(), kWholeSizeSetting) ? std::nullopt : all.topic_bytes,
        .max_bytes = store::is_carried_over(record.topic(), kMaxSizeSetting) ? std::nullopt : all.max_bytes};
    const std::vector<SegmentId> ids = store::segment_for_each_partition(record);
    std::vector<retention::PartitionFacts> facts(ids.size());
    const auto measure = [&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY(facts[index].bytes, co_await stores.query_partition(segment_name(name, ids[index]),
                                                                      {wire::PartitionQuery::Kind::kBytes}, deadline));
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    if (limits != TopicLimits{}) MR_CO_TRY_VOID(co_await for_each_at_once(executor, ids.size(), measure));
    co_return retention::sizes_to_keep(limits, facts);
}

}  // namespace

Result<bool> note_in_copy(const records::CopyRequest& request, records::StreamRecord& record) {
    records::CopyRecord& copy = *record.mutable_copy();
    const std::string before = copy.SerializeAsString();
    if (request.skipped_size() > kMaxPartitions)
        return Error{ErrorCode::kInvalidArgument, "the request has more skipped ranges than a topic has partitions"};
    for (const records::CopySkip& skip : request.skipped()) {
        MR_TRY_VOID(check_copied_partition(record, skip.partition()));
        if (skip.begin() < 0 || skip.begin() >= skip.end())
            return Error{ErrorCode::kInvalidArgument, "a skipped range is empty, or begins below 0"};
        add_skip(skip, copy);
    }
    if (request.has_ages()) {
        copy.set_ages_by_timestamps(request.ages().by_timestamps());
        copy.clear_ages();
    }
    int numbers = 0;
    for (const records::CopyAges::Mark& given : request.ages().marks()) {
        numbers += 1 + given.offsets_size();
        if (numbers > kAgeNumbersMax || given.offsets_size() > record.topic().partitions_size())
            return Error{ErrorCode::kInvalidArgument, "the ages have too many marks or partitions"};
        records::AgeMarkRecord& mark = *copy.add_ages();
        mark.set_time_ms(given.time_ms());
        *mark.mutable_offsets() = given.offsets();
    }
    return copy.SerializeAsString() != before;
}

void describe_notes(const records::CopyRecord& noted, records::Copy& reply) {
    reply.set_knows_ages(noted.ages_by_timestamps() || !noted.ages().empty());
    for (const records::SkippedRecord& stored : noted.skipped()) {
        records::CopySkip& skip = *reply.add_skipped();
        skip.set_partition(stored.partition());
        skip.set_begin(stored.begin());
        skip.set_end(stored.end());
        skip.set_is_cleaned(stored.is_cleaned());
    }
}

Task<Result<void>> settle_copied_ages(segments::Segments& stores, StreamName name, records::StreamRecord& record,
                                      Deadline deadline) {
    if (!record.copy().ages_by_timestamps() && record.copy().ages().empty()) co_return ok();
    records::TopicRecord& topic = *record.mutable_topic();
    topic.mutable_copied_ages()->Swap(record.mutable_copy()->mutable_ages());
    const std::vector<SegmentId> ids = store::segment_for_each_partition(record);
    const auto settle = [&](std::size_t place) -> Task<Result<void>> {
        MR_CO_TRY(const std::int64_t end,
                  co_await stores.query_partition(segment_name(name, ids[place]), {wire::PartitionQuery::Kind::kEnd},
                                                  deadline));
        const int index = static_cast<int>(place);
        if (record.copy().ages_by_timestamps()) topic.mutable_partitions(index)->set_copied_end(end);
        // A lost source may have been further, and later records must not inherit its ages.
        for (records::AgeMarkRecord& mark : *topic.mutable_copied_ages()) {
            if (index < mark.offsets_size()) mark.set_offsets(index, std::min(mark.offsets(index), end));
        }
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    co_return co_await for_each_at_once(executor, ids.size(), settle);
}

Task<Result<std::vector<std::int64_t>>> find_reaches(segments::Segments& stores, StreamName name,
                                                     const records::StreamRecord& record,
                                                     const records::CopyRequest& request, Deadline deadline) {
    using Kind = wire::PartitionQuery::Kind;
    if (request.limits_size() > record.topic().partitions_size())
        co_return Error{ErrorCode::kInvalidArgument, "the request has more limits than the topic has partitions"};
    const std::vector<SegmentId> ids = store::segment_for_each_partition(record);
    std::vector<std::int64_t> reaches(static_cast<std::size_t>(request.limits_size()));
    if (reaches.empty()) co_return reaches;
    MR_CO_TRY(const auto whole, co_await find_whole_sizes(stores, name, record, deadline));
    const auto find = [&](std::size_t place) -> Task<Result<void>> {
        const records::CopyLimit& limit = request.limits(static_cast<int>(place));
        MR_CO_TRY_VOID(check_copied_partition(record, limit.partition()));
        const auto index = static_cast<std::size_t>(limit.partition());
        const auto widen = [&](Kind kind, std::int64_t number, std::int64_t at_most) -> Task<Result<void>> {
            MR_CO_TRY(const std::int64_t offset,
                      co_await stores.query_partition(segment_name(name, ids[index]), {kind, number}, deadline));
            reaches[place] = std::max(reaches[place], std::min(offset, at_most));
            co_return ok();
        };
        if (const std::int64_t time_ms = limit.before_ms(); time_ms > 0) {
            const auto& marks = record.has_copy() ? record.copy().ages() : record.topic().copied_ages();
            reaches[place] = store::copied_before(marks, index, time_ms);
            const std::int64_t stamped_end = record.copy().ages_by_timestamps()
                                                 ? INT64_MAX
                                                 : record.topic().partitions(limit.partition()).copied_end();
            if (stamped_end > 0) MR_CO_TRY_VOID(co_await widen(Kind::kStampedBefore, time_ms, stamped_end));
            if (time_ms > record.created_ms()) MR_CO_TRY_VOID(co_await widen(Kind::kStoredBefore, time_ms, INT64_MAX));
        }
        if (const auto bytes = whole[index].when_read)
            MR_CO_TRY_VOID(co_await widen(Kind::kLeavingBytes, *bytes, INT64_MAX));
        if (!limit.has_bytes() || limit.bytes() < 0) co_return ok();
        co_return co_await widen(Kind::kLeavingBytes, limit.bytes(), INT64_MAX);
    };
    const Executor executor = co_await this_executor();
    MR_CO_TRY_VOID(co_await for_each_at_once(executor, reaches.size(), find));
    co_return reaches;
}

}  // namespace millrace::controller::service
