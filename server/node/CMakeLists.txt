# SPDX-License-Identifier: Apache-2.0
#
# node: a node of a cluster without its process, so that it also runs in the simulator: joining, the guard of its disk,
# its bookie, and failover.
millrace_library(node
  SOURCES cluster_bookies.cc cluster_node.cc cluster_operator.cc disk_guard.cc disk_records.cc disk_state.cc
    headroom.cc history_keeper.cc identity.cc join.cc ledger_collector.cc loss_acceptance.cc node_bookie.cc
    node_rpc.cc peer_watch.cc raise_level.cc transaction_hold.cc
  USES base bookie bookie_protocol cluster cluster_store controller http ledger limits load metadata model proto rpc runtime storage_history storage_open telemetry)
millrace_test(node SOURCES disk_guard_test.cc headroom_test.cc join_test.cc raise_level_test.cc survey_pace_test.cc
  USES cluster ledger metadata_testing node sim)
