// SPDX-License-Identifier: Apache-2.0
#include "server/rest/routes.h"

#include <optional>

#include "server/frontend/review.h"
#include "server/rest/registry_routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

struct Route {
    std::string_view method;
    std::string_view path;
    Answer (*handle)(Call&);
    // The names that the query and the body may have. Confluent's protocol skips unknown ones, so its routes list none.
    // A changing route begins its parameters with dry_run, and then confirm if it binds its change to a preview.
    std::string_view parameters = "";
    std::string_view fields = "";
};

// A script may send the reply of a GET back, which has scopeName and tags.
constexpr std::string_view kStreamFields =
    "scopeName streamName scalingPolicy retentionPolicy streamTags tags timestampAggregationTimeout rolloverSizeBytes";

// tests/system/server/rest_test.py compares this table with openapi.yaml.
constexpr Route kRoutes[] = {
    {"GET", "/v1/scopes", list_scopes},
    {"POST", "/v1/scopes", create_scope, "dry_run", "scopeName"},
    {"GET", "/v1/scopes/{scope}", get_scope},
    {"DELETE", "/v1/scopes/{scope}", delete_scope, "dry_run confirm recursive"},
    {"GET", "/v1/scopes/{scope}/streams", list_streams, "filter_type filter_value showInternalStreams"},
    {"POST", "/v1/scopes/{scope}/streams", create_stream, "dry_run", kStreamFields},
    {"GET", "/v1/scopes/{scope}/streams/{stream}", get_stream},
    {"PUT", "/v1/scopes/{scope}/streams/{stream}", update_stream, "dry_run confirm", kStreamFields},
    {"DELETE", "/v1/scopes/{scope}/streams/{stream}", delete_stream, "dry_run confirm seal"},
    {"PUT", "/v1/scopes/{scope}/streams/{stream}/state", update_stream_state, "dry_run confirm", "streamState"},
    {"GET", "/v1/scopes/{scope}/streams/{stream}/scaling-events", get_scaling_events, "from to"},
    {"GET", "/v1/scopes/{scope}/readergroups", list_reader_groups},
    {"GET", "/v1/scopes/{scope}/readergroups/{group}", get_reader_group},
    {"DELETE", "/v1/scopes/{scope}/readergroups/{group}", delete_reader_group, "dry_run confirm"},
    {"GET", "/api/v1/openapi.yaml", get_open_api},
    {"GET", "/api/v1/whoami", who_am_i},
    {"GET", "/api/v1/permissions/{scope}", get_permissions, "stream group kafka_group bookmark subject"},
    {"GET", "/api/v1/users", search_users},
    {"GET", "/api/v1/users/{user}", get_user},
    {"PUT", "/api/v1/users/{user}", set_user, "dry_run",
     "grant rules login acls password scram user kept has_password"},
    {"DELETE", "/api/v1/users/{user}", delete_user, "dry_run"},
    {"GET", "/api/v1/cluster", get_cluster},
    {"GET", "/api/v1/node/latency", get_node_latency},
    {"GET", "/api/v1/node/space", get_node_space},
    {"GET", "/api/v1/streams", search_streams, "scope search sort sizes tags recent offset limit"},
    {"GET", "/api/v1/streams/{scope}/{stream}", describe_stream, "rates tail"},
    {"GET", "/api/v1/streams/{scope}/{stream}/history", get_history, "epochs"},
    {"GET", "/api/v1/streams/{scope}/{stream}/storage", get_storage},
    {"GET", "/api/v1/streams/{scope}/{stream}/older-events", get_older_events,
     "before contains where key key_base64 segment limit max_bytes decode strip_length"},
    {"GET", "/api/v1/streams/{scope}/{stream}/event-times", get_event_times, "at"},
    {"GET", "/api/v1/streams/{scope}/{stream}/heatmap", get_heatmap, "since_ms"},
    {"GET", "/api/v1/streams/{scope}/{stream}/events", get_newest_events, "limit max_bytes decode strip_length"},
    {"GET", "/api/v1/streams/{scope}/{stream}/event", get_event, "segment offset decode strip_length"},
    {"POST", "/api/v1/streams/{scope}/{stream}/events", append_events,
     "format key atomic writer sequence schema message dialect"},
    {"POST", "/api/v1/streams/{scope}/{stream}/writers", create_writer},
    {"GET", "/api/v1/streams/{scope}/{stream}/page", read_page,
     "from limit format decode dialect max_bytes contains where segment key key_base64 strip_length partition record"},
    {"GET", "/api/v1/streams/{scope}/{stream}/follow", follow_stream,
     "from batch format decode dialect max_bytes contains where access_token key key_base64 strip_length"},
    {"POST", "/api/v1/streams/{scope}/{stream}/policies", update_policies, "dry_run confirm",
     "min_segments scaling retention"},
    {"POST", "/api/v1/streams/{scope}/{stream}/scale", scale_stream, "dry_run", "seal ranges"},
    {"POST", "/api/v1/streams/{scope}/{stream}/truncate", truncate_stream, "dry_run confirm", "at until confirm"},
    {"GET", "/api/v1/groups", search_groups, "scope search recent stream offset limit"},
    {"GET", "/api/v1/groups/{scope}/{group}", get_group_lag, "recent"},
    {"POST", "/api/v1/groups/{scope}/{group}/reset", reset_group, "dry_run confirm", "to until state confirm"},
    {"GET", "/api/v1/bookmarks", search_bookmarks, "scope search stream offset limit"},
    {"GET", "/api/v1/bookmarks/{scope}/{bookmark}", get_bookmark},
    {"DELETE", "/api/v1/bookmarks/{scope}/{bookmark}", delete_bookmark, "dry_run confirm"},
    {"GET", "/api/v1/kafka-groups", search_kafka_groups, "scope search sort stream offset limit"},
    {"GET", "/api/v1/kafka-groups/{scope}", get_kafka_group, "group tail"},
    {"DELETE", "/api/v1/kafka-groups/{scope}", delete_kafka_group, "dry_run confirm group force"},
    {"POST", "/api/v1/kafka-groups/{scope}/reset", reset_kafka_group, "dry_run confirm group force",
     "to until confirm"},
    {"GET", "/api/v1/kafka-transactions", list_kafka_transactions, "scope"},
    {"POST", "/api/v1/kafka-transactions/{scope}/abort", abort_kafka_transaction, "dry_run id"},
    {"POST", "/api/v1/queues/{scope}/{id}/take", take_records, "limit wait worker format decode dialect strip_length"},
    {"POST", "/api/v1/queues/{scope}/{id}/settle", settle_records, "", "accept release reject renew return"},
    {"POST", "/api/v1/queues/{scope}/{id}/retry", retry_records, "dry_run"},
    {"GET", "/api/v1/subjects", search_subjects, "scope search offset limit"},
    {"DELETE", "/api/v1/subjects/{scope}/{subject}", remove_subject, "dry_run confirm permanent"},
    {"GET", "/api/v1/tables", search_tables, "scope search offset limit"},
    {"GET", "/api/v1/tables/{scope}/{table}", describe_table},
    {"GET", "/api/v1/tables/{scope}/{table}/entries", list_table_entries, "prefix from limit max_bytes"},
    {"POST", "/api/v1/topics/{scope}", create_topic, "dry_run", "name partitions settings hash"},
    {"GET", "/api/v1/topics/{scope}/{stream}", describe_topic},
    {"GET", "/api/v1/topics/{scope}/{stream}/offsets", find_records, "at"},
    {"POST", "/api/v1/topics/{scope}/{stream}/partitions", set_partitions, "dry_run confirm", "partitions convert"},
    {"POST", "/api/v1/topics/{scope}/{stream}/settings", change_topic_settings, "dry_run confirm", "settings"},
    {"GET", "/registry/{scope}", get_registry},
    {"GET", "/registry/{scope}/contexts", list_contexts},
    {"GET", "/registry/{scope}/v1/metadata/id", get_registry_id},
    {"GET", "/registry/{scope}/v1/metadata/version", get_registry_version},
    {"GET", "/registry/{scope}/schemas", list_schemas},
    {"GET", "/registry/{scope}/schemas/types", list_schema_types},
    {"GET", "/registry/{scope}/schemas/ids/{id}", get_schema},
    {"GET", "/registry/{scope}/schemas/ids/{id}/schema", get_schema_text},
    {"GET", "/registry/{scope}/schemas/ids/{id}/subjects", list_schema_subjects},
    {"GET", "/registry/{scope}/schemas/ids/{id}/versions", list_schema_versions},
    {"GET", "/registry/{scope}/subjects", list_subjects},
    {"POST", "/registry/{scope}/subjects/{subject}", look_up_schema},
    {"DELETE", "/registry/{scope}/subjects/{subject}", delete_subject},
    {"GET", "/registry/{scope}/subjects/{subject}/versions", list_versions},
    {"POST", "/registry/{scope}/subjects/{subject}/versions", register_schema},
    {"GET", "/registry/{scope}/subjects/{subject}/versions/{version}", get_version},
    {"DELETE", "/registry/{scope}/subjects/{subject}/versions/{version}", delete_version},
    {"GET", "/registry/{scope}/subjects/{subject}/versions/{version}/schema", get_version_text},
    {"GET", "/registry/{scope}/subjects/{subject}/versions/{version}/referencedby", list_referrers},
    {"POST", "/registry/{scope}/compatibility/subjects/{subject}/versions", check_schema},
    {"POST", "/registry/{scope}/compatibility/subjects/{subject}/versions/{version}", check_schema},
    {"GET", "/registry/{scope}/config", get_compatibility},
    {"PUT", "/registry/{scope}/config", set_compatibility},
    {"DELETE", "/registry/{scope}/config", reset_compatibility},
    {"GET", "/registry/{scope}/config/{subject}", get_compatibility},
    {"PUT", "/registry/{scope}/config/{subject}", set_compatibility},
    {"DELETE", "/registry/{scope}/config/{subject}", reset_compatibility},
    {"GET", "/registry/{scope}/mode", get_registry_mode},
    {"PUT", "/registry/{scope}/mode", set_registry_mode},
    {"DELETE", "/registry/{scope}/mode", set_registry_mode},
    {"GET", "/registry/{scope}/mode/{subject}", get_registry_mode},
    {"PUT", "/registry/{scope}/mode/{subject}", set_registry_mode},
    {"DELETE", "/registry/{scope}/mode/{subject}", set_registry_mode},
};

