// SPDX-License-Identifier: Apache-2.0
//
// Handles the writer set-ups and appends of one connection.
#include <algorithm>
#include <array>
#include <utility>

#include "segmentstore/container/transient.h"
#include "segmentstore/server/session.h"

namespace millrace::segmentstore {

namespace {

// The maximum number of pieces in one append; see wire::AppendData.
constexpr std::size_t kMaxPieces = 3;

// A slice pins its whole receive buffer or frame (up to `frame_bytes`) while it waits.
bool pins_little(const Bytes& piece, std::size_t frame_bytes) {
    const std::size_t pinned = std::max(frame_bytes, transport::ConnectionOptions{}.receive_buffer_bytes);
    return piece.size() >= pinned / Session::kMaxPinned;
}

// Whether the session may pass on a piece without copying it. The container copies small pieces itself.
bool may_wait(const Bytes& piece, std::size_t frame_bytes) {
    return pins_little(piece, frame_bytes) || piece.size() < container::Container::kCopiedBelow;
}

wire::AppendData unpinned(const wire::AppendData& data, std::size_t frame_bytes) {
    wire::AppendData copy;
    for (const Bytes& piece : data.pieces())
        copy.add(pins_little(piece, frame_bytes) ? piece : Bytes::copy_of(piece.view()));
    return copy;
}

}  // namespace

Session::Next Session::on(wire::Padding) { return assembler_.padding(); }

// The protocol has no frame that closes a writer, and each transaction adds writers, so they would accumulate.
void Session::forget_finished_writers() {
    std::erase_if(writers_, [this](const auto& entry) {
        const auto& [id, writer] = entry;
        if (!writer->missing && !writer->handle.is_gone()) return false;
        assembler_.forget(id);
        return true;
    });
}

Session::Next Session::on(wire::SetupAppend message) {
    if (writers_.size() == wire::AppendAssembler::kMaxWriters) forget_finished_writers();
    auto writer = std::make_shared<SessionWriter>();
    MR_TRY(writer->set_up, assembler_.setup_append(message));
    writer->request = message.request_id;
    writer->place = shared_.containers.container_of(message.segment);
    // The writer's later appends belong to the new set-up, even while the set-up request is held.
    const std::shared_ptr<SessionWriter> previous = std::exchange(writers_[message.writer_id], writer);
    constexpr wire::FrameType kType = wire::SetupAppend::kType;
    // A refused set-up waits for nothing. The session drops the appends that follow it.
    const bool is_permitted = permit_writer(*writer, message);
    const bool is_paid = limits_.try_take(kType, writer->permit, {});
    if (is_permitted && (!is_paid || held_.has_to_wait(kType, writer->place))) {
        const std::size_t bytes = sizeof message + message.segment.size() + message.delegation_token.size();
        wait({kType, writer->place, bytes, writer->permit, {}, is_paid},
             [this, writer, previous, message](bool refused) { set_up(writer, previous, message, refused); });
    } else {
        set_up(writer, previous, message, false);
    }
    return ok();
}

void Session::set_up(const std::shared_ptr<SessionWriter>& writer, const std::shared_ptr<SessionWriter>& previous,
                     const wire::SetupAppend& message, bool refused) {
    const bool was_missing = previous && previous->missing;
    if (previous) {
        release(*previous);
        previous->failed = true;
    }
    if (writer->failed) return;  // the set-up was refused, or the writer was turned away while it was held
    if (writer->permit.has_expired(shared_.runtime.clock)) {
        writer->failed = true;
        return refuse_request({message.request_id, message.segment}, access_.expired());
    }
    if (!refused) writer->container = shared_.containers.find(writer->place);
    if (!writer->container) return refuse_set_up(*writer, message.request_id, "");
    writer->queue = &queue_of(writer->container);
    // An overlong name is reported as a missing segment.
    if (message.segment.size() <= kMaxSegmentNameBytes && refuse_non_stream(message.segment, message.request_id)) {
        writer->failed = true;
        return;
    }
    container::SetupOutcome outcome = writer->container->setup_append(message.segment, message.writer_id);
    writer->handle = std::move(outcome.handle);
    if (outcome.status == container::Status::kStopped)
        return refuse_set_up(*writer, message.request_id, kStoppedMessage);
    if (writer->container->refuses() && !writer->container->committed(outcome.depends_on.lsn)) {
        return refuse_set_up(*writer, message.request_id, kFullMessage);
    }
    if (outcome.status == container::Status::kNoSuchSegment) {
        return refuse_missing(writer, outcome.depends_on, message.request_id, was_missing);
    }
    writer->acknowledged = outcome.last_event_number;
    wire::AppendSetup answer;
    answer.request_id = message.request_id;
    answer.segment = message.segment;
    answer.writer_id = message.writer_id;
    answer.last_event_number = outcome.last_event_number;
    reply(writer->container, outcome.depends_on, answer, message.segment, nullptr, false, writer);
}

void Session::refuse_missing(const std::shared_ptr<SessionWriter>& writer, const container::Dependency& depends_on,
                             wire::RequestId request, bool again) {
    writer->failed = writer->missing = true;
    const auto answer = [this, writer, depends_on, request] {
        // The container may have closed meanwhile. It then cannot confirm that the segment is still missing.
        if (!writer->container || writer->container->stopped()) return refuse_set_up(*writer, request, kStoppedMessage);
        const Asked asked{request, writer->set_up->segment};
        reply_frame(writer->container, depends_on, error_frame(container::Status::kNoSuchSegment, asked), asked,
                    writer);
    };
    // Delay repeated refusals, because some clients retry in a loop.
    if (again)
        late_.add(answer);
    else
        answer();
}

Session::Next Session::on(wire::AppendBlock message) {
    block_bytes_ = message.data.size();
    return assembler_.append_block(std::move(message));
}

Session::Next Session::on(wire::AppendBlockEnd message) {
    const std::size_t frame_bytes = std::max(message.data.size(), std::exchange(block_bytes_, 0));
    MR_TRY(wire::Append append, assembler_.append_block_end(std::move(message)));
    connection_.expect_more(nullptr);
    take(wire::AppendBlockEnd::kType, std::move(append), frame_bytes);
    return ok();
}

Session::Next Session::on(wire::ConditionalAppend message) {
    const std::size_t frame_bytes = message.event.size();
    MR_TRY(wire::Append append, assembler_.conditional_append(std::move(message)));
    take(wire::ConditionalAppend::kType, std::move(append), frame_bytes);
    return ok();
}

Session::Next Session::on(wire::ConditionalBlockEnd message) {
    const std::size_t frame_bytes = message.data.size();
    MR_TRY(wire::Append append, assembler_.conditional_block_end(std::move(message)));
    take(wire::ConditionalBlockEnd::kType, std::move(append), frame_bytes);
    return ok();
}

void Session::take(wire::FrameType type, wire::Append append, std::size_t frame_bytes) {
    // Consecutive appends usually come from the same writer.
    if (!recent_ || recent_->set_up != append.writer) {
        const auto found = writers_.find(append.writer->id);
        MR_CHECK(found != writers_.end() && found->second->set_up == append.writer);
        recent_ = found->second;
    }
    if (recent_->failed) return;  // the client must set up again
    const std::size_t bytes = append.data.size();
    const limits::Cost cost{.written = bytes};
    const bool is_paid = limits_.try_take(type, recent_->permit, cost);
    if (is_paid && !has_to_wait(type, *recent_)) return store(recent_, append, frame_bytes);
    store_run();
    if (!is_paid) append.data = unpinned(append.data, frame_bytes);
    wait({type, recent_->place, bytes, recent_->permit, cost, is_paid},
         [this, writer = recent_, held = std::move(append), frame_bytes](bool refused) {
             if (refused) {
                 if (!writer->failed) turn_away(*writer, held.request_id, kStoppedMessage);
                 return;
             }
             store(writer, held, frame_bytes);
             store_run();
         });
}

bool Session::has_to_wait(wire::FrameType type, const SessionWriter& writer) {
    if (type != wire::FrameType::kAppendBlockEnd) return held_.has_to_wait(type, writer.place);
    // Checking the throttle costs more than a small append.
    const bool seen = shared_.credits.taken() < room_seen_ &&
                      (shared_.throttle.is_common() || room_seen_in_ == writer.container.get());
    if (seen && held_.empty()) return false;
    if (held_.has_to_wait(type, writer.place)) return true;
    room_seen_ = shared_.credits.taken() + kCheckInterval;
    room_seen_in_ = writer.container.get();
    return false;
}

void Session::store(const std::shared_ptr<SessionWriter>& writer, const wire::Append& append, std::size_t frame_bytes) {
    if (run_.takes(*writer, append)) return run_.add(append);
    store_run();
    if (AppendRun::may_hold(append)) return run_.begin(writer, append);

    std::span<const Bytes> pieces = append.data.pieces();
    std::array<Bytes, kMaxPieces> copies;
    if (!std::ranges::all_of(pieces, [&](const Bytes& piece) { return may_wait(piece, frame_bytes); })) {
        MR_CHECK(pieces.size() <= kMaxPieces);
        std::ranges::transform(pieces, copies.begin(), [&](const Bytes& piece) {
            return may_wait(piece, frame_bytes) ? piece : Bytes::copy_of(piece.view());
        });
        pieces = std::span{copies}.first(pieces.size());
    }
    store(writer, {container::EventNumbers::of_one_append(append.event_number, append.event_count), pieces,
                   append.expected_offset, append.may_be_several, append.request_id, append.request_id});
}

void Session::store_run() {
    if (run_.empty()) return;
    // The container copies data this small, so the slice needs no owner.
    const Bytes data{nullptr, run_.data()};
    const std::size_t pieces = data.empty() ? 0 : 1;
    store(run_.writer(),
          {run_.events(), std::span{&data, pieces}, {}, false, run_.first_request(), run_.last_request()});
    run_.clear();
}

void Session::store(const std::shared_ptr<SessionWriter>& writer, const Stored& stored) {
    // Drop appends that follow an error reply. The client must set up again.
    if (writer->failed) return;
    if (!writer->container) return turn_away(*writer, stored.first_request, kStoppedMessage);
    const Permit& permit = writer->permit;
    if (permit.has_expired(shared_.runtime.clock) || permit.is_full()) return refuse_append(writer, stored);
    container::AppendOutcome outcome;
    if (shared_.credits.reserve_available()) {
        outcome = writer->container->append(writer->handle, stored.events, stored.pieces, stored.expected_offset);
    } else {
        outcome.status = container::Status::kFull;
    }
    if (outcome.status != container::Status::kOk) return refuse(writer, stored, outcome);
    if (permit.tenant) {
        for (const Bytes& piece : stored.pieces) permit.tenant->add_stored(piece.size(), permit.is_state);
    }
    writer->queue->add_ack(outcome.depends_on, writer, stored.events.last, outcome.length_after, stored.last_request,
                           stored.expected_offset.has_value());
    flush_or_listen(*writer->queue);
}

void Session::refuse(const std::shared_ptr<SessionWriter>& writer, const Stored& stored,
                     const container::AppendOutcome& outcome) {
    const ContainerHandle& container = writer->container;
    const std::string& segment = writer->set_up->segment;
    if (outcome.status == container::Status::kStopped) return turn_away(*writer, stored.first_request, kStoppedMessage);
    if (outcome.status == container::Status::kFull ||
        (container->refuses() && !container->committed(outcome.depends_on.lsn))) {
        return turn_away(*writer, stored.first_request, kFullMessage);
    }
    if (outcome.status == container::Status::kConditionFailed) {
        // A failed condition does not fail the writer.
        wire::ConditionalCheckFailed failed;
        failed.writer_id = writer->set_up->id;
        failed.event_number = stored.events.first;
        if (stored.may_be_several) {
            // A client that batches writes treats the writes from this number on as failed, and keeps waiting for the
            // earlier ones.
            failed.event_number = outcome.last_event_number == kNoEventNumber ? 0 : outcome.last_event_number + 1;
        }
        failed.request_id = stored.first_request;
        return reply(container, outcome.depends_on, failed, segment);
    }
    writer->failed = true;
    if (outcome.status == container::Status::kInvalidEventNumber) {
        wire::InvalidEventNumber invalid;
        invalid.writer_id = writer->set_up->id;
        invalid.request_id = stored.first_request;
        invalid.event_number = stored.events.first;
        // If the writer was set up again elsewhere, the queue would drop this reply along with its acknowledgements.
        const bool owned = container->owns(writer->handle);
        return reply(container, outcome.depends_on, invalid, segment, owned ? writer : nullptr, true);
    }
    if (outcome.status == container::Status::kInvalidArgument) {
        std::size_t bytes = 0;
        for (const Bytes& piece : stored.pieces) bytes += piece.size();
        const std::string why = container::is_transient(segment)
                                    ? "the event is larger than the limit of 1 GiB"
                                    : "an append of " + std::to_string(bytes) + " bytes is too large";
        return reply(container, outcome.depends_on, error_message(stored.first_request, segment, why, kIllegalArgument),
                     segment, writer);
    }
    Asked asked{stored.first_request, segment};
    if (outcome.status == container::Status::kSealed) asked.offset = stored.events.first;
    reply_later(container, outcome.depends_on, error_frame(outcome.status, asked), asked.request, segment, writer,
                false, nullptr);
}

}  // namespace millrace::segmentstore
