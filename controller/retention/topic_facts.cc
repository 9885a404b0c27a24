// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/topic_facts.h"

#include <algorithm>

#include "common/runtime/at_once.h"

namespace millrace::controller::retention {

Task<Result<records::PartitionsReply>> TopicFacts::describe(records::PartitionsRequest request) {
    using Kind = wire::PartitionQuery::Kind;
    using Numbers = google::protobuf::RepeatedField<std::int64_t>;
    records::PartitionsReply reply;
    while (reply.facts_size() < request.questions_size()) reply.add_facts();
    // A timeout for each partition would hold up the whole round.
    bool has_timed_out = false;
    const auto answer = [&](std::size_t index) -> Task<Result<void>> {
        const records::PartitionsRequest::Question& question = request.questions(static_cast<int>(index));
        records::PartitionsReply::Facts& facts = *reply.mutable_facts(static_cast<int>(index));
        const auto ask = [&](Kind kind, std::int64_t number) {
            return segments_.query_partition(question.segment(), {kind, std::max<std::int64_t>(number, 0)},
                                             Deadline::after(clock_, kQueryTimeout));
        };
        if (question.with_offsets()) {
            // The three offsets only rise, so they stay in this order.
            MR_CO_TRY(const std::int64_t start, co_await ask(Kind::kStart, 0));
            MR_CO_TRY(const std::int64_t stable, co_await ask(Kind::kStable, 0));
            MR_CO_TRY(const std::int64_t end, co_await ask(Kind::kEnd, 0));
            MR_CO_TRY(const std::int64_t bytes, co_await ask(Kind::kBytes, 0));
            facts.set_start(start);
            facts.set_stable(stable);
            facts.set_end(end);
            facts.set_bytes(bytes);
        }
        const auto search = [&](Kind kind, const Numbers& numbers, Numbers* answers) -> Task<void> {
            for (const std::int64_t number : numbers) {
                Result<std::int64_t> found = std::int64_t{0};
                if (!has_timed_out) found = co_await ask(kind, number);
                answers->Add(found ? *found : 0);
                if (found) continue;
                reply.set_trouble(found.error().to_string());
                has_timed_out = has_timed_out || found.error().is(ErrorCode::kTimedOut);
            }
        };
        co_await search(Kind::kBytes, question.sizes_from(), facts.mutable_sizes_from());
        co_await search(Kind::kLeavingBytes, question.leaving(), facts.mutable_leaving());
        co_await search(Kind::kStoredBefore, question.stored_before(), facts.mutable_stored_before());
        co_await search(Kind::kStampedBefore, question.stamped_before(), facts.mutable_stamped_before());
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    MR_CO_TRY_VOID(co_await for_each_at_once(executor, static_cast<std::size_t>(request.questions_size()), answer,
                                             kPartitionsAtOnce));
    co_return reply;
}

}  // namespace millrace::controller::retention
