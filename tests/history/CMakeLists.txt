# SPDX-License-Identifier: Apache-2.0
#
# history: what a test run logged, and the checker that judges it; millrace_check_history does so for files.
millrace_library(history
  SOURCES check.cc check_events.cc check_groups.cc check_owners.cc check_run.cc format.cc history.cc
  USES base)
add_executable(millrace_check_history check_main.cc)
target_link_libraries(millrace_check_history PRIVATE millrace_history)
millrace_test(history SOURCES check_test.cc format_test.cc USES history base)

millrace_check(history.command always 1 BUILDS millrace_check_history
  COMMAND python3 -B tests/history/command_test.py $<TARGET_FILE:millrace_check_history> docs/formats/history.md)
