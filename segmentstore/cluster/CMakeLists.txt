# SPDX-License-Identifier: Apache-2.0
#
# cluster_store: a segment store as a node of a cluster. It serves the containers that the map assigns to it,
# and reports their load to the controllers.
set(MILLRACE_OPTIMIZE control)
millrace_library(cluster_store
  SOURCES assignments.cc bookie_probe.cc cluster_store.cc hand_overs.cc load_sender.cc
  USES base cluster container ledger limits load metadata model rpc runtime storage store telemetry)
