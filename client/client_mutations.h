// SPDX-License-Identifier: Apache-2.0
//
// Deliberate bugs for mutation testing. Tests break one client rule at a time to prove that the simulator notices.
#pragma once

namespace millrace::client {

// Only tests set any of these.
struct ClientMutations {
    bool resend_without_asking = false;   // resends unacknowledged events as new ones after a reconnect
    bool acknowledge_when_sent = false;   // events count as stored before the segment store has replied
    bool forget_order_on_split = false;   // passes events to successors out of order
    bool begin_successors_early = false;  // starts a segment as soon as any one predecessor ends
    bool forget_segments_early = false;   // positions drop a segment as soon as it has been read
    bool ignore_group_lease = false;      // a group reader returns events after its lease has expired
};

}  // namespace millrace::client
