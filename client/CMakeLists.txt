# SPDX-License-Identifier: Apache-2.0
#
# client: the C++ client library: event writer, event reader, stream manager; public headers in include/millrace.
millrace_library(client
  SOURCES
    batch/batch.cc
    bytes/byte_reader.cc
    bytes/byte_segment.cc
    bytes/byte_writer.cc
    client.cc
    control/controller_client.cc
    control/controller_list.cc
    control/controllers.cc
    streams/saved_position.cc
    streams/segment_questions.cc
    streams/stream_admin.cc
    streams/stream_cut.cc
    streams/stream_manager.cc
    synchronizer/synchronizer.cc
    table/calls.cc
    table/iterator.cc
    table/layout.cc
    table/table_core.cc
    table/table_manager.cc
    table/values.cc
  USES base runtime runtime_asio model wire transport rpc rpc_grpc proto tls)
target_include_directories(millrace_client PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)
if(NOT MILLRACE_SANITIZER)
  add_subdirectory(package)
endif()

include(writer/build.cmake)
include(group/build.cmake)
target_sources(millrace_client PRIVATE access/connector.cc access/login.cc access/tokens.cc)
millrace_test(client_access
  SOURCES access/login_test.cc access/tokens_test.cc
  USES client client_testing sim)
millrace_test(client_failover
  SOURCES control/controller_list_test.cc failover_test.cc
  USES client client_testing sim)
millrace_test(client
  SOURCES client_test.cc control/controller_client_test.cc segment/segment_test.cc streams/stream_cut_test.cc
  USES client client_testing sim RUNS tsan)
