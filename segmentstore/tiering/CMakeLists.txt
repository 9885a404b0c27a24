# SPDX-License-Identifier: Apache-2.0
#
# tiering: objects of segment data in long-term storage, and the pace at which a process moves bytes there.
# mover: moves a container's bytes from the log to such objects, and takes its snapshots.
millrace_library(tiering SOURCES object_format.cc object_writer.cc pace.cc USES storage runtime model base)
millrace_library(mover SOURCES mover.cc snapshots.cc steps.cc windows.cc snapshot_encoder.cc window_writer.cc
  USES container_state tiering storage log telemetry runtime model base)
millrace_test(tiering SOURCES object_test.cc pace_test.cc USES tiering storage sim)
