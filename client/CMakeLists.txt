# SPDX-License-Identifier: Apache-2.0
#
# client: the C++ client library: event writer, event reader, stream manager; public headers in include/millrace.
millrace_library(client
  SOURCES access/connector.cc access/grpc_connector.cc access/login.cc access/profile.cc access/tokens.cc batch/batch.cc
    bookmark/bookmark_calls.cc bookmark/bookmark_manager.cc bridge/contact_log.cc bridge/drains.cc bridge/fork.cc
    bridge/library_thread.cc
    bytes/byte_reader.cc bytes/byte_segment.cc bytes/byte_writer.cc client.cc control/controller_client.cc
    control/controller_list.cc control/controllers.cc group/balance.cc group/bookmarking.cc group/calls.cc
    group/codec.cc group/config.cc group/duties.cc group/feed.cc group/frontier.cc group/group_admin.cc
    group/group_history.cc group/group_manager.cc group/group_reader.cc group/inbox.cc group/leases.cc
    group/lost_streams.cc group/member.cc group/plan.cc group/replay_limits.cc group/replica.cc group/skips.cc
    group/start_notes.cc group/state.cc
    group/time_windows.cc group/versioned.cc group/worker_marks.cc keyed/conversion.cc keyed/event_time.cc
    keyed/link.cc keyed/range.cc keyed/range_commit.cc
    keyed/range_feed.cc keyed/range_merge.cc keyed/range_reader.cc keyed/range_status.cc keyed/slot_format.cc
    keyed/state_rows.cc
    keyed/state_table.cc keyed/state_worker.cc keyed/timer_index.cc keyed/worker_core.cc keyed/workers_admin.cc
    queue/queue_calls.cc queue/verdicts.cc
    reader/consumer.cc reader/event_reader.cc
    reader/handover.cc reader/partition_starts.cc reader/position.cc reader/reader_core.cc reader/run_cutter.cc
    reader/segment_fetcher.cc
    reader/segment_graph.cc schemas/schema_calls.cc segment/append_connection.cc segment/append_pool.cc
    segment/locations.cc segment/request_connection.cc segment/retry.cc segment/segment_link.cc
    segment/segment_pool.cc state/revisioned_segment.cc state/state_log.cc streams/histories.cc
    streams/saved_position.cc streams/segment_questions.cc streams/stream_admin.cc
    streams/stream_manager.cc streams/stream_storage.cc streams/topic_calls.cc synchronizer/synchronizer.cc
    table/batcher.cc table/calls.cc table/iterator.cc table/layout.cc table/table_core.cc table/table_manager.cc
    table/values.cc transaction/transaction_batches.cc transaction/transaction_calls.cc
    transaction/transaction_core.cc transaction/transaction_id.cc transaction/transactional_writer.cc writer/block.cc
    writer/event_writer.cc writer/large_event.cc writer/record_frames.cc writer/segment_writer.cc writer/staging.cc
    writer/successor_finder.cc writer/time_notes.cc writer/topic_check.cc writer/writer_core.cc
    writer/writer_records.cc writer/writer_time.cc
  USES base config runtime runtime_asio model wire transport rpc rpc_grpc proto tls)
# In a batch with other sources, it would draw gRPC into the in-memory server.
set_source_files_properties(access/grpc_connector.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_include_directories(millrace_client PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)
if(NOT MILLRACE_SANITIZER)
  add_subdirectory(package)
endif()

add_subdirectory(testing)
millrace_test(client_writer
  SOURCES writer/batching_test.cc writer/block_test.cc writer/shared_connections_test.cc writer/topic_check_test.cc
    writer/writer_test.cc writer/writer_time_test.cc
  USES client client_testing sim SMOKE)
millrace_test(client_reader
  SOURCES group/codec_test.cc group/decisions_test.cc reader/reader_test.cc reader/record_runs_test.cc
    reader/segment_graph_test.cc vectors/vectors_test.cc
  USES client client_testing sim SMOKE)
if(TARGET millrace_client_reader_test)
  target_compile_definitions(millrace_client_reader_test PRIVATE MILLRACE_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
endif()
millrace_test(client_access
  SOURCES access/login_test.cc access/profile_test.cc access/tokens_test.cc
  USES client client_testing sim)
millrace_test(client_failover
  SOURCES control/controller_list_test.cc failover_test.cc
  USES client client_testing sim)
millrace_test(client
  SOURCES client_test.cc control/controller_client_test.cc segment/segment_test.cc
  USES client client_testing sim SANITIZER thread)
