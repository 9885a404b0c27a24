// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/transactions.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"

namespace millrace::topics {

using container::WantedEnds;

bool EndSearch::run(const Visit& visit) {
    while (!marks_.done()) {
        const container::IndexMark& mark = marks_.mark();
        frames_.read_ahead_until(mark.end);
        if (mark.has_index() && !frames_.has_lost_index(mark)) {
            const TopicPlace index{.stored = mark.index_begin()};
            ByteView bytes;
            if (!frames_.view(index.stored, mark.index_bytes, bytes)) return false;
            if (const Result<void> descended = marks_.descend(bytes); !descended)
                return frames_.fail(index, descended.error());
            continue;
        }
        if (!place_) place_ = std::ranges::max(marks_.from(), from_, {}, &TopicPlace::stored);
        // An abort begins its span.
        const StoredPosition end = wanted_.commits || mark.has_index() ? mark.end : mark.begin.stored + 1;
        for (FrameHead head; place_->stored < end && end > wanted_.from;
             place_ = container::place_after(*place_, head)) {
            if (!frames_.head(*place_, head)) return false;
            if (wanted_.matches(*place_, head)) visit(*place_, head);
        }
        place_.reset();
        marks_.skip();
    }
    frames_.read_ahead_until(std::nullopt);
    return true;
}

Task<Result<void>> visit_ends(StoredFrames& frames, WantedEnds wanted, EndSearch::Visit visit) {
    for (EndSearch search{frames, wanted}; !search.run(visit);) MR_CO_TRY_VOID(co_await frames.load());
    co_return ok();
}

Task<Result<TopicPlace>> first_pending(StoredFrames& frames, TopicPlace place) {
    const container::Segment& segment = *frames.segment();
    if (!frames.state().has_transactions || segment.committed.deleted) co_return place;
    StoredPosition first = place.stored;
    for (const auto& [producer, open] : partition_of(frames.container(), segment).transactions) {
        const container::OpenTransaction::Part* const part = open.part_in(segment.key);
        if (part != nullptr && !MR_MUTANT("topics.cut_passes_open_transaction")) first = std::min(first, part->first);
    }
    const EndSearch::Visit lower = [&first](const TopicPlace& at, const FrameHead& commit) {
        if (!MR_MUTANT("topics.cut_passes_later_commit")) first = std::min(first, WantedEnds::first_batch(at, commit));
    };
    // The search copies the marks before it waits, so no transaction can end unseen between the two steps.
    for (EndSearch search{frames, {true, place.stored, first}, place}; !search.run(lower);)
        MR_CO_TRY_VOID(co_await frames.load());
    if (first == place.stored) co_return place;
    MR_PROBE("topics.keeps_pending_batches");
    if (first <= frames.state().start.frame.stored) co_return frames.state().start.frame;
    co_return co_await find_place(frames, first);
}

CommitWalk::CommitWalk(StoredFrames& frames, const TopicPlace& place, const FrameHead& commit, const CommitSpot& hint)
    : frames_{frames}, place_{place}, commit_{commit}, spot_{hint} {}

bool CommitWalk::begin(std::int64_t skip) {
    const container::SegmentFrames& state = frames_.state();
    const StoredPosition start = state.start.frame.stored;
    if (place_.stored < start) return frames_.lack(place_.stored, 1);
    const container::SegmentKey key = frames_.segment()->key;
    const SegmentHandle front = front_of(frames_.container(), *frames_.segment());
    const bool is_stored = spot_.holder == key ? spot_.stored >= start : front && spot_.holder == front->key;
    if (!is_stored || spot_.skipped > skip) {
        const StoredPosition first = WantedEnds::first_batch(place_, commit_);
        if (first < start && !front) return frames_.fail(place_, {ErrorCode::kCorrupt, "its first batches are gone"});
        spot_ = first < start ? CommitSpot{front->key, frames_of(*front).start.frame.stored} : CommitSpot{key, first};
    }
    if (spot_.holder != key) {
        MR_PROBE("topics.commit_reads_front");
        front_.emplace(frames_.container(), front, frames_.read_ahead());
        segment_begin_ = start;
    }
    return has_begun_ = true;
}

bool CommitWalk::is_own(const FrameHead& batch) const {
    return batch.is_transactional() && *batch.offset >= commit_.begun_at &&
           (batch.producer.id == commit_.producer.id || MR_MUTANT("topics.commit_takes_all_batches"));
}

bool CommitWalk::may_have_own(const container::Loss* loss) const {
    return loss != nullptr && !loss->is_aborted && loss->to.offset > commit_.begun_at;
}

// The commit's size tells how many of its bytes are lost, but not how they are divided between several losses.
bool CommitWalk::measure_loss() {
    const std::int64_t shift = front_ ? segment_begin_ - front_->state().end.stored : 0;
    if (!rest_) rest_ = Rest{spot_.stored};
    for (FrameHead head; rest_->next + shift < place_.stored; rest_->next = rest_->next + head.stored_bytes) {
        StoredFrames& frames = holder();
        const TopicPlace next{.stored = rest_->next + (&frames == &frames_ ? shift : 0)};
        if (!frames.head(next, head)) return false;
        if (may_have_own(frames.loss_at(next))) {
            rest_->behind_losses = rest_->next + head.stored_bytes;
            rest_->bytes_behind = 0;
        } else if (is_own(head)) {
            rest_->bytes += head.pending_bytes;
            rest_->bytes_behind += head.pending_bytes;
        }
    }
    const Rest rest = *std::exchange(rest_, std::nullopt);
    const std::int64_t left = commit_.event_bytes - spot_.skipped;
    batch_.event_bytes = left == rest.bytes ? 0 : left - rest.bytes_behind;
    if (batch_.event_bytes > 0) batch_.stored_bytes = rest.behind_losses - spot_.stored;
    return true;
}

bool CommitWalk::seek(std::int64_t skip) {
    if (!has_begun_ && !begin(skip)) return false;
    for (;; spot_.stored = spot_.stored + batch_.stored_bytes) {
        if (front_ && front_->is_end(place())) {
            spot_ = {frames_.segment()->key, segment_begin_ + (spot_.stored - front_->state().end.stored),
                     spot_.skipped};
            front_.reset();
        }
        if (!front_ && spot_.stored >= place_.stored)
            return frames_.fail(place_, {ErrorCode::kCorrupt, "its batches have fewer bytes than it declares"});
        if (!rest_ && !holder().head(place(), batch_)) return false;
        if (rest_ || may_have_own(holder().loss_at(place()))) {
            if (!measure_loss()) return false;
        } else {
            if (!is_own(batch_)) continue;
            batch_.event_bytes = batch_.pending_bytes;
        }
        if (skip < spot_.skipped + batch_.event_bytes) return true;
        spot_.skipped += batch_.event_bytes;
    }
}

}  // namespace millrace::topics
