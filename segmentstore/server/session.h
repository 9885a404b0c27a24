// SPDX-License-Identifier: Apache-2.0
//
// Serves one connection of the data port. A session processes frames in order, admits their requests, and sends each
// reply once its dependency is committed. A waiting read blocks nothing else. An error on a connection closes only that
// connection.
//
// Clients share connections between writers and readers of many segments, so trouble with one container must not stop
// the others. Requests wait while their container opens, and writes wait while its log has no space. When a container
// closes, its waiting requests get WrongHost. The session delays a refusal if the client would otherwise retry at once.
// Thread rule: the shard's executor. Lifetime: run() has ended before destruction.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/base/unique_function.h"
#include "common/runtime/gate.h"
#include "common/transport/connection.h"
#include "common/wire/append_assembler.h"
#include "common/wire/messages.h"
#include "segmentstore/server/answers.h"
#include "segmentstore/server/append_run.h"
#include "segmentstore/server/connection_access.h"
#include "segmentstore/server/connection_limits.h"
#include "segmentstore/server/held_requests.h"
#include "segmentstore/server/late_answers.h"
#include "segmentstore/server/reply_queue.h"
#include "segmentstore/server/segment_reads.h"
#include "segmentstore/server/session_shared.h"
#include "segmentstore/tables/request.h"

namespace millrace::segmentstore {

class Session final : container::CommitListener, ReplyRoom, ReadAnswers, AccessOwner {
public:
    // The session stops reading frames when the replies that wait for the log exceed this count or send_queue_bytes.
    static constexpr std::size_t kMaxWaitingReplies = 65'536;
    // Limits the table requests that wait for cold rows; see weight_of() in session_tables.cc.
    static constexpr std::size_t kMaxQueuedTableWeight = 32 * 1024 * 1024;
    static constexpr std::size_t kMaxReadBytes = 2 * 1024 * 1024;
    static constexpr std::int32_t kMinReadBytes = 8;
    // For small appends, the session checks the throttle only once per this many bytes.
    static constexpr std::size_t kCheckInterval = AppendRun::kBytesMax;
    static constexpr std::chrono::seconds kDrainLimit{5};
    // A slice that waits for the log may pin at most this multiple of its own size. Admission copies smaller slices.
    static constexpr std::size_t kMaxPinned = 4;

    Session(SessionShared& shared, std::unique_ptr<ByteStream> stream);
    ~Session();

    // Serves requests until the connection ends.
    Task<void> run();
    // Stops reading frames. Admitted requests still get their replies.
    void stop_intake();
    // Sends the queued replies for at most kDrainLimit, then closes the connection.
    void end_after_drain() override;
    // Drops the handles of a container that has closed.
    void forget(const container::Container& closed);
    // Sends WrongHost to the writers of a container that has moved, including idle ones.
    void redirect_writers(ContainerId place);

private:
    using Next = Result<void>;  // an error ends the connection

