# SPDX-License-Identifier: Apache-2.0
#
# endtoend/groups: reader groups and bookmarks on the real controller and segment store, simulated and on threads.
millrace_test(sim_groups SOURCES chaos_test.cc group_world.cc lifecycle_test.cc membership_test.cc
  USES sim_cluster sim telemetry SANITIZER none OPTIMIZED COST 30)
millrace_test(sim_bookmarks SOURCES bookmark_chaos_test.cc bookmark_steps_test.cc bookmark_world.cc group_world.cc
    completed_positions_test.cc
  USES sim_cluster sim telemetry SANITIZER none COST 40)
millrace_test(sim_workers SOURCES bookmark_world.cc group_world.cc state_test.cc workers_chaos_test.cc workers_world.cc
    timers_test.cc traffic_test.cc
  USES sim_cluster sim telemetry SANITIZER none COST 30)
millrace_test(sim_backups SOURCES backup_test.cc bookmark_world.cc group_world.cc workers_world.cc
  USES recovery sim_cluster sim telemetry SANITIZER none COST 30)
millrace_test(group_threads SOURCES threads_test.cc USES client local_cluster SANITIZER none)
