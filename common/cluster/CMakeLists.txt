# SPDX-License-Identifier: Apache-2.0
#
# cluster: which nodes a cluster has and which containers each serves, as controllers and segment stores both see it.
millrace_library(cluster
  SOURCES change.cc chore_runner.cc eviction.cc membership.cc node_report.cc settings.cc state.cc status.cc view.cc waits.cc
    zones.cc
  USES metadata proto model telemetry runtime base)
millrace_test(cluster SOURCES state_test.cc change_test.cc eviction_test.cc USES cluster)
