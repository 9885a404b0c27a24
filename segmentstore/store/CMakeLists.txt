# SPDX-License-Identifier: Apache-2.0
#
# store: hosts containers on event loops, accepts connections, and applies back-pressure. It knows no protocol; see
# session_factory.h.
millrace_library(store
  SOURCES connection_limits.cc container_chores.cc container_host.cc far_handlers.cc far_logs.cc far_storage.cc
    held_requests.cc load_reporter.cc placement.cc segment_store.cc segment_store_accept.cc segment_store_chores.cc
    segment_store_watch.cc server_metrics.cc shard.cc store_format.cc stored_meter.cc throttle.cc
  USES cluster tables topics container storage_history storage_open storage log limits load runtime transport telemetry model base)
millrace_test(loops SOURCES loops_test.cc USES store tls runtime_asio SANITIZER thread)
millrace_test(store_sharing SOURCES sharing_test.cc USES store sim)
