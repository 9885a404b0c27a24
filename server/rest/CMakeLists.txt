# SPDX-License-Identifier: Apache-2.0
#
# rest: the REST API, on a client that has the caller's credentials.
millrace_library(rest
  SOURCES admission.cc api.cc append_routes.cc body_form.cc bookmark_routes.cc call.cc change_routes.cc
    decoded_events.cc event_boundaries.cc event_window.cc followers.cc group_lag.cc kafka_routes.cc node_record.cc
    older_events.cc origin.cc own_routes.cc pace.cc permission_routes.cc pravega_config.cc pravega_routes.cc
    queue_routes.cc read_routes.cc registry_requests.cc registry_routes.cc routes.cc sampler.cc search_routes.cc
    segment_times.cc subject_search.cc table_routes.cc topic_routes.cc transfer.cc user_routes.cc whole_event.cc
  USES auth base client cluster config console controller events frontend http limits load model os proto runtime schema security telemetry
  LIBRARIES nlohmann_json::nlohmann_json OpenSSL::Crypto)
file(READ openapi.yaml openapi)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS openapi.yaml)
configure_file(openapi.h.in ${PROJECT_BINARY_DIR}/generated/server/rest/openapi.h @ONLY)
