// SPDX-License-Identifier: Apache-2.0
//
// The routes that search streams, reader groups and tables. They list all names, but fetch details only for one page.
#include <algorithm>
#include <set>
#include <span>

#include "client/group/group_admin.h"
#include "client/streams/stream_admin.h"
#include "client/table/calls.h"
#include "common/base/text.h"
#include "common/load/rates.h"
#include "common/model/topic.h"
#include "common/runtime/at_once.h"
#include "proto/controller/methods.h"
#include "server/frontend/group_json.h"
#include "server/frontend/json_text.h"
#include "server/rest/group_lag.h"
#include "server/rest/pravega_config.h"
#include "server/rest/routes.h"
#include "server/rest/sampler.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

// A list omits what was deleted meanwhile, and what the caller may not see.
bool is_hidden(const Error& error) { return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kPermissionDenied); }

// Calls `list` for the scope that the query names, or else for all scopes. Returns pairs of scope and name, sorted.
template <class Name, class List>
Task<Result<std::vector<Name>>> names_in_scopes(Call& call, const List& list) {
    std::vector<std::string> scopes{call.text("scope")};
    const bool all = scopes.front().empty();
    if (all) {
        client::StreamAdmin admin{call.client};
        MR_CO_TRY(scopes, co_await admin.list_scopes());
    }
    std::vector<std::vector<std::string>> lists(scopes.size());
    const auto fetch = [&](std::size_t i) -> Task<Result<void>> {
        Result<std::vector<std::string>> listed = co_await list(scopes[i]);
        if (!listed && !(all && is_hidden(listed.error()))) co_return listed.error();
        if (listed) lists[i] = std::move(*listed);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, scopes.size(), fetch));
    std::vector<Name> names;
    for (std::size_t i = 0; i < scopes.size(); ++i) {
        for (std::string& name : lists[i]) names.push_back({scopes[i], std::move(name)});
    }
    co_return names;
}

// A user with a rule for one stream or table may not list its scope. So this adds the objects that the caller's rules
// spell out to the `listed` ones, if `describe` succeeds. `kind` is their word in a resource.
template <class Name, class Describe>
Task<Result<std::vector<Name>>> with_granted(Call& call, Result<std::vector<Name>> listed, std::string kind,
                                             const Describe& describe) {
    if (!call.caller || !call.caller->user || (!listed && !listed.error().is(ErrorCode::kPermissionDenied)))
        co_return listed;
    const std::string start = auth::scope_resource("");
    const std::string middle = "/" + kind + ":";
    const std::string wanted = call.text("scope");
    std::vector<Name> granted;
    for (const auth::Rule& rule : call.caller->user->rules) {
        const std::size_t at = rule.pattern.find(middle);
        if (!rule.pattern.starts_with(start) || at == std::string::npos) continue;
        const std::string scope = rule.pattern.substr(start.size(), at - start.size());
        std::string name = rule.as_resource().substr(at + middle.size());
        if (kind == "stream") name = stream_of_topic(name);
        if (check_user_name("scope", scope) && check_user_name(kind, name) && (wanted.empty() || wanted == scope) &&
            call.caller->may(Permission::kRead, rule.as_resource()) &&
            !call.caller->may(Permission::kRead, auth::scope_resource(scope))) {
            granted.push_back({scope, name});
        }
    }
    if (granted.empty()) co_return listed;
    std::set<Name> names;
    if (listed) names.insert(listed->begin(), listed->end());
    const auto check = [&](std::size_t i) -> Task<Result<void>> {
        const auto described = co_await describe(granted[i]);
        if (!described && !is_hidden(described.error())) co_return described.error();
        if (described) names.insert(granted[i]);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, granted.size(), check));
    co_return std::vector<Name>{names.begin(), names.end()};
}

struct Paging {
    static Result<Paging> of(const Call& call, std::int64_t usual_limit, std::int64_t limit_max) {
        MR_TRY(const std::int64_t offset, call.number("offset", 0, kAnyNumber, 0));
        MR_TRY(const std::int64_t limit, call.number("limit", 0, limit_max, usual_limit));
        return Paging{static_cast<std::size_t>(offset), static_cast<std::size_t>(limit)};
    }

    template <class Item>
    std::span<const Item> page_of(const std::vector<Item>& all) const {
        const std::size_t first = std::min(offset, all.size());
        return std::span{all}.subspan(first, std::min(limit, all.size() - first));
    }

