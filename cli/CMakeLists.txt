# SPDX-License-Identifier: Apache-2.0
#
# cli: the one executable. It parses arguments, calls the client or the server, and prints.
# Only this folder, apply/ and commands/ include CLI11. Code that runs once per event or byte stays in the other folders.
add_subdirectory(mirror)
# It is static, because each shared library slows the start of every command.
find_library(MILLRACE_YAML libyaml.a REQUIRED)
millrace_library(cli
  SOURCES apply/apply.cc apply/apply_groups.cc apply/apply_plan.cc apply/apply_queues.cc apply/apply_schemas.cc
    apply/apply_streams.cc apply/apply_users.cc apply/export.cc apply/scope_file.cc apply/server_setup.cc
    apply/yaml_text.cc bench/bench.cc bench/bench_end_to_end.cc bench/bench_latency.cc bench/bench_limits.cc
    bench/bench_read.cc bench/bench_write.cc bench/click_events.cc bench/histogram.cc
    client_login.cc client_profile.cc command.cc command_tree.cc
    commands.cc commands/admin.cc commands/backup_command.cc commands/bench.cc commands/bookmark.cc
    commands/cluster_command.cc commands/completion_command.cc commands/confirmation.cc commands/flink_command.cc
    commands/group.cc commands/group_erase_key.cc
    commands/group_skip.cc commands/kafka_group.cc commands/listing.cc commands/metrics_command.cc
    commands/mirror_command.cc commands/mirror_kafka.cc commands/name_completion.cc
    commands/read.cc commands/reader_lock.cc commands/recovery_commands.cc commands/schema.cc commands/scope.cc
    commands/scope_contents.cc commands/secrets_command.cc commands/servers.cc commands/settings_command.cc
    commands/stream.cc commands/stream_epochs.cc commands/stream_heatmap.cc commands/stream_keys.cc
    commands/stream_policy.cc commands/stream_scale.cc commands/stream_topic.cc commands/stream_truncate.cc
    commands/table.cc commands/top_command.cc commands/transaction.cc commands/user_command.cc
    commands/user_command_io.cc commands/user_import.cc commands/version_command.cc commands/work.cc commands/write.cc
    completion.cc controller_call.cc flink/flink_rest.cc flink/follower.cc help_format.cc input/arguments.cc
    input/json_record.cc input/key_rule.cc input/length_reader.cc input/line_reader.cc input/row_reader.cc
    input/secret_file.cc input/stored_key.cc input/stream_place.cc input/table_input.cc input/table_rows.cc
    input/table_text.cc reference_page.cc registry_call.cc
    render/admin_table.cc render/cluster_status.cc render/decoded_events.cc render/epoch_picture.cc
    render/event_printer.cc render/group_description.cc render/heatmap_svg.cc render/heatmap_text.cc
    render/heatmap_view.cc render/kafka_group_description.cc render/recovery_report.cc render/saved_file.cc
    render/table_entries.cc render/text_table.cc render/top_view.cc render/write_progress.cc run.cc settings_options.cc
    terminal.cc transfer/acknowledgements.cc transfer/atomic_write.cc transfer/group_read.cc transfer/key_events.cc
    transfer/last_events.cc transfer/outage.cc transfer/program_output.cc transfer/queue_watch.cc transfer/queue_work.cc
    transfer/stream_read.cc transfer/stream_write.cc transfer/write_run.cc
  USES access auth base bookie client cluster config controller events frontend http http_client inspect kafka_groups keyvalue_rocksdb limits load log
    recovery mirror mirror_kafka mirror_registry model node node_process os process proto rest rpc rpc_grpc runtime runtime_asio schema security settings store
    standalone state storage_s3 tables telemetry tiering tls transport wire
  LIBRARIES CLI11::CLI11 nlohmann_json::nlohmann_json ${MILLRACE_RE2} ${MILLRACE_YAML}
  UNOPTIMIZED apply/ commands/ command_tree.cc completion.cc flink/follower.cc help_format.cc reference_page.cc
    render/admin_table.cc render/cluster_status.cc render/epoch_picture.cc render/group_description.cc render/heatmap_
    render/kafka_group_description.cc render/recovery_report.cc render/top_view.cc run.cc settings_options.cc
  # These handle passwords, or every byte of a file.
  EXCEPT apply/yaml_text.cc commands/flink_command.cc commands/mirror_ commands/secrets_command.cc
    commands/user_command)
