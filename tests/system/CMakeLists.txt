# SPDX-License-Identifier: Apache-2.0
#
# tests/system: the real executable, from outside: usage, servers' lives, data, kill -9.
# Not in ctest, because they take long or need root: kill_loop.py 30, raw_kill_loop.py 200, cluster_kill_loop.py 50, CONTROLLER_KILLS=200 millrace_controller_kills_test, fresh_machine.sh.
find_package(Python3 REQUIRED COMPONENTS Interpreter)

# Loaded into servers whose disk shall be slow, or whose wall clock wrong. Not where a sanitizer has to come first.
if(NOT MILLRACE_SANITIZER)
  foreach(source slow_disk.cc shifted_clock.cc)
    get_filename_component(name ${source} NAME_WE)
    add_library(millrace_${name} MODULE ${source})
    set_target_properties(millrace_${name} PROPERTIES UNITY_BUILD OFF)
    target_link_libraries(millrace_${name} PRIVATE ${CMAKE_DL_LIBS})
    millrace_made_in(release millrace_${name})
  endforeach()
  set(preloaded ";SLOW_DISK=$<TARGET_FILE:millrace_slow_disk>;SHIFTED_CLOCK=$<TARGET_FILE:millrace_shifted_clock>")
endif()

add_executable(millrace_format_peer format_peer.cc)
target_link_libraries(millrace_format_peer PRIVATE millrace_flags millrace_client)
millrace_made_in(release millrace_format_peer)

function(millrace_system_test name)
  add_test(NAME system.${name} COMMAND ${Python3_EXECUTABLE} -B ${ARGN})
  set_tests_properties(system.${name} PROPERTIES LABELS system TIMEOUT 600
    ENVIRONMENT "MILLRACE=$<TARGET_FILE:millrace>;FORMAT_PEER=$<TARGET_FILE:millrace_format_peer>${preloaded}"
    WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
endfunction()

millrace_system_test(usage usage_test.py UsageTest)
millrace_system_test(no_server usage_test.py NoServerTest)
millrace_system_test(standalone standalone_test.py)
millrace_system_test(controller_trouble controller_trouble_test.py)
millrace_system_test(http2 http2_test.py)
millrace_system_test(completion completion_test.py)
millrace_system_test(docs docs_test.py)
millrace_system_test(released released_test.py)
millrace_system_test(backup backup_test.py)
millrace_system_test(stream stream_test.py)
millrace_system_test(write_failure write_failure_test.py)
millrace_system_test(atomic_write atomic_write_test.py)
millrace_system_test(data data_test.py)
millrace_system_test(read read_test.py)
millrace_system_test(scaling scaling_test.py)
millrace_system_test(seek seek_test.py)
millrace_system_test(group group_test.py)
millrace_system_test(table_command table_command_test.py)
millrace_system_test(heatmap heatmap_test.py)
millrace_system_test(formats formats_test.py)
millrace_system_test(tiering tiering_test.py)
millrace_system_test(retention retention_test.py)
millrace_system_test(admin admin_test.py)
millrace_system_test(segmentstore segmentstore_test.py)
millrace_system_test(table_frames table_frames_test.py)
millrace_system_test(table_recovery table_recovery_test.py)
millrace_system_test(conversations conversations_test.py)
millrace_system_test(merge merge_test.py)
millrace_system_test(bad_input bad_input_test.py)
millrace_system_test(faults faults_test.py)
millrace_system_test(full_disk full_disk_test.py)
millrace_system_test(null_server null_server_test.py)
if(TARGET millrace_client_shared)
  millrace_made_in(release millrace_client_shared)
  millrace_system_test(package package_test.py PackageTest)
  millrace_system_test(embedding package_test.py EmbeddingTest)
  millrace_system_test(tour tour_test.py)
  foreach(name package embedding tour)
    set_property(TEST system.${name} APPEND PROPERTY ENVIRONMENT "BUILD_DIRECTORY=${CMAKE_BINARY_DIR}")
  endforeach()
endif()
millrace_system_test(kill_loop kill_loop.py 3)
millrace_system_test(raw_kill_loop raw_kill_loop.py 5)
millrace_test(controller_kills SOURCES controller_kills_test.cc
  USES server_process proto rpc_grpc rpc runtime_asio runtime LABELS system RUNS release)
target_compile_definitions(millrace_controller_kills_test PRIVATE MR_MILLRACE="$<TARGET_FILE:millrace>")
add_dependencies(millrace_controller_kills_test millrace)
# Apache's bookies. The program runs the suite, and bookies_test.py kills them when it asks for that.
add_executable(millrace_real_bookies real_bookies.cc)
target_link_libraries(millrace_real_bookies PRIVATE millrace_flags GTest::gtest GTest::gtest_main millrace_ledger_bookies
  millrace_metadata_zookeeper millrace_runtime_asio)
millrace_made_in(release millrace_real_bookies)
millrace_system_test(bookies bookies_test.py)
millrace_system_test(cluster cluster_test.py)
millrace_system_test(cluster_kill_loop cluster_kill_loop.py 3)
millrace_system_test(cluster_script cluster_script_test.py)
millrace_system_test(compose compose_test.py)
# The first run builds an image.
set_tests_properties(system.compose PROPERTIES SKIP_REGULAR_EXPRESSION "compose_test.py: skipped" TIMEOUT 1200)
set_property(TEST system.bookies system.cluster_script system.cluster system.cluster_kill_loop APPEND PROPERTY ENVIRONMENT
  "REAL_BOOKIES=$<TARGET_FILE:millrace_real_bookies>" "BOOKIES_BUILD=${CMAKE_BINARY_DIR}/bookies")
millrace_system_test(python python_test.py)
set_tests_properties(system.python PROPERTIES SKIP_REGULAR_EXPRESSION "OK .skipped=")
millrace_system_test(java java_test.py)
set_tests_properties(system.java system.cluster PROPERTIES TIMEOUT 1200)
set_property(TEST system.java system.cluster APPEND PROPERTY ENVIRONMENT
  "CHECK_HISTORY=$<TARGET_FILE:millrace_check_history>" "JAVA_CASES_BUILD=${CMAKE_BINARY_DIR}/java")
# They keep all processors busy, and would disturb the others' waits.
set_tests_properties(system.kill_loop system.raw_kill_loop system.java system.bookies system.cluster_kill_loop system.cluster
  system.cluster_script system.compose PROPERTIES PROCESSORS 2)
