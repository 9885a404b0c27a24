# SPDX-License-Identifier: Apache-2.0
#
# find_package(Millrace) makes Millrace::client, which needs nothing else at compile time.
# It also makes Millrace::testing, if that is installed.
include(${CMAKE_CURRENT_LIST_DIR}/MillraceTargets.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/MillraceTesting.cmake OPTIONAL)