    std::size_t offset = 0;
    std::size_t limit = 0;
};

// Returns the groups that read `stream`, which is "SCOPE/STREAM".
// Leaves out the groups that the caller may not describe. `stream` is empty for any.
Task<Result<std::vector<GroupName>>> groups_that_read(Call& call, std::vector<GroupName> groups, std::string stream) {
    MR_CO_TRY(const StreamName wanted, stream.empty() ? StreamName{} : StreamName::parse(stream));
    client::group::GroupAdmin admin{call.client};
    std::vector<GroupName> readers;
    const auto check = [&](std::size_t i) -> Task<Result<void>> {
        const Result<GroupConfig> config = co_await admin.configuration(groups[i]);
        if (!config && !is_hidden(config.error())) co_return config.error();
        if (config && (stream.empty() || std::ranges::count(config->streams, wanted, &GroupStream::stream) > 0))
            readers.push_back(groups[i]);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, groups.size(), check));
    std::ranges::sort(readers);
    co_return readers;
}

// `rows` are sorted by name. The quieter streams have no names, so they count only for a caller who sees all streams.
Json recent_throughput(const Call& call, const std::vector<cluster::Rates::Stream>& rows) {
    Json recent = Json::array();
    if (call.sampler == nullptr) return recent;
    const bool sees_all =
        call.text("scope").empty() && call.text("search").empty() && (!call.caller || call.caller->administrator());
    for (const Sampler::Throughput& sample : call.sampler->throughput()) {
        double sum = sees_all ? sample.others : 0;
        for (const auto& [stream, rate] : sample.busiest) {
            const bool may_read =
                !call.caller || call.caller->may(Permission::kRead, auth::stream_resource(stream.scope, stream.stream),
                                                 auth::Spelling::kEither);
            if (may_read && std::ranges::binary_search(rows, stream, {}, &cluster::Rates::Stream::stream)) sum += rate;
        }
        recent.push_back({{"time_ms", sample.time_ms}, {"bytes_per_second", sum}});
    }
    return recent;
}

}  // namespace

Answer search_streams(Call& call) {
    using Row = cluster::Rates::Stream;
    MR_CO_TRY(const bool has_sizes, flag_in(call, "sizes"));
    MR_CO_TRY(const bool has_tags, flag_in(call, "tags"));
    MR_CO_TRY(const bool has_recent, flag_in(call, "recent"));
    MR_CO_TRY(const Paging paging, Paging::of(call, 50, 500));
    const std::string sort = call.text("sort");
    if (!sort.empty() && sort != "name" && sort != "rate") co_return bad_input("sort must be name or rate");
    client::ControllerClient& controller = call.client.controller;
    client::StreamAdmin admin{call.client};
    const auto list = [&](const std::string& scope) { return admin.list_streams(scope); };
    const auto configuration = [&](const StreamName& name) { return controller.configuration(name); };
    auto listed = co_await names_in_scopes<StreamName>(call, list);
    MR_CO_TRY(std::vector<StreamName> names, co_await with_granted(call, std::move(listed), "stream", configuration));
    MR_CO_TRY(const std::string reply,
              co_await controller.call(std::string{proto::kRatesMethod}, encode(cluster::RatesRequest{})));
    MR_CO_TRY(const cluster::Rates rates, cluster::decode_rates(reply));

    const std::string search = stream_of_topic(lower_case(call.text("search")));
    std::vector<Row> rows;
    for (StreamName& name : names) {
        if (search.empty() || lower_case(name.to_string()).find(search) != std::string::npos) {
            rows.push_back({.stream = std::move(name)});
        }
    }
    double events_per_second = 0;
    double bytes_per_second = 0;
    for (const Row& busy : rates.streams) {
        const auto row = std::ranges::lower_bound(rows, busy.stream, {}, &Row::stream);
        if (row == rows.end() || row->stream != busy.stream) continue;
        *row = busy;
        events_per_second += busy.events_per_second;
        bytes_per_second += busy.bytes_per_second;
    }
    const Json recent = has_recent ? recent_throughput(call, rows) : Json{};
    if (sort == "rate") cluster::sort_by_rate(rows);

    const std::span<const Row> page = paging.page_of(rows);
    std::vector<Json> streams(page.size());
    const auto describe = [&](std::size_t i) -> Task<Result<void>> {
        const auto segments = co_await controller.current_segments(page[i].stream, controller.briefly());
        // The controller answers kInternal for a stream that it is still creating.
        if (!segments && !is_hidden(segments.error()) && !segments.error().is(ErrorCode::kInternal)) {
            co_return segments.error();
        }
        const char* const known_state = segments && segments->empty() ? "sealed" : "active";
        streams[i] = {{"scope", page[i].stream.scope},
                      {"stream", page[i].stream.stream},
                      {"state", segments ? known_state : "unknown"},
                      {"segment_count", segments ? segments->size() : 0},
                      {"events_per_second", page[i].events_per_second},
                      {"bytes_per_second", page[i].bytes_per_second}};
        if (has_tags) {
            const Result<pb::StreamConfig> config = co_await stored_config(controller, page[i].stream);
            Json& tags = streams[i]["tags"] = Json::array();
            for (int at = 0; config && at < config->tags().tag_size(); ++at) tags.push_back(config->tags().tag(at));
            if (config && !config->topic_name().empty()) streams[i]["topic_name"] = config->topic_name();
            if (config && !config->copy_of().empty()) streams[i]["copy_of"] = config->copy_of();
        }
        if (!has_sizes) co_return ok();
        // One segment without a store must not hide the other streams.
        const Result<StreamStorage> storage = co_await admin.storage(page[i].stream);
        streams[i]["stored_bytes"] = storage ? Json(storage->live_bytes) : Json{};
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, page.size(), describe));
    Json reply_body{{"total", rows.size()},
                    {"events_per_second", events_per_second},
                    {"bytes_per_second", bytes_per_second},
                    {"rates_complete", rates.complete},
                    {"streams", std::move(streams)}};
    if (has_recent) reply_body["recent"] = recent;
    co_return json_reply(reply_body);
}

