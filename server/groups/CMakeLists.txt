# SPDX-License-Identifier: Apache-2.0
#
# groups: runs the coordinators of a process, sends the markers of transactions, and serves the call kafkaGroups.
millrace_library(group_service
  SOURCES coordinators.cc copied_offsets.cc dropped_scopes.cc group_admin.cc hanging_transactions.cc lag_ages.cc
    local_groups.cc local_transactions.cc marker_sender.cc node_calls.cc offset_expiry.cc share_admin.cc subscribers.cc
    topic_ends.cc topic_lookup.cc
  USES auth base container controller frontend kafka kafka_groups limits model proto rpc runtime tables
    telemetry topic_service wire
  UNOPTIMIZED group_admin share_admin)
