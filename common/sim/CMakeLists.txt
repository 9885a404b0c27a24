# SPDX-License-Identifier: Apache-2.0
#
# sim: the simulator's world: virtual time, disks that tear, networks that break, one thread, one seed. The in-memory
# server ships it.
millrace_library(sim_world
  SOURCES message_fabric.cc node.cc probes.cc run_queue.cc sim_clock.cc sim_disk.cc sim_disk_session.cc sim_link.cc
    sim_network.cc trace.cc world.cc world_hook.cc
  USES runtime base)
add_subdirectory(rpc)
