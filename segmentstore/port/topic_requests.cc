// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/topic_requests.h"

#include <algorithm>
#include <utility>

#include "segmentstore/topics/cut_queries.h"
#include "segmentstore/topics/cuts.h"
#include "segmentstore/topics/partitions.h"
#include "segmentstore/topics/pieces.h"
#include "segmentstore/topics/record_places.h"

namespace millrace::segmentstore {

void TopicRequests::refuse_argument(const ContainerHandle& container, const container::Dependency& on,
                                    const Asked& asked, const std::string& why) {
    replies_.reply(container, on, error_message(asked.request, asked.segment, why, kIllegalArgument), asked.segment);
}

void TopicRequests::on(const wire::CreatePartitionSegment& message) {
    const Asked asked{message.request_id, message.segment};
    if (replies_.refuse_non_stream(asked.segment, asked.request)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    container::Outcome outcome{container::Status::kFull, {}};
    if (shared_.deleted && shared_.deleted->contains(message.segment)) {
        // As for CreateSegment, a late request must not bring a deleted segment back.
        const container::InfoOutcome found = container->info(message.segment);
        const bool exists = found.status == container::Status::kOk;
        outcome = {exists ? container::Status::kAlreadyExists : found.status, found.depends_on};
    } else if (shared_.throttle.may_free()) {
        const container::ScalePolicy policy{message.target_rate, message.scale_type,
                                            std::max<std::int64_t>(0, message.rollover_size_bytes)};
        outcome = container->topics().create_in_partition(message.segment, policy, message.partition);
    }
    if (outcome.status == container::Status::kInvalidArgument) {
        return refuse_argument(container, outcome.depends_on, asked,
                               "cannot create the segment in this partition: its name is illegal, or belongs to "
                               "another stream or partition, or the partition has too many open segments");
    }
    wire::SegmentCreated created;
    created.request_id = message.request_id;
    created.segment = message.segment;
    replies_.answer(container, outcome, created, asked);
}

void TopicRequests::on(const wire::UpdatePartition& message) {
    const Asked asked{message.request_id, message.segment};
    if (replies_.refuse_non_stream(asked.segment, asked.request)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    container::Outcome outcome{container::Status::kFull, {}};
    if (shared_.throttle.may_free())
        outcome = container->topics().configure_partition(message.segment, message.settings);
    if (outcome.status == container::Status::kInvalidArgument)
        return refuse_argument(container, outcome.depends_on, asked, "the segment belongs to no partition");
    wire::SegmentPolicyUpdated updated;
    updated.request_id = message.request_id;
    updated.segment = message.segment;
    replies_.answer(container, outcome, updated, asked);
}

void TopicRequests::spawn(UniqueFunction<Task<void>()> work) {
    replies_.add_table_weight(kLookupWeight);
    gate_.spawn(shared_.runtime.executor, [this, work = std::move(work)]() mutable -> Task<void> {
        co_await work();
        replies_.remove_table_weight(kLookupWeight);
    });
}

void TopicRequests::on(const wire::QueryPartition& message) {
    if (replies_.refuse_non_stream(message.segment, message.request_id)) return;
    spawn([this, container = shared_.container_for(message.segment), message] { return query(container, message); });
}

void TopicRequests::on(const wire::GetSegmentAttribute& message, RecordLookup lookup) {
    if (replies_.refuse_non_stream(message.segment, message.request_id)) return;
    const wire::QueryPartition asked{
        message.request_id, message.segment, "", {wire::PartitionQuery::Kind::kPositionOf}};
    spawn([this, container = shared_.container_for(message.segment), asked, lookup] {
        return query(container, asked, lookup);
    });
}

Task<void> TopicRequests::query(ContainerHandle container, wire::QueryPartition message,
                                std::optional<RecordLookup> lookup) {
    using Kind = wire::PartitionQuery::Kind;
    const Asked asked{message.request_id, message.segment};
    const topics::SegmentHandle segment = container->find(message.segment);
    wire::SegmentAttribute reply{message.request_id, 0};
    const auto answer = [&](container::Status status) {
        replies_.answer(container, container::Outcome{status, container->fact({})}, reply, asked);
    };
    std::optional<Permits::Permit> permit;
    if (message.query.kind > Kind::kEnd && message.query.kind < Kind::kHold) permit.emplace(co_await lookups_.take());
    if (replies_.stopped()) co_return;
    if (container->stopped() || shared_.containers.is_paused(container->id()))
        co_return replies_.send(wrong_host(asked));
    if (!segment || !segment->committed.exists || segment->committed.deleted)
        co_return answer(container::Status::kNoSuchSegment);
    if (segment->topic ? segment->topic->committed.role != container::TopicRole::kPartition
                       : !lookup || lookup->kind != RecordLookup::kBorder)
        co_return refuse_argument(container, container->fact({}), asked, "the segment belongs to no partition");
    if ((message.query.kind == Kind::kCut || message.query.kind == Kind::kDelete) && !shared_.throttle.may_free())
        co_return answer(container::Status::kFull);
    auto search =
        lookup ? topics::look_up(container, segment, *lookup) : topics::answer_query(container, segment, message.query);
    const Result<std::int64_t> value = co_await std::move(search);
    if (replies_.stopped()) co_return;
    if (container->stopped()) co_return replies_.send(wrong_host(asked));
    if (!value)
        co_return replies_.send(
            error_message(asked.request, message.segment, value.error().detail(), kUnspecifiedError));
    reply.value = *value;
    answer(container::Status::kOk);
}

void TopicRequests::on(const wire::CopyBatches& message, const Permit& permit) {
    const Asked asked{message.request_id, message.segment};
    if (replies_.refuse_non_stream(asked.segment, asked.request)) return;
    if (permit.is_full() && !message.batches.empty()) return replies_.refuse_full(asked, permit);
    const ContainerHandle& container = shared_.container_for(message.segment);
    const Result<std::vector<container::CheckedBatch>> batches = topics::check_copied_batches(message.batches);
    if (!batches) return refuse_argument(container, {}, asked, batches.error().detail());
    const container::CopyOutcome outcome = container->topics().copy_batches(
        message.segment,
        {topics::RecordOffset{message.expected_end}, topics::RecordOffset{message.new_end}, message.note, *batches});
    if (outcome.status == container::Status::kInvalidArgument)
        return refuse_argument(container, outcome.depends_on, asked, outcome.problem);
    wire::BatchesCopied reply{message.request_id, outcome.status == container::Status::kOk, outcome.start.number(),
                              outcome.end.number(), outcome.note};
    if (reply.stored && permit.tenant) permit.tenant->add_stored(message.batches.size(), false);
    if (reply.stored && message.new_start > reply.start) {
        return spawn([this, container, name = message.segment, start = message.new_start, reply] {
            return raise_start(container, name, start, reply);
        });
    }
    const bool has_state = reply.stored || outcome.status == container::Status::kConditionFailed;
    replies_.answer(container,
                    container::Outcome{has_state ? container::Status::kOk : outcome.status, outcome.depends_on}, reply,
                    asked);
}

Task<void> TopicRequests::raise_start(ContainerHandle container, std::string partition, std::int64_t start,
                                      wire::BatchesCopied reply) {
    const Permits::Permit permit = co_await lookups_.take();
    topics::Answer answer;
    if (!replies_.stopped()) {
        if (co_await container->wait_settled(container->admitted()))
            answer = co_await topics::Partitions::truncate(container, partition, start);
    }
    if (replies_.stopped()) co_return;
    const Asked asked{reply.request_id, partition};
    if (answer.error) {
        co_return replies_.send(error_message(asked.request, partition,
                                              "cannot raise the start: " + answer.error->detail(), kUnspecifiedError));
    }
    if (answer.status != topics::Status::kOk || container->stopped()) co_return replies_.send(wrong_host(asked));
    reply.start = std::min(answer.start_offset, reply.end);
    replies_.reply(container, answer.depends_on, reply, partition);
}

bool TopicRequests::take_seal(const wire::SealSegment& message) {
    const ContainerHandle& container = shared_.container_for(message.segment);
    const topics::SegmentHandle segment = container->find(message.segment);
    if (!segment || !segment->topic || segment->topic->admitted.role != container::TopicRole::kPartition) return false;
    container::Outcome outcome{container::Status::kFull, {}};
    if (shared_.throttle.may_free()) outcome = container->seal(message.segment);
    if (outcome.status == container::Status::kConditionFailed)
        spawn([this, container, request = message.request_id, name = message.segment] {
            return seal(container, request, name);
        });
    else
        answer_seal(container, outcome, {message.request_id, message.segment});
    return true;
}

void TopicRequests::answer_seal(const ContainerHandle& container, const container::Outcome& outcome,
                                const Asked& asked) {
    wire::SegmentSealed sealed;
    sealed.request_id = asked.request;
    sealed.segment = asked.segment;
    replies_.answer(container, outcome, sealed, asked);
}

// The connection's later requests pass the seal meanwhile.
Task<void> TopicRequests::seal(ContainerHandle container, wire::RequestId request, std::string segment) {
    Clock& clock = shared_.runtime.clock;
    for (const MonotonicTime until = clock.now() + kSealWaitMax; clock.now() < until;) {
        co_await sleep_for(clock, kSealRetry);
        if (replies_.stopped()) co_return;
        if (container->stopped() || shared_.containers.is_paused(container->id()))
            co_return replies_.send(wrong_host({request, segment}));
        const container::AdmissionCredits::Claim claim{shared_.credits, 0};
        container::Outcome outcome{container::Status::kFull, {}};
        if (shared_.throttle.may_free()) outcome = container->seal(segment);
        if (outcome.status != container::Status::kConditionFailed)
            co_return answer_seal(container, outcome, {request, segment});
    }
    replies_.send(
        error_message(request, segment,
                      "the seal waits for Kafka's open transactions, which end at their timeouts at the latest. "
                      "'millrace transaction abort --kafka' ends one now",
                      wire::kSealWaits));
}

bool TopicRequests::take_truncation(const wire::TruncateSegment& message) {
    const ContainerHandle& container = shared_.container_for(message.segment);
    topics::SegmentHandle segment = container->find(message.segment);
    if (!segment || !segment->topic || segment->admitted.deleted || container::is_internal_name(message.segment))
        return false;
    const container::SegmentFrames& frames = segment->topic->admitted;
    const topics::EventPosition position{message.truncation_offset};
    if (position <= frames.start.event || position > frames.end.event) return false;
    if (frames.role != container::TopicRole::kPartition) {
        refuse_argument(container, container->fact(segment->admitted.newest), {message.request_id, message.segment},
                        "a transaction or a large event of a topic cannot be truncated. Commit it first");
        return true;
    }
    if (position == frames.end.event && !frames.has_transactions) return false;
    spawn([this, container, segment = std::move(segment), request = message.request_id,
           position = message.truncation_offset] { return truncate(container, segment, request, position); });
    return true;
}

Task<void> TopicRequests::truncate(ContainerHandle container, topics::SegmentHandle segment, wire::RequestId request,
                                   std::int64_t position) {
    const Permits::Permit permit = co_await lookups_.take();
    if (replies_.stopped()) co_return;
    Result<topics::TopicCut> cut = co_await topics::find_cut(*container, segment, topics::EventPosition{position});
    if (replies_.stopped()) co_return;
    const Asked asked{request, segment->name, position};
    if (container->stopped() || shared_.containers.is_paused(container->id()))
        co_return replies_.send(wrong_host(asked));
    // The controller would repeat the request for ever, and meanwhile nobody could delete the damaged stream.
    if (!cut && cut.error().is(ErrorCode::kCorrupt)) {
        shared_.pressure.report_bad_read(Error{cut.error()}.while_doing("a truncation stops at an earlier record"));
        cut = topics::known_cut_before(*segment, topics::EventPosition{position});
    }
    if (!cut) {
        co_return replies_.send(error_message(
            request, segment->name, "cannot find the place to truncate: " + cut.error().detail(), kUnspecifiedError));
    }
    const container::AdmissionCredits::Claim claim{shared_.credits, 0};
    container::TruncateOutcome outcome;
    outcome.status = container::Status::kFull;
    if (shared_.throttle.may_free()) outcome = container->topics().truncate_topic(*segment, *cut);
    wire::SegmentTruncated truncated;
    truncated.request_id = request;
    truncated.segment = segment->name;
    replies_.answer(container, outcome, truncated, asked);
}

}  // namespace millrace::segmentstore
