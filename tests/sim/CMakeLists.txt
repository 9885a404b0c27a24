# SPDX-License-Identifier: Apache-2.0
#
# sim: what only tests add to common/sim: random faults, further event loops, seeds and planted mistakes.
set(MILLRACE_OPTIMIZE speed)
millrace_library(sim SOURCES fault_plan.cc sim_loops.cc USES sim_world runtime base)
millrace_test(sim SOURCES faults_test.cc seeded_run_test.cc sim_test.cc USES sim telemetry)
millrace_test(sim_rpc SOURCES sim_rpc_test.cc USES sim sim_rpc)

millrace_check(sim.probe_names always 2 COMMAND python3 -B scripts/probes.py --check)
