// SPDX-License-Identifier: Apache-2.0
//
// Millrace's own routes about the server and about one stream, under /api/v1.
#include <algorithm>

#include "client/control/call_into.h"
#include "client/reader/check_position.h"
#include "client/streams/stream_admin.h"
#include "client/streams/topic_calls.h"
#include "common/base/text.h"
#include "common/telemetry/metrics.h"
#include "controller/stream/epoch.h"
#include "server/frontend/previews.h"
#include "server/frontend/status_json.h"
#include "server/frontend/stream_json.h"
#include "server/frontend/version.h"
#include "server/rest/node_record.h"
#include "server/rest/openapi.h"
#include "server/rest/pravega_config.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"
#include "server/security/http_guard.h"

namespace millrace::server::rest {
namespace {

HttpResponse history_reply(const records::History& history, std::int64_t now_ms) {
    std::map<std::int64_t, Json> by_id;
    std::optional<std::int64_t> next_epoch_ms;
    // Going backwards, a segment first appears in the last epoch that has it.
    for (auto epoch = history.epochs().rbegin(); epoch != history.epochs().rend(); ++epoch) {
        for (const records::History::Segment& segment : epoch->segments()) {
            if (by_id.contains(segment.id())) continue;
            by_id[segment.id()] = {{"id", segment.id()},
                                   {"min_key", segment.low()},
                                   {"max_key", segment.high()},
                                   {"created_ms", segment.created_ms()},
                                   {"sealed_ms", next_epoch_ms ? Json(*next_epoch_ms) : Json{}}};
        }
        next_epoch_ms = epoch->created_ms();
    }
    Json segments = Json::array();
    for (auto& [id, segment] : by_id) segments.push_back(std::move(segment));
    return json_reply({{"time_ms", now_ms},
                       {"sealed", history.sealed()},
                       {"complete", !history.partial()},
                       {"segments", std::move(segments)}});
}

}  // namespace

Task<Result<records::History>> fetch_history(Call& call, std::int64_t epochs_max, std::int64_t from_ms,
                                             std::int64_t until_ms) {
    records::HistoryRequest request;
    request.set_scope(call.scope());
    request.set_stream(call.stream().stream);
    request.set_from_ms(from_ms);
    request.set_until_ms(until_ms);
    request.set_epochs_max(static_cast<std::uint32_t>(epochs_max));
    co_return co_await client::ask(call.client.controller, proto::kHistoryMethod, std::move(request));
}

Answer get_open_api(Call&) {
    co_return HttpResponse{.content_type = "application/yaml", .body = std::string{kOpenApi}};
}

Answer who_am_i(Call& call) {
    const auto updates = [](const auth::Rule& rule) {
        return rule.permission == Permission::kReadUpdate && rule.pattern.find("/reader-group:") == std::string::npos;
    };
    co_return json_reply(
        {{"user", call.caller ? Json(call.caller->name()) : Json{}},
         {"administrator", !call.caller || call.caller->administrator()},
         {"may_create", !call.caller || !call.caller->user || std::ranges::any_of(call.caller->user->rules, updates)},
         {"security", call.caller.has_value()},
         {"version", kVersion},
         {"time_ms", call.now_ms()}});
}

Answer get_cluster(Call& call) {
    MR_CO_TRY(const std::string reply, co_await call.client.controller.call(std::string{proto::kStatusMethod}, ""));
    MR_CO_TRY(const cluster::Status status, cluster::decode_status(reply));
    co_return json_text_reply(status_as_json(status));
}

Answer get_node_latency(Call& call) {
    // This is a part of /metrics, and needs the same permission.
    if (call.caller) MR_CO_TRY_VOID(check_metrics_reader(*call.caller, call.peer));
    const NodeRecord::Latency now = call.node->latency_now();
    Json recent = Json::array();
    for (const NodeRecord::Latency& sample : call.node->recent())
        recent.push_back({{"time_ms", sample.time_ms}, {"counts", sample.appends.counts}});
    co_return json_reply({{"time_ms", now.time_ms},
                          {"bounds_seconds", telemetry::duration_bounds()},
                          {"counts", now.appends.counts},
                          {"sum_seconds", now.appends.sum},
                          {"recent", std::move(recent)}});
}

Answer get_node_space(Call& call) {
    if (call.caller) MR_CO_TRY_VOID(check_metrics_reader(*call.caller, call.peer));
    const std::vector<NodeRecord::Volume> volumes = co_await call.node->volumes();
    Json disks = Json::array();
    for (const NodeRecord::Volume& volume : volumes) {
        if (volume.space.total == 0) continue;
        disks.push_back({{"use", volume.use}, {"free_bytes", volume.space.free}, {"total_bytes", volume.space.total}});
    }
    co_return json_reply({{"disks", std::move(disks)}});
}

Answer describe_stream(Call& call) {
    client::StreamAdmin admin{call.client};
    MR_CO_TRY(const StreamDescription description, co_await admin.describe(call.stream()));
    MR_CO_TRY(const pb::StreamConfig config, co_await stored_config(call.client.controller, call.stream()));
    MR_CO_TRY(const bool with_rates, flag_in(call, "rates"));
    SegmentRates rates;
    if (with_rates) {
        const std::string request = encode(cluster::RatesRequest{.stream = call.stream().to_string()});
        MR_CO_TRY(const auto reply, co_await call.client.controller.call(std::string{proto::kRatesMethod}, request));
        if (auto known = cluster::decode_segment_rates(reply, call.stream())) rates = std::move(*known);
    }
    std::string text = description_json(call.stream(), description, std::nullopt, std::move(rates));
    const std::string& source = config.copy_of();
    MR_CO_TRY(const bool with_tail, flag_in(call, "tail"));
    if (source.empty() && !with_tail) co_return json_text_reply(std::move(text));
    Json json = Json::parse(text);
    if (!source.empty()) json["copy_of"] = source;
    if (with_tail) {
        MR_CO_TRY(const Position tail, co_await admin.tail(call.stream()));
        json["tail"] = tail.to_string();
    }
    co_return json_reply(json);
}

Answer get_storage(Call& call) {
    client::StreamAdmin admin{call.client};
    MR_CO_TRY(const StreamStorage storage, co_await admin.storage(call.stream()));
    MR_CO_TRY(const Position head, co_await admin.head(call.stream()));
    Json json = server::to_json(storage);
    json["head"] = head.to_string();
    json["truncated"] = std::ranges::any_of(
        head.offsets, [](const auto& one) { return one.second > 0 || one.first.epoch().number() > 0; });
    co_return json_reply(json);
}

Answer get_history(Call& call) {
    MR_CO_TRY(const std::int64_t epochs, call.number("epochs", 1, 1000, 100));
    MR_CO_TRY(const records::History history, co_await fetch_history(call, epochs));
    const std::int64_t now_ms = call.now_ms();
    co_return co_await run_blocking(call.client.runtime.blocking, [&] { return history_reply(history, now_ms); });
}

Answer get_heatmap(Call& call) {
    const StreamName stream = call.stream();
    MR_CO_TRY(const std::int64_t since_ms, call.number("since_ms", 0, kAnyNumber, 0));
    MR_CO_TRY(const StreamConfig config, co_await call.client.controller.configuration(stream));
    const std::string request = encode(cluster::HeatmapRequest{.stream = stream});
    MR_CO_TRY(const std::string reply,
              co_await call.client.controller.call(std::string{proto::kHeatmapMethod}, request));
    MR_CO_TRY(cluster::Heatmap heatmap, cluster::decode_heatmap(reply));
    clip_columns(heatmap.columns, since_ms);
    // A full heatmap has 15,000 bands, which would hold up the event loop.
    std::string text = co_await run_blocking(call.client.runtime.blocking,
                                             [&] { return heatmap_json(stream, config.scaling, heatmap.columns); });
    co_return json_text_reply(std::move(text));
}

Answer scale_stream(Call& call) {
    const Body* const seal = field_of(call.body, "seal");
    const Body* const pairs = field_of(call.body, "ranges");
    if (seal == nullptr || !seal->is_array() || pairs == nullptr || !pairs->is_array()) {
        co_return bad_input("the body needs the arrays seal and ranges");
    }
    if (std::max(seal->size(), pairs->size()) > controller::stream::kMaxSegments) {
        co_return bad_input("a stream has at most " + std::to_string(controller::stream::kMaxSegments) + " segments");
    }
    std::vector<SegmentId> sealed;
    for (const Body& id : *seal) {
        MR_CO_TRY(const std::int64_t value, number_of(id, "each id in seal", 0, kAnyNumber));
        sealed.push_back(SegmentId{value});
    }
    std::vector<KeyRange> ranges;
    for (const Body& pair : *pairs) {
        if (!pair.is_array() || pair.size() != 2 || !pair.front().is_number() || !pair.back().is_number()) {
            co_return bad_input("each range must be a pair of numbers, such as [0, 0.5]");
        }
        ranges.push_back({pair.front().get<double>(), pair.back().get<double>()});
    }
    client::StreamAdmin admin{call.client};
    MR_CO_TRY_VOID(co_await admin.scale(call.stream(), std::move(sealed), std::move(ranges)));
    co_return no_content();
}

Answer truncate_stream(Call& call) {
    MR_CO_TRY(const std::string at, text_in(call.body, "at"));
    client::StreamAdmin admin{call.client};
    // The command line's parse_position() would read the file that "@NAME" names.
    Result<Position> head = Position::parse(trimmed(at));
    if (at == "tail") head = co_await admin.tail(call.stream());
    if (!head) co_return head.error();
    bool is_tail = at == "tail";
    if (field_of(call.body, "until") != nullptr) {
        if (!is_tail) co_return bad_input("until goes only with the tail");
        MR_CO_TRY(const std::string until, text_in(call.body, "until"));
        is_tail = until == head->to_string();
        if (!is_tail) head = Position::parse(until);
        if (!head) co_return head.error();
    }
    // The truncation takes its stream from the position.
    MR_CO_TRY_VOID(client::check_position("the position to truncate at", *head, call.stream()));
    const client::TopicTruncation truncation{*head, is_tail};
    MR_CO_TRY_VOID(co_await server::truncate_stream(*call.review, truncation));
    // A topic may keep more than the position does.
    MR_CO_TRY(const Position real, co_await admin.head(call.stream()));
    co_return json_reply({{"head", real.to_string()}});
}

}  // namespace millrace::server::rest
