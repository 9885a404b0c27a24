// SPDX-License-Identifier: Apache-2.0
//
// Copies one stream, epoch by epoch. It follows all segments of the copy's current epoch, and asks the target for the
// next epoch once it has copied the segments that this epoch replaces.
// Thread rule: executor-confined. Lifetime: after stop(), Sides::close() must have completed before destruction.
#pragma once

#include <map>

#include "cli/mirror/segment_copy.h"
#include "proto/records/copy_calls.pb.h"

namespace millrace::mirror {

using Offsets = std::map<SegmentId, std::int64_t>;

class StreamCopy {
public:
    StreamCopy(Sides& sides, StreamName from, StreamName to);

    // Creates the copy if necessary, and returns when it is finished or has stopped.
    Task<void> run();
    // Replaces run() in a dry run, and stops if the copy could not begin.
    Task<Result<void>> preview();
    void stop();

    // Looks for the changes that no segment shows: policies, truncations, and a source or a copy that was replaced.
    Task<void> check();
    // Also returns false if the source has grown since the last call.
    Task<Result<bool>> is_caught_up();
    Task<Result<void>> finish();
    // The source's tail, once its decided commits are visible. It has no segments if the source is sealed. Empty if the
    // copy will never get more events of this source, and lacks none that it should have.
    // kFailedPrecondition: the copy has stopped, although its source is still there.
    Task<Result<std::optional<Offsets>>> source_tail();
    bool has_passed(const Offsets& tail) const { return is_running() && (complete_ || (!tail.empty() && holds(tail))); }

    bool is_running() const { return progress_.state == Progress::State::kCopying; }
    // Whether it has stopped before it began, because the source is a topic.
    bool met_topic() const { return met_topic_; }
    // Whether the copy has every byte before these offsets.
    bool holds(const Offsets& offsets) const;
    Progress progress() const;

private:
    struct Follower {
        std::optional<SegmentCopy> copy;  // empty if the source had truncated all of the segment before the copy began
        std::optional<Result<void>> ended;
    };
    using Segments = std::vector<client::SegmentRange>;

    Task<Result<void>> open();
    Task<Result<records::Copy>> create(std::string config);
    Task<Result<std::int32_t>> oldest_kept_epoch(std::int32_t at_most);
    Task<Result<void>> step();
    // Raises source_epoch_. Returns true if the source is sealed, and ends with the epoch of the copy.
    Task<Result<bool>> learn_source_epoch(bool all_ended);
    Task<Result<void>> change(records::CopyRequest::Change what, records::CopyRequest request = {});
    // Takes the target's newest description, and starts and stops followers to match it.
    Result<void> adopt(Result<records::Copy> described);
    void follow(SegmentId id, bool is_truncated);

    Task<Result<void>> check_target();
    Task<Result<void>> look();
    Task<Result<void>> check_origin();
    Task<Result<std::string>> source_config();
    // Unlike ControllerClient::head(), it has the segments that wait for others.
    Task<Result<Offsets>> source_head();
    Task<Result<void>> copy_truncation();
    Task<Result<Offsets>> source_lengths(std::vector<SegmentId> ids);

    // Stops the copy if the error is final. Returns all other errors.
    Task<Result<void>> judge(Result<void> result);
    Error cannot_go_on(const std::string& cause) const;
    void end(Progress::State state, std::string trouble);

    Sides& sides_;
    const StreamName from_;
    const StreamName to_;
    Progress progress_;
    std::optional<records::Copy> copy_;  // empty until open() has found that it belongs to the source
    std::map<SegmentId, std::shared_ptr<Follower>> followers_;
    Segments next_;                  // the epoch after the copy's, once it is known
    std::int32_t source_epoch_ = 0;  // the source has at least this epoch
    std::optional<MonotonicTime> epochs_behind_since_;
    bool complete_ = false;  // the source is sealed, and the copy is too
    bool source_gone_ = false;
    bool met_topic_ = false;
    // The count of the target's broken connections when the copy last had all that the followers had stored.
    std::uint64_t target_checked_on_ = 0;
    std::string config_;  // as last copied
    Offsets head_;        // as last copied
    Offsets tail_;        // as last measured
    Signal changed_;
};

}  // namespace millrace::mirror
