// SPDX-License-Identifier: Apache-2.0
//
// One connection of the data port: takes its frames in order, admits what they ask for, and sends
// replies when what they depend on is committed. A read that waits blocks nothing else. Whatever is
// wrong with a connection ends that connection only.
//
// Clients share connections between writers and readers of many segments, so trouble with one container must not stop
// the others. While a container opens, requests for it wait, and so does what adds to a log that has no room. When a
// container closes, what waited for it is answered WrongHost. Clients that would come back at once with what cannot be
// served now are answered late. Thread rule: the shard's executor. Lifetime: run() has ended before destruction.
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
#include "segmentstore/server/held_requests.h"
#include "segmentstore/server/late_answers.h"
#include "segmentstore/server/principal.h"
#include "segmentstore/server/reply_queue.h"
#include "segmentstore/server/segment_reads.h"
#include "segmentstore/server/session_shared.h"
#include "segmentstore/tables/request.h"

namespace millrace::segmentstore {

class Session final : container::CommitListener, ReplyRoom, ReadAnswers {
public:
    // Replies that wait for the log; beyond, or beyond send_queue_bytes of them, no more frames are taken.
    static constexpr std::size_t kMaxWaitingReplies = 65'536;
    // Limits the table requests that wait for cold rows; see weight_of() in session_tables.cc.
    static constexpr std::size_t kMaxQueuedTableWeight = 32 * 1024 * 1024;
    static constexpr std::size_t kMaxReadBytes = 2 * 1024 * 1024;
    static constexpr std::int32_t kMinReadBytes = 8;
    // Whether there is room for small appends is looked at after so much of them.
    static constexpr std::size_t kLookEvery = AppendRun::kBytesMax;
    static constexpr std::chrono::seconds kDrainLimit{5};
    // Smaller slices of what was received are copied when they are admitted: what waits for the log
    // then keeps at most so many times of what the credits count.
    static constexpr std::size_t kMaxPinned = 4;

    Session(SessionShared& shared, std::unique_ptr<ByteStream> stream);
    ~Session();

    // Serves until the connection is over.
    Task<void> run();
    // Takes no more frames; what was admitted is still answered.
    void stop_intake();
    // Lets what is queued be sent, for at most kDrainLimit, then ends the connection.
    void end_after_drain();
    // Drops the handles of a container that has closed.
    void forget(const container::Container& closed);

private:
    using Next = Result<void>;  // an error ends the connection

    Task<void> serve_frames();
    bool replies_have_room() const override;
    Task<Result<void>> room_for_replies() override;
    // Something has ended: whatever waits looks at its conditions again.
    void wake();
    // `memory`: what it lies in.
    Next handle(const transport::FrameView& frame, const Bytes& memory);
    // Hands a message to its on() when its sender may ask for that (access.h), and answers it otherwise.
    template <class M>
    Next admit(M message);
    template <class M>
    Next decode_and_admit(const transport::FrameView& frame, const Bytes& memory);
    // Answers a request that its token does not allow. Whether it did.
    bool refuse_access(Permission needed, const std::string& segment, const std::string& token,
                       wire::RequestId request);
    Next on(wire::Hello message);
    Next on(wire::KeepAlive message);
    Next on(wire::Padding message);
    Next on(wire::SetupAppend message);
    Next on(wire::AppendBlock message);
    Next on(wire::AppendBlockEnd message);
    Next on(wire::ConditionalAppend message);
    Next on(wire::ConditionalBlockEnd message);
    // Whether an append has to be held. Most are small, so whether there is room is looked at now and then only.
    bool has_to_wait(wire::FrameType type, const SessionWriter& writer);
    void set_up(const std::shared_ptr<SessionWriter>& writer, const std::shared_ptr<SessionWriter>& previous,
                const wire::SetupAppend& message, bool refused);
    // Stores an append or holds it. `frame_bytes`: the largest frame that its pieces came in.
    void take(wire::FrameType type, wire::Append append, std::size_t frame_bytes);
    // Now, or with others of its writer.
    void store(const std::shared_ptr<SessionWriter>& writer, const wire::Append& append, std::size_t frame_bytes);
    // What is stored and answered as one.
    struct Stored {
        container::EventNumbers events;
        std::span<const Bytes> pieces;
        std::optional<std::int64_t> expected_offset;
        bool may_be_several = false;  // conditional writes in one
        // Of the first append, for a refusal, and of the last, for an acknowledgement.
        wire::RequestId first_request = 0;
        wire::RequestId last_request = 0;
    };
    void store(const std::shared_ptr<SessionWriter>& writer, const Stored& stored);
    void refuse(const std::shared_ptr<SessionWriter>& writer, const Stored& stored,
                const container::AppendOutcome& outcome);
    // Answers a set-up whose segment is not there, or was not there the last time either.
    void refuse_missing(const std::shared_ptr<SessionWriter>& writer, const container::Dependency& depends_on,
                        wire::RequestId request, bool again);
    // Before anything else happens: what came later sees it, and it waits for nothing.
    void store_run();
    Next on(wire::ReadSegment message);
    Next on(wire::GetStreamSegmentInfo message);
    Next on(wire::CreateSegment message);
    Next on(wire::SealSegment message);
    Next on(wire::DeleteSegment message);
    Next on(wire::TruncateSegment message);
    Next on(wire::UpdateSegmentPolicy message);
    Next on(wire::GetSegmentAttribute message);
    Next on(wire::UpdateSegmentAttribute message);
    template <class Other>
    Next on(Other message);  // table requests, and replies, which have no business here

