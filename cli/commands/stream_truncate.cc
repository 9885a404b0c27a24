// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_truncate.h"

#include <algorithm>

#include "cli/controller_call.h"
#include "cli/terminal.h"
#include "client/streams/topic_calls.h"
#include "proto/records/controller.pb.h"

namespace millrace::cli {
namespace {

std::int64_t since_1970_ms(auto time) {
    return std::chrono::floor<std::chrono::milliseconds>(time.time_since_epoch()).count();
}

// A clock that is behind, or was, makes events look older. So the time moves back by as much.
Result<std::int64_t> safe_time_ms(const CommandLine& line, std::int64_t time_ms) {
    constexpr std::int64_t kIndexPrecisionMs = 1000;
    records::SafeTime safe;
    safe.set_time_ms(time_ms);
    const std::int64_t asked_ms = since_1970_ms(instant_now());
    const auto reply = call_controller(line, proto::kSafeTimeMethod, safe, "time");
    if (!reply && reply.error().is(ErrorCode::kUnsupported)) return time_ms;
    if (!reply) return reply.error();
    safe = *reply;
    if (safe.now_ms() < 0 || safe.time_ms() < 0)
        return Error{ErrorCode::kBadRequest, "the controller's time is malformed"};
    const std::int64_t safe_ms =
        std::min(time_ms, safe.time_ms()) - std::max<std::int64_t>(asked_ms - safe.now_ms(), 0);
    if (time_ms - safe_ms >= kIndexPrecisionMs) {
        remark(line, "a server's clock is or was behind, so the truncation stops " +
                         std::to_string((time_ms - safe_ms + 500) / 1000) +
                         " s earlier to spare newer events. A position cuts exactly");
    }
    return safe_ms;
}

}  // namespace

Result<Position> truncate_at(const CommandLine& line, const StreamName& name, StreamManager& streams,
                             StreamPlace place) {
    std::int64_t time_ms = 0;
    if (place.time) {
        MR_TRY(time_ms, safe_time_ms(line, since_1970_ms(*place.time)));
        time_ms = std::max<std::int64_t>(time_ms, 0);
        place.time = std::chrono::system_clock::time_point{std::chrono::milliseconds{time_ms}};
    }
    MR_TRY(const Position position, locate(place, name, streams));
    Result<bool> is_done = false;
    if (!place.position) {
        is_done = Error{ErrorCode::kCancelled, "interrupted before the controller answered"};
        MR_TRY_VOID(with_controllers(line, [&](Runtime, client::ControllerClient& controller) -> Task<void> {
            is_done = co_await client::truncate_topic(controller, {position, place.tail, time_ms});
        }));
    }
    if (!is_done) return is_done.error();
    if (!*is_done) MR_TRY_VOID(streams.truncate(name, position));
    MR_TRY(const std::string topic, streams.topic_name(name));
    if (topic.empty()) return position;
    MR_TRY(const Position head, streams.head(name));
    if (!place.tail && head.offsets != position.offsets) {
        remark(line,
               "a topic loses only the first offsets of each partition, so some earlier records may remain. Kafka's "
               "DeleteRecords and --at tail are exact");
    }
    return head;
}

}  // namespace millrace::cli
