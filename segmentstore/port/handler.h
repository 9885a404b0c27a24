// SPDX-License-Identifier: Apache-2.0
//
// Serves one connection's requests for the containers of one event loop. A handler admits the requests in order, and
// sends each reply once its dependency is committed. A waiting read blocks nothing else.
//
// Clients share connections between writers and readers of many segments, so trouble with one container must not stop
// the others. Requests wait while their container opens, and writes wait while its log has no space. When a container
// closes, its waiting requests get WrongHost. The handler delays a refusal if the client would otherwise retry at once.
// Thread rule: the loop of `shared`, unless a method says otherwise. Any thread may construct and destroy a handler.
// Lifetime: close() must have completed before destruction.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/runtime/gate.h"
#include "common/wire/messages.h"
#include "segmentstore/port/answers.h"
#include "segmentstore/port/held_requests.h"
#include "segmentstore/port/late_answers.h"
#include "segmentstore/port/outlet.h"
#include "segmentstore/port/reply_queue.h"
#include "segmentstore/port/requests.h"
#include "segmentstore/port/segment_reads.h"
#include "segmentstore/port/session_shared.h"
#include "segmentstore/tables/request.h"

namespace millrace::segmentstore {

class Handler final : container::CommitListener, public ReplyRoom, ReadAnswers {
public:
    // The handler takes no more requests when the replies that wait for the log exceed this count or send_queue_bytes.
    static constexpr std::size_t kMaxWaitingReplies = 65'536;
    // Limits the table requests that wait for cold rows; see weight_of() in handler_tables.cc.
    static constexpr std::size_t kMaxQueuedTableWeight = 32 * 1024 * 1024;
    // For small appends, the handler checks the throttle only once per this many bytes.
    static constexpr std::size_t kCheckInterval = 32 * 1024;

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

    void take(Request request);
    // `previous` is the writer's last set-up if that belongs to this handler, and null otherwise.
    void set_up(const std::shared_ptr<SessionWriter>& writer, const std::shared_ptr<SessionWriter>& previous,
                const wire::SetupAppend& message);
    void append(const std::shared_ptr<SessionWriter>& writer, Appends appends);
    // Ends a set-up that a newer one has replaced.
    void drop(SessionWriter& writer);
    // Returns the writers whose segment is gone, which the session may forget.
    std::vector<std::shared_ptr<SessionWriter>> retire_finished_writers();
    // Gives an empty answer to each waiting read whose token has expired.
    void answer_expired_reads() { reads_.answer_expired(shared_.runtime.clock.now()); }

    // Back-pressure: pass on a request only while has_room() holds for it.
    bool has_room(wire::FrameType type) const {
        return replies_have_room() && !holds_too_many() &&
               (type != wire::FrameType::kReadSegment || reads_.have_room());
    }
    // Waits until has_room() may hold. Returns false if the handler has stopped, or the connection must end.
    Task<bool> wait_for_room(wire::FrameType type);
    bool replies_have_room() const override {
        return waiting_replies_ <= kMaxWaitingReplies && waiting_reply_bytes_ <= shared_.options.send_queue_bytes &&
               queued_table_weight_ <= kMaxQueuedTableWeight &&
               outlet_.queued_bytes() <= shared_.options.send_queue_bytes;
    }
    Task<Result<void>> room_for_replies() override;
    bool holds_too_many() const { return held_.are_too_many(); }
    // Completes when no request is held any more, or after stop().
    Task<void> wait_until_none_held() { return held_.wait_until_empty(); }
    // Call this whenever other work may have run since the last append.
    void forget_throttle_check() { room_seen_ = 0; }
    // Any thread.
    bool has_reads() const { return !reads_.empty(); }

    // Drops the handles of a container that has closed.
    void forget(const container::Container& closed);
    // Sends WrongHost to the writers of a container that has moved, including idle ones.
    void redirect_writers(ContainerId place);

private:
    // Defined in handler.cc.
    // `refused`: the request has waited in vain for its container.
    void serve(Request& request, bool refused);
    template <class M>
    void serve(M& message, const Request& request, bool refused);
    // The container of a segment. REQUIRES: it serves here, which serve() ensures.
    const ContainerHandle& container_for(const std::string& segment) const;
    // Refuses the request if the segment name is too long or internal. Returns true if it refused.
    bool refuse_name(const std::string& segment, wire::RequestId request);
    void refuse_expired(wire::RequestId request);
    // Refuses a request that would add to a scope that has reached its limit on stored bytes.
    void refuse_full(const Asked& asked, const Permit& permit);
    // Makes this call of the session, with a copy of `asked`.
    void tell(void (SessionCalls::*call)(const Asked&, const char*), const Asked& asked, const char* why);

    // Defined in handler_appends.cc.
    void finish_set_up(const std::shared_ptr<SessionWriter>& writer, const std::shared_ptr<SessionWriter>& previous,
                       const wire::SetupAppend& message, bool refused);
    // Refuses a set-up for a missing segment. Delays the reply if `again` is set, which means that the previous set-up
    // failed the same way.
    void refuse_missing(const std::shared_ptr<SessionWriter>& writer, const container::Dependency& depends_on,
                        wire::RequestId request, bool again);
    static void release(SessionWriter& writer);
    bool has_to_wait(wire::FrameType type, const SessionWriter& writer);
    void store(const std::shared_ptr<SessionWriter>& writer, Appends& appends);
    void refuse(const std::shared_ptr<SessionWriter>& writer, const Appends& appends,
                const container::AppendOutcome& outcome);
    // REQUIRES: the writer's permit has expired, or its scope is full.
    void refuse_unpermitted(const std::shared_ptr<SessionWriter>& writer, const Appends& appends);
    // Both cancel the writer's set-up after a transient error; see SessionCalls.
    void turn_away(SessionWriter& writer, wire::RequestId request, const char* why);
    void refuse_set_up(SessionWriter& writer, wire::RequestId request, const char* why);

