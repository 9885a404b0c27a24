# SPDX-License-Identifier: Apache-2.0
#
# client/package: the client as other projects use it: find_package(Millrace), Millrace::client, <millrace/client.h>.
# A shared library, because that asks least of them: gRPC, protobuf and Boost stay inside, so that a consumer has neither to
# install their headers nor to agree with our versions, and links in no time. Only what the public headers declare is exported
# (client.exports.in); the headers are C++20 and the standard library.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)
include(MillraceLicences)

set(exports ${CMAKE_CURRENT_BINARY_DIR}/client.exports)
configure_file(client.exports.in ${exports} @ONLY)
# Export everything that the headers of base and model declare, even functions that the client itself does not call.
add_library(millrace_client_shared SHARED
  $<TARGET_OBJECTS:millrace_client> $<TARGET_OBJECTS:millrace_base> $<TARGET_OBJECTS:millrace_model>)
# The library's name and the version of its symbols have the minor version: a built program keeps the library that it was built
# with, also beside a newer one. So a release that changes a public class needs a new minor version.
set_target_properties(millrace_client_shared PROPERTIES
  OUTPUT_NAME millrace_client EXPORT_NAME client LINKER_LANGUAGE CXX
  VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR}
  LINK_DEPENDS ${exports})
target_link_libraries(millrace_client_shared PRIVATE millrace_client millrace_base millrace_model)
target_link_options(millrace_client_shared PRIVATE
  -Wl,--version-script=${exports} -Wl,--no-undefined -Wl,--as-needed)
target_compile_features(millrace_client_shared INTERFACE cxx_std_20)

# millrace_private_libraries(<shared library> <directory> 1|2): see private_names.py.
function(millrace_private_libraries target directory variant)
  set(script ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/private_names.py)
  set_target_properties(${target} PROPERTIES BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH $ORIGIN/${directory})
  set_property(TARGET ${target} APPEND PROPERTY LINK_DEPENDS ${script})
  add_custom_command(TARGET ${target} POST_BUILD VERBATIM
    COMMAND python3 ${script} $<TARGET_FILE:${target}> ${directory} ${variant})
endfunction()

