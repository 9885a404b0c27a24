# SPDX-License-Identifier: Apache-2.0
#
# Readers, alone and in groups. Paths start at client/.
target_sources(millrace_client PRIVATE
  group/balance.cc
  group/calls.cc
  group/codec.cc
  group/config.cc
  group/duties.cc
  group/feed.cc
  group/frontier.cc
  group/group_admin.cc
  group/group_manager.cc
  group/inbox.cc
  group/leases.cc
  group/member.cc
  group/plan.cc
  group/replica.cc
  group/state.cc
  group/time_windows.cc
  group/versioned.cc
  reader/consumer.cc
  reader/event_reader.cc
  reader/handover.cc
  reader/position.cc
  reader/reader_core.cc
  reader/run_cutter.cc
  reader/segment_fetcher.cc
  reader/segment_graph.cc
  state/revisioned_segment.cc
  state/state_log.cc
  group/replay_limits.cc)
millrace_test(client_reader
  SOURCES group/codec_test.cc group/decisions_test.cc reader/reader_test.cc reader/segment_graph_test.cc
  USES client client_testing sim)
