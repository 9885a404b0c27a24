# SPDX-License-Identifier: Apache-2.0
#
# client_testing: for tests: controllers and segment stores that follow a script.
millrace_library(client_testing
  SOURCES fake_cluster.cc fake_cluster_controller.cc fake_controllers.cc
  USES client proto transport wire)
