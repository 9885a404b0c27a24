# SPDX-License-Identifier: Apache-2.0
#
# Millrace, a stream store. This file is the table of contents; each room's CMakeLists.txt says
# what the room is for, which files it has and which rooms it may use.
cmake_minimum_required(VERSION 4.4)
project(Millrace VERSION 0.8.0 LANGUAGES C CXX DESCRIPTION "A durable, elastic stream store")

# Another project that takes this one in (FetchContent, add_subdirectory) gets Millrace::client and nothing else: no server, no
# tests, no install rules, and nothing is compiled before it links the library.
if(PROJECT_IS_TOP_LEVEL)
  option(MILLRACE_CLIENT_ONLY "build the client library alone" OFF)
else()
  set(MILLRACE_CLIENT_ONLY ON)
  set_property(DIRECTORY PROPERTY EXCLUDE_FROM_ALL ON)
endif()

list(APPEND CMAKE_MODULE_PATH ${PROJECT_SOURCE_DIR}/cmake)
include(MillraceCompiler)      # clang 22 or GCC 16, C++23, warnings, sanitizers, mold, ccache
include(MillraceDependencies)  # libraries from Debian
include(MillraceRoom)          # millrace_library(), millrace_test()

if(NOT MILLRACE_CLIENT_ONLY)
  enable_testing()
endif()

add_subdirectory(common)
add_subdirectory(proto)
add_subdirectory(client)
if(MILLRACE_CLIENT_ONLY)
  return()
endif()
add_subdirectory(segmentstore)
# The events of the data port do not pass through these folders. The rooms that other events pass through say "size".
set(MILLRACE_OPTIMIZE control)
add_subdirectory(controller)
block()
  set(MILLRACE_PCH server)
  add_subdirectory(server)
endblock()
set(MILLRACE_OPTIMIZE size)
add_subdirectory(tests)
set(MILLRACE_PCH server)
add_subdirectory(cli)
if(NOT MILLRACE_SANITIZER)
  add_subdirectory(cmake/debian)
endif()
