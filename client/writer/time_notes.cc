// SPDX-License-Identifier: Apache-2.0
#include "client/writer/time_notes.h"

#include <algorithm>
#include <utility>

#include "client/control/call_into.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/ticket.h"

namespace millrace::client {

namespace {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

void name_noted_stream(const StreamName& stream, pb::StreamInfo& info) {
    info.set_scope(stream.scope);
    info.set_stream(stream.stream);
}

// Only a note that adds its writer needs a real ticket. The oldest one serves the others, and costs no call.
Task<Result<pb::TimestampResponse>> send_note(ControllerClient& controller, pb::TimestampFromWriter note) {
    constexpr const auto& kCall = proto::kNoteTimestampFromWriterMethod;
    note.set_ticket(1);
    auto reply = co_await ask(controller, kCall, note);
    if (reply || !proto::fate_of_ticket(reply.error())) co_return reply;
    note.clear_ticket();
    MR_CO_TRY(auto answer,
              co_await controller.controllers().call_once({kCall.path(), note.SerializeAsString()},
                                                          {proto::kTicketMethod.path(), ""}, controller.normally()));
    co_return proto::parse_reply(kCall, std::move(answer.body));
}

Result<void> outcome_of_note(const Result<pb::TimestampResponse>& reply) {
    if (!reply) return reply.error();
    switch (reply->result()) {
        case pb::TimestampResponse::SUCCESS:
            return ok();
        case pb::TimestampResponse::INVALID_TIME:
            return Error{ErrorCode::kInvalidArgument, "the controller has a later time from this writer"};
        case pb::TimestampResponse::INVALID_POSITION:
            return Error{ErrorCode::kFailedPrecondition, "the controller rejected the writer's position"};
        default:
            return Error{ErrorCode::kUnavailable, "the controller could not store it; try again", Fate::kUnknown};
    }
}

}  // namespace

Task<Result<void>> TimeNotes::note(std::int64_t time, WriterPosition position) {
    if (latest_ && time < *latest_) {
        co_return Error{ErrorCode::kInvalidArgument, "time " + std::to_string(time) + " is before " +
                                                         std::to_string(*latest_) +
                                                         ", which this writer has noted; times must not decrease"};
    }
    latest_ = time;
    if (writer_.empty()) {
        WriterId id;
        random_.fill(id.bytes);
        writer_ = id.to_string();
    }
    pb::TimestampFromWriter request;
    request.set_writer(writer_);
    request.set_timestamp(time);
    name_noted_stream(stream_, *request.mutable_position()->mutable_streaminfo());
    for (auto& [segment, offset] : position) {
        // Offsets must not decrease. But after a merge, the writer may reach a segment again that it has left before.
        std::int64_t& sent = sent_[segment];
        offset = sent = std::max(offset, sent);
        (*request.mutable_position()->mutable_cut())[segment.value] = offset;
    }
    Result<void> noted = outcome_of_note(co_await send_note(controller_, std::move(request)));
    if (!noted) co_return std::move(noted).error().while_doing("noting a time for stream " + stream_.to_string());
    sent_ = std::move(position);
    co_return ok();
}

Task<void> TimeNotes::remove_writer() {
    if (writer_.empty()) co_return;
    pb::RemoveWriterRequest request;
    request.set_writer(std::exchange(writer_, {}));
    name_noted_stream(stream_, *request.mutable_stream());
    (void)co_await ask(controller_, proto::kRemoveWriterMethod, std::move(request));
}

}  // namespace millrace::client
