# SPDX-License-Identifier: Apache-2.0
#
# A room is a folder, a namespace and a library. millrace_library() and millrace_test() are all that a room's CMakeLists.txt
# needs. docs/internals/change.md gives the reasons for the levels of optimisation.

include(MillraceChecks)

# A CMakeLists.txt sets this variable to "speed", "size" or "control", for its folder and those below.
set(MILLRACE_OPTIMIZE speed)
# It sets this one to "server" to get the larger precompiled header, pch_server.h, at the last two levels.
set(MILLRACE_PCH size)
option(MILLRACE_OPTIMIZE_ALL "optimise the code that runs once too, and add line tables, as the packages and the image do" OFF)
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT MILLRACE_CLIENT_ONLY)
  set(MILLRACE_FLAGS_size -Os)
  set(MILLRACE_FLAGS_control -Os)
  set(MILLRACE_FLAGS_once -O0)
  set(MILLRACE_FLAGS_tests -O0 -g0)
  if(NOT MILLRACE_OPTIMIZE_ALL)
    list(APPEND MILLRACE_FLAGS_control ${MILLRACE_LITTLE_INLINING})
    foreach(level speed size control once)
      list(APPEND MILLRACE_FLAGS_${level} -g0)
    endforeach()
  endif()
endif()

# millrace_compile(<target> speed|size|control|once|tests [NO_PCH]): gives a target our flags, and a precompiled header.
function(millrace_compile target level)
  target_link_libraries(${target} PUBLIC millrace_flags Threads::Threads)
  target_compile_options(${target} PRIVATE ${MILLRACE_FLAGS_${level}} ${MILLRACE_PCH_TEMPLATES})
  if(level MATCHES "size|control")
    set(level ${MILLRACE_PCH})
  endif()
  if(NOT "NO_PCH" IN_LIST ARGN)
    target_precompile_headers(${target} REUSE_FROM millrace_pch_${level})
  endif()
endfunction()

# A compiler accepts a precompiled header only at the level of optimisation that made it.
set(names speed size server once tests)
set(levels speed size size once tests)
set(headers pch.h pch.h pch_server.h pch.h pch_tests.h)
foreach(name level header IN ZIP_LISTS names levels headers)
  add_library(millrace_pch_${name} STATIC EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/cmake/pch.cc)
  millrace_compile(millrace_pch_${name} ${level} NO_PCH)
  target_link_libraries(millrace_pch_${name} PRIVATE millrace_proto)
  target_precompile_headers(millrace_pch_${name} PRIVATE ${PROJECT_SOURCE_DIR}/cmake/${header})
  set_target_properties(millrace_pch_${name} PROPERTIES UNITY_BUILD OFF)
endforeach()
if(NOT MILLRACE_CLIENT_ONLY)
  # The header must be made with the definitions that GoogleTest gives to its users.
  target_link_libraries(millrace_pch_tests PRIVATE GTest::gmock GTest::gtest)
endif()

# Unless it is optimised for speed, a growing ByteBuffer moves its bytes one at a time. The linker keeps this copy of its
# code, because CMake puts objects before libraries.
if(NOT MILLRACE_CLIENT_ONLY)
  add_library(millrace_byte_buffer OBJECT EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/cmake/byte_buffer.cc)
  millrace_compile(millrace_byte_buffer speed NO_PCH)
  target_compile_options(millrace_byte_buffer PRIVATE -O2)
endif()

# Each library is also linked, whole, with nothing but the libraries that it declares, into an empty program: an undeclared
# dependency is a link error there. One build suffices for this.
if(MILLRACE_SANITIZER)
  option(MILLRACE_LINK_TESTS "link each room alone" OFF)
else()
  option(MILLRACE_LINK_TESTS "link each room alone" ON)
endif()