    Task<void> serve_frames();
    bool replies_have_room() const override;
    Task<Result<void>> room_for_replies() override;
    // Wakes the frame loop. If the connection is ending, also stops held requests, waiting reads and delayed replies.
    void wake();
    // `memory` is the buffer that holds the frame.
    Next handle(const transport::FrameView& frame, const Bytes& memory);
    // Passes a message to its on() handler if the sender has permission (access.h), and refuses it otherwise.
    template <class M>
    Next admit(M message);
    template <class M>
    Next decode_and_admit(const transport::FrameView& frame, const Bytes& memory);
    // Passes a permitted request to its handler, unless it would add to a scope that is full.
    template <class M>
    Next serve(M message, const Permit& permit);
    Next on(wire::Hello message);
    Next on(wire::KeepAlive message);
    Next on(wire::Padding message);
    Next on(wire::SetupAppend message);
    Next on(wire::AppendBlock message);
    Next on(wire::AppendBlockEnd message);
    Next on(wire::ConditionalAppend message);
    Next on(wire::ConditionalBlockEnd message);
    // Whether the session must hold an append back. Most appends are small, so it checks the throttle only
    // periodically.
    bool has_to_wait(wire::FrameType type, const SessionWriter& writer);
    void set_up(const std::shared_ptr<SessionWriter>& writer, const std::shared_ptr<SessionWriter>& previous,
                const wire::SetupAppend& message, bool refused);
    // Stores an append or holds it. `frame_bytes` is the size of the largest frame that carried one of its pieces.
    void take(wire::FrameType type, wire::Append append, std::size_t frame_bytes);
    // Stores the append now, or batches it with others of the same writer.
    void store(const std::shared_ptr<SessionWriter>& writer, const wire::Append& append, std::size_t frame_bytes);
    // One or more appends that the session stores and acknowledges as a unit.
    struct Stored {
        container::EventNumbers events;
        std::span<const Bytes> pieces;
        std::optional<std::int64_t> expected_offset;
        bool may_be_several = false;  // may combine several conditional writes
        // A refusal carries the id of the first append; an acknowledgement carries that of the last.
        wire::RequestId first_request = 0;
        wire::RequestId last_request = 0;
    };
    void store(const std::shared_ptr<SessionWriter>& writer, const Stored& stored);
    void refuse(const std::shared_ptr<SessionWriter>& writer, const Stored& stored,
                const container::AppendOutcome& outcome);
    // Refuses a set-up for a missing segment. Delays the reply if `again` is set, which means that the previous set-up
    // failed the same way.
    void refuse_missing(const std::shared_ptr<SessionWriter>& writer, const container::Dependency& depends_on,
                        wire::RequestId request, bool again);
    // Stores the batched appends. Call this before any other request, which must see them, and before any wait.
    void store_run();
    Next on(wire::ReadSegment message, const Permit& permit);
    Next on(wire::GetStreamSegmentInfo message);
    Next on(wire::CreateSegment message);
    Next on(wire::SealSegment message);
    Next on(wire::DeleteSegment message, const Permit& permit);
    Next on(wire::TruncateSegment message);
    Next on(wire::UpdateSegmentPolicy message);
    Next on(wire::GetSegmentAttribute message);
    Next on(wire::UpdateSegmentAttribute message);
    template <class Other>
    Next on(Other message);  // rejects frames that clients may not send

