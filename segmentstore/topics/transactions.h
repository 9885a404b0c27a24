// SPDX-License-Identifier: Apache-2.0
//
// Finds the ends of Kafka's transactions in a segment, and the batches of a commit (docs/formats/topics.md,
// "Transactions"). The calls that return bool behave like those of StoredFrames.
// Thread rule: the container's executor.
#pragma once

#include <functional>
#include <optional>

#include "segmentstore/topics/places.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// Sees the ends that have committed by the time of its construction.
class EndSearch {
public:
    using Visit = std::function<void(const TopicPlace&, const FrameHead&)>;

    // `frames` outlives the search. With the place of `wanted.from`, the search reads nothing before it.
    EndSearch(StoredFrames& frames, const container::WantedEnds& wanted, const TopicPlace& from = {})
        : frames_{frames}, wanted_{wanted}, from_{from}, marks_{frames.state().search(wanted)} {}

    // Visits each wanted end once, oldest first.
    bool run(const Visit& visit);

private:
    StoredFrames& frames_;
    const container::WantedEnds wanted_;
    const TopicPlace from_;
    container::MarkSearch marks_;
    std::optional<TopicPlace> place_;  // inside the present span
};

// Errors of these calls: those of StoredFrames::load().
Task<Result<void>> visit_ends(StoredFrames& frames, container::WantedEnds wanted, EndSearch::Visit visit);
// Returns `place`, or the earlier place of the first batch whose transaction is open, or commits at or after `place`.
// Returns the segment's first frame if its front has that batch. REQUIRES: the segment belongs to a partition.
Task<Result<TopicPlace>> first_pending(StoredFrames& frames, TopicPlace place);

// Walks over the batches whose records make up the events of one commit.
class CommitWalk {
public:
    // `frames` has the commit at `place`, and outlives the walk. `hint` is empty, or where an earlier walk has stopped.
    CommitWalk(StoredFrames& frames, const TopicPlace& place, const FrameHead& commit, const CommitSpot& hint = {});

    // Moves to the batch that has the commit's event byte number `skip`. REQUIRES: `skip` never falls.
    bool seek(std::int64_t skip);

    const FrameHead& commit() const { return commit_; }
    const CommitSpot& spot() const { return spot_; }
    // The segment or its front. Load this after a call has returned false.
    StoredFrames& holder() { return front_ && !(rest_ && front_->is_end({.stored = rest_->next})) ? *front_ : frames_; }
    // Only the stored position of this place is true.
    TopicPlace place() const { return {.stored = spot_.stored}; }
    // Its `event_bytes` are those that it adds to the commit. A stamp stands for the batches in an accepted loss.
    const FrameHead& batch() const { return batch_; }

private:
    bool begin(std::int64_t skip);
    // Makes batch_ cover all from the loss at the spot to the end of the last loss that may have batches of the commit.
    bool measure_loss();
    bool is_own(const FrameHead& batch) const;
    bool may_have_own(const container::Loss* loss) const;

    StoredFrames& frames_;
    const TopicPlace place_;
    const FrameHead commit_;
    CommitSpot spot_;
    std::optional<StoredFrames> front_;  // set while the walk is in the front
    StoredPosition segment_begin_{};     // where that front ends
    bool has_begun_ = false;
    FrameHead batch_;
    // The progress of measure_loss(). From a front, its positions count on into the segment.
    struct Rest {
        StoredPosition next;
        StoredPosition behind_losses{};
        std::int64_t bytes = 0;         // of the commit's batches since the spot
        std::int64_t bytes_behind = 0;  // of those behind the last loss
    };
    std::optional<Rest> rest_;
};

}  // namespace millrace::topics
