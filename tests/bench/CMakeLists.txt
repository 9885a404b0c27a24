# SPDX-License-Identifier: Apache-2.0
#
# Programs that load a running server and print samples. Python programs start the servers, and make figures of the samples.
# No test measures.

# millrace_bench(<name> SOURCES a.cc [USES room...]) makes millrace_<name>_bench.
function(millrace_bench name)
  cmake_parse_arguments(BENCH "" "" "SOURCES;USES;LIBRARIES" ${ARGN})
  set(target millrace_${name}_bench)
  add_executable(${target} ${BENCH_SOURCES})
  target_link_libraries(${target} PRIVATE millrace_flags)
  foreach(used IN LISTS BENCH_USES)
    target_link_libraries(${target} PRIVATE millrace_${used})
  endforeach()
  target_link_libraries(${target} PRIVATE ${BENCH_LIBRARIES})
  millrace_compile(${target} speed)
endfunction()

millrace_bench(state SOURCES state_bench.cc USES client rpc_grpc rpc runtime_asio runtime base)
# It measures memory through the allocator of the simulated clusters.
if(NOT MILLRACE_SANITIZER)
  millrace_bench(year SOURCES year_bench.cc year_load.cc USES kafka_testing sim_cluster sim telemetry)
endif()

# These tests check how reports are made from figures. No test checks the figures themselves.
millrace_check(bench.report always 6 NEEDS peers
  COMMAND ${MILLRACE_TEST_PYTHON} -B -m unittest discover --start-directory tests/bench --pattern *_test.py)
