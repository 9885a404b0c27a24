// SPDX-License-Identifier: Apache-2.0
//
// The events that an operator has told a group to skip (docs/formats/reader-group.md, "Skipped events"). Readers store
// their position only now and then, so a group seldom stands at the event that kills them. A note in the state lets
// them process all events before it.
#pragma once

#include "client/group/replica.h"

namespace millrace::client::group {

// The checksums of the payloads, by offset. Pure; any thread.
std::map<std::int64_t, std::uint32_t> skipped_in(const State& state, const Segment& segment);

// Returns false if the event was skipped before. Thread rule: executor-confined.
// kFailedPrecondition: the event is not unread, or a reader of Pravega would get it all the same.
Task<Result<bool>> skip_event(ClientCore& client, GroupName group, StreamName stream, Event event);

// kFailedPrecondition: the group has yet to pass a skipped event, which a reset would bring back. Same thread rule.
Task<Result<void>> check_no_pending_skip(ClientCore& client, GroupName group);

}  // namespace millrace::client::group
