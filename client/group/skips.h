// SPDX-License-Identifier: Apache-2.0
//
// The events that an operator has told a group to skip (docs/formats/reader-group.md, "Skipped events"). Readers store
// their position only now and then, so a group seldom stands at the event that kills them. A note in the state lets
// them process all events before it.
#pragma once

#include "client/group/replica.h"
#include "millrace/client.h"

namespace millrace::client::group {

struct Skip {
    Segment segment;
    std::int64_t offset = 0;
    std::uint32_t checksum = 0;  // of the payload
};

// These three are pure; any thread.
std::string skip_note(const Skip& skip);
std::vector<Skip> skips_in(const State& state, const StreamName& stream);
// The checksums, by offset.
std::map<std::int64_t, std::uint32_t> skipped_in(const State& state, const Segment& segment);

// Returns false if the event was skipped before. Thread rule: executor-confined.
// kFailedPrecondition: the event is not unread, or a reader of Pravega would get it all the same.
Task<Result<bool>> skip_event(ClientCore& client, GroupName group, StreamName stream, Event event);

// The offsets of the skipped events that the group, as `now` describes it, has yet to pass. Same thread rule.
using PendingSkips = std::vector<std::pair<Segment, std::int64_t>>;
Task<Result<PendingSkips>> pending_skips(ClientCore& client, GroupName group, GroupDescription now);

}  // namespace millrace::client::group
