# SPDX-License-Identifier: Apache-2.0
#
# port: Pravega's data port. It serves the containers of a store to clients.
millrace_library(port
  SOURCES answers.cc connection_access.cc data_port.cc first_uses.cc handler.cc late_answers.cc replies.cc reply_queue.cc
    requests.cc segment_merges.cc segment_reads.cc segment_requests.cc segment_writers.cc session.cc session_appends.cc
    session_infos.cc session_late.cc session_permits.cc session_steps.cc signed_tokens.cc
    table_requests.cc topic_requests.cc unsupported.cc
  USES store tables topics container limits auth runtime transport wire telemetry model base)
millrace_test(segmentstore
  SOURCES deleted_names_test.cc session_access_test.cc session_appends_test.cc session_containers_test.cc
    session_recall_test.cc session_test.cc session_throttle_test.cc store_test.cc takeover_test.cc
  USES port log_testing storage_testing runtime_asio sim)
millrace_test(tenants SOURCES first_uses_test.cc limits_test.cc shards_test.cc tokens_test.cc two_ports_test.cc
  USES port keyvalue_testing sim)
millrace_test(topic_sessions SOURCES session_topics_test.cc USES port sim)
