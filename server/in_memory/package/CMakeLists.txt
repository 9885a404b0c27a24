# SPDX-License-Identifier: Apache-2.0
#
# in_memory/package: Millrace::testing, as other projects use it; client/package installs its header. The library has its own
# hidden copy of the client, and exports one function (docs/internals/decisions/foundations.md#the-in-memory-server).
set(exports ${CMAKE_CURRENT_SOURCE_DIR}/testing.exports)
set(release ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
add_library(millrace_testing_shared SHARED $<TARGET_OBJECTS:millrace_in_memory>)
set_target_properties(millrace_testing_shared PROPERTIES
  OUTPUT_NAME millrace_testing LINKER_LANGUAGE CXX VERSION ${PROJECT_VERSION} SOVERSION ${release} LINK_DEPENDS ${exports})
target_link_libraries(millrace_testing_shared PRIVATE millrace_in_memory)
target_link_options(millrace_testing_shared PRIVATE -Wl,--version-script=${exports} -Wl,--no-undefined -Wl,--as-needed)
set(private "")
if(NOT CMAKE_CROSSCOMPILING)
  # A test loads the client library too, and one protobuf refuses to register the same messages twice.
  set(private millrace-testing-${release})
  millrace_private_libraries(millrace_testing_shared ${private} 2)
endif()

# install_testing(COMPONENT LIBRARY_DIRECTORY [EXCLUDE_FROM_ALL])
function(install_testing component directory)
  install(TARGETS millrace_testing_shared LIBRARY DESTINATION ${directory} COMPONENT ${component} ${ARGN})
  install(FILES MillraceTesting.cmake DESTINATION ${directory}/cmake/Millrace COMPONENT ${component} ${ARGN})
  if(private)
    install(DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/${private} DESTINATION ${directory} COMPONENT ${component} ${ARGN})
    millrace_install_licences(share/doc/libmillrace-testing/licences "${MILLRACE_BUNDLED}" COMPONENT ${component} ${ARGN})
  endif()
endfunction()
install_testing(testing ${CMAKE_INSTALL_LIBDIR})
install_testing(libmillrace_testing lib/${CMAKE_LIBRARY_ARCHITECTURE} EXCLUDE_FROM_ALL)
