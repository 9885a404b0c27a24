# SPDX-License-Identifier: Apache-2.0
#
# Completes the tests of CMakeLists.txt for the two tiers.

get_directory_property(split_tests SPLIT_TESTS)
foreach(test IN LISTS split_tests)
  foreach(property ENVIRONMENT LABELS PROCESSORS RESOURCE_LOCK SKIP_REGULAR_EXPRESSION TIMEOUT WORKING_DIRECTORY)
    get_property(value TEST ${test} PROPERTY ${property})
    if(value)
      set_property(TEST ${test}.second PROPERTY ${property} "${value}")
    endif()
  endforeach()
  set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT TEST_TIER=first)
  set_property(TEST ${test}.second APPEND PROPERTY ENVIRONMENT TEST_TIER=second)
  set_property(TEST ${test}.second APPEND PROPERTY LABELS second)
  # The two halves may build into the same folder.
  set_property(TEST ${test} ${test}.second APPEND PROPERTY RESOURCE_LOCK ${test})
endforeach()