    // Defined in handler_segments.cc.
    void on(wire::GetStreamSegmentInfo message);
    void on(wire::CreateSegment message);
    void on(wire::SealSegment message);
    void on(wire::DeleteSegment message, const Permit& permit);
    void on(wire::TruncateSegment message);
    void on(wire::UpdateSegmentPolicy message);
    void on(wire::GetSegmentAttribute message);
    void on(wire::UpdateSegmentAttribute message);

    // Defined in handler_merges.cc.
    void on(wire::CreateTransientSegment message);
    void on(wire::MergeSegments message);
    void on(wire::MergeSegmentsBatch message);
    // Refuses the merge if it may not use this source. Returns true if it refused.
    bool refuse_source(const Asked& target, const std::string& source);
    void refuse_merge(const ContainerHandle& container, const container::MergeOutcome& outcome, const Asked& asked);
    // Deletes the segment if this connection created it as a transient one.
    void abandon_transient(const std::string& name);

    // Defined in handler_tables.cc.
    void on_table(tables::Request request, const Permit& permit);
    void send_table_answer(const ContainerHandle& container, const tables::Request& request, tables::Answer answer,
                           const Permit& permit);
    // Like refuse_name(), but also refuses table segments. Use it for requests that treat a segment as bytes.
    bool refuse_non_stream(const std::string& segment, wire::RequestId request);

    // Defined in handler_reads.cc.
    void on(wire::ReadSegment message, const Permit& permit);
    bool answer_read(const ContainerHandle& container, const Asked& asked, container::ReadOutcome& outcome) override;
    void send_read_data(const Asked& asked, container::ReadOutcome& outcome);

    // Defined here and in handler_replies.cc.
    template <class M>
    void send_message(const M& message) {
        outlet_.send_encoded([&message](ByteBuffer& out) { wire::encode(message, out); });
    }
    // Sends the reply now, or as soon as `depends_on` is settled.
    template <class M>
    void reply(const ContainerHandle& container, const container::Dependency& depends_on, const M& message,
               std::string segment, std::shared_ptr<SessionWriter> writer = nullptr, bool close_after = false,
               std::shared_ptr<SessionWriter> set_up = nullptr) {
        // A reply that concerns no writer may overtake queued replies.
        if (!writer && !close_after && container->settled(depends_on)) return send_message(message);
        ByteBuffer frame;
        wire::encode(message, frame);
        reply_later(container, depends_on, std::move(frame), message.request_id, std::move(segment), std::move(writer),
                    close_after, std::move(set_up));
    }
    void reply_frame(const ContainerHandle& container, const container::Dependency& depends_on, ByteBuffer frame,
                     const Asked& asked, std::shared_ptr<SessionWriter> set_up = nullptr);
    // Answers a segment request with `success`, or with the outcome's error.
    template <class Outcome, class Success>
    void answer(const ContainerHandle& container, const Outcome& outcome, const Success& success, const Asked& asked) {
        if (outcome.status == container::Status::kOk)
            return reply(container, outcome.depends_on, success, asked.segment);
        if (outcome.status == container::Status::kStopped) return refuse_stopped(asked);
        std::int64_t start_offset = 0;
        if constexpr (requires { outcome.start_offset; }) start_offset = outcome.start_offset;
        reply_frame(container, outcome.depends_on, error_frame(outcome.status, asked, start_offset), asked);
    }
    void reply_later(const ContainerHandle& container, const container::Dependency& depends_on, ByteBuffer frame,
                     wire::RequestId request, std::string segment, std::shared_ptr<SessionWriter> writer,
                     bool close_after, std::shared_ptr<SessionWriter> set_up);
    ReplyQueue& queue_of(const ContainerHandle& container);
    // Sends the replies that are ready, and subscribes to commits for the rest.
    void flush_or_listen(ReplyQueue& queue);
    void flush(ReplyQueue& queue);
    // Forgets the replies that wait for the container's log, and returns the requests that need another answer.
    std::vector<ReplyQueue::GivenUp> give_up(ContainerId container);
    // Refuses a request whose container has stopped. If the whole store is stopping, the connection closes instead,
    // which clients know how to handle.
    void refuse_stopped(const Asked& asked);
    void end_after_drain();
    bool on_committed(ContainerId container, container::Lsn committed) override;
    void on_full(ContainerId container) override;
    void on_stopped(ContainerId container) override;

    SessionShared& shared_;
    Outlet& outlet_;
    std::list<Handler*>::iterator listed_;  // in shared_.handlers
    std::list<std::shared_ptr<SessionWriter>> writers_;
    std::list<std::shared_ptr<SessionWriter>> retired_;  // see retire_finished_writers()

    // Appends may proceed without a throttle check while the credits taken stay below room_seen_. If containers are
    // throttled separately, this holds only for room_seen_in_.
    std::size_t room_seen_ = 0;
    const container::Container* room_seen_in_ = nullptr;
    std::unordered_map<std::uint32_t, std::unique_ptr<ReplyQueue>> queues_;  // keyed by container
    std::size_t waiting_replies_ = 0;
    std::size_t waiting_reply_bytes_ = 0;
    std::size_t queued_table_weight_ = 0;
    Signal fewer_replies_;
    std::set<std::string> transients_;  // transient segments that this connection created and has not merged yet

    bool stopped_ = false;
    bool finished_ = false;
    Gate gate_;
    HeldRequests held_{shared_, *this, gate_};
    SegmentReads reads_{shared_, outlet_, *this, gate_};
    LateAnswers late_{shared_, gate_};
};

}  // namespace millrace::segmentstore
