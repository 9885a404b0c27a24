// SPDX-License-Identifier: Apache-2.0
//
// Serves one connection's requests for the containers of one event loop. A handler admits the requests in order, and
// passes each to the part that serves its kind. A waiting read blocks nothing else.
//
// Clients share connections between writers and readers of many segments, so trouble with one container must not stop
// the others. Requests wait while their container opens, and writes wait while its log has no space. When a container
// closes, its waiting requests get WrongHost. The handler delays a refusal if the client would otherwise retry at once.
// Thread rule: the loop of `shared`, unless a method says otherwise. Any thread may construct and destroy a handler.
// Lifetime: close() must have completed before destruction.
#pragma once

#include <list>

#include "common/runtime/gate.h"
#include "segmentstore/port/held_requests.h"
#include "segmentstore/port/late_answers.h"
#include "segmentstore/port/outlet.h"
#include "segmentstore/port/replies.h"
#include "segmentstore/port/requests.h"
#include "segmentstore/port/segment_merges.h"
#include "segmentstore/port/segment_reads.h"
#include "segmentstore/port/segment_requests.h"
#include "segmentstore/port/segment_writers.h"
#include "segmentstore/port/session_shared.h"
#include "segmentstore/port/table_requests.h"

namespace millrace::segmentstore {

class Handler {
public:
    Handler(SessionShared& shared, Outlet& outlet) : shared_{shared}, outlet_{outlet} {}
    ~Handler();

    // Enters the handler into SessionShared::handlers. Call this first.
    void start();
    // Drops the requests that wait, and all later ones. Admitted requests still get their replies.
    void stop();
    // Releases the connection's writers and transient segments. No reply follows.
    void finish();
    // REQUIRES: finish() was called, and the outlet is over.
    Task<void> close();

    // Holds a request until its container can take it.
    void take(Request request);
    SegmentWriters& writers() { return writers_; }
    // Gives an empty answer to each waiting read whose token has expired.
    void answer_expired_reads() { reads_.answer_expired(shared_.runtime.clock.now()); }

    // Back-pressure: pass on a request only while has_room() holds for it.
    bool has_room(wire::FrameType type) const {
        return replies_have_room() && !holds_too_many() &&
               (type != wire::FrameType::kReadSegment || reads_.have_room());
    }
    // Waits until has_room() may hold. Returns false if the handler has stopped, or the connection must end.
    Task<bool> wait_for_room(wire::FrameType type);
    bool replies_have_room() const { return replies_.replies_have_room(); }
    Task<Result<void>> room_for_replies() { return replies_.room_for_replies(); }
    bool holds_too_many() const { return held_.are_too_many(); }
    // Completes when no request is held any more, or after stop().
    Task<void> wait_until_none_held() { return held_.wait_until_empty(); }
    // Call this whenever other work may have run since the last append.
    void forget_throttle_check() { writers_.forget_throttle_check(); }
    // Any thread.
    bool has_reads() const { return !reads_.empty(); }

    // Drops the handles of a container that has closed.
    void forget(const container::Container& closed);

private:
    // `refused`: the request has waited in vain for its container.
    void serve(Request& request, const char* refusal);
    template <class M>
    void serve(M& message, const Request& request, const char* refusal);
    void get_attribute(wire::GetSegmentAttribute message, const Permit& permit);

    SessionShared& shared_;
    Outlet& outlet_;
    std::list<Handler*>::iterator listed_;  // in shared_.handlers
    Gate gate_;
    LateAnswers late_{shared_, gate_};
    Replies replies_{shared_, outlet_, late_};
    HeldRequests held_{shared_, replies_, gate_};
    SegmentReads reads_{shared_, outlet_, replies_, gate_};
    SegmentRequests segments_{shared_, replies_};
    TableRequests tables_{shared_, replies_, gate_};
    SegmentMerges merges_{shared_, replies_, late_};
    SegmentWriters writers_{shared_, replies_, held_, late_, merges_, gate_};
};

}  // namespace millrace::segmentstore
