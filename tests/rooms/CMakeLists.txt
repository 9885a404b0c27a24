# SPDX-License-Identifier: Apache-2.0
#
# Checks dependencies: reads the sources, and fails if a room uses a header, a library or a system call that it may not
# use. The link tests (cmake/MillraceRoom.cmake) check the same with the linker.
add_test(NAME rooms.sources COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/rooms_test.py)
set_tests_properties(rooms.sources PROPERTIES LABELS unit TIMEOUT 60)
add_test(NAME rooms.changes COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/changes_test.py)
set_tests_properties(rooms.changes PROPERTIES LABELS unit TIMEOUT 60)
add_test(NAME rooms.awaits COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/awaits_test.py)
set_tests_properties(rooms.awaits PROPERTIES LABELS unit TIMEOUT 60)
