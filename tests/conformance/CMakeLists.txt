# SPDX-License-Identifier: Apache-2.0
#
# conformance: one suite per seam, run on the fake and on the real implementation.
millrace_test(runtime_conformance
  SOURCES runtime_conformance_test.cc
  USES sim runtime_asio)
millrace_test(rpc_conformance
  SOURCES rpc_conformance_test.cc
  USES sim_rpc sim rpc_grpc rpc runtime_asio)
millrace_test(client_conformance
  SOURCES client_abandon_test.cc client_asio_test.cc client_conformance_test.cc client_service_test.cc
    in_memory_faults_test.cc recipes_test.cc
  USES client in_memory local_cluster SANITIZER none COST 40)
if(TARGET millrace_client_conformance_test)
  set(page ${PROJECT_SOURCE_DIR}/docs/use/timers.md)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${page})
  execute_process(COMMAND sed -n "/^```cpp$/,/^```$/s/^[^`]/&/p" ${page} OUTPUT_VARIABLE code COMMAND_ERROR_IS_FATAL ANY)
  file(CONFIGURE OUTPUT timers_page.h CONTENT "${code}" @ONLY)
  target_include_directories(millrace_client_conformance_test PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
endif()
