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

Task<Result<std::vector<SegmentLag>>> segment_lags(client::ClientCore& client, const GroupDescription& group) {
    const Deadline deadline = Deadline::after(client.runtime.clock, kTimeSearchMax);
    std::vector<SegmentLag> lags;
    for (std::size_t index = 0; index < group.streams.size(); ++index) {
        if (group.streams[index].deleted) continue;
        MR_CO_TRY(const auto parts, co_await client::group::unread_parts(client, group, index));
        for (const auto& part : parts) lags.push_back({group.streams[index].position.stream, part});
    }
    const auto date = [&](std::size_t i) -> Task<Result<void>> {
        auto& [stream, part, oldest_ms] = lags[i];
        if (part.bytes == 0 || deadline.passed(client.runtime.clock)) co_return ok();
        SegmentTimes times{client, stream, part.segment, part.last_modified_ms};
        // An old time may lie in long-term storage that is away, and the lag matters most then.
        if (const auto second = co_await times.second_of(part.offset); second && *second) oldest_ms = **second * 1000;
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client.runtime.executor, lags.size(), date));
    co_return lags;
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
    MR_CO_TRY(const std::vector<SegmentLag> segments, co_await segment_lags(call.client, group));
    MR_CO_TRY(const std::string recent, recent_lag_field(call, {name}, ""));
    co_return json_text_reply("{\"time_ms\":" + std::to_string(call.now_ms()) +
                              ",\"group\":" + group_as_json(name, group) +
                              ",\"segments\":" + json_text(to_json(segments)) + recent + "}");
}

}  // namespace millrace::server::rest
