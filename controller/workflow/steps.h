// SPDX-License-Identifier: Apache-2.0
//
// Reads a stream's record and executes the next step of its workflow. Each step is safe to repeat after a crash: its
// effects on the segment store are idempotent, and a compare-and-set advances the record only after they succeed.
//
//   create   segments created                 -> ACTIVE
//   scale    new segments created             -> published: clients see the successors
//            old segments sealed              -> the new epoch is current, ACTIVE
//   update   stores have the new policy
//            and a topic's settings, or       -> ACTIVE
//            the segments do not fit          -> a scale of all of them
//   partition no transaction is left           -> a scale, whose end also lists a prelude and shows the partitions
//            or the wait is over              -> ACTIVE
//   truncate segments before the head deleted,
//            those at the head truncated,
//            old epochs dropped               -> ACTIVE
//   seal     current segments sealed          -> SEALED, and for deleteTopic the deletion begins
//   delete   its watermark stream deleted
//            segments of all epochs deleted   -> only metadata left
//            history removed                  -> the record is gone, its numbers are remembered
//
// Thread rule: one executor. Lifetime: store and segments outlive it.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/model/segment_name.h"
#include "common/runtime/runtime.h"
#include "controller/segments/segments.h"
#include "controller/store/stream_store.h"
#include "controller/stream/cut.h"
#include "controller/workflow/participant.h"
#include "controller/workflow/shedding.h"

namespace millrace::controller::workflow {

// New partitions wait this long for a stream's open transactions.
inline constexpr std::chrono::seconds kTransactionsWait{30};

// A scale waits this long for a moment without Kafka's transactions. Kafka's tools give up after 30 seconds.
inline constexpr std::chrono::seconds kQuietMomentWait{20};

// The work that remains after a step.
struct Progress {
    bool done = false;                // the stream has no intent left, or is gone
    std::optional<StreamName> after;  // continue only when this other stream has no intent left

    static Progress all() { return {true, std::nullopt}; }
    static Progress more() { return {false, std::nullopt}; }
    static Progress more_after(StreamName other) { return {false, std::move(other)}; }
};

class Steps {
public:
    Steps(Runtime runtime, store::StreamStore& store, segments::Segments& segments,
          std::uint64_t epochs_before_head = kAllEpochs)
        : runtime_{runtime}, store_{store}, segments_{segments}, shedding_{store, epochs_before_head} {}

    using SegmentCall = std::function<Task<Result<void>>(std::string segment, Deadline deadline)>;

    void set_participant(Participant& participant) { participant_ = &participant; }
    Participant* participant() const { return participant_; }
    Shedding& shedding() { return shedding_; }

    // Executes one step. After an error, the caller retries later.
    Task<Result<Progress>> next(StreamName name);
    // See Engine.
    Task<Result<void>> hold_transactions(StreamName name, records::StreamRecord record, std::chrono::seconds wait);
    void stop() { stopped_ = true; }

private:
    // A run that loses the race for the record must reread it.
    static Result<Progress> moved_on(const Result<void>& update, Progress progress);

    Task<Result<Progress>> create(StreamName name, store::StoredStream stream);
    Task<Result<Progress>> scale(StreamName name, store::StoredStream stream);
    // Returns whether Kafka's transactions let the scale seal. Once it waits, new ones go to its successors.
    Task<Result<bool>> divert_transactions(StreamName name, const records::StreamRecord& record);
    Task<Result<Progress>> update(StreamName name, store::StoredStream stream);
    Task<Result<Progress>> partition(StreamName name, store::StoredStream stream);
    // Gives `now` the planned topic. For a stream that was none, it first lists the sealed segments of `was`.
    Task<Result<void>> show_partitions(StreamName name, store::StoredStream was, records::StreamRecord& now);
    // Notes in the topic's newest growth where its first `count` partitions end.
    Task<Result<void>> note_ends(StreamName name, int count, records::StreamRecord& now);
    Task<Result<Progress>> truncate(StreamName name, store::StoredStream stream);
    Task<Result<Progress>> seal(StreamName name, store::StoredStream stream);
    Task<Result<Progress>> remove(StreamName name, store::StoredStream stream);
    // Returns true if the companion stream is gone. Otherwise its deletion is running, or must wait for another
    // workflow.
    Task<Result<bool>> remove_companion(StreamName name, StreamName owner, metadata::ChangeId owner_created);

    // Creates the segments, then replaces `was` with `now`.
    Task<Result<void>> create_and_update(StreamName name, std::vector<stream::Segment> segments,
                                         store::StoredStream was, records::StreamRecord now,
                                         store::StreamStore::Intent intent);
    Task<Result<void>> delete_strays(StreamName name, metadata::ChangeId created,
                                     std::vector<stream::Segment> segments);

    Task<Result<void>> create_segments(StreamName name, std::vector<stream::Segment> segments,
                                       const records::StreamRecord& record, segments::Tickets tickets);
    Task<Result<void>> begin_copies(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids,
                                    const records::StreamRecord& record);
    Task<Result<void>> update_partitions(StreamName name, const records::StreamRecord& record);
    Task<Result<void>> set_policies(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids,
                                    records::ConfigRecord config);
    Task<Result<void>> seal_segments(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids);
    Task<Result<void>> cut_partitions(StreamName name, const records::StreamRecord& record);
    Task<Result<void>> truncate_segments(StreamName name, metadata::ChangeId created, stream::Cut head);
    Task<Result<void>> delete_segments(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids);

    using SegmentChange = std::function<Task<Result<void>>(std::string segment, Deadline, wire::CreationTicket)>;
    Task<Result<segments::Tickets>> take_tickets(const StreamName& name, const std::vector<SegmentId>& ids);
    // Like call_all(), but never reaches a later stream than the one that `created` identifies.
    Task<Result<void>> change_all(StreamName name, metadata::ChangeId created, std::vector<SegmentId> ids,
                                  SegmentChange change);
    Task<Result<void>> call_all(StreamName name, std::vector<SegmentId> ids, SegmentCall call);

    Runtime runtime_;
    store::StreamStore& store_;
    segments::Segments& segments_;
    Shedding shedding_;
    Participant* participant_ = nullptr;
    bool stopped_ = false;
};

}  // namespace millrace::controller::workflow
