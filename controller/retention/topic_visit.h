// SPDX-License-Identifier: Apache-2.0
//
// Gathers the facts of one topic, lets topic_rules.h choose its offsets, and plans that truncation. It stores nothing.
// Thread rule: one executor. Lifetime: one visit of the topic; the references outlive it.
#pragma once

#include "controller/retention/age_clock.h"
#include "controller/retention/choice.h"
#include "controller/retention/partition_cuts.h"
#include "controller/retention/topic_facts.h"

namespace millrace::controller::retention {

class TopicVisit {
public:
    using Cuts = std::vector<records::RetentionCutRecord>;
    struct Outcome {
        std::optional<stream::ReaderGroupName> kept_for{};
        std::optional<Error> obstacle{};  // a partition keeps more because of this error
        bool ages_unseen = false;         // records may come of age before a recorded cut does
        bool may_change_unseen = false;   // no load report shows the end of a transaction, or a queue's progress
    };

    TopicVisit(store::StreamStore& store, segments::Segments& segments, TopicFacts& source, Clock& clock,
               const AgeClock& age_clock, const StreamName& name, const store::SharedStream& stream);

    // Call this first.
    Task<Result<void>> measure();
    // In the present form (controller/store/topic_limits.h).
    const records::StreamRecord& record() const { return record_; }
    std::int64_t start(std::size_t index) const;  // also in a prelude
    std::vector<std::int64_t> ends() const;

    // Gives `record` the intent to truncate, if the limits delete anything. `cuts` are the recorded ones.
    Task<Result<Outcome>> plan(TopicLimits limits, const Cuts& cuts, std::vector<Choice::Release> readers,
                               records::StreamRecord& record);

private:
    using Question = records::PartitionsRequest::Question;
    using Facts = records::PartitionsReply::Facts;
    struct Subscriber {
        stream::ReaderGroupName name;
        std::vector<std::int64_t> released;   // by partition
        std::optional<stream::Cut> position;  // of a reader group
    };

    // An upper bound.
    std::int64_t bytes() const;
    // Sends the questions that `fill` writes, in one call to each node. Returns the facts by partition.
    Task<Result<std::vector<Facts>>> describe(std::function<void(std::size_t, Question&)> fill);
    // A partition for which `work` fails keeps more, and does not hold up the others.
    Task<void> for_each(std::function<Task<Result<void>>(std::size_t)> work);
    Task<Result<void>> find_ages(const char* limit, std::int64_t age_ms, const Cuts& cuts);
    Task<void> find_ages_in_prelude(std::int64_t age_ms);
    Task<Result<void>> find_readers(std::vector<Choice::Release> readers);
    Task<void> find_queues();
    void add_subscriber(Subscriber subscriber);
    // Sets `bytes` of each partition to its size from `offset` on.
    Task<Result<void>> find_bytes(std::int64_t PartitionFacts::* bytes,
                                  std::function<std::int64_t(std::size_t)> offset);
    Task<Result<void>> find_sizes(const TopicLimits& limits);
    // The offsets up to which a stream's rule deletes for this size; INT64_MAX unless the limit is carried over.
    Task<Result<std::vector<std::int64_t>>> find_reach(const char* limit, std::optional<std::int64_t> bytes);

    store::StreamStore& store_;
    segments::Segments& segments_;
    TopicFacts& source_;
    Clock& clock_;
    const AgeClock& age_clock_;
    const StreamName& name_;
    const store::SharedStream& stream_;
    records::StreamRecord record_;
    PartitionCuts cuts_;
    std::vector<Facts> measured_;
    std::vector<PartitionFacts> facts_;
    std::vector<Subscriber> subscribers_;
    Outcome outcome_;
};

}  // namespace millrace::controller::retention
