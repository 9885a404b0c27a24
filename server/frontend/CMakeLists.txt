# SPDX-License-Identifier: Apache-2.0
#
# frontend: a client inside the server's process, and the JSON that the REST API and the commands share.
millrace_library(frontend
  SOURCES bookmark_json.cc group_json.cc group_notes.cc json_text.cc kafka_groups.cc kafka_pages.cc kafka_previews.cc
    local_calls.cc previews.cc review.cc state_previews.cc status_json.cc stream_json.cc users.cc words.cc
  USES auth client cluster config load proto rpc runtime schema
  LIBRARIES nlohmann_json::nlohmann_json
  UNOPTIMIZED kafka_previews previews review state_previews users words)
configure_file(version.h.in ${PROJECT_BINARY_DIR}/generated/server/frontend/version.h @ONLY)
