# SPDX-License-Identifier: Apache-2.0
#
# tiering: moves a container's bytes from the log to objects in long-term storage, and takes its snapshots.
millrace_library(tiering
  SOURCES mover.cc object_format.cc object_writer.cc snapshot_encoder.cc snapshots.cc steps.cc window_writer.cc
    windows.cc
  USES base log model runtime state storage telemetry)
millrace_test(tiering SOURCES object_test.cc pace_test.cc USES tiering storage sim)
