# SPDX-License-Identifier: Apache-2.0
#
# sim: the simulator: virtual time, disks that tear, networks that break, one thread, one seed.
set(MILLRACE_OPTIMIZE speed)
millrace_library(sim
  SOURCES fault_plan.cc message_fabric.cc node.cc probes.cc run_queue.cc sim_clock.cc sim_disk.cc
    sim_disk_session.cc sim_link.cc sim_loops.cc sim_network.cc trace.cc world.cc world_hook.cc
  USES runtime base)
millrace_test(sim SOURCES faults_test.cc seeded_run_test.cc sim_test.cc USES sim telemetry LABELS sim second)
add_subdirectory(rpc)

add_test(NAME sim.probe_names COMMAND python3 ${CMAKE_SOURCE_DIR}/scripts/probes.py --check)
set_tests_properties(sim.probe_names PROPERTIES LABELS unit)
