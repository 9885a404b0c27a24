# SPDX-License-Identifier: Apache-2.0
#
# cluster: which nodes a cluster has and which containers each serves, as controllers and segment stores both see it.
millrace_library(cluster SOURCES heatmap.cc load_report.cc membership.cc state.cc status.cc view.cc node_report.cc settings.cc change.cc waits.cc rates.cc
  USES metadata proto model telemetry runtime base)
millrace_test(cluster SOURCES load_test.cc state_test.cc change_test.cc USES cluster)
