# SPDX-License-Identifier: Apache-2.0
#
# in_memory: a standalone server on the simulator's disk and network, for the tests of users' programs.
millrace_library(in_memory
  SOURCES client_ends.cc in_memory_server.cc machine.cc
  USES base broker client controller frontend keyvalue_testing metadata_embedded proto rpc runtime sim_rpc sim_world store)
if(NOT MILLRACE_SANITIZER)
  add_subdirectory(package)
endif()
