# SPDX-License-Identifier: Apache-2.0
#
# Registers programs of GoogleTest cases with ctest, and divides their cases between the two tiers of
# docs/internals/testing.md. The label "second" marks the tests of the second tier.

# millrace_tests makes everything that ctest needs. The other two make only what the first tier needs: all of it, and the
# part that the tests of real servers need.
add_custom_target(millrace_tests)
add_custom_target(millrace_first_tier)
add_custom_target(millrace_system_tests)
add_dependencies(millrace_tests millrace_first_tier)
add_dependencies(millrace_first_tier millrace_system_tests)

# The first tier runs seeds 1 to 5 of each case that takes them from sim::seeds().
set(MILLRACE_LATER_SEEDS */seed_6 */seed_7 */seed_8 */seed_9 */seed_??*)

# millrace_register(<name> <target> <labels> <filter>): one process runs the cases that the filter selects.
function(millrace_register name target labels filter)
  add_test(NAME program.${name} COMMAND ${target} --gtest_brief=1 --gtest_filter=${filter})
  set_tests_properties(program.${name} PROPERTIES LABELS "${labels}" TIMEOUT 1200)
endfunction()

# millrace_register_tiers(<name> <target> <labels> <sources> <patterns of the second tier>)
# The two filters are complements, so each case runs exactly once.
function(millrace_register_tiers name target labels sources later)
  if("second" IN_LIST labels)
    millrace_register(${name} ${target} "${labels}" *)
    return()
  endif()
  add_dependencies(millrace_first_tier ${target})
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
