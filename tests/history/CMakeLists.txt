# SPDX-License-Identifier: Apache-2.0
#
# history: what a test run logged, and the checker that judges it; millrace_check_history does so for files.
millrace_library(history
  SOURCES check.cc check_events.cc check_groups.cc check_owners.cc check_run.cc format.cc history.cc
  USES base)
add_executable(millrace_check_history check_main.cc)
target_link_libraries(millrace_check_history PRIVATE millrace_history)
add_dependencies(millrace_system_tests millrace_check_history)
millrace_test(history SOURCES check_test.cc format_test.cc USES history base LABELS unit second)

add_test(NAME history.command COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/command_test.py
  $<TARGET_FILE:millrace_check_history> ${CMAKE_SOURCE_DIR}/docs/formats/history.md)
set_tests_properties(history.command PROPERTIES LABELS unit TIMEOUT 60)