# millrace_library(<room> SOURCES a.cc b.cc [USES room...] [LIBRARIES external...] [NO_PCH]
#                  [UNOPTIMIZED prefix... [EXCEPT prefix...]])
# Makes millrace_<room>. USES names rooms (their millrace_ prefix left out) that headers or sources
# include; LIBRARIES names external targets. UNOPTIMIZED names the sources that run once for each command or start, by the
# beginning of their paths; "." names all.
function(millrace_library room)
  cmake_parse_arguments(ROOM "NO_PCH" "" "SOURCES;USES;LIBRARIES;UNOPTIMIZED;EXCEPT" ${ARGN})
  set(target millrace_${room})
  set(once "")
  if(ROOM_UNOPTIMIZED AND MILLRACE_FLAGS_once AND NOT MILLRACE_OPTIMIZE_ALL)
    set(once ${ROOM_SOURCES})
    list(JOIN ROOM_UNOPTIMIZED | prefixes)
    list(FILTER once INCLUDE REGEX "^(${prefixes})")
    foreach(prefix IN LISTS ROOM_EXCEPT)
      list(FILTER once EXCLUDE REGEX "^${prefix}")
    endforeach()
    list(REMOVE_ITEM ROOM_SOURCES ${once})
  endif()
  if(NOT ROOM_SOURCES)
    set(ROOM_SOURCES ${PROJECT_SOURCE_DIR}/cmake/pch.cc)  # an empty file; a library needs one
  endif()
  add_library(${target} STATIC ${ROOM_SOURCES})
  if(room MATCHES "_testing$")
    set(MILLRACE_OPTIMIZE size)
  endif()
  millrace_compile(${target} ${MILLRACE_OPTIMIZE} ${ARGN})
  list(TRANSFORM ROOM_USES PREPEND millrace_)
  target_link_libraries(${target} PUBLIC ${ROOM_USES} ${ROOM_LIBRARIES})
  if(once)
    # These objects go into each program directly, and so stand behind all libraries; see CMAKE_CXX_LINK_EXECUTABLE.
    add_library(${target}_once OBJECT ${once})
    millrace_compile(${target}_once once ${ARGN})
    target_link_libraries(${target}_once PRIVATE ${ROOM_USES} ${ROOM_LIBRARIES})
    set(is_linked "$<IN_LIST:$<TARGET_PROPERTY:TYPE>,EXECUTABLE$<SEMICOLON>SHARED_LIBRARY>")
    target_sources(${target} INTERFACE "$<${is_linked}:$<TARGET_OBJECTS:${target}_once>>")
  endif()
  if(MILLRACE_CLIENT_ONLY)
    # Only what the client needs is built.
    set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
  elseif(MILLRACE_LINK_TESTS)
    add_executable(${target}_link_test ${PROJECT_SOURCE_DIR}/cmake/link_test.cc)
    target_link_libraries(${target}_link_test PRIVATE $<LINK_LIBRARY:WHOLE_ARCHIVE,${target}>)
    millrace_check(link.${room} always 0 BUILDS ${target}_link_test COMMAND $<TARGET_FILE:${target}_link_test>)
  endif()
endfunction()

# millrace_test(<name> SOURCES a_test.cc [USES room...] [LIBRARIES external...] [SMOKE] [COST seconds]
#               [SANITIZER address] [OPTIMIZED] [NO_PCH])
# One program of GoogleTest cases, with the label "always" or "smoke". State the COST of one that runs for long, so that it
# starts early. SANITIZER names the one that checks it in scripts/sanitize.sh: address (default), thread for code that meets
# threads, or none if that would take minutes.
# OPTIMIZED is for a program that spends its time in its own sources, such as a simulation with its workload.
function(millrace_test name)
  if(MILLRACE_CLIENT_ONLY)
    return()
  endif()
  cmake_parse_arguments(TEST "NO_PCH;OPTIMIZED;SMOKE" "COST;SANITIZER" "SOURCES;USES;LIBRARIES" ${ARGN})
  set(label always)
  if(TEST_SMOKE)
    set(label smoke)
  endif()
  if(NOT TEST_COST)
    set(TEST_COST 3)
  endif()
  if(NOT TEST_SANITIZER)
    set(TEST_SANITIZER address)
  endif()
  set(target millrace_${name}_test)
  add_executable(${target} ${TEST_SOURCES})
  if(TEST_OPTIMIZED)
    millrace_compile(${target} size ${ARGN})
  else()
    millrace_compile(${target} tests ${ARGN})
  endif()
  list(TRANSFORM TEST_USES PREPEND millrace_)
  target_link_libraries(${target} PRIVATE GTest::gmock GTest::gtest GTest::gtest_main ${TEST_USES} ${TEST_LIBRARIES})
  target_link_libraries(${target} PRIVATE $<TARGET_OBJECTS:millrace_byte_buffer>)
  millrace_check(program.${name} ${label} ${TEST_COST} BUILDS ${target} COMMAND $<TARGET_FILE:${target}> --gtest_brief=1)
  set_property(TEST program.${name} PROPERTY WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  if(MILLRACE_SANITIZER STREQUAL TEST_SANITIZER)
    set_property(TEST program.${name} APPEND PROPERTY LABELS sanitized)
  endif()
endfunction()
