# SPDX-License-Identifier: Apache-2.0
#
# The data plane: everything that keeps segments.
add_subdirectory(log)
add_subdirectory(storage)
add_subdirectory(state)
add_subdirectory(tiering)
add_subdirectory(container)
add_subdirectory(tables)
# segmentstore: store/ hosts containers on event loops, and port/ serves them to clients.
millrace_library(segmentstore
  SOURCES port/answers.cc port/connection_access.cc port/connection_limits.cc port/far_handlers.cc port/handler.cc
    port/handler_appends.cc port/handler_merges.cc port/handler_reads.cc port/handler_replies.cc
    port/handler_segments.cc port/handler_tables.cc port/held_requests.cc port/late_answers.cc port/reply_queue.cc
    port/requests.cc port/segment_reads.cc port/session.cc port/session_appends.cc port/session_late.cc
    port/session_permits.cc port/signed_tokens.cc port/unsupported.cc store/container_host.cc store/far_logs.cc
    store/far_storage.cc store/load_reporter.cc store/placement.cc store/segment_store.cc store/segment_store_accept.cc
    store/segment_store_watch.cc store/server_metrics.cc store/shard.cc store/store_format.cc store/stored_meter.cc
    store/throttle.cc
  USES tables container storage_open storage log limits auth load runtime transport wire telemetry model base)
millrace_test(segmentstore
  SOURCES port/deleted_names_test.cc port/session_access_test.cc port/session_appends_test.cc
    port/session_containers_test.cc port/session_test.cc port/session_throttle_test.cc port/store_test.cc
    port/takeover_test.cc
  USES segmentstore log_testing storage_testing runtime_asio sim)
millrace_test(tenants
  SOURCES port/limits_test.cc port/shards_test.cc port/tokens_test.cc
  USES segmentstore keyvalue_testing sim LABELS sim)
millrace_test(loops SOURCES store/loops_test.cc USES segmentstore tls runtime_asio RUNS tsan)
add_subdirectory(cluster)
add_subdirectory(inspect)
