# SPDX-License-Identifier: Apache-2.0
#
# cluster_store: a segment store as a node of a cluster. It serves the containers that the map assigns to it.
millrace_library(cluster_store
  SOURCES assignments.cc cluster_store.cc
  USES segmentstore ledger ledger_bookies ledger_records cluster storage metadata telemetry model runtime base)
