# SPDX-License-Identifier: Apache-2.0
#
# Readers, alone and in groups. Paths start at client/.
target_sources(millrace_client PRIVATE
  reader/consumer.cc
  reader/event_reader.cc
  reader/handover.cc
  reader/position.cc
  reader/reader_core.cc
  reader/run_cutter.cc
  reader/segment_graph.cc
  state/revisioned_segment.cc
  state/state_log.cc)
millrace_test(client_reader
  SOURCES reader/reader_test.cc reader/segment_graph_test.cc
  USES client client_testing sim)
