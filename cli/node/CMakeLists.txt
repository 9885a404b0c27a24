# SPDX-License-Identifier: Apache-2.0
#
# node: a node of a cluster without its command line, so that it also runs in the simulator.
millrace_library(node
  SOURCES cluster_node.cc identity.cc join.cc cluster_operator.cc cluster_bookies.cc ledger_collector.cc node_bookie.cc
  USES disk_guard controller cluster_store cluster bookie ledger ledger_bookies ledger_records bookkeeper storage_open storage limits metadata rpc proto telemetry model runtime base)
millrace_test(node SOURCES join_test.cc USES node metadata_testing sim LABELS sim)

# disk_guard: checks that a node's data directory is the one that the cluster knows.
millrace_library(disk_guard
  SOURCES disk_guard.cc disk_records.cc disk_state.cc
  USES bookie cluster metadata proto telemetry runtime base)
millrace_test(disk_guard SOURCES disk_guard_test.cc USES disk_guard ledger metadata_testing sim LABELS sim)
