# SPDX-License-Identifier: Apache-2.0
#
# Tests that span several rooms. Unit tests stay beside their code.
add_subdirectory(sim)
add_subdirectory(history)
add_subdirectory(conformance)
add_subdirectory(crash)
add_subdirectory(fuzz)
add_subdirectory(endtoend)
add_subdirectory(model)
add_subdirectory(bench)
add_subdirectory(formats)
add_subdirectory(rooms)
add_subdirectory(storage)
add_subdirectory(system)

# Checks of the whole tree.
millrace_check(lint always 60 NEEDS peers linters COMMAND scripts/lint.sh)
millrace_check(tidy always 360 ALONE NEEDS linters BUILDS millrace COMMAND scripts/tidy.py --seconds 180)
# No check runs the benchmarks and some tools, but they must compile.
millrace_check(build.everything rotating 200 ALONE COMMAND scripts/build.sh release)
millrace_check(arm rotating 40 ALONE COMMAND scripts/test_arm.sh)
millrace_check(crash_images rotating 200 ALONE COMMAND scripts/crash_images.sh)
millrace_check(fuzzers rotating 1150 ALONE COMMAND scripts/fuzz.sh 15)
millrace_check(compaction.year rotating 150 BUILDS millrace_container_compaction_test
  COMMAND $<TARGET_FILE:millrace_container_compaction_test> --gtest_also_run_disabled_tests --gtest_filter=*AYearOfSensors)
millrace_check(zookeeper.ensemble rotating 60 BUILDS millrace_metadata_zookeeper_test ENVIRONMENT MILLRACE_ZOOKEEPER_SERVERS=3
  COMMAND $<TARGET_FILE:millrace_metadata_zookeeper_test> --gtest_filter=*Histories* --gtest_brief=1)

# These benchmarks also judge what they see. The soak looks for leaks only from 20 minutes on.
set(python ${MILLRACE_TEST_PYTHON} -B)
millrace_check(bench.year rotating 150 BUILDS millrace_year_bench NEEDS peers COMMAND ${python} tests/bench/year_bench.py)
millrace_check(bench.soak rotating 600 BUILDS millrace millrace_check_history NEEDS peers
  COMMAND ${python} tests/bench/cluster_soak.py build/soak --minutes 20)

# Each run takes seeds that no earlier one has tried.
execute_process(COMMAND ${PROJECT_SOURCE_DIR}/scripts/seeds.sh --list OUTPUT_VARIABLE workloads COMMAND_ERROR_IS_FATAL ANY)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/scripts/seeds.sh)
separate_arguments(workloads UNIX_COMMAND ${workloads})
foreach(workload IN LISTS workloads)
  millrace_check(seeds.${workload} rotating 50 ALONE ENVIRONMENT MILLRACE_FIRST_SEED=random COMMAND scripts/seeds.sh 200 ${workload})
endforeach()

# The costs include the builds with the sanitizers.
millrace_check(asan.programs rotating 3000 ALONE COMMAND scripts/sanitize.sh asan)
millrace_check(asan.simulations rotating 500 ALONE ENVIRONMENT MILLRACE_SEEDS=2 GTEST_FILTER=Seeds/*
  COMMAND scripts/sanitize.sh asan container_sim sim_nodes sim_kafka)
millrace_check(tsan.programs rotating 1000 ALONE COMMAND scripts/sanitize.sh tsan)
millrace_check(asan.servers rotating 300 ALONE NEEDS peers
  COMMAND scripts/sanitize.sh asan kafka/kcat_test.py kafka/groups_test.py server/http_events_test.py)
millrace_check(tsan.servers rotating 600 ALONE NEEDS peers
  COMMAND scripts/sanitize.sh tsan server/loops_test.py kafka/kcat_test.py kafka/transactions_test.py server/http_events_test.py)
