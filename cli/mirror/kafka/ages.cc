// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/ages.h"

#include <algorithm>
#include <cmath>

#include "cli/mirror/copy_calls.h"
#include "common/kafka/mirror_names.h"
#include "common/runtime/at_once.h"

namespace millrace::mirror {
namespace {

constexpr std::int64_t kMarksMax = 32;
constexpr std::int64_t kMinuteMs = 60'000;
constexpr std::int64_t kOldestMarkMs = 10 * 365 * 24 * 60 * kMinuteMs;
// Each answer may read the source's long-term storage.
constexpr std::size_t kAgeQuestionsMax = 64;
constexpr int kAgeAttempts = 3;

using AgesByTopic = std::map<std::string, records::CopyAges>;

bool has_useful_limit(const TopicCopy& topic) {
    return topic.retention_ms() >= 0 && topic.retention_ms() < kOldestMarkMs;
}

// Returns marks without offsets, newest first. They divide the limit evenly, or else suit any later limit.
records::CopyAges plan_marks(const TopicCopy& topic, std::int64_t now_ms) {
    records::CopyAges ages;
    ages.set_by_timestamps(topic.is_from_kafka);
    const std::int64_t count = std::min<std::int64_t>(2 * kMaxPartitions / std::ssize(topic.partitions), kMarksMax);
    for (std::int64_t i = 0; i < count && !topic.is_from_kafka; ++i) {
        const double share = static_cast<double>(i) / static_cast<double>(count);
        const double age_ms = has_useful_limit(topic)
                                  ? share * static_cast<double>(topic.retention_ms())
                                  : kMinuteMs * (std::pow(double{kOldestMarkMs} / kMinuteMs, share) - 1);
        records::CopyAges::Mark& mark = *ages.add_marks();
        mark.set_time_ms(now_ms - static_cast<std::int64_t>(age_ms));
        mark.mutable_offsets()->Resize(static_cast<int>(topic.partitions.size()), 0);
    }
    return ages;
}

// Goes back in time, until no partition has older records.
Task<Result<void>> fill_marks(PartitionNumbers open, AgesByTopic& ages, const OffsetsAt& ask) {
    for (int i = 0; !open.empty(); ++i) {
        for (auto& [name, time] : open) time = kafka::kByAge + ages.at(name.topic).marks(i).time_ms();
        Result<PartitionNumbers> found = co_await ask(open);
        for (int attempt = 1; !found && attempt < kAgeAttempts; ++attempt) found = co_await ask(open);
        MR_CO_TRY_VOID(found);
        for (const auto& [name, offset] : *found) {
            records::CopyAges& its = ages.at(name.topic);
            its.mutable_marks(i)->set_offsets(name.index, offset);
            if (offset == 0 || i + 1 == its.marks_size()) open.erase(name);
        }
    }
    co_return ok();
}

Task<Result<void>> store_ages(client::ClientCore& target, const TopicCopy& topic, records::CopyAges ages) {
    auto& marks = *ages.mutable_marks();
    while (marks.size() > 1 && std::ranges::max(marks.rbegin()->offsets()) == 0) marks.RemoveLast();
    records::CopyRequest request;
    request.set_id(topic.id);
    request.set_change(records::CopyRequest::NOTE);
    *request.mutable_ages() = std::move(ages);
    MR_CO_TRY_VOID(co_await change_copy(target.controller, topic.stream, std::move(request)));
    co_return ok();
}

}  // namespace

bool arrives_late(const TopicCopy& topic, std::int64_t since_ms, std::int64_t now_ms) {
    const std::int64_t late_ms = now_ms - std::max(since_ms, topic.aged_ms);
    if (topic.is_from_kafka || late_ms < kMinuteMs) return false;
    return late_ms > (has_useful_limit(topic) ? topic.retention_ms() / kMarksMax : 60 * kMinuteMs);
}

Task<void> copy_ages(client::ClientCore& target, std::vector<TopicCopy*> topics, OffsetsAt ask, std::int64_t now_ms) {
    AgesByTopic ages;
    std::vector<PartitionNumbers> questions;
    for (const TopicCopy* const topic : topics) {
        ages[topic->name] = plan_marks(*topic, now_ms);
        if (topic->is_from_kafka) continue;
        for (const PartitionCopy& partition : topic->partitions) {
            if (questions.empty() || questions.back().size() == kAgeQuestionsMax) questions.emplace_back();
            questions.back()[partition.name];
        }
    }
    std::map<std::string, Error> failures;
    for (const PartitionNumbers& some : questions) {
        const Result<void> filled = co_await fill_marks(some, ages, ask);
        if (filled) continue;
        for (const auto& one : some) failures.emplace(one.first.topic, filled.error());
    }
    const auto store = [&](TopicCopy* topic) -> Task<Result<void>> {
        Result<void> done = failures.contains(topic->name) ? failures.at(topic->name) : ok();
        if (done) done = co_await store_ages(target, *topic, std::move(ages.at(topic->name)));
        topic->ages_trouble = done ? "" : done.error().detail();
        topic->aged_ms = now_ms;
        topic->wants_ages = false;
        co_return ok();
    };
    (void)co_await for_each_at_once(std::move(topics), store, 16);
}

}  // namespace millrace::mirror
