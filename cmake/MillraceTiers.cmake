# SPDX-License-Identifier: Apache-2.0
#
# Registers tests with ctest, and divides them between the tiers of docs/internals/testing.md. The labels "second" and
# "nightly" mark the tests of the later two.
if(NOT MILLRACE_CLIENT_ONLY)
  include(${PROJECT_SOURCE_DIR}/tests/tiers.cmake)
endif()

# scripts/install-tests.sh makes this environment. A test that needs no package runs on python3 from PATH.
set(MILLRACE_TEST_PYTHON ${PROJECT_SOURCE_DIR}/build/venv/bin/python)

# Each of these makes what its tier and the earlier ones need; millrace_tests is that of the night. millrace_system_tests
# makes what the tests of real servers need, and millrace_night_system_tests adds what only those of the night need.
add_custom_target(millrace_tests)
add_custom_target(millrace_second_tier)
add_custom_target(millrace_first_tier)
add_custom_target(millrace_system_tests)
add_custom_target(millrace_night_system_tests)
add_dependencies(millrace_night_system_tests millrace_system_tests)
add_dependencies(millrace_tests millrace_second_tier millrace_night_system_tests)
add_dependencies(millrace_second_tier millrace_first_tier)
add_dependencies(millrace_first_tier millrace_system_tests)

# millrace_add_test(<test> <command>...)
function(millrace_add_test test)
  add_test(NAME ${test} COMMAND ${PROJECT_SOURCE_DIR}/scripts/one_test.sh ${test} ${ARGN})
  set_property(TEST ${test} PROPERTY SKIP_RETURN_CODE 99)
endfunction()

# millrace_place(<test> [target...]): leaves a test with the label of only one tier, which then builds the targets.
function(millrace_place test)
  get_property(labels TEST ${test} PROPERTY LABELS)
  string(REGEX REPLACE "\\.second$" "" whole ${test})
  set(label "")
  set(tier millrace_first_tier)
  if("nightly" IN_LIST labels OR test IN_LIST MILLRACE_NIGHT OR whole IN_LIST MILLRACE_NIGHT)
    set(label nightly)
    set(tier millrace_tests)
  elseif("second" IN_LIST labels OR whole IN_LIST MILLRACE_SECOND)
    set(label second)
    set(tier millrace_second_tier)
  endif()
  list(REMOVE_ITEM labels second nightly)
  set_property(TEST ${test} PROPERTY LABELS ${labels} ${label})
  if(ARGN)
    add_dependencies(${tier} ${ARGN})
  endif()
endfunction()

# The first tier runs seeds 1 to 5 of each case that takes them from sim::seeds().
set(MILLRACE_LATER_SEEDS */seed_6 */seed_7 */seed_8 */seed_9 */seed_??*)

# millrace_register(<name> <target> <labels> <filter>): one process runs the cases that the filter selects.
function(millrace_register name target labels filter)
  millrace_add_test(program.${name} $<TARGET_FILE:${target}> --gtest_brief=1 --gtest_filter=${filter})
  set_tests_properties(program.${name} PROPERTIES LABELS "${labels}" TIMEOUT 1200)
  millrace_place(program.${name} ${target})
endfunction()

# millrace_register_tiers(<name> <target> <labels> <sources> <patterns of the second tier>)
# The two filters are complements, so each case runs exactly once.
function(millrace_register_tiers name target labels sources later)
  if("second" IN_LIST labels OR "nightly" IN_LIST labels)
    millrace_register(${name} ${target} "${labels}" *)
    return()
  endif()
  foreach(source IN LISTS sources)
    file(STRINGS ${source} seeded REGEX "seed_name" LIMIT_COUNT 1)
    if(seeded)
      list(APPEND later ${MILLRACE_LATER_SEEDS})
      break()
    endif()
  endforeach()
  list(JOIN later : filter)
  if(filter)
    millrace_register(${name} ${target} "${labels}" -${filter})
    millrace_register(${name}.second ${target} "${labels};second" ${filter})
  else()
    millrace_register(${name} ${target} "${labels}" *)
  endif()
endfunction()
