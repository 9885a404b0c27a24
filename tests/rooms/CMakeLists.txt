# SPDX-License-Identifier: Apache-2.0
#
# Checks dependencies: reads the sources, and fails if a room uses a header, a library or a system call that it may not
# use. The link tests (cmake/MillraceRoom.cmake) check the same with the linker.
millrace_check(rooms.sources always 20 COMMAND python3 -B tests/rooms/rooms_test.py)
millrace_check(rooms.changes always 1 COMMAND python3 -B tests/rooms/changes_test.py)
millrace_check(rooms.awaits always 3 COMMAND python3 -B tests/rooms/awaits_test.py)