# A program may have other versions of our libraries (docs/internals/decisions/foundations.md#private-libraries).
# A project that builds the client from source gives it its own.
set(private "")
if(NOT MILLRACE_CLIENT_ONLY AND NOT MILLRACE_SANITIZER AND NOT CMAKE_CROSSCOMPILING)
  set(private millrace-${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
  find_program(MILLRACE_PATCHELF patchelf REQUIRED)
  # Options come before the libraries, so these archives supply gRPC, and --as-needed drops its shared libraries.
  find_library(MILLRACE_GRPC_ARCHIVE libgrpc.a REQUIRED)
  cmake_path(GET MILLRACE_GRPC_ARCHIVE PARENT_PATH folder)
  file(GLOB upb ${folder}/libupb*.a)
  target_link_options(millrace_client_shared PRIVATE
    ${folder}/libgrpc++.a ${folder}/libgrpc.a ${folder}/libgpr.a ${folder}/libaddress_sorting.a ${upb})
  millrace_private_libraries(millrace_client_shared ${private} 1)
endif()
set(MILLRACE_BUNDLED libabsl-dev libboost1.*[0-9]-dev libc-ares-dev libfmt-dev libgrpc-dev libprotobuf-dev libre2-dev
  libspdlog-dev nlohmann-json3-dev CACHE INTERNAL "the packages whose code the shared libraries contain")

# Inside of this tree the public headers include common/..., a name too common for other people's include paths: they are
# installed as one family below millrace/.
set(public_headers
  client/include/millrace/asio.h
  client/include/millrace/asio_race.h
  client/include/millrace/asio_waits.h
  client/include/millrace/batch.h
  client/include/millrace/bookmark.h
  client/include/millrace/byte_stream.h
  client/include/millrace/callbacks.h
  client/include/millrace/client.h
  client/include/millrace/event_reader.h
  client/include/millrace/event_record.h
  client/include/millrace/event_writer.h
  client/include/millrace/in_memory_server.h
  client/include/millrace/keyed_state.h
  client/include/millrace/profile.h
  client/include/millrace/queue.h
  client/include/millrace/reader_group.h
  client/include/millrace/schemas.h
  client/include/millrace/security.h
  client/include/millrace/state_synchronizer.h
  client/include/millrace/stream_config.h
  client/include/millrace/stream_manager.h
  client/include/millrace/transaction.h
  client/include/millrace/table.h
  common/base/bytes.h
  common/base/check.h
  common/base/error.h
  common/base/result.h
  common/base/strong_id.h
  common/model/ids.h
  common/model/key_range.h
  common/model/segment_name.h)
set(staged ${CMAKE_CURRENT_BINARY_DIR}/include)
set(installed_names "")
foreach(header IN LISTS public_headers)
  string(REGEX REPLACE "^(client/include|common)/(millrace/)?" "millrace/" name ${header})
  list(APPEND installed_names ${name})
endforeach()
foreach(header name IN ZIP_LISTS public_headers installed_names)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${header})
  file(READ ${PROJECT_SOURCE_DIR}/${header} text)
  string(REPLACE "#include \"common/" "#include \"millrace/" text "${text}")
  string(REGEX MATCHALL "#include \"[^\"]*\"" includes "${text}")
  foreach(include IN LISTS includes)
    string(REGEX REPLACE "#include \"(.*)\"" "\\1" included "${include}")
    if(NOT included IN_LIST installed_names)
      message(FATAL_ERROR "${header} is installed but what it includes, ${included}, is not: client/package/CMakeLists.txt")
    endif()
  endforeach()
  file(CONFIGURE OUTPUT ${staged}/${name} CONTENT "${text}" @ONLY)
endforeach()
target_include_directories(millrace_client_shared INTERFACE
  $<BUILD_INTERFACE:${staged}> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
# Other projects use this name, also when they build Millrace as a subproject.
add_library(Millrace::client ALIAS millrace_client_shared)

# Programs written for an earlier version compile with each later one: tests/released has one that uses everything.
write_basic_package_version_file(MillraceConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
# install_client(LIBRARY_COMPONENT DEVELOPMENT_COMPONENT LIBRARY_DIRECTORY [EXCLUDE_FROM_ALL])
function(install_client library development directory)
  install(TARGETS millrace_client_shared EXPORT Millrace_${development}
    LIBRARY DESTINATION ${directory} COMPONENT ${library} NAMELINK_COMPONENT ${development} ${ARGN})
  install(DIRECTORY ${staged}/millrace DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT ${development} ${ARGN})
  install(EXPORT Millrace_${development} FILE MillraceTargets.cmake NAMESPACE Millrace::
    DESTINATION ${directory}/cmake/Millrace COMPONENT ${development} ${ARGN})
  install(FILES MillraceConfig.cmake ${CMAKE_CURRENT_BINARY_DIR}/MillraceConfigVersion.cmake
    DESTINATION ${directory}/cmake/Millrace COMPONENT ${development} ${ARGN})
  cmake_path(ABSOLUTE_PATH directory BASE_DIRECTORY ${CMAKE_INSTALL_PREFIX} OUTPUT_VARIABLE whole)
  file(RELATIVE_PATH include_from_library ${whole} ${CMAKE_INSTALL_FULL_INCLUDEDIR})
  configure_file(millrace.pc.in ${development}/millrace.pc @ONLY)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${development}/millrace.pc DESTINATION ${directory}/pkgconfig
    COMPONENT ${development} ${ARGN})
  if(private)
    install(DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/${private} DESTINATION ${directory} COMPONENT ${library} ${ARGN})
    millrace_install_licences(share/doc/libmillrace-client${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR}/licences
      "${MILLRACE_BUNDLED}" COMPONENT ${library} ${ARGN})
  endif()
endfunction()
install_client(client client ${CMAKE_INSTALL_LIBDIR})
# cmake/debian calls this too. It puts the runtime files and the development files into separate packages.
install_client(libmillrace libmillrace_dev lib/${CMAKE_LIBRARY_ARCHITECTURE} EXCLUDE_FROM_ALL)
