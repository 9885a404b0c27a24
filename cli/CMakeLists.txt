# SPDX-License-Identifier: Apache-2.0
#
# cli: the one executable. It parses arguments, calls the client or the server, and prints.
millrace_library(cli
  SOURCES acknowledgements.cc admin.cc admin_table.cc arguments.cc atomic_write.cc bench.cc bench_end_to_end.cc
    bench_latency.cc bench_limits.cc bench_null_server.cc bench_read.cc bench_write.cc client_login.cc
    client_profile.cc cluster_command.cc cluster_status.cc command.cc command_tree.cc commands.cc completion.cc
    completion_command.cc controller_call.cc epoch_picture.cc event_printer.cc group.cc group_description.cc
    group_read.cc heatmap_svg.cc heatmap_text.cc heatmap_view.cc histogram.cc key_rule.cc length_reader.cc
    line_reader.cc metrics_command.cc migrate_commands.cc node.cc null_controller.cc null_server.cc output.cc read.cc
    reader_lock.cc recovery_report.cc reference_page.cc run.cc saved_file.cc scope.cc secret_file.cc secrets_command.cc
    settings_command.cc settings_options.cc standalone.cc stream.cc stream_epochs.cc stream_heatmap.cc stream_place.cc
    stream_policy.cc table.cc table_input.cc table_text.cc terminal.cc text_table.cc top_command.cc top_view.cc
    transaction.cc user_command.cc user_command_io.cc version_command.cc wall_time.cc wire_check.cc wire_stream.cc
    write.cc write_progress.cc write_run.cc
  USES access auth base bookie client cluster config container_state controller frontend inspect keyvalue_rocksdb
    limits log loops migrate model node node_process os process proto rpc rpc_grpc runtime runtime_asio security
    segmentstore settings standalone storage_s3 tables telemetry tls transport wire
  LIBRARIES CLI11::CLI11 nlohmann_json::nlohmann_json ${MILLRACE_RE2})
target_include_directories(millrace_cli PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/include)
# A new commit recompiles only one small file.
set(commit_header ${CMAKE_CURRENT_BINARY_DIR}/include/cli/commit.h)
add_custom_target(millrace_commit BYPRODUCTS ${commit_header}
  COMMAND ${CMAKE_COMMAND} -DSOURCE=${CMAKE_SOURCE_DIR} -DOUTPUT=${commit_header} -P ${CMAKE_SOURCE_DIR}/cmake/MillraceCommit.cmake)
add_dependencies(millrace_cli millrace_commit)
set_source_files_properties(version_command.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

add_executable(millrace main.cc)
target_link_libraries(millrace PRIVATE millrace_cli)
set_target_properties(millrace PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin UNITY_BUILD OFF)
millrace_made_in(release millrace)
install(TARGETS millrace RUNTIME COMPONENT server)

millrace_test(cli
  SOURCES cli_test.cc command_tree_test.cc epoch_picture_test.cc event_input_test.cc output_test.cc settings_test.cc stream_policy_test.cc wire_check_test.cc
    heatmap_view_test.cc wall_time_test.cc
  USES cli config telemetry RUNS release)
# The generated pages are compared with those of the tree.
target_compile_definitions(millrace_cli_test PRIVATE MILLRACE_DOCS="${CMAKE_SOURCE_DIR}/docs")
