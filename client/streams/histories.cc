// SPDX-License-Identifier: Apache-2.0
#include "client/streams/histories.h"

#include <algorithm>

#include "client/control/call_into.h"
#include "common/base/error_reasons.h"
#include "proto/controller/controller.pb.h"

namespace millrace::client {

namespace {

// A segment that the end does not name was sealed before it, or created after it.
bool passes_history_end(const Position& position, const std::map<SegmentId, std::int64_t>& end) {
    return !end.empty() && std::ranges::any_of(position.offsets, [&end](const auto& place) {
        const auto last = end.find(place.first);
        return last != end.end() ? place.second > last->second : place.first.epoch() > end.rbegin()->first.epoch();
    });
}

}  // namespace

Task<Result<records::Histories>> fetch_histories(ControllerClient& controller, StreamName stream,
                                                 std::optional<CallTimeouts> timeouts) {
    namespace api = io::pravega::controller::stream::api::grpc::v1;
    api::StreamInfo request;
    request.set_scope(stream.scope);
    request.set_stream(stream.stream);
    request.set_accessoperation(api::StreamInfo::NONE);
    request.set_histories("");
    api::StreamConfig reply;
    const Result<Fate> called = co_await call_into(controller, proto::kGetStreamConfigurationMethod,
                                                   timeouts.value_or(controller.normally()), request, reply);
    if (!called && called.error().is(ErrorCode::kNotFound))
        co_return does_not_exist(Missing::Kind::kStream, stream.to_string());
    if (!called) co_return called.error();
    records::Histories histories;
    if (histories.ParseFromString(reply.histories())) co_return histories;
    co_return Error{ErrorCode::kBadRequest, "the controller's histories of " + stream.to_string() + " are malformed"};
}

std::map<SegmentId, std::int64_t> end_of(const records::EndedHistory& history) {
    std::map<SegmentId, std::int64_t> end;
    std::uint64_t id = 0;
    for (int i = 0; i < std::min(history.steps_size(), history.offsets_size()); ++i) {
        id += static_cast<std::uint64_t>(history.steps(i));
        end[SegmentId{static_cast<std::int64_t>(id)}] = history.offsets(i);
    }
    return end;
}

Result<void> check_history(std::string_view what, const records::Histories& histories, const Position& position) {
    if (position.history == 0 || histories.current() == 0 || position.history == histories.current()) return ok();
    const auto& ended = histories.ended();
    auto history = std::ranges::find(ended, position.history, &records::EndedHistory::id);
    if (history == ended.end()) {
        return Error{ErrorCode::kFailedPrecondition,
                     std::string{what} + " belongs to a history that stream " + position.stream.to_string() +
                         " does not know. It comes from another server, or from a time that a restore or a recovery "
                         "has undone, or a recovery has rebuilt the stream. If you know that the stream has the same "
                         "events up to there, use " +
                         Position{position.stream, position.offsets}.to_string()};
    }
    if (history->steps().empty()) return ok();
    // A later recovery may have gone back further.
    for (; history != ended.end(); ++history) {
        const Position end{position.stream, end_of(*history), histories.current()};
        if (!passes_history_end(position, end.offsets)) continue;
        return Error{
            ErrorCode::kFailedPrecondition,
            std::string{what} + " lies beyond the end of the stream's earlier history: it follows events that " +
                "were lost when the server was restored, recovered or failed over. The newer events begin at " +
                end.to_string()};
    }
    return ok();
}

}  // namespace millrace::client
