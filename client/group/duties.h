// SPDX-License-Identifier: Apache-2.0
//
// The work that any member does for the whole group: it starts automatic checkpoints, releases the events before them,
// unblocks merges that Java left stuck, notices replaced streams, and finishes a reset whose initiator died. Controller
// calls run in the background, so they never delay a heartbeat. Thread rule: executor-confined. Lifetime: stop() must
// have completed before destruction.
#pragma once

#include "client/group/leases.h"
#include "client/group/lost_streams.h"
#include "client/group/replica.h"

namespace millrace::client::group {

std::string random_name(Random& random, const std::string& prefix);

class Duties {
public:
    Duties(ClientCore& client, Replica& replica)
        : client_{client}, replica_{replica}, checkpoint_seen_at_{client.runtime.clock.uptime()} {}

    // Adds the updates that are due. The caller must add no more to this record. Returns the time until the next
    // checkpoint.
    Millis add_due(const std::string& reader, Updates& updates);
    // Replaces the updates by a snapshot if they leave a merge waiting for a segment before the group's start. Returns
    // whether it did.
    Result<bool> free_merges(Updates& updates) const;
    // free_merges() does nothing until this is true.
    bool start_examined() const { return examined_generation_ == replica_.state().config.generation; }
    // Whether the controller has confirmed that each finished stream is still the one that the group read.
    bool ends_examined() const;
    // kNotFound if a finished stream was replaced.
    std::optional<Error> replaced_stream() const;
    // When the group's last reader leaves, begins a checkpoint, so that short-lived readers release events too.
    void add_farewell(Updates& updates);
    Task<Result<void>> publish();
    Task<void> stop() { return gate_.close(); }

private:
    bool must_publish() const;
    Millis until_checkpoint(Millis now);
    Task<Result<void>> prepare_reset();
    Task<Result<void>> examine_start();
    Task<Result<void>> examine_ends();
    Task<void> call_controller();

    ClientCore& client_;
    Replica& replica_;
    std::string checkpoint_seen_;
    Millis checkpoint_seen_at_;
    Millis next_call_at_{};
    std::pair<std::int64_t, Offsets> published_;  // the group's generation, and the offsets last published
    std::optional<Update> reset_;
    std::int64_t reset_generation_ = 0;
    std::optional<std::int64_t> examined_generation_;
    std::set<Segment> finished_before_start_;
    struct Ends {
        std::int64_t generation = -1;
        FinishedStreams streams{};
        std::optional<StreamName> replaced{};
        Millis examine_again_at{};
    };
    Ends ends_;
    Gate gate_;
};

}  // namespace millrace::client::group