// Removes the first part from a path that begins with a slash, and returns it.
std::string_view take_part(std::string_view& path) {
    const std::string_view part = path.substr(1, path.find('/', 1) - 1);
    path.remove_prefix(part.size() + 1);
    return part;
}

std::optional<std::map<std::string, std::string>> names_in(std::string_view pattern, std::string_view path) {
    std::map<std::string, std::string> names;
    while (!pattern.empty() && !path.empty()) {
        const std::string_view wanted = take_part(pattern);
        const std::string_view given = take_part(path);
        if (wanted.starts_with('{')) {
            names.emplace(wanted.substr(1, wanted.size() - 2), given);
        } else if (wanted != given) {
            return std::nullopt;
        }
    }
    if (!pattern.empty() || !path.empty()) return std::nullopt;
    return names;
}

// A token with positions can be too long for a URL, so some routes also take it in the body.
Result<std::string> token_in(const Call& call, bool is_dry_run) {
    const bool is_in_body = field_of(call.body, "confirm") != nullptr;
    if (!is_in_body && !call.query.contains("confirm")) return std::string{};
    if (is_dry_run) return bad_input("confirm makes the change, so it does not go with dry_run");
    MR_TRY(std::string token, is_in_body ? text_in(call.body, "confirm") : Result<std::string>{call.text("confirm")});
    // A script whose dry run has failed must not go on with a change that nothing binds.
    if (token.empty()) return bad_input("confirm is empty; give the field confirm of a dry run's reply");
    return token;
}

}  // namespace

