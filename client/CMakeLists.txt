# SPDX-License-Identifier: Apache-2.0
#
# client: the C++ client library: event writer, event reader, stream manager; public headers in include/millrace.
millrace_library(client
  SOURCES
    client.cc
    control/controller_client.cc
    control/controller_list.cc
    control/controllers.cc
    reader/consumer.cc
    reader/event_reader.cc
    reader/handover.cc
    reader/position.cc
    reader/reader_core.cc
    reader/run_cutter.cc
    reader/segment_graph.cc
    segment/locations.cc
    segment/request_connection.cc
    segment/retry.cc
    segment/segment_link.cc
    segment/segment_pool.cc
    streams/saved_position.cc
    streams/segment_questions.cc
    streams/stream_admin.cc
    streams/stream_cut.cc
    streams/stream_manager.cc
    writer/block.cc
    writer/event_writer.cc
    writer/segment_writer.cc
    writer/staging.cc
    writer/writer_core.cc
  USES base runtime runtime_asio model wire transport rpc rpc_grpc proto)
target_include_directories(millrace_client PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)
if(NOT MILLRACE_SANITIZER)
  add_subdirectory(package)
endif()

millrace_library(client_testing SOURCES testing/fake_cluster.cc testing/fake_controllers.cc USES client proto transport wire)
millrace_test(client_writer
  SOURCES writer/block_test.cc writer/writer_test.cc
  USES client client_testing sim)
millrace_test(client_reader
  SOURCES reader/reader_test.cc reader/segment_graph_test.cc
  USES client client_testing sim)
millrace_test(client_failover
  SOURCES control/controller_list_test.cc failover_test.cc
  USES client client_testing sim)
millrace_test(client
  SOURCES client_test.cc control/controller_client_test.cc segment/segment_test.cc streams/stream_cut_test.cc
  USES client client_testing sim RUNS tsan)
