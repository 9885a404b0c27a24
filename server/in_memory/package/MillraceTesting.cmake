# SPDX-License-Identifier: Apache-2.0
#
# MillraceConfig.cmake includes this file if it is installed.
if(NOT TARGET Millrace::testing)
  add_library(Millrace::testing SHARED IMPORTED)
  get_filename_component(Millrace_TESTING_LIBRARY "${CMAKE_CURRENT_LIST_DIR}/../../libmillrace_testing.so" ABSOLUTE)
  set_target_properties(Millrace::testing PROPERTIES
    IMPORTED_LOCATION "${Millrace_TESTING_LIBRARY}" INTERFACE_LINK_LIBRARIES Millrace::client)
endif()
