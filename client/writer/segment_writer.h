// SPDX-License-Identifier: Apache-2.0
//
// Writes one segment's blocks exactly once over a shared connection. The writer keeps each block until it is
// acknowledged. After a reconnect, the store reports this writer's last event number, which shows which blocks it
// already has (docs/protocol/wire.md, "Appends"). Thread rule: executor-confined. Lifetime: the coroutine that work()
// started must have ended before destruction.
#pragma once

#include <memory>
#include <optional>

#include "client/control/controller_client.h"
#include "client/segment/append_connection.h"
#include "client/segment/retry.h"
#include "client/writer/large_event.h"
#include "client/writer/staging.h"
#include "common/runtime/signal.h"

namespace millrace::client {

class WriterCore;

class SegmentWriter final : AppendFlow {
public:
    SegmentWriter(WriterCore& owner, SegmentRange segment, WriterId id);

    const SegmentRange& segment() const { return segment_; }

    // Sends any staged events, connecting and setting up first if necessary.
    void work();
    // Asks the coroutine that work() started to end soon.
    void interrupt();
    // Whether work()'s coroutine has ended, so that this object may be destroyed.
    bool ended() const { return !running_; }
    // Whether any sent block is still unacknowledged.
    bool waits_for_acknowledgements() const { return !unacknowledged_.empty() || (upload_ && upload_->in_doubt()); }
    // The segment's length after the last acknowledged event; 0 before the first. Empty if a set-up acknowledged that
    // event, because its reply has no offset.
    std::optional<std::int64_t> acknowledged_offset() const { return acknowledged_offset_; }
    // Hands the unacknowledged blocks over to the caller.
    Blocks surrender();

private:
    // The reason why an attempt ended.
    enum class End : std::uint8_t {
        kBroken,  // the attempt failed; the next one sets the writer up again
        kSwitch,  // not a failure: the next attempt switches to or from a large event, or waits for a token
        kSealed,  // the segment is sealed and has stored none of the unacknowledged blocks
        kGone,    // the segment was deleted and may have stored some unacknowledged blocks
        kFatal,   // the writer cannot continue
    };
    struct Ending {
        End end;
        Error error;
    };

    Task<void> run();
    // Finds the store, sets the writer up there, and waits until that flow ends. If a large event is due, uploads it
    // instead.
    Task<Ending> attempt();
    bool upload_is_next() const { return large_ && unacknowledged_.empty(); }
    Task<Ending> upload(Endpoint store, Deadline connect_by);
    Task<void> wait_for_setup();
    void set_up();
    Tokens::Need token_need(const Endpoint& store) const;
    // Sets up again, behind the appends in flight, as soon as the token of the set-up has a successor.
    void renew_token();
    void end_attempt(Ending ending);

    void on_reply(const wire::Message& reply) override;
    void on_room() override;
    void on_second() override;
    bool has_moved() override;
    bool waits_for_store() const { return !ready_ || !unacknowledged_.empty() || waits_for_room_; }
    void on_end(const Error& reason) override;
    bool has_appends_in_flight() const override { return accepted_ && unacknowledged_.size() > to_resend_; }

    // Returns an Ending if the message ends the attempt.
    std::optional<Ending> handle(const wire::Message& message);
    std::optional<Ending> handle_setup(const wire::AppendSetup& setup);
    std::optional<Ending> handle_acknowledgement(const wire::DataAppended& appended);
    // Builds an Ending whose error reads "segment store ADDRESS", followed by `did`.
    Ending broken(const std::string& did, ErrorCode code = ErrorCode::kUnavailable) const;
    void pump();
    void acknowledge_up_to(std::int64_t event_number, std::optional<std::int64_t> offset);
    // Splits an unacknowledged block that the store has only partly stored. Returns the part after `last_stored`.
    Blocks::iterator split(Blocks::iterator block, std::int64_t last_stored);
    bool has_work();

    WriterCore& owner_;
    const SegmentRange segment_;
    const std::string name_;
    std::string last_refusal_;  // the store's reason, until a set-up succeeds
    const WriterId id_;

    Blocks unacknowledged_;  // sent, or to be sent again, in order
    std::size_t unacknowledged_bytes_ = 0;
    std::size_t to_resend_ = 0;  // number of blocks to resend, at the end of unacknowledged_
    std::optional<std::int64_t> acknowledged_offset_ = 0;
    std::int64_t last_number_ = 0;  // the highest event number assigned so far

    // An event above 8 MiB. To keep the order, it waits for unacknowledged_, and staged blocks wait for it.
    BlockPtr large_;
    std::unique_ptr<LargeEvent> upload_;
    std::int64_t large_events_ = 0;

    AppendConnection* connection_ = nullptr;  // set while the flow is attached
    wire::RequestId flow_ = 0;
    TokenPtr token_;  // the token of the latest set-up
    std::optional<Ending> ending_;
    bool accepted_ = false;  // the store has answered a set-up of this attempt
    bool ready_ = false;     // the store has answered the latest set-up
    bool waits_for_room_ = false;
    int silent_seconds_ = 0;
    bool was_ready_ = false;
    bool refresh_location_ = false;
    bool running_ = false;
    Signal changed_;
    Retry retry_;
};

}  // namespace millrace::client
