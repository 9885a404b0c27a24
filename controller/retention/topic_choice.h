// SPDX-License-Identifier: Apache-2.0
//
// Chooses how much of each partition a topic's limits and its subscribers let go now (docs/formats/topic-cuts.md).
// Thread rule: one executor. Lifetime: one visit of a topic; the references outlive it.
#pragma once

#include "controller/retention/choice.h"
#include "controller/retention/partition_cuts.h"

namespace millrace::controller::retention {

class TopicChoice {
public:
    struct Ages {
        std::vector<records::RetentionCutRecord> cuts;  // also those that the head has passed in part
        std::vector<stream::CutMark> marks;
        std::int64_t expired_ms = 0;  // a record with an earlier wall time has reached the topic's age
    };
    struct Outcome {
        std::optional<stream::ReaderGroupName> kept_for{};
        std::optional<Error> obstacle{};  // a partition keeps more because of this error
        bool ages_unseen = false;         // records may come of age before a recorded cut does
    };

    // `whole` would choose for the topic as a stream. REQUIRES: all partitions are measured.
    TopicChoice(const Choice& whole, segments::Segments& segments, Clock& clock, PartitionCuts& partitions, Ages ages);

    // Hands each partition's part to PartitionCuts::take().
    Task<Result<Outcome>> run(std::vector<Choice::Release> releases);

private:
    using Rule = std::function<Task<Result<Reach>>(std::size_t)>;
    using Reaches = std::vector<Reach>;

    // A partition for which the rule fails keeps everything, and does not hold up the others.
    Task<Reaches> apply(Rule rule);
    Task<Result<Reaches>> by_age(std::optional<std::size_t> cut);
    Task<Result<Reaches>> by_wall_time();
    Task<Result<Reaches>> by_size(stream::RetentionPolicy policy);
    Task<Result<Reach>> leaving(std::size_t index, std::int64_t bytes);
    Task<bool> needs_levels();
    // The part that a stream's policy takes from both kinds of reader.
    Task<Result<Reaches>> as_stream(stream::RetentionPolicy policy, std::vector<Choice::Release> releases);
    // Cuts the largest partitions to one size, so that all together keep `bytes`. Equal fractions would not settle: the
    // others would pay again in each round for a partition that cannot shrink.
    Task<Reaches> levelled(std::int64_t bytes, Reaches uncounted);
    Task<Reaches> taken_from_all(stream::Cut cut);
    Task<Result<stream::Cut>> place_of(const Choice::Release& release);
    Task<Result<Reaches>> released_by_all(const std::vector<Choice::Release>& releases);
    // Narrows `wanted` to what the group has released, or `forced` takes anyway.
    Task<Result<void>> wait_for(Choice::Release release, const Reaches& forced, Reaches& wanted);

    const Choice& whole_;
    segments::Segments& segments_;
    Clock& clock_;
    PartitionCuts& partitions_;
    const Ages ages_;
    const records::TopicRecord& topic_;
    const std::size_t count_;
    bool is_levelled_ = false;
    Outcome outcome_;
};

}  // namespace millrace::controller::retention
