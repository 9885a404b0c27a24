// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_truncate.h"

#include <algorithm>

#include "cli/controller_call.h"
#include "cli/terminal.h"
#include "proto/records/controller.pb.h"
#include "server/frontend/previews.h"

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

std::optional<int> truncate_at(const CommandLine& line, const StreamName& name, Client& client, StreamPlace place,
                               const Confirmation& confirmation, Position& head) {
    std::int64_t time_ms = 0;
    if (place.time) {
        const Result<std::int64_t> safe_ms = safe_time_ms(line, since_1970_ms(*place.time));
        if (!safe_ms) return fail(line, safe_ms.error());
        time_ms = std::max<std::int64_t>(*safe_ms, 0);
        place.time = std::chrono::system_clock::time_point{std::chrono::milliseconds{time_ms}};
    }
    StreamManager& streams = client.streams();
    return confirm_change(line, client, confirmation, [&](Review& review) -> Result<void> {
        MR_TRY(const Position wanted, locate(place, name, streams));
        MR_TRY(const Position cut, await(review, server::truncate_stream(review, {wanted, place.tail, time_ms})));
        if (review.is_preview()) return ok();
        MR_TRY(const std::string topic, streams.topic_name(name));
        MR_TRY(head, topic.empty() ? cut : streams.head(name));
        if ((!place.tail || cut.offsets != wanted.offsets) && head.offsets != cut.offsets) {
            remark(
                line,
                "a topic loses only the first offsets of each partition, so some earlier records may remain. Kafka's "
                "DeleteRecords and --at tail are exact");
        }
        return ok();
    });
}

}  // namespace millrace::cli
