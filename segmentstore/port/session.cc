// SPDX-License-Identifier: Apache-2.0
//
// Decodes a connection's frames into requests, passes them on, and closes the connection.
#include "segmentstore/port/session.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/telemetry/stray_clients.h"
#include "common/transport/hello.h"
#include "common/wire/segment_list.h"
#include "segmentstore/port/access.h"
#include "segmentstore/port/unsupported.h"

namespace millrace::segmentstore {

namespace {

transport::ConnectionOptions connection_options(const SessionShared& shared) {
    transport::ConnectionOptions options;
    // Each handler on another loop may fill a queue of its own, and then add one more frame.
    const std::size_t far = shared.pressure.loops > 1 ? shared.pressure.routes.size() : 0;
    options.send_queue_bytes = (far + 1) * shared.options.send_queue_bytes + far * transport::kMaxQueuedFrameBytes;
    options.first_frame_limit = shared.options.first_frame_limit;
    options.frame_limit = shared.options.incomplete_limit;
    options.write_limit = shared.options.stall_limit;
    options.resources = shared.connections;
    options.on_first_bytes = telemetry::report_if_kafka;
    return options;
}

// Adds the setting behind a time limit. The transport cannot name it, because clients use the transport too.
Error with_limit_setting(const Error& error, transport::EndReason why) {
    const char* setting = nullptr;
    if (why == transport::EndReason::kNothingCame) setting = "first-frame-timeout-seconds";
    if (why == transport::EndReason::kFrameStalled) setting = "incomplete-frame-timeout-seconds";
    // A peer that reads too slowly while memory is short ends for the same reason, but no setting helps it.
    if (why == transport::EndReason::kWriteStalled && !error.is(ErrorReason::kOthersNeedMemory))
        setting = "write-stall-timeout-seconds";
    return setting == nullptr ? error : Error{error.code(), error.detail() + "; " + setting + " sets the limit"};
}

}  // namespace

Session::Session(SessionShared& shared, std::unique_ptr<ByteStream> stream)
    : shared_{shared},
      connection_{shared.runtime, std::move(stream), connection_options(shared)},
      far_{shared.pressure, outlet_, std::min(SegmentReads::kReadBelowQueued, shared.options.send_queue_bytes),
           [this](std::size_t loop, Outlet& outlet) -> std::unique_ptr<RequestHandler> {
               SessionCalls& session = *this;
               return std::make_unique<Handler>(*shared_.loops[loop], outlet, session);
           }} {
    handler_.start();
    connection_.on_end([this] { stop_intake(); });
}

Session::~Session() { MR_CHECK(gate_.inside() == 0); }

Task<void> Session::run() {
    co_await serve_frames();
    stop_intake();
    handler_.finish();
    co_await connection_.close();
    co_await gate_.close();
    co_await far_.close();
    co_await handler_.close();
}

Task<void> Session::serve_frames() {
    for (;;) {
        if (must_pause() && !draining_) (void)co_await prepare_for(wire::FrameType::kKeepAlive);
        if (!late_.empty()) co_await sit_out();
        // `run` is destroyed before the next receive, so that the connection can reuse its buffer.
        const auto run = co_await connection_.receive_run();
        if (!run) {
            if (run.error().is(ErrorCode::kBadRequest) || run.error().is(ErrorCode::kTooLarge) ||
                run.error().is(ErrorCode::kTimedOut)) {
                shared_.options.report_bad_peer(connection_.peer(),
                                                with_limit_setting(run.error(), connection_.end_reason()));
            }
            co_return;
        }
        shared_.metrics.frames_received.add(run->size());
        handler_.forget_throttle_check();
        for (const transport::FrameView frame : *run) {
            // If the connection is ending, receive_run() reports the reason.
            if (draining_) break;
            if (needs_preparation(frame.type)) {
                if (!co_await prepare_for(frame.type)) break;
            }
            if (auto handled = handle(frame, run->bytes()); !handled) {
                pass_on_run();
                // The requests that wait arrived before the bad frame.
                co_await handler_.wait_until_none_held();
                co_await far_.wait_until_none_held();
                shared_.options.report_bad_peer(connection_.peer(), handled.error());
                co_return;
            }
        }
        pass_on_run();
        access_.count_frames(run->size());
        connection_.expect_more(assembler_.block_open() ? "an append block" : nullptr);
    }
}

Task<bool> Session::prepare_for(wire::FrameType type) {
    pass_on_run();
    connection_.expect_more(nullptr);  // the rest of an open block may be here already
    if (type == wire::FrameType::kSetupAppend && writers_.size() == wire::AppendAssembler::kMaxWriters)
        co_await forget_finished_writers();
    co_await limits_.pause();
    co_await far_.wait_for_room();
    const bool has_room = co_await handler_.wait_for_room(kind_of(type));
    connection_.expect_more(assembler_.block_open() ? "an append block" : nullptr);
    co_return has_room;
}

Task<Result<void>> Session::room_for_replies() {
    co_await far_.wait_for_room();
    co_return co_await handler_.room_for_replies();
}

template <class M>
Session::Next Session::decode_and_admit(const transport::FrameView& frame, const Bytes& memory) {
    MR_TRY(M message, wire::decode_as<M>(frame.payload, memory));
    if constexpr (wire::kTakesTicket<M>)
        return admit(message, wire::ReadForm::kEvents, wire::ticket_behind(message, frame.payload));
    else
        return admit(std::move(message));
}

// Like the creation of any segment, these requests need the token of a node or an administrator. A mirror needs a
// writer's.
template <class M>
Session::Next Session::admit_for_partition(Result<M> message, wire::CreationTicket ticket) {
    if (!message) return std::move(message).error();
    constexpr bool kIsCopy = std::is_same_v<M, wire::CopyBatches>;
    // A copy also skips offsets, so a token that only appends is not enough.
    if (kIsCopy && shared_.options.tokens != nullptr) {
        const auto granted =
            access_.check(wire::FrameType::kTruncateSegment, message->segment, message->delegation_token);
        if (!granted) {
            refuse_request({message->request_id, message->segment}, granted.error());
            return ok();
        }
    }
    const Result<Permit> permit = permit_for(kIsCopy ? wire::FrameType::kSetupAppend : wire::FrameType::kCreateSegment,
                                             message->segment, std::exchange(message->delegation_token, {}));
    if (!permit) {
        refuse_request({message->request_id, message->segment}, permit.error());
        return ok();
    }
    const ContainerId place = shared_.containers.container_of(message->segment);
    limits::Cost cost;
    if constexpr (kIsCopy) cost.written = message->batches.size();
    const std::size_t bytes = sizeof(PartitionRequest) + message->segment.size() + kMaxTopicNameBytes + cost.written;
    PartitionRequest request{place, bytes, *permit, std::move(*message), ticket};
    HandlerCall call{request.kind(), place, bytes, nullptr};
    call.run = [request = std::move(request)](RequestHandler& handler) mutable {
        Handler::of(handler).take(std::move(request));
    };
    pass_on_when_paid(*permit, cost, std::move(call));
    return ok();
}

Session::Next Session::handle(const transport::FrameView& frame, const Bytes& memory) {
    // Fast path: the most frequent frames bypass the message variant.
    if (frame.type == wire::FrameType::kAppendBlock) return decode_and_admit<wire::AppendBlock>(frame, memory);
    if (frame.type == wire::FrameType::kAppendBlockEnd) return decode_and_admit<wire::AppendBlockEnd>(frame, memory);
    pass_on_run();
    const bool is_hello = frame.type == wire::FrameType::kHello;
    if (const bool compresses = is_hello && transport::is_compressing_hello(frame.payload);
        compresses || (is_hello && !transport::name_in_hello(frame.payload).empty())) {
        if (const auto meant = compresses
                                   ? transport::answer_compressing_hello(connection_, frame.payload)
                                   : transport::answer_named_hello(connection_, frame.payload, shared_.options.name);
            !meant) {
            shared_.options.report_bad_peer(connection_.peer(), meant.error());
            end_after_drain();
        }
        return ok();
    }
    if (frame.type == wire::CreateSegment::kType) return decode_and_admit<wire::CreateSegment>(frame, memory);
    if (frame.type == wire::CreateTableSegment::kType) return decode_and_admit<wire::CreateTableSegment>(frame, memory);
    if (frame.type == wire::DeleteSegment::kType) return decode_and_admit<wire::DeleteSegment>(frame, memory);
    if (frame.type == wire::TruncateSegment::kType) return decode_and_admit<wire::TruncateSegment>(frame, memory);
    if (frame.type == wire::SealSegment::kType) return decode_and_admit<wire::SealSegment>(frame, memory);
    if (frame.type == wire::UpdateSegmentPolicy::kType)
        return decode_and_admit<wire::UpdateSegmentPolicy>(frame, memory);
    if (frame.type == wire::CreatePartitionSegment::kType) {
        const auto create = wire::decode_create_partition_segment(frame.payload);
        return admit_for_partition(create, create ? wire::ticket_behind(*create, frame.payload) : std::nullopt);
    }
    if (frame.type == wire::QueryPartition::kType)
        return admit_for_partition(wire::decode_query_partition(frame.payload));
    if (frame.type == wire::UpdatePartition::kType)
        return admit_for_partition(wire::decode_update_partition(frame.payload));
    if (frame.type == wire::FrameType::kReadSegment) {
        MR_TRY(wire::ReadSegment read, wire::decode_as<wire::ReadSegment>(frame.payload, memory));
        std::optional<wire::RecordFilter> filter = wire::filter_of_read(frame.payload);
        return admit(std::move(read), wire::form_of_read(frame.payload), {},
                     filter ? std::make_shared<const wire::RecordFilter>(std::move(*filter)) : nullptr);
    }
    if (frame.type == wire::FrameType::kGetStreamSegmentInfo) {
        MR_TRY(auto question, wire::decode_as<wire::GetStreamSegmentInfo>(frame.payload, memory));
        const std::vector<SegmentId> segments = wire::segment_list_in(frame.payload);
        const Result<ParsedSegmentName> name = parse_segment_name(question.segment);
        if (segments.empty() || !name) return admit(std::move(question));
        admit_infos(question, name->stream, segments);
        return ok();
    }
    if (frame.type == wire::CopyBatches::kType) return admit_for_partition(wire::decode_copy_batches(frame.payload));
    if (frame.type == wire::TransactionSteps::kType) return admit_steps(frame.payload);
    // Refuse unsupported requests regardless of their other fields.
    if (const auto request = unsupported_request(frame)) {
        if (shared_.options.tokens != nullptr) {
            MR_TRY(const auto message, wire::decode_as<wire::LocateOffset>(frame.payload, memory));
            if (auto permit = permit_for(frame.type, message.segment, message.delegation_token); !permit) {
                refuse_request({message.request_id, message.segment}, permit.error());
                return ok();
            }
        }
        wire::OperationUnsupported answer;
        answer.request_id = request->request_id;
        answer.operation_name = request->name;
        send_message(answer);
        return ok();
    }
    auto message = wire::decode(frame.type, frame.payload, memory);
    if (!message) return std::move(message).error();
    return std::visit([this](auto& m) { return admit(std::move(m)); }, message.value());
}

namespace {

template <class M>
std::span<const std::string> sources_of(const M&) {
    return {};
}
std::span<const std::string> sources_of(const wire::MergeSegments& message) { return {&message.source, 1}; }
std::span<const std::string> sources_of(const wire::MergeSegmentsBatch& message) { return message.sources; }

constexpr std::size_t kFilterBytesMax = 1024;

// The memory that a held request takes beyond its struct, its segment's name and its token.
template <class M>
std::size_t extra_bytes(const M& message) {
    return tables::payload_bytes(message);
}
std::size_t extra_bytes(const wire::MergeSegments& message) {
    return message.source.size() + message.attribute_updates.size() * sizeof(wire::AttributeUpdate);
}
std::size_t extra_bytes(const wire::MergeSegmentsBatch& message) {
    std::size_t bytes = 0;
    for (const std::string& source : message.sources) bytes += sizeof source + source.size();
    return bytes;
}

}  // namespace

template <class M>
Session::Next Session::admit(M message, [[maybe_unused]] wire::ReadForm form,
                             [[maybe_unused]] wire::CreationTicket ticket,
                             [[maybe_unused]] std::shared_ptr<const wire::RecordFilter> filter) {
    constexpr Access access = access_of(M::kType);
    if constexpr (kIsSegmentRequest<M>) {
        static_assert(access.permission != Permission::kNone);
        const std::string& segment = concerned(message);
        wire::FrameType checked_as = M::kType;
        // A lookup reads records, and shows their sizes.
        if constexpr (std::is_same_v<M, wire::GetSegmentAttribute>) {
            if (RecordLookup::of(message.attribute_id)) checked_as = wire::FrameType::kReadSegment;
        }
        const Result<Permit> permit = permit_for(checked_as, segment, message.delegation_token, sources_of(message));
        if (!permit) {
            refuse_request({message.request_id, segment}, permit.error());
            return ok();
        }
        limits::Cost cost;
        if constexpr (std::is_same_v<M, wire::ReadSegment>) {
            cost.read = read_limit(message, *permit);
        } else if constexpr (std::is_constructible_v<tables::Request, M>) {
            // The size of a table's reply is unknown until it is sent, so a read only waits for earlier debts.
            if constexpr (access.permission == Permission::kRead)
                cost.read = 1;
            else if (permit->tenant)
                cost.written = tables::data_bytes(message);
        }
        const ContainerId place = shared_.containers.container_of(segment);
        const std::size_t bytes = sizeof(Request) + segment.size() + message.delegation_token.size() +
                                  extra_bytes(message) + (filter ? kFilterBytesMax : 0);
        submit({M::kType, place, bytes, *permit, std::move(message), form, ticket, std::move(filter)}, cost);
        return ok();
    } else {
        // Requests about the whole store are not offered. They would need a check of their own here.
        static_assert(!requires { message.delegation_token; } || access.resource == Resource::kStore ||
                      std::is_same_v<M, wire::SetupAppend> || std::is_same_v<M, wire::LocateOffset>);
        return on(std::move(message));
    }
}

void Session::submit(Request request, const limits::Cost& cost) {
    const Permit permit = request.permit;
    HandlerCall call{kind_of(request.type), request.place, request.bytes, nullptr};
    call.run = [request = std::move(request)](RequestHandler& handler) mutable {
        Handler::of(handler).take(std::move(request));
    };
    pass_on_when_paid(permit, cost, std::move(call));
}

void Session::pass_on_when_paid(const Permit& permit, const limits::Cost& cost, HandlerCall call) {
    const RequestKind kind = call.kind;
    const std::size_t bytes = call.bytes;
    if (limits_.try_take(kind, permit, cost)) return pass_on(std::move(call));
    limits_.delay(kind, permit, cost, bytes, [this, call = std::move(call)]() mutable {
        handler_.forget_throttle_check();
        pass_on(std::move(call));
    });
}

void Session::pass_on(HandlerCall call) {
    if (far_.serve(call.place))
        far_.pass_on(std::move(call));
    else
        call.run(handler_);
}

template <class Other>
Session::Next Session::on(Other) {
    return Error{ErrorCode::kBadRequest, wire::to_string(Other::kType) + " is not for a server"};
}

Session::Next Session::on(wire::Hello message) {
    const auto compatible = transport::answer_hello(connection_, message);
    if (compatible) return ok();
    shared_.options.report_bad_peer(connection_.peer(), compatible.error());
    end_after_drain();
    return ok();
}

Session::Next Session::on(wire::KeepAlive message) {
    send_message(message);
    return ok();
}

void Session::stop_intake() {
    if (std::exchange(draining_, true)) return;
    limits_.stop();
    late_.stop();
    handler_.stop();
    far_.stop();
}

void Session::end_after_drain() {
    stop_intake();
    if (std::exchange(ending_, true)) return;
    gate_.spawn(shared_.runtime.executor, [this]() -> Task<void> {
        co_await far_.flush();
        co_await connection_.close_after_drain(Deadline::after(shared_.runtime.clock, kDrainLimit));
    });
}

}  // namespace millrace::segmentstore
