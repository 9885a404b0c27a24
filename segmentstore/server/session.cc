// SPDX-License-Identifier: Apache-2.0
//
// Decodes a connection's frames into requests, and closes the connection. The request handlers are in
// session_appends.cc, session_segments.cc, session_merges.cc, session_tables.cc and session_reads.cc.
// session_permits.cc checks tokens and limits, and session_replies.cc sends the replies.
#include "segmentstore/server/session.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "common/model/segment_name.h"
#include "common/transport/hello.h"
#include "segmentstore/server/access.h"
#include "segmentstore/server/unsupported.h"

namespace millrace::segmentstore {

Session::Session(SessionShared& shared, std::unique_ptr<ByteStream> stream)
    : shared_{shared}, connection_{shared.runtime, std::move(stream), [&shared] {
                                       transport::ConnectionOptions options;
                                       options.send_queue_bytes = shared.send_queue_bytes;
                                       options.first_frame_limit = shared.first_frame_limit;
                                       options.frame_limit = shared.incomplete_limit;
                                       options.write_limit = shared.stall_limit;
                                       options.resources = shared.connections;
                                       return options;
                                   }()} {
    connection_.on_end([this] { wake(); });
}

Session::~Session() { MR_CHECK(gate_.inside() == 0); }

Task<void> Session::run() {
    co_await serve_frames();
    finished_ = true;
    draining_ = true;
    wake();
    for (auto& [id, queue] : queues_) {
        if (queue->listening) queue->container()->remove_listener(*this);
    }
    for (auto& [id, writer] : writers_) release(*writer);
    while (!transients_.empty()) abandon_transient(*transients_.begin());
    co_await connection_.close();
    co_await gate_.close();
    reads_.clear();
}

Task<void> Session::serve_frames() {
    for (;;) {
        if (!late_.empty()) co_await sit_out();
        // `run` is destroyed before the next receive, so that the connection can reuse its buffer.
        const auto run = co_await connection_.receive_run();
        if (!run) {
            if (run.error().is(ErrorCode::kBadRequest) || run.error().is(ErrorCode::kTooLarge) ||
                run.error().is(ErrorCode::kTimedOut)) {
                shared_.report_bad_peer(connection_.peer(), run.error());
            }
            co_return;
        }
        shared_.metrics.frames_received.add(run->size());
        room_seen_ = 0;
        for (const transport::FrameView frame : *run) {
            if (!replies_have_room()) {
                store_run();
                if (const auto room = co_await room_for_replies(); !room) break;  // receive_run() reports the reason
                room_seen_ = 0;
            }
            if (frame.type == wire::FrameType::kReadSegment && !reads_.have_room()) {
                store_run();
                if (!co_await reads_.wait_for_room()) break;
                room_seen_ = 0;
            }
            if (draining_) break;
            if (auto handled = handle(frame, run->bytes()); !handled) {
                store_run();
                co_await held_.wait_until_empty();  // the held requests arrived before the bad frame
                shared_.report_bad_peer(connection_.peer(), handled.error());
                co_return;
            }
            if (held_.are_too_many()) {
                store_run();
                connection_.expect_more(nullptr);  // the rest of an open block may be here already
                co_await held_.wait_until_fewer();
                room_seen_ = 0;
            }
            if (limits_.must_pause()) {
                store_run();
                connection_.expect_more(nullptr);
                co_await limits_.pause();
                room_seen_ = 0;
            }
        }
        store_run();
        access_.count_frames(run->size());
        connection_.expect_more(assembler_.block_open() ? "an append block" : nullptr);
    }
}

template <class M>
Session::Next Session::decode_and_admit(const transport::FrameView& frame, const Bytes& memory) {
    MR_TRY(M message, wire::decode_as<M>(frame.payload, memory));
    return admit(std::move(message));
}

Session::Next Session::handle(const transport::FrameView& frame, const Bytes& memory) {
    // Fast path: the most frequent frames bypass the message variant.
    if (frame.type == wire::FrameType::kAppendBlock) return decode_and_admit<wire::AppendBlock>(frame, memory);
    if (frame.type == wire::FrameType::kAppendBlockEnd) return decode_and_admit<wire::AppendBlockEnd>(frame, memory);
    store_run();
    // Refuse unsupported requests regardless of their other fields.
    if (const auto request = unsupported_request(frame)) {
        if (shared_.tokens != nullptr) {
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
const std::string& concerned(const M& message) {
    return message.segment;
}
const std::string& concerned(const wire::CreateTransientSegment& message) { return message.parent_segment; }
const std::string& concerned(const wire::MergeSegments& message) { return message.target; }
const std::string& concerned(const wire::MergeSegmentsBatch& message) { return message.target; }

template <class M>
std::span<const std::string> sources_of(const M&) {
    return {};
}
std::span<const std::string> sources_of(const wire::MergeSegments& message) { return {&message.source, 1}; }
std::span<const std::string> sources_of(const wire::MergeSegmentsBatch& message) { return message.sources; }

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
Session::Next Session::admit(M message) {
    constexpr Access access = access_of(M::kType);
    if constexpr ((access.resource == Resource::kSegment || access.resource == Resource::kMerge) &&
                  !std::is_same_v<M, wire::SetupAppend>) {
        static_assert(access.permission != Permission::kNone);
        const std::string& segment = concerned(message);
        const Result<Permit> permit = permit_for(M::kType, segment, message.delegation_token, sources_of(message));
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
        const bool is_paid = limits_.try_take(M::kType, *permit, cost);
        if (!is_paid || held_.has_to_wait(M::kType, place)) {
            const std::size_t bytes =
                sizeof message + segment.size() + message.delegation_token.size() + extra_bytes(message);
            wait({M::kType, place, bytes, *permit, cost, is_paid},
                 [this, place, permit = *permit, held = std::move(message)](bool refused) mutable {
                     if (permit.has_expired(shared_.runtime.clock))
                         refuse_request({held.request_id, concerned(held)}, access_.expired());
                     else if (refused || !shared_.containers.find(place))
                         send_wrong_host(concerned(held), held.request_id);
                     else
                         (void)serve(std::move(held), permit);
                 });
            return ok();
        }
        if (!shared_.containers.find(place)) {
            send_wrong_host(segment, message.request_id);
            return ok();
        }
        return serve(std::move(message), *permit);
    } else {
        // Requests about the whole store are not offered. They would need a check of their own here.
        static_assert(!requires { message.delegation_token; } || access.resource == Resource::kStore ||
                      std::is_same_v<M, wire::SetupAppend>);
        return on(std::move(message));
    }
}

template <class M>
Session::Next Session::serve(M message, const Permit& permit) {
    if constexpr (std::is_same_v<M, wire::UpdateTableEntries> || std::is_same_v<M, wire::CreateTransientSegment>) {
        if (permit.is_full()) {
            refuse_request({message.request_id, concerned(message)}, full_error(permit));
            return ok();
        }
    }
    if constexpr (std::is_constructible_v<tables::Request, M>)
        return on_table(std::move(message), permit);
    else if constexpr (std::is_same_v<M, wire::ReadSegment> || std::is_same_v<M, wire::DeleteSegment>)
        return on(std::move(message), permit);
    else
        return on(std::move(message));
}

template <class Other>
Session::Next Session::on(Other) {
    return Error{ErrorCode::kBadRequest, wire::to_string(Other::kType) + " is not for a server"};
}

Session::Next Session::on(wire::Hello message) {
    const auto compatible = transport::answer_hello(connection_, message);
    if (compatible) return ok();
    shared_.report_bad_peer(connection_.peer(), compatible.error());
    end_after_drain();
    return ok();
}

Session::Next Session::on(wire::KeepAlive message) {
    send_message(message);
    return ok();
}

const ContainerHandle& Session::container_for(const std::string& segment) const {
    const ContainerHandle& container = shared_.containers.find(shared_.containers.container_of(segment));
    MR_CHECK(container != nullptr);
    return container;
}

bool Session::refuse_name(const std::string& segment, wire::RequestId request) {
    if (segment.size() <= kMaxSegmentNameBytes && !container::is_internal_name(segment)) return false;
    send_message(error_message(request, segment, illegal_name(segment), kIllegalArgument));
    return true;
}

void Session::release(SessionWriter& writer) {
    if (writer.container) writer.container->release(writer.handle);
}

void Session::stop_intake() {
    draining_ = true;
    wake();
}

void Session::wake() {
    fewer_replies_.notify_all();
    if (!draining_ && !connection_.over()) return;
    limits_.stop();
    held_.stop();
    reads_.stop();
    late_.stop();
}

void Session::end_after_drain() {
    stop_intake();
    if (ending_) return;
    ending_ = true;
    gate_.spawn(shared_.runtime.executor, [this]() -> Task<void> {
        return connection_.close_after_drain(Deadline::after(shared_.runtime.clock, kDrainLimit));
    });
}

}  // namespace millrace::segmentstore
