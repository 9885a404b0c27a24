# SPDX-License-Identifier: Apache-2.0
#
# sim/echo: a small replicated program that meets every fault of the simulator, and the mistakes it must find.
millrace_test(sim_echo
  SOURCES echo_log.cc echo_node.cc echo_test.cc echo_wire.cc echo_workload.cc
  USES sim
  LABELS sim SANITIZER none)