    // The container of a segment. REQUIRES: it serves here, which admit() ensures.
    const ContainerHandle& container_for(const std::string& segment) const;
    ReplyQueue& queue_of(const ContainerHandle& container);
    template <class M>
    void send_message(const M& message) {
        connection_.send_encoded([&message](ByteBuffer& out) { wire::encode(message, out); });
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
    Next answer(const ContainerHandle& container, const Outcome& outcome, const Success& success, const Asked& asked) {
        if (outcome.status == container::Status::kOk) {
            reply(container, outcome.depends_on, success, asked.segment);
        } else if (outcome.status == container::Status::kStopped) {
            refuse_stopped(asked);
        } else {
            std::int64_t start_offset = 0;
            if constexpr (requires { outcome.start_offset; }) start_offset = outcome.start_offset;
            reply_frame(container, outcome.depends_on, error_frame(outcome.status, asked, start_offset), asked);
        }
        return ok();
    }
    void reply_later(const ContainerHandle& container, const container::Dependency& depends_on, ByteBuffer frame,
                     wire::RequestId request, std::string segment, std::shared_ptr<SessionWriter> writer,
                     bool close_after, std::shared_ptr<SessionWriter> set_up);
    // Sends the replies that are ready, and subscribes to commits for the rest.
    void flush_or_listen(ReplyQueue& queue);
    void flush(ReplyQueue& queue);
    // Forgets the replies that wait for the container's log, and returns the requests that need another answer.
    std::vector<ReplyQueue::GivenUp> give_up(ContainerId container);
    // Refuses a request whose container has stopped. If the whole store is stopping, the connection closes instead,
    // which clients know how to handle.
    void refuse_stopped(const Asked& asked);
    void release(SessionWriter& writer);
    void forget_finished_writers();
    // Refuses the request if the segment name is too long or internal. Returns true if it refused.
    bool refuse_name(const std::string& segment, wire::RequestId request);

    // Defined in session_permits.cc.
    // Checks the token for the segment and for the sources of a merge, and counts the connection for the scope.
    // Errors: those of ConnectionAccess::check() and ConnectionLimits::join().
    Result<Permit> permit_for(wire::FrameType type, const std::string& segment, const std::string& token,
                              std::span<const std::string> sources = {});
    bool permit_early(wire::FrameType type, wire::RequestId request, const std::string& segment,
                      const std::string& token) override;
    void drop_expired(MonotonicTime now) override;
    // Returns false if it has refused the set-up.
    bool permit_writer(SessionWriter& writer, const wire::SetupAppend& message);
    // Sends an error of permit_for() or full_error().
    void refuse_request(const Asked& asked, const Error& error);
    Error full_error(const Permit& permit);
    // REQUIRES: the writer's permit has expired, or its scope is full.
    void refuse_append(const std::shared_ptr<SessionWriter>& writer, const Stored& stored);
    struct Waiting {
        wire::FrameType type;
        ContainerId place;
        std::size_t bytes;  // of memory
        const Permit& permit;
        limits::Cost cost;
        bool is_paid;  // the result of ConnectionLimits::try_take()
    };
    // Holds a request until first its scope's rates and then its container let it run.
    void wait(Waiting request, HeldRequests::Answer answer);
    static std::size_t read_limit(const wire::ReadSegment& message, const Permit& permit);

    // Defined in session_merges.cc.
    Next on(wire::CreateTransientSegment message);
    Next on(wire::MergeSegments message);
    Next on(wire::MergeSegmentsBatch message);
    // Refuses the merge if it may not use this source. Returns true if it refused.
    bool refuse_source(const Asked& target, const std::string& source);
    Next refuse_merge(const ContainerHandle& container, const container::MergeOutcome& outcome, const Asked& asked);
    // Deletes the segment if this connection created it as a transient one.
    void abandon_transient(const std::string& name);

    // Defined in session_tables.cc.
    Next on_table(tables::Request request, const Permit& permit);
    void send_table_answer(const ContainerHandle& container, const tables::Request& request, tables::Answer answer,
                           const Permit& permit);
    // Like refuse_name(), but also refuses table segments. Use it for requests that treat a segment as bytes.
    bool refuse_non_stream(const std::string& segment, wire::RequestId request);

    // Defined in session_reads.cc.
    bool answer_read(const ContainerHandle& container, const Asked& asked, container::ReadOutcome& outcome) override;
    void send_read_data(const Asked& asked, container::ReadOutcome& outcome);
    void send_piece(Bytes piece);

    // Defined in session_late.cc.
    // Cancels the writer's set-up after a transient error. Some clients set up again at once, others only after a
    // disconnect, and none reports an error to its user. So the session closes the connection after a delay, unless it
    // is still in use.
    void turn_away(SessionWriter& writer, wire::RequestId request, const char* why);
    // Like turn_away(), for a set-up request. Clients back off between set-ups that get no answer.
    void refuse_set_up(SessionWriter& writer, wire::RequestId request, const char* why);
    void send_wrong_host(const std::string& segment, wire::RequestId request, const char* why = "");
    // Whether the connection has users other than failed writers.
    bool in_use() const;
    // Pauses reading while the connection's only user is a writer that was turned away.
    Task<void> sit_out();

    bool on_committed(ContainerId container, container::Lsn committed) override;
    void on_full(ContainerId container) override;
    void on_stopped(ContainerId container) override;

    SessionShared& shared_;
    transport::Connection connection_;
    wire::AppendAssembler assembler_;
    std::size_t block_bytes_ = 0;  // the size of the open append block
    std::unordered_map<WriterId, std::shared_ptr<SessionWriter>> writers_;
    std::shared_ptr<SessionWriter> recent_;  // the writer of the last append
    AppendRun run_;                          // always empty while this session is suspended
    // Caches the last throttle check until this session next waits: appends may proceed while the credits taken stay
    // below room_seen_. If containers are throttled separately, this holds only for room_seen_in_.
    std::size_t room_seen_ = 0;
    const container::Container* room_seen_in_ = nullptr;
    std::unordered_map<std::uint32_t, std::unique_ptr<ReplyQueue>> queues_;  // keyed by container; never removed
    std::size_t waiting_replies_ = 0;
    std::size_t waiting_reply_bytes_ = 0;
    std::size_t queued_table_weight_ = 0;
    Signal fewer_replies_;
    std::set<std::string> transients_;  // transient segments that this session created and has not merged yet

    bool finished_ = false;  // no reply may be queued any more
    bool draining_ = false;  // the session discards incoming frames
    bool ending_ = false;    // end_after_drain() is in progress
    Gate gate_;
    HeldRequests held_{shared_, *this, gate_};
    SegmentReads reads_{shared_, connection_, *this, gate_};
    LateAnswers late_{shared_, gate_};
    ConnectionLimits limits_{shared_, connection_, *this, gate_};
    ConnectionAccess access_{shared_, connection_, *this};
};

}  // namespace millrace::segmentstore
