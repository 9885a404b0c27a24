// SPDX-License-Identifier: Apache-2.0
//
// Serves one connection of the data port. A session decodes the frames in order, and checks their tokens and the limits
// of their scopes. It passes each request to a Handler on the event loop of the request's container. An error on a
// connection closes only that connection.
// Thread rule: the connection's loop. Lifetime: run() has ended before destruction.
#pragma once

#include <chrono>
#include <cstddef>
#include <memory>
#include <span>
#include <string>

#include <boost/unordered/unordered_flat_map.hpp>

#include "common/runtime/gate.h"
#include "common/transport/connection.h"
#include "common/wire/append_assembler.h"
#include "common/wire/messages.h"
#include "common/wire/transaction_steps.h"
#include "segmentstore/port/append_run.h"
#include "segmentstore/port/connection_access.h"
#include "segmentstore/port/handler.h"
#include "segmentstore/port/late_answers.h"
#include "segmentstore/port/session_shared.h"
#include "segmentstore/store/connection_limits.h"
#include "segmentstore/store/far_handlers.h"
#include "segmentstore/store/session_factory.h"

namespace millrace::segmentstore {

class Session final : public ShardSession, SessionCalls, ReplyRoom, AccessOwner {
public:
    static constexpr std::chrono::seconds kDrainLimit{5};

    Session(SessionShared& shared, std::unique_ptr<ByteStream> stream);
    ~Session() override;

    Task<void> run() override;
    void stop_intake() override;
    // Sends the queued replies for at most kDrainLimit, then closes the connection.
    void end_after_drain() override;

private:
    using Next = Result<void>;  // an error ends the connection

    // Defined in session.cc.
    Task<void> serve_frames();
    // Whether so many requests wait that the session must not receive more.
    bool must_pause() const { return handler_.holds_too_many() || !far_.have_room() || limits_.must_pause(); }
    // Whether the session must call prepare_for() before it handles a frame of this type.
    bool needs_preparation(wire::FrameType type) const {
        return must_pause() || !handler_.has_room(kind_of(type)) ||
               (type == wire::FrameType::kSetupAppend && writers_.size() == wire::AppendAssembler::kMaxWriters);
    }
    // Waits until the handlers and the limits have room. Returns false if the connection is ending.
    Task<bool> prepare_for(wire::FrameType type);
    bool replies_have_room() const override { return handler_.replies_have_room() && far_.have_room(); }
    Task<Result<void>> room_for_replies() override;
    // `memory` is the buffer that holds the frame.
    Next handle(const transport::FrameView& frame, const Bytes& memory);
    // Passes a message on if the sender has permission (access.h), and refuses it otherwise.
    template <class M>
    Next admit(M message, wire::ReadForm form = wire::ReadForm::kEvents, wire::CreationTicket ticket = {},
               std::shared_ptr<const wire::RecordFilter> filter = nullptr);
    template <class M>
    Next decode_and_admit(const transport::FrameView& frame, const Bytes& memory);
    template <class M>
    Next admit_for_partition(Result<M> message, wire::CreationTicket ticket = {});
    void submit(Request request, const limits::Cost& cost);
    // Passes a call to its container's handler once the rates of the permit's scope allow it.
    void pass_on_when_paid(const Permit& permit, const limits::Cost& cost, HandlerCall call);
    void pass_on(HandlerCall call);
    Next on(wire::Hello message);
    Next on(wire::KeepAlive message);
    template <class Other>
    Next on(Other message);  // rejects frames that clients may not send
    template <class M>
    void send_message(const M& message) {
        connection_.send_encoded([&message](ByteBuffer& out) { wire::encode(message, out); });
    }

    // Defined in session_appends.cc.
    Next on(wire::Padding message);
    Next on(wire::SetupAppend message);
    Next on(wire::AppendBlock message);
    Next on(wire::AppendBlockEnd message);
    Next on(wire::ConditionalAppend message);
    Next on(wire::ConditionalBlockEnd message);
    Task<void> forget_finished_writers();
    // Passes an append on, or batches it with others of the same writer. See Appends for `frame_bytes`.
    void take(wire::FrameType type, wire::Append append, std::size_t frame_bytes);
    // Passes the batched appends on. Call this before any other request, which must see them, and before any wait.
    void pass_on_run();
    void pass_on(const std::shared_ptr<SessionWriter>& writer, Appends appends);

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
    void refuse_request(const Asked& asked, const Error& error) override;

    // Defined in session_infos.cc.
    void admit_infos(const wire::GetStreamSegmentInfo& message, const StreamName& stream,
                     const std::vector<SegmentId>& segments);

    // Defined in session_steps.cc.
    Next admit_steps(ByteView payload);

    // Defined in session_late.cc.
    void turn_away(const Asked& asked, const char* why) override;
    void refuse_set_up(const Asked& asked, const char* why) override;
    void end_unless_in_use() override;
    void shut(Error reason) override { connection_.shut(std::move(reason)); }
    // Whether the connection has users other than failed writers.
    bool in_use() const;
    // Pauses reading while the connection's only user is a writer that was turned away.
    Task<void> sit_out();

    SessionShared& shared_;
    transport::Connection connection_;
    wire::AppendAssembler assembler_;
    std::size_t block_bytes_ = 0;  // the size of the open append block
    boost::unordered_flat_map<WriterId, std::shared_ptr<SessionWriter>, std::hash<WriterId>> writers_;
    std::shared_ptr<SessionWriter> recent_;  // the writer of the last append
    AppendRun run_;                          // always empty while this session is suspended

    bool draining_ = false;  // the session discards incoming frames
    bool ending_ = false;    // end_after_drain() is in progress
    Gate gate_;
    DirectOutlet outlet_{connection_, shared_.pressure.loops > 1};
    Handler handler_{shared_, outlet_, *this};  // for the containers on this loop
    FarHandlers far_;                           // for all others
    LateAnswers late_{shared_, gate_};
    ConnectionLimits limits_{shared_.pressure, [this] { send_message(wire::KeepAlive{}); }, *this, gate_};
    ConnectionAccess access_{shared_, connection_, *this};
};

}  // namespace millrace::segmentstore
