// SPDX-License-Identifier: Apache-2.0
//
// The routes of the REST API. openapi.yaml describes each under the name of its function.
// Thread rule: the controller's executor. Lifetime: a Call outlives its route's coroutine.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "proto/records/overview.pb.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

struct Match {
    Answer (*handle)(Call&) = nullptr;         // null if no route has this method and path
    std::map<std::string, std::string> names;  // the variable parts of the path, still encoded
    std::string allowed;                       // the methods of this path, such as "GET, HEAD, POST"
    // The names that the query and the body may have, separated by blanks.
    std::string_view parameters;
    std::string_view fields;
    bool skips_unknown = false;
};

bool is_registry_path(std::string_view path);
bool is_api_path(std::string_view path);
Match match_route(std::string_view method, std::string_view path);

// Returns at most `epochs_max` epochs, those from the one before `from_ms` up to `until_ms`.
Task<Result<records::History>> fetch_history(Call& call, std::int64_t epochs_max, std::int64_t from_ms = 0,
                                             std::int64_t until_ms = kAnyNumber);

// Runs the route. One that takes dry_run gets a Review, and a dry run has its preview as the reply.
Answer run_route(const Match& match, Call& call);

// pravega_routes.cc
Answer list_scopes(Call& call);
Answer create_scope(Call& call);
Answer get_scope(Call& call);
Answer delete_scope(Call& call);
Answer list_streams(Call& call);
Answer create_stream(Call& call);
Answer get_stream(Call& call);
Answer update_stream(Call& call);
Answer delete_stream(Call& call);
Answer update_stream_state(Call& call);
Answer get_scaling_events(Call& call);
Answer list_reader_groups(Call& call);
Answer get_reader_group(Call& call);
Answer delete_reader_group(Call& call);

// permission_routes.cc
Answer get_permissions(Call& call);

// own_routes.cc
Answer get_open_api(Call& call);
Answer who_am_i(Call& call);
Answer get_cluster(Call& call);
Answer get_node_latency(Call& call);
Answer get_node_space(Call& call);
Answer describe_stream(Call& call);
Answer get_history(Call& call);
Answer get_storage(Call& call);
Answer get_heatmap(Call& call);
Answer scale_stream(Call& call);
Answer truncate_stream(Call& call);

// search_routes.cc
Answer search_streams(Call& call);
Answer search_groups(Call& call);
Answer search_tables(Call& call);

// kafka_routes.cc
Answer search_kafka_groups(Call& call);
Answer get_kafka_group(Call& call);
Answer delete_kafka_group(Call& call);
Answer reset_kafka_group(Call& call);
Answer list_kafka_transactions(Call& call);
Answer abort_kafka_transaction(Call& call);

// queue_routes.cc
Answer take_records(Call& call);
Answer settle_records(Call& call);
Answer retry_records(Call& call);

// bookmark_routes.cc
Answer search_bookmarks(Call& call);
Answer get_bookmark(Call& call);
Answer delete_bookmark(Call& call);

// user_routes.cc
Answer search_users(Call& call);
Answer get_user(Call& call);
Answer set_user(Call& call);
Answer delete_user(Call& call);

// subject_search.cc
Answer search_subjects(Call& call);
Answer remove_subject(Call& call);

// change_routes.cc
// Describes and binds the change of a stream or a topic to this retention.
Task<Result<void>> review_policy(Call& call, RetentionPolicy policy);
Answer update_policies(Call& call);
Answer reset_group(Call& call);

// whole_event.cc
Answer get_event(Call& call);

// group_lag.cc
Answer get_group_lag(Call& call);

// table_routes.cc
Answer describe_table(Call& call);
Answer list_table_entries(Call& call);

// topic_routes.cc
Answer create_topic(Call& call);
Answer describe_topic(Call& call);
Answer find_records(Call& call);
Answer set_partitions(Call& call);
Answer change_topic_settings(Call& call);

// older_events.cc
Answer get_older_events(Call& call);
Answer get_newest_events(Call& call);

// segment_times.cc
Answer get_event_times(Call& call);

// append_routes.cc
Answer append_events(Call& call);
Answer create_writer(Call& call);

// read_routes.cc
Answer read_page(Call& call);
Answer follow_stream(Call& call);

}  // namespace millrace::server::rest
