// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/lost_source.h"

#include "cli/mirror/batch_calls.h"
#include "cli/mirror/copy_calls.h"
#include "cli/mirror/finished_copy.h"
#include "client/control/call_into.h"
#include "client/streams/stream_admin.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "common/model/copy.h"
#include "common/model/offset_gap.h"
#include "common/runtime/at_once.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::mirror {

namespace {

constexpr std::size_t kFinishesAtOnce = 16;
constexpr int kGapAttempts = 30;
constexpr std::chrono::seconds kGapRetry{1};

// The source may have given out later offsets. Returns the offset at which the copied records end.
Task<Result<std::int64_t>> skip_lost_offsets(BatchCalls& calls, StreamName stream, SegmentId partition,
                                             std::int64_t now_ms, bool is_retry) {
    MR_CO_TRY(const wire::BatchesCopied found, co_await calls.call(stream, partition, {}, is_retry));
    const wire::CopyBatches skip{.expected_end = found.end, .new_end = offset_behind_gap(found.end, now_ms)};
    const Result<wire::BatchesCopied> skipped = co_await calls.call(stream, partition, skip, false);
    if (skipped && !skipped->stored)
        co_return Error{ErrorCode::kUnavailable, "a mirror still writes this topic. Stop it"};
    // A sealed copy gives out no offset. An earlier finish, which has left its gaps first, may have ended this copy.
    if (!skipped && !skipped.error().is(ErrorCode::kSealed) && !skipped.error().is(ErrorReason::kNoCopy))
        co_return skipped.error();
    co_return found.end;
}

// Leaves a gap in each partition, and says where the copied records end.
Task<Result<std::string>> end_topic(const Context& context, BatchCalls& calls, StreamName stream, std::string name) {
    client::ClientCore& target = context.target;
    records::TopicRequest request;
    request.set_scope(stream.scope);
    request.set_topic(name);
    request.set_with_offsets(true);
    MR_CO_TRY(const records::Topic topic,
              co_await client::ask(target.controller, proto::kDescribeTopicMethod, request));
    std::vector<std::string> ends(static_cast<std::size_t>(topic.partitions_size()));
    const std::int64_t now_ms = target.runtime.clock.wall_now().time_since_epoch().count();
    const auto end_partition = [&](std::size_t index) -> Task<Result<void>> {
        const SegmentId partition{topic.partitions(static_cast<int>(index)).first_segment()};
        Result<std::int64_t> end = co_await skip_lost_offsets(calls, stream, partition, now_ms, false);
        for (int attempt = 1; !end && client::is_worth_retry(end.error()) && attempt < kGapAttempts; ++attempt) {
            co_await sleep_for(target.runtime.clock, kGapRetry);
            end = co_await skip_lost_offsets(calls, stream, partition, now_ms, true);
        }
        if (!end)
            co_return std::move(end).error().while_doing("partition " + std::to_string(index) + " of topic " + name);
        ends[index] = std::to_string(*end);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(target.runtime.executor, ends.size(), end_partition));
    co_return "its partitions end at the offsets " + join(ends, " ") + ", and go on at least " +
        std::to_string(kRecoveryOffsetGap) + " higher";
}

Task<Result<std::string>> end_of_stream(client::ClientCore& target, StreamName stream) {
    client::StreamAdmin admin{target};
    MR_CO_TRY(const Position tail, co_await admin.tail(std::move(stream)));
    co_return "it ends at " + tail.to_string();
}

}  // namespace

Task<Result<void>> finish_without_source(Context context, Patterns patterns) {
    client::ClientCore& target = context.target;
    MR_CO_TRY(std::vector<StreamName> streams, co_await list_possible_copies(target.controller, patterns));
    bool matched = false;
    bool holds = false;
    BatchCalls calls{target};
    const auto finish = [&](StreamName stream) -> Task<Result<void>> {
        const Result<records::Copy> copy = co_await describe_copy(target.controller, stream);
        if (!copy) co_return copy.error().is(ErrorCode::kNotFound) ? ok() : copy.error();
        const Result<StreamName> from = StreamName::parse(copy->source());
        const bool is_topic = !copy->topic().empty();
        const bool matches = is_topic ? patterns.has_topic(copy->topic()) : from && patterns.has_stream(*from);
        if (is_topic && !matches && !copy->finished() && patterns.has_stream(stream)) {
            context.say(stream.to_string() + " is a mirror topic, and stays one. Finish it with --topics " +
                        copy->topic() + " --into " + stream.scope);
        }
        if (copy->source().empty() || !matches) co_return ok();
        matched = true;
        if (copy->finished()) {
            context.say(stream.to_string() + " was finished earlier");
            co_return ok();
        }
        for (const records::CopySkip& skip : copy->skipped()) context.say(describe_skip(copy->topic(), skip));
        Result<std::string> end = std::string{};
        if (is_topic) end = co_await end_topic(context, calls, stream, copy->topic());
        if (!end) co_return end.error();
        MR_CO_TRY(const records::Copy ended, co_await finish_copy(target.controller, stream, copy->id(), true));
        holds = holds || ended.holds_retention();
        if (!is_topic) end = co_await end_of_stream(target, stream);
        if (!end) end = "its end is unknown: " + end.error().detail();
        const std::string state = copy->sealed() ? std::string{"but "} + kStaysSealed : "and takes writers now";
        context.say(stream.to_string() + " is finished, " + state + "; " + *end);
        co_return ok();
    };
    const Result<void> finished = co_await for_each_at_once(std::move(streams), finish, kFinishesAtOnce);
    co_await calls.close();
    if (holds) {
        context.say(
            "retention waits in these streams and topics. Create their subscribers, and then run 'millrace cluster "
            "resume-retention'");
    }
    if (matched || !finished) co_return finished;
    co_return Error{ErrorCode::kNotFound,
                    "the target has no mirror stream or topic that matches. Check the patterns and --into"};
}

}  // namespace millrace::mirror