# A new commit recompiles only one small file.
set(commit_source ${CMAKE_CURRENT_BINARY_DIR}/commit.cc)
add_custom_target(millrace_commit BYPRODUCTS ${commit_source}
  COMMAND ${CMAKE_COMMAND} -DSOURCE=${CMAKE_SOURCE_DIR} -DOUTPUT=${commit_source} -P ${CMAKE_SOURCE_DIR}/cmake/MillraceCommit.cmake)
add_dependencies(millrace_cli millrace_commit)
target_sources(millrace_cli PRIVATE ${commit_source})
set_source_files_properties(${commit_source} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)

add_executable(millrace main.cc)
# Only the program chooses an allocator. Libraries leave that to their users, and sanitizers bring their own.
if(NOT MILLRACE_SANITIZER)
  # As shared libraries, these fifty would double the CPU time of a short command
  # (docs/internals/decisions/foundations.md#private-libraries). Schemas import protobuf's own files by name, so all of
  # that archive is needed.
  find_library(MILLRACE_GRPC_ARCHIVE libgrpc.a REQUIRED)
  cmake_path(GET MILLRACE_GRPC_ARCHIVE PARENT_PATH folder)
  set(archives grpc++ grpc gpr address_sorting upb* re2 absl_*)
  list(TRANSFORM archives REPLACE "^(.+)$" "${folder}/lib\\1.a")
  file(GLOB archives ${archives})
  list(FILTER archives EXCLUDE REGEX "libabsl_.*(test|mock)")
  # The dynamic loader searches the libraries for each symbol in this order, so those with the most used symbols come
  # first. The allocator must precede the two libraries whose functions it replaces. Options come before the libraries,
  # so the archives supply their symbols, and --as-needed drops the shared libraries of the same names.
  target_link_options(millrace PRIVATE ${MILLRACE_JEMALLOC} -lstdc++ -lc $<TARGET_FILE:RocksDB::rocksdb-shared>
    $<TARGET_FILE:OpenSSL::Crypto> LINKER:--whole-archive,${folder}/libprotobuf.a,--no-whole-archive ${archives}
    LINKER:--as-needed)
endif()
# Of several copies of a template, the linker keeps the first, so the rooms that events pass through come first.
set(first runtime runtime_asio transport wire client port container state log bookie ledger store tables topics tiering schema
  kafka_port topic_service queue_service kafka_groups events http)
list(TRANSFORM first PREPEND millrace_)
target_link_libraries(millrace PRIVATE $<TARGET_OBJECTS:millrace_byte_buffer> ${first} millrace_cli)
set_target_properties(millrace PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin UNITY_BUILD OFF)
install(TARGETS millrace RUNTIME COMPONENT server)

millrace_test(cli
  SOURCES cli_test.cc command_tree_test.cc commands/stream_policy_test.cc commands/stream_scale_test.cc
    flink/follower_test.cc
    input/event_input_test.cc input/table_rows_test.cc render/epoch_picture_test.cc render/heatmap_view_test.cc
    render/output_test.cc settings_test.cc transfer/outage_test.cc wall_time_test.cc
  USES cli config telemetry
  SANITIZER none)
# The generated pages are compared with those of the tree.
target_compile_definitions(millrace_cli_test PRIVATE MILLRACE_DOCS="${CMAKE_SOURCE_DIR}/docs")
