# SPDX-License-Identifier: Apache-2.0
#
# Images of journal directories as crashes and bad disks leave them, tried one by one: scripts/crash_images.sh. The test
# tries some thousands, and sees that journals with a broken rule are caught.
millrace_library(crash
  SOURCES crash_point.cc disk_trace.cc file_map.cc journal_image.cc journal_judge.cc journal_life.cc journal_session.cc log_history.cc
  USES log sim runtime model base)
add_executable(millrace_crash_images crash_images.cc)
target_link_libraries(millrace_crash_images PRIVATE millrace_flags millrace_crash)
millrace_test(crash SOURCES crash_images_test.cc disk_trace_test.cc USES crash log sim SANITIZER none COST 30)
