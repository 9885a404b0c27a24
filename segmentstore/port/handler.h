// SPDX-License-Identifier: Apache-2.0
//
// Serves one connection's requests for the containers of one event loop. A handler admits the requests in order, and
// passes each to the part that serves its kind. A waiting read blocks nothing else.
//
// Clients share connections between writers and readers of many segments, so trouble with one container must not stop
// the others. Requests wait while their container opens, and writes wait while its log has no space. When a container
// closes, its waiting requests get WrongHost. The handler delays a refusal if the client would otherwise retry at once.
// Thread rule and lifetime: see RequestHandler; the loop is that of `shared`.
#pragma once

#include <list>

#include "common/runtime/gate.h"
#include "segmentstore/port/late_answers.h"
#include "segmentstore/port/replies.h"
#include "segmentstore/port/requests.h"
#include "segmentstore/port/segment_merges.h"
#include "segmentstore/port/segment_reads.h"
#include "segmentstore/port/segment_requests.h"
#include "segmentstore/port/segment_writers.h"
#include "segmentstore/port/session_shared.h"
#include "segmentstore/port/table_requests.h"
#include "segmentstore/port/topic_requests.h"
#include "segmentstore/store/held_requests.h"
#include "segmentstore/store/outlet.h"
#include "segmentstore/store/request_handler.h"

namespace millrace::segmentstore {

class Handler final : public RequestHandler {
public:
    // `session` may live on another loop.
    Handler(SessionShared& shared, Outlet& outlet, SessionCalls& session)
        : shared_{shared}, outlet_{outlet}, replies_{shared_, outlet_, session, late_} {}
    ~Handler() override;

    // The port's sessions make no other kind of handler.
    static Handler& of(RequestHandler& handler) { return static_cast<Handler&>(handler); }

    // Enters the handler into SessionShared::handlers.
    void start() override;
    void stop() override;
    void finish() override;
    Task<void> close() override;

    // Holds a request until its container can take it.
    void take(Request request);
    void take(PartitionRequest request);
    // Holds nothing. Defined in session_infos.cc.
    void take(InfoRequest request);
    SegmentWriters& writers() { return writers_; }
    void answer_expired_reads() override { reads_.answer_expired(); }

    bool has_room(RequestKind kind) const override {
        return replies_have_room() && !holds_too_many() && (kind != RequestKind::kRead || reads_.have_room());
    }
    Task<bool> wait_for_room(RequestKind kind) override;
    bool replies_have_room() const { return replies_.replies_have_room(); }
    Task<Result<void>> room_for_replies() { return replies_.room_for_replies(); }
    bool holds_too_many() const { return held_.are_too_many(); }
    Task<void> wait_until_none_held() override { return held_.wait_until_empty(); }
    void forget_throttle_check() override { writers_.forget_throttle_check(); }
    bool has_reads() const override { return !reads_.empty(); }

    // Drops the handles of a container that has closed.
    void forget(const container::Container& closed);

private:
    // `refused`: the request has waited in vain for its container.
    void serve(Request& request, const char* refusal);
    template <class M>
    void serve(M& message, const Request& request, const char* refusal);
    // Refuses a request whose permit has expired, or whose container does not serve here. Returns true if it refused.
    bool refuse(const Asked& asked, const Permit& permit, ContainerId place, const char* refusal);
    // Refuses a creation that a deletion may have overtaken. Returns true if it refused.
    bool refuse_outdated(const Asked& asked, wire::CreationTicket ticket, bool creates);
    void get_attribute(wire::GetSegmentAttribute message, const Permit& permit);
    void take_step(wire::MomentStep message, const Permit& permit);
    // `request` outlives the call.
    Task<std::vector<wire::SegmentInfo>> find_infos(const InfoRequest& request);

    SessionShared& shared_;
    Outlet& outlet_;
    std::list<Handler*>::iterator listed_;  // in shared_.handlers
    Gate gate_;
    LateAnswers late_{shared_, gate_};
    Replies replies_;
    HeldRequests held_{shared_.pressure, replies_, gate_};
    SegmentReads reads_{shared_, outlet_, replies_, gate_};
    SegmentRequests segments_{shared_, replies_};
    TableRequests tables_{shared_, replies_, gate_};
    TopicRequests topics_{shared_, replies_, gate_};
    SegmentMerges merges_{shared_, replies_, late_};
    SegmentWriters writers_{shared_, replies_, held_, late_, merges_, gate_};
};

}  // namespace millrace::segmentstore