Answer search_groups(Call& call) {
    MR_CO_TRY(const Paging paging, Paging::of(call, 20, 100));
    client::group::GroupAdmin admin{call.client};
    const auto list = [&](const std::string& scope) { return admin.list(scope); };
    MR_CO_TRY(std::vector<GroupName> names, co_await names_in_scopes<GroupName>(call, list));
    const std::string search = lower_case(call.text("search"));
    std::erase_if(
        names, [&](const GroupName& name) { return lower_case(name.to_string()).find(search) == std::string::npos; });
    if (!call.text("stream").empty() || (call.caller && !call.caller->administrator())) {
        MR_CO_TRY(names, co_await groups_that_read(call, names, call.text("stream")));
    }
    const std::span<const GroupName> page = paging.page_of(names);
    std::vector<std::string> groups(page.size());
    std::vector<GroupName> described;
    Json failed = Json::array();
    client::group::ReplayLimits limits;
    const auto describe = [&](std::size_t i) -> Task<Result<void>> {
        const Result<GroupDescription> group = co_await admin.describe_within(page[i], limits);
        if (group) {
            groups[i] = group_as_json(page[i], *group);
            described.push_back(page[i]);
        } else {
            failed.push_back({{"scope", page[i].scope}, {"group", page[i].group}, {"message", group.error().detail()}});
        }
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, page.size(), describe));
    std::erase(groups, "");
    MR_CO_TRY(const std::string recent, recent_lag_field(call, described, call.text("stream")));
    co_return json_text_reply("{\"total\":" + std::to_string(names.size()) + ",\"groups\":[" + join(groups, ",") +
                              "],\"failed\":" + json_text(failed) + recent + "}");
}

Answer search_tables(Call& call) {
    MR_CO_TRY(const Paging paging, Paging::of(call, 50, 500));
    const auto list = [&](const std::string& scope) {
        return client::table::list_tables(call.client.controller, scope);
    };
    const auto layout = [&](const TableName& name) {
        return client::table::fetch_layout(call.client.controller, name);
    };
    auto listed = co_await names_in_scopes<TableName>(call, list);
    MR_CO_TRY(std::vector<TableName> names, co_await with_granted(call, std::move(listed), "key-value-table", layout));
    const std::string search = lower_case(call.text("search"));
    std::erase_if(
        names, [&](const TableName& name) { return lower_case(name.to_string()).find(search) == std::string::npos; });
    Json tables = Json::array();
    for (const TableName& name : paging.page_of(names))
        tables.push_back({{"scope", name.scope}, {"table", name.table}});
    co_return json_reply({{"total", names.size()}, {"tables", std::move(tables)}});
}

}  // namespace millrace::server::rest
