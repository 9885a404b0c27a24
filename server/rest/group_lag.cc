// SPDX-License-Identifier: Apache-2.0
//
// Breaks the lag of a reader group down by segment, in bytes and as the time of the oldest unread event.
#include "server/rest/group_lag.h"

#include "client/group/group_admin.h"
#include "common/runtime/at_once.h"
#include "server/frontend/group_json.h"
#include "server/frontend/json_text.h"
#include "server/rest/routes.h"
#include "server/rest/sampler.h"
#include "server/rest/segment_times.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {

Task<Result<std::vector<client::group::UnreadPart>>> unread_parts(client::ClientCore& client,
                                                                  const GroupDescription& group, std::size_t index) {
    const Position& position = group.streams.at(index).position;
    const std::optional<Position>& end = group.config.streams.at(index).until;
    const client::group::Cut until = end ? end->offsets : client::group::Cut{};
    MR_CO_TRY(const auto frontier,
              co_await client::group::find_frontier(client, position.stream, position.offsets, until));
    co_return co_await client::group::parts_after(client, position.stream, frontier, until);
}

Result<std::string> recent_lag_field(const Call& call, const std::vector<GroupName>& groups,
                                     const std::string& stream) {
    MR_TRY(const bool is_wanted, flag_in(call, "recent"));
    if (!is_wanted) return std::string{};
    Sampler::History worst;
    for (const GroupName& name : groups) {
        if (call.sampler == nullptr) break;
        for (const auto& [time_ms, bytes] :
             call.sampler->lag_history({Sampler::kReaderGroup, name.to_string()}, stream))
            worst[time_ms] = std::max(worst[time_ms], bytes);
    }
    Json recent = Json::array();
    for (const auto& [time_ms, bytes] : worst) recent.push_back({{"time_ms", time_ms}, {"unread_bytes", bytes}});
    return ",\"recent\":" + json_text(recent);
}

Answer get_group_lag(Call& call) {
    const GroupName name{call.scope(), call.path.at("group")};
    client::group::GroupAdmin admin{call.client};
    client::group::ReplayLimits limits;
    MR_CO_TRY(const GroupDescription group, co_await admin.describe_within(name, limits));
    const Deadline deadline = Deadline::after(call.client.runtime.clock, kTimeSearchMax);
    Json segments = Json::array();
    for (std::size_t index = 0; index < group.streams.size(); ++index) {
        if (group.streams[index].deleted) continue;
        const Position& position = group.streams[index].position;
        MR_CO_TRY(const auto parts, co_await unread_parts(call.client, group, index));
        std::vector<std::optional<std::int64_t>> seconds(parts.size());
        const auto date = [&](std::size_t i) -> Task<Result<void>> {
            if (parts[i].bytes == 0 || deadline.passed(call.client.runtime.clock)) co_return ok();
            SegmentTimes times{call.client, position.stream, parts[i].segment, parts[i].last_modified_ms};
            MR_CO_TRY(seconds[i], co_await times.second_of(parts[i].offset));
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, parts.size(), date));
        for (std::size_t i = 0; i < parts.size(); ++i) {
            segments.push_back({{"stream", position.stream.to_string()},
                                {"id", parts[i].segment.value},
                                {"offset", parts[i].offset},
                                {"unread_bytes", parts[i].bytes},
                                {"oldest_unread_ms", seconds[i] ? Json(*seconds[i] * 1000) : Json{}}});
        }
    }
    MR_CO_TRY(const std::string recent, recent_lag_field(call, {name}, ""));
    co_return json_text_reply("{\"time_ms\":" + std::to_string(call.now_ms()) + ",\"group\":" +
                              group_as_json(name, group) + ",\"segments\":" + json_text(segments) + recent + "}");
}

}  // namespace millrace::server::rest
