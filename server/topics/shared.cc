// SPDX-License-Identifier: Apache-2.0
#include "server/topics/shared.h"

#include <algorithm>
#include <utility>

namespace millrace::kafka::topic_service {

Task<MemoryBudget::Grant> take_memory(MemoryBudget& budget, std::size_t bytes, Clock& clock, Deadline deadline) {
    MemoryBudget::Wait wait;
    auto grant = co_await budget.take(std::min(bytes, budget.bytes_max()), clock, deadline, wait);
    co_return grant ? std::move(grant).value() : MemoryBudget::Grant{};
}

Task<topics::Fetched> fetch_paid(topics::Partitions& partitions, topics::ContainerHandle container,
                                 std::string partition, topics::FetchRequest request, MemoryBudget& budget,
                                 Clock& clock, MemoryBudget::Grant& grant) {
    // Nothing says how large the first batch is, so only a second try reserves memory for a large one and its pieces.
    for (const bool is_large : {false, true}) {
        const std::size_t bytes =
            kReadExtraBytes + (is_large ? 2 * topics::Partitions::kRecordBytesMax : request.bytes_max);
        if (!grant) grant = co_await take_memory(budget, bytes, clock, Deadline::after(clock, std::chrono::seconds{1}));
        if (!grant) break;
        request.first_bytes_max = is_large ? SIZE_MAX : bytes;
        topics::Fetched fetched = co_await partitions.fetch(container, partition, request);
        if (fetched.bytes == 0)
            grant = {};
        else if (MemoryBudget::Grant exact = budget.try_take(fetched.bytes))
            grant = std::move(exact);
        if (is_large || !request.first_whole || fetched.bytes > 0 || !fetched.has_more) co_return fetched;
    }
    topics::Fetched unpaid;
    unpaid.status = topics::Status::kNotCached;
    co_return unpaid;
}

Task<void> search_at_once(Shared& shared, std::size_t count, std::size_t parts,
                          std::function<Task<void>(std::size_t)> search) {
    constexpr std::size_t kSearchBytes = 256 * 1024;
    const Executor executor = co_await this_executor();
    std::size_t next = 0;
    Gate helpers;
    // The helpers start once the first search waits. They leave memory for fetches and preludes.
    for (std::size_t helper = 1; helper < std::min(count, (kSearchesAtOnce + parts - 1) / parts); ++helper) {
        helpers.spawn(executor, [&]() -> Task<void> {
            if (next == count) co_return;
            MemoryBudget& budget = shared.read_back_memory;
            const MemoryBudget::Grant grant = budget.try_take(kSearchBytes, budget.bytes_max() / 2);
            while (grant && next < count) co_await search(next++);
        });
    }
    while (next < count) co_await search(next++);
    co_await helpers.close();
}

Failure failure_of(const topics::Answer& answer, Loop& loop) {
    const std::string detail = answer.error ? answer.error->detail() : "";
    switch (answer.status) {
        case topics::Status::kOk:
        case topics::Status::kNotCached:
            return {};
        case topics::Status::kNoSuchPartition:
            return no_partition();
        case topics::Status::kOutOfRange:
            return {Code::kOffsetOutOfRange};
        case topics::Status::kUnavailable:
            return {Code::kKafkaStorageError, detail};
        case topics::Status::kFailed:
            if (answer.error) loop.shard.pressure().report_bad_read(*answer.error);
            return {Code::kCorruptMessage, detail};
        case topics::Status::kStopped:
            break;
    }
    return not_leader();
}

}  // namespace millrace::kafka::topic_service
