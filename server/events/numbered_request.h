// SPDX-License-Identifier: Apache-2.0
//
// Stores a batch that has a writer id and a sequence number at most once, however many nodes try at the same time.
// All state lies in the attributes of the stream's segments; docs/formats/http-events.md explains the rules.
// Thread rule: executor-confined.
#pragma once

#include <memory>
#include <vector>

#include "client/client_core.h"
#include "client/writer/topic_check.h"
#include "server/events/batch.h"
#include "server/events/tickets.h"

namespace millrace::server::events {

// The segments of one epoch. All segments of earlier epochs that it lacks are sealed.
struct Layout {
    std::vector<client::SegmentRange> segments;  // sorted by range
    StreamEpoch epoch;
    bool sealed = false;  // the whole stream
    MonotonicTime asked_at;
    TopicKeys keys;
    client::TopicCheck topic_check;  // goes on to the next layout

    SegmentId segment_of(double key) const;
    double position_of(const Batch& batch, const Batch::Event& event) const;
};

struct NumberedRequest {
    static constexpr std::int64_t kSequenceMax = (std::int64_t{1} << 34) - 1;

    StreamName stream;
    WriterTicket writer;
    std::int64_t sequence = 1;
    std::uint32_t digest = 0;  // of the request as the client sent it
    bool atomic = false;
    MonotonicTime ends_at;
};

struct Verdict {
    enum class Kind : std::uint8_t {
        kStored,
        kDuplicate,
        kGap,     // an earlier request is not complete
        kReused,  // other events have this number
    };
    Kind kind = Kind::kStored;
    std::int64_t next_sequence = 0;
};

// Makes one attempt. kSealed: a segment of `layout` is sealed. kFailedPrecondition: no attempt can decide whether the
// events are stored. `again`: an attempt has failed, so `layout` is fresh and cached addresses are suspect.
Task<Result<Verdict>> try_numbered(client::ClientCore& client, const NumberedRequest& request, const Batch& batch,
                                   const Layout& layout, bool again);

}  // namespace millrace::server::events
