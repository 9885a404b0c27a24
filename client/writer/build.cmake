# SPDX-License-Identifier: Apache-2.0
#
# The writer and the connections to segment stores. Paths start at client/.
target_sources(millrace_client PRIVATE
  segment/locations.cc
  segment/request_connection.cc
  segment/retry.cc
  segment/segment_link.cc
  segment/segment_pool.cc
  writer/block.cc
  writer/event_writer.cc
  writer/segment_writer.cc
  writer/staging.cc
  writer/writer_core.cc)
millrace_library(client_testing SOURCES testing/fake_cluster.cc testing/fake_controllers.cc USES client proto transport wire)
millrace_test(client_writer
  SOURCES writer/block_test.cc writer/writer_test.cc
  USES client client_testing sim)
