# SPDX-License-Identifier: Apache-2.0
#
# A project of its own, as yours would be; it is built against the installed package:
#
#     cmake -S client/examples -B /tmp/examples -DCMAKE_PREFIX_PATH=/where/millrace/is/installed
cmake_minimum_required(VERSION 3.16)
project(MillraceExamples LANGUAGES CXX)

find_package(Millrace 0.1 REQUIRED)

foreach(example producer consumer group_reader enricher group_enricher)
  add_executable(${example} ${example}.cc)
  target_link_libraries(${example} PRIVATE Millrace::client)
endforeach()