    // The container of a segment. REQUIRES: it serves here, which admit() has seen to.
    const ContainerHandle& container_for(const std::string& segment) const;
    ReplyQueue& queue_of(const ContainerHandle& container);
    template <class M>
    void send_message(const M& message) {
        connection_.send_encoded([&message](ByteBuffer& out) { wire::encode(message, out); });
    }
    // Sends now, or when `depends_on` is settled.
    template <class M>
    void reply(const ContainerHandle& container, const container::Dependency& depends_on, const M& message,
               std::string segment, std::shared_ptr<SessionWriter> writer = nullptr, bool close_after = false,
               std::shared_ptr<SessionWriter> set_up = nullptr) {
        // A reply that concerns no writer need not stay behind others.
        if (!writer && !close_after && container->settled(depends_on)) return send_message(message);
        ByteBuffer frame;
        wire::encode(message, frame);
        reply_later(container, depends_on, std::move(frame), message.request_id, std::move(segment), std::move(writer),
                    close_after, std::move(set_up));
    }
    void reply_frame(const ContainerHandle& container, const container::Dependency& depends_on, ByteBuffer frame,
                     const Asked& asked, std::shared_ptr<SessionWriter> set_up = nullptr);
    // Answers a request for a segment: with `success`, or with the error that the outcome is.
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
    // Sends what is ready, and listens for the rest.
    void flush_or_listen(ReplyQueue& queue);
    void flush(ReplyQueue& queue);
    // Forgets the replies that wait for the container's log, and returns the requests that need another answer.
    std::vector<ReplyQueue::GivenUp> give_up(ContainerId container);
    // Answers a request whose container has stopped. A store that stops ends the connection: to that clients have an
    // answer.
    void refuse_stopped(const Asked& asked);
    void release(SessionWriter& writer);
    void forget_finished_writers();
    // Answers a request whose segment's name is too long or internal. Returns whether it did.
    bool refuse_name(const std::string& segment, wire::RequestId request);

    // session_merges.cc
    Next on(wire::CreateTransientSegment message);
    Next on(wire::MergeSegments message);
    Next on(wire::MergeSegmentsBatch message);
    // Answers a merge that may not use this source. Returns whether it did.
    bool refuse_source(const Asked& target, const std::string& source, const std::string& token);
    Next refuse_merge(const ContainerHandle& container, const container::MergeOutcome& outcome, const Asked& asked);
    // Deletes the segment if this connection created it as a transient one.
    void abandon_transient(const std::string& name);

    // session_tables.cc
    Next on_table(tables::Request request);
    void send_table_answer(const ContainerHandle& container, const tables::Request& request, tables::Answer answer);
    // As refuse_name(), and also refuses a table: for requests that treat a segment as bytes.
    bool refuse_non_stream(const std::string& segment, wire::RequestId request);

    // session_reads.cc
    bool answer_read(const ContainerHandle& container, const Asked& asked, container::ReadOutcome& outcome) override;
    void send_read_data(const Asked& asked, container::ReadOutcome& outcome);
    void send_piece(Bytes piece);

    // session_late.cc
    // Ends the writer's set-up for a reason that passes. Some clients set up again at once, some only when their
    // connection ends, and none shows its user an error: so the connection ends, late, unless others use it.
    void turn_away(SessionWriter& writer, wire::RequestId request, const char* why);
    // The same for a set-up. Clients wait longer and longer between set-ups that end without an answer.
    void refuse_set_up(SessionWriter& writer, wire::RequestId request, const char* why);
    void send_wrong_host(const std::string& segment, wire::RequestId request, const char* why = "");
    // Whether anybody but writers that have failed uses the connection.
    bool in_use() const;
    // While all that is left of a connection is a writer that is turned away, nothing is taken from it.
    Task<void> sit_out();

    bool on_committed(ContainerId container, container::Lsn committed) override;
    void on_full(ContainerId container) override;
    void on_stopped(ContainerId container) override;

    SessionShared& shared_;
    transport::Connection connection_;
    wire::AppendAssembler assembler_;
    std::size_t block_bytes_ = 0;  // of the block that is open
    std::unordered_map<WriterId, std::shared_ptr<SessionWriter>> writers_;
    std::shared_ptr<SessionWriter> recent_;  // of the last append
    AppendRun run_;                          // empty whenever this session waits
    // For appends there is room while less than this is taken; only until this session waits. Of that container, where
    // one's room says nothing about the others'.
    std::size_t room_seen_ = 0;
    const container::Container* room_seen_in_ = nullptr;
    std::unordered_map<std::uint32_t, std::unique_ptr<ReplyQueue>> queues_;  // by container; they stay
    std::size_t waiting_replies_ = 0;
    std::size_t waiting_reply_bytes_ = 0;
    std::size_t queued_table_weight_ = 0;
    Signal fewer_replies_;
    std::set<std::string> transients_;  // created here and not merged yet

    // Whom the newest request came from, and what it showed for that.
    std::shared_ptr<const Principal> principal_;
    std::string token_;

    bool finished_ = false;  // no reply may be queued any more
    bool draining_ = false;  // frames are dropped
    bool ending_ = false;    // the end after the drain is under way
    Gate gate_;
    HeldRequests held_{shared_, *this, gate_};
    SegmentReads reads_{shared_, connection_, *this, gate_};
    LateAnswers late_{shared_, gate_};
};

}  // namespace millrace::segmentstore
