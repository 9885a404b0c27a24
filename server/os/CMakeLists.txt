# SPDX-License-Identifier: Apache-2.0
#
# os: descriptors, signals, control groups, /proc and systemd: the system calls that the runtime's interfaces do not offer.
millrace_library(os SOURCES cgroups.cc machine.cc storage_lock.cc USES base telemetry)
millrace_test(os SOURCES storage_lock_test.cc USES os)