bool is_registry_path(std::string_view path) { return path.starts_with("/registry/") || lacks_registry_scope(path); }

bool is_api_path(std::string_view path) {
    return path.starts_with("/v1/scopes") || path.starts_with("/api/") || is_registry_path(path);
}

Match match_route(std::string_view method, std::string_view path) {
    // Pravega ignores a final slash.
    if (path.ends_with('/')) path.remove_suffix(1);
    Match match;
    for (const Route& route : kRoutes) {
        auto names = names_in(route.path, path);
        if (!names) continue;
        match.allowed.append(match.allowed.empty() ? "" : ", ")
            .append(route.method == "GET" ? "GET, HEAD" : route.method);
        if (route.method != method) continue;
        match.handle = route.handle;
        match.parameters = route.parameters;
        match.fields = route.fields;
        match.skips_unknown = route.path.starts_with("/registry/");
        match.names = std::move(*names);
    }
    return match;
}

Answer run_route(const Match& match, Call& call) {
    if (!match.parameters.starts_with("dry_run")) co_return co_await match.handle(call);
    MR_CO_TRY(const bool is_dry_run, flag_in(call, "dry_run"));
    MR_CO_TRY(std::string token, token_in(call, is_dry_run));
    Review review{call.client, is_dry_run ? Review::Step::kPreview : Review::Step::kChange, std::move(token)};
    call.review = &review;
    Result<HttpResponse> reply = co_await match.handle(call);
    call.review = nullptr;
    MR_CO_TRY_VOID(review.finish(reply ? ok() : Result<void>{reply.error()}));
    if (!is_dry_run || (reply && reply->status >= 400)) co_return reply;
    Json preview{{"dry_run", true}, {"effects", review.preview.lines}, {"has_loss", review.preview.has_loss}};
    if (match.parameters.starts_with("dry_run confirm")) preview["confirm"] = review.token();
    co_return json_reply(preview, 202);
}

}  // namespace millrace::server::rest
