# SPDX-License-Identifier: Apache-2.0
#
# os: descriptors, signals, control groups, /proc and systemd: the system calls that the runtime's interfaces do not offer.
millrace_library(os
  SOURCES cgroups.cc child.cc clocks.cc data_directory.cc
    files.cc machine.cc output.cc secret_files.cc signals.cc storage_lock.cc wall_time.cc
  USES base runtime telemetry
  LIBRARIES ${MILLRACE_RE2})
millrace_test(os SOURCES data_directory_test.cc machine_test.cc storage_lock_test.cc USES os)
