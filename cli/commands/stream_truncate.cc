// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_truncate.h"

#include <algorithm>

#include "cli/commands/stream_topic.h"
#include "cli/controller_call.h"
#include "cli/terminal.h"
#include "client/streams/topic_calls.h"
#include "common/base/text.h"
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
    const auto reply = call_controller(line, "/millrace.Cluster/getSafeTime", safe.SerializeAsString(), "time");
    if (!reply && reply.error().is(ErrorCode::kUnsupported)) return time_ms;
    if (!reply) return reply.error();
    if (!safe.ParseFromString(*reply) || safe.now_ms() < 0 || safe.time_ms() < 0)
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

bool is_compacted(StreamManager& streams, const StreamName& name) {
    if (const auto topic = streams.topic_name(name); !topic || topic->empty()) return false;
    const auto stream = streams.describe(name);
    if (!stream || !stream->topic) return false;
    const auto policy = stream->topic->settings.find("cleanup.policy");
    return policy != stream->topic->settings.end() && policy->second.find("compact") != std::string::npos;
}

Result<void> confirm_excess(const CommandLine& line, StreamManager& streams, const StreamName& name,
                            const std::vector<std::int64_t>& excess, bool confirmed) {
    std::vector<std::string> losses;
    for (std::size_t index = 0; index < excess.size(); ++index) {
        if (excess[index] > 0)
            losses.push_back(std::to_string(excess[index]) + " in partition " + std::to_string(index));
    }
    if (losses.empty()) return ok();
    remark(line, "Kafka's consumers read in another order, so they also lose records behind this position: up to " +
                     join(losses, ", ") + ". Kafka's DeleteRecords cuts at an exact offset");
    if (is_compacted(streams, name))
        remark(line,
               "the topic is compacted, so its next cleaning takes those of transactions from stream readers too");
    return confirmed ? ok() : ask_to_confirm("Truncate?");
}

}  // namespace

Result<Position> truncate_at(const CommandLine& line, const StreamName& name, StreamManager& streams, StreamPlace place,
                             bool confirmed) {
    std::int64_t time_ms = 0;
    if (place.time) {
        MR_TRY(time_ms, safe_time_ms(line, since_1970_ms(*place.time)));
        time_ms = std::max<std::int64_t>(time_ms, 0);
        place.time = std::chrono::system_clock::time_point{std::chrono::milliseconds{time_ms}};
    }
    MR_TRY(const Position position, locate(place, name, streams));
    const client::TopicTruncation truncation{{name, position.offsets}, place.tail, time_ms};
    const Error interrupted{ErrorCode::kCancelled, "interrupted before the controller answered"};
    Result<std::vector<std::int64_t>> excess = interrupted;
    MR_TRY_VOID(with_controllers(line, [&](Runtime, client::ControllerClient& controller) -> Task<void> {
        excess = co_await client::excess_of(controller, truncation);
    }));
    if (!excess) return excess.error();
    MR_TRY_VOID(confirm_excess(line, streams, name, *excess, confirmed));
    if (excess->empty() || place.position) {
        MR_TRY_VOID(streams.truncate(name, position));
        if (excess->empty() && is_compacted(streams, name)) {
            return Error{ErrorCode::kFailedPrecondition,
                         "the topic's cleaned records may remain, because the server truncates only by position. "
                         "Upgrade it, or remove them with Kafka's DeleteRecords"};
        }
        return position;
    }
    Result<void> done = interrupted;
    MR_TRY_VOID(with_controllers(line, [&](Runtime, client::ControllerClient& controller) -> Task<void> {
        done = co_await client::truncate_topic(controller, truncation);
    }));
    MR_TRY_VOID(done);
    return position;
}

}  // namespace millrace::cli
