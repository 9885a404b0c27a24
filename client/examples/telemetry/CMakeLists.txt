# SPDX-License-Identifier: Apache-2.0
#
# A gateway that takes readings from machines, and a service that counts them exactly once (docs/use/telemetry.md).
# Copy this directory to start a project of your own:
#
#     cmake -S client/examples/telemetry -B /tmp/telemetry -DCMAKE_PREFIX_PATH=/where/millrace/is/installed
cmake_minimum_required(VERSION 3.16)
project(Telemetry LANGUAGES CXX)

find_package(Millrace 0.1 REQUIRED)
find_package(Boost 1.81 CONFIG REQUIRED)

add_executable(gateway gateway.cc)
target_link_libraries(gateway PRIVATE Millrace::client Boost::headers)

add_executable(counter counter.cc)
target_link_libraries(counter PRIVATE Millrace::client)

# Run these with ctest.
if(TARGET Millrace::testing)
  enable_testing()
  foreach(test counting_test gateway_test)
    add_executable(${test} ${test}.cc)
    target_link_libraries(${test} PRIVATE Millrace::testing Boost::headers)
    add_test(NAME ${test} COMMAND ${test})
  endforeach()
endif()
