// SPDX-License-Identifier: Apache-2.0
#include "server/rest/routes.h"

#include <optional>

#include "server/rest/registry_routes.h"

namespace millrace::server::rest {
namespace {

struct Route {
    std::string_view method;
    std::string_view path;
    Answer (*handle)(Call&);
};

// tests/system/server/rest_test.py compares this table with openapi.yaml.
constexpr Route kRoutes[] = {
    {"GET", "/v1/scopes", list_scopes},
    {"POST", "/v1/scopes", create_scope},
    {"GET", "/v1/scopes/{scope}", get_scope},
    {"DELETE", "/v1/scopes/{scope}", delete_scope},
    {"GET", "/v1/scopes/{scope}/streams", list_streams},
    {"POST", "/v1/scopes/{scope}/streams", create_stream},
    {"GET", "/v1/scopes/{scope}/streams/{stream}", get_stream},
    {"PUT", "/v1/scopes/{scope}/streams/{stream}", update_stream},
    {"DELETE", "/v1/scopes/{scope}/streams/{stream}", delete_stream},
    {"PUT", "/v1/scopes/{scope}/streams/{stream}/state", update_stream_state},
    {"GET", "/v1/scopes/{scope}/streams/{stream}/scaling-events", get_scaling_events},
    {"GET", "/v1/scopes/{scope}/readergroups", list_reader_groups},
    {"GET", "/v1/scopes/{scope}/readergroups/{group}", get_reader_group},
    {"DELETE", "/v1/scopes/{scope}/readergroups/{group}", delete_reader_group},
    {"GET", "/api/v1/openapi.yaml", get_open_api},
    {"GET", "/api/v1/whoami", who_am_i},
    {"GET", "/api/v1/cluster", get_cluster},
    {"GET", "/api/v1/node/latency", get_node_latency},
    {"GET", "/api/v1/node/space", get_node_space},
    {"GET", "/api/v1/streams", search_streams},
    {"GET", "/api/v1/streams/{scope}/{stream}", describe_stream},
    {"GET", "/api/v1/streams/{scope}/{stream}/history", get_history},
    {"GET", "/api/v1/streams/{scope}/{stream}/storage", get_storage},
    {"GET", "/api/v1/streams/{scope}/{stream}/older-events", get_older_events},
    {"GET", "/api/v1/streams/{scope}/{stream}/event-times", get_event_times},
    {"GET", "/api/v1/streams/{scope}/{stream}/heatmap", get_heatmap},
    {"GET", "/api/v1/streams/{scope}/{stream}/events", get_newest_events},
    {"GET", "/api/v1/streams/{scope}/{stream}/event", get_event},
    {"POST", "/api/v1/streams/{scope}/{stream}/events", append_events},
    {"POST", "/api/v1/streams/{scope}/{stream}/writers", create_writer},
    {"GET", "/api/v1/streams/{scope}/{stream}/page", read_page},
    {"GET", "/api/v1/streams/{scope}/{stream}/follow", follow_stream},
    {"POST", "/api/v1/streams/{scope}/{stream}/policies", update_policies},
    {"POST", "/api/v1/streams/{scope}/{stream}/scale", scale_stream},
    {"POST", "/api/v1/streams/{scope}/{stream}/truncate", truncate_stream},
    {"GET", "/api/v1/groups", search_groups},
    {"GET", "/api/v1/groups/{scope}/{group}", get_group_lag},
    {"POST", "/api/v1/groups/{scope}/{group}/reset", reset_group},
    {"GET", "/api/v1/bookmarks", search_bookmarks},
    {"GET", "/api/v1/bookmarks/{scope}/{bookmark}", get_bookmark},
    {"DELETE", "/api/v1/bookmarks/{scope}/{bookmark}", delete_bookmark},
    {"GET", "/api/v1/kafka-groups", search_kafka_groups},
    {"GET", "/api/v1/kafka-groups/{scope}", get_kafka_group},
    {"DELETE", "/api/v1/kafka-groups/{scope}", delete_kafka_group},
    {"POST", "/api/v1/kafka-groups/{scope}/reset", reset_kafka_group},
    {"GET", "/api/v1/kafka-transactions", list_kafka_transactions},
    {"POST", "/api/v1/kafka-transactions/{scope}/abort", abort_kafka_transaction},
    {"POST", "/api/v1/queues/{scope}/{id}/take", take_records},
    {"POST", "/api/v1/queues/{scope}/{id}/settle", settle_records},
    {"GET", "/api/v1/subjects", search_subjects},
    {"GET", "/api/v1/tables", search_tables},
    {"GET", "/api/v1/tables/{scope}/{table}", describe_table},
    {"GET", "/api/v1/tables/{scope}/{table}/entries", list_table_entries},
    {"POST", "/api/v1/topics/{scope}", create_topic},
    {"GET", "/api/v1/topics/{scope}/{stream}", describe_topic},
    {"GET", "/api/v1/topics/{scope}/{stream}/offsets", find_records},
    {"POST", "/api/v1/topics/{scope}/{stream}/partitions", set_partitions},
    {"POST", "/api/v1/topics/{scope}/{stream}/settings", change_topic_settings},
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
        match.names = std::move(*names);
    }
    return match;
}

}  // namespace millrace::server::rest
