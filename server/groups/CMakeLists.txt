# SPDX-License-Identifier: Apache-2.0
#
# groups: runs the coordinators of a process, sends the markers of transactions, and serves the call kafkaGroups.
millrace_library(group_service
  SOURCES coordinators.cc copied_offsets.cc errands.cc forgotten_transactions.cc group_admin.cc local_groups.cc
    local_transactions.cc share_admin.cc surveys.cc topic_ends.cc
  USES auth base container controller frontend kafka kafka_groups model proto rpc runtime telemetry topic_service wire
  UNOPTIMIZED group_admin share_admin)
