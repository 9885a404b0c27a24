# SPDX-License-Identifier: Apache-2.0
#
# segmentstore: listener, sessions, dispatch: what a segment store shows to its clients.
millrace_library(segmentstore
  SOURCES answers.cc container_host.cc held_requests.cc late_answers.cc signed_tokens.cc reply_queue.cc segment_reads.cc
    requests.cc handler.cc handler_appends.cc handler_merges.cc handler_reads.cc handler_replies.cc handler_segments.cc
    handler_tables.cc far_handlers.cc session.cc session_appends.cc session_late.cc session_permits.cc
    connection_access.cc connection_limits.cc throttle.cc unsupported.cc segment_store.cc segment_store_accept.cc
    segment_store_watch.cc shard.cc far_logs.cc far_storage.cc server_metrics.cc stored_meter.cc store_format.cc
  USES tables container storage_open storage log limits auth loops transport wire telemetry model runtime base)
millrace_test(segmentstore
  SOURCES session_access_test.cc session_appends_test.cc session_throttle_test.cc session_containers_test.cc session_test.cc
    store_test.cc takeover_test.cc deleted_names_test.cc
  USES segmentstore log_testing storage_testing runtime_asio sim)
millrace_test(tenants SOURCES limits_test.cc tokens_test.cc shards_test.cc USES segmentstore keyvalue_testing sim LABELS sim)
