# SPDX-License-Identifier: Apache-2.0
#
# mirror: copies streams from another cluster with all their positions, and follows it.
set(MILLRACE_OPTIMIZE control)
millrace_library(mirror
  SOURCES batch_calls.cc copy_calls.cc finished_copy.cc histories.cc left_behind.cc loop.cc lost_source.cc patterns.cc positions.cc
    segment_copy.cc stream_copy.cc streams.cc
  USES base client config controller_rules model proto runtime schema telemetry transport wire
  LIBRARIES ${MILLRACE_RE2})
add_subdirectory(kafka)
add_subdirectory(registry)
millrace_test(mirror SOURCES mirror_test.cc seeds_test.cc
  USES mirror sim_cluster sim telemetry SANITIZER none COST 40)
