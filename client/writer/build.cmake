# SPDX-License-Identifier: Apache-2.0
#
# The writers and the connections to segment stores. Paths start at client/.
target_sources(millrace_client PRIVATE
  segment/append_connection.cc
  segment/append_pool.cc
  segment/locations.cc
  segment/request_connection.cc
  segment/retry.cc
  segment/segment_link.cc
  segment/segment_pool.cc
  transaction/transaction_calls.cc
  transaction/transaction_core.cc
  transaction/transaction_id.cc
  transaction/transactional_writer.cc
  writer/block.cc
  writer/event_writer.cc
  writer/large_event.cc
  writer/segment_writer.cc
  writer/staging.cc
  writer/successor_finder.cc
  writer/time_notes.cc
  writer/writer_core.cc
  writer/writer_time.cc)
millrace_library(client_testing
  SOURCES testing/fake_cluster.cc testing/fake_cluster_controller.cc testing/fake_controllers.cc
  USES client proto transport wire)
millrace_test(client_writer
  SOURCES writer/block_test.cc writer/shared_connections_test.cc writer/writer_test.cc writer/writer_time_test.cc
  USES client client_testing sim)
