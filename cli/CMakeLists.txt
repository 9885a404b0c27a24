# SPDX-License-Identifier: Apache-2.0
#
# cli: the one executable: the command line over the client, and standalone, which wires a server.
configure_file(version.h.in ${CMAKE_CURRENT_BINARY_DIR}/include/cli/version.h @ONLY)

add_subdirectory(console)
add_subdirectory(node)
add_subdirectory(migrate)

millrace_library(cli
  SOURCES acknowledgements.cc admin.cc admin_table.cc bench.cc bench_end_to_end.cc bench_latency.cc bench_limits.cc bench_null_server.cc bench_read.cc
    bench_write.cc cluster_command.cc command.cc command_tree.cc commands.cc completion.cc completion_command.cc epoch_picture.cc event_printer.cc histogram.cc key_rule.cc length_reader.cc
    line_reader.cc machine.cc memory_limit.cc metrics_command.cc node.cc node_server.cc node_settings.cc null_controller.cc null_server.cc output.cc read.cc reader_lock.cc reference_page.cc rpc_metrics.cc run.cc saved_file.cc scope.cc
    server_process.cc server_settings.cc settings_command.cc settings_options.cc standalone.cc standalone_server.cc storage_lock.cc stream.cc stream_epochs.cc stream_policy.cc
    controller_call.cc group.cc group_description.cc group_read.cc heatmap_svg.cc heatmap_text.cc heatmap_view.cc stream_heatmap.cc stream_place.cc wall_time.cc
    table.cc table_input.cc table_text.cc version_command.cc wire_check.cc wire_stream.cc write.cc write_progress.cc write_run.cc atomic_write.cc transaction.cc cluster_status.cc node_disk.cc
    migrate_commands.cc recovery_report.cc
    security/agreement.cc security/http_guard.cc security/security.cc security/server_certificate.cc
    security/first_secrets.cc security/secret_files.cc security/secrets_command.cc security/security_settings.cc
  USES access auth console limits loops tls migrate backup node disk_guard cluster client controller inspect segmentstore tables container bookie ledger ledger_records ledger_bookies bookkeeper log metadata_zookeeper metadata_embedded metadata keyvalue_rocksdb keyvalue rpc_grpc rpc proto config telemetry runtime_asio transport wire model runtime base
  LIBRARIES CLI11::CLI11 nlohmann_json::nlohmann_json ${MILLRACE_RE2})
target_sources(millrace_cli PRIVATE client_login.cc client_profile.cc secret_file.cc)
target_sources(millrace_cli PRIVATE user_command.cc user_command_io.cc)
target_sources(millrace_cli PRIVATE cgroups.cc event_loops.cc)
target_sources(millrace_cli PRIVATE stream_json.cc rest/api.cc rest/call.cc rest/local_calls.cc rest/newest_events.cc
  rest/origin.cc rest/own_routes.cc rest/pravega_config.cc rest/pravega_routes.cc rest/routes.cc rest/search_routes.cc)
file(READ rest/openapi.yaml openapi)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS rest/openapi.yaml)
configure_file(rest/openapi.h.in ${CMAKE_CURRENT_BINARY_DIR}/include/cli/rest/openapi.h @ONLY)
target_sources(millrace_cli PRIVATE top_command.cc top_view.cc arguments.cc group_json.cc json_text.cc status_json.cc terminal.cc text_table.cc)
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
  SOURCES cli_test.cc command_tree_test.cc epoch_picture_test.cc event_input_test.cc output_test.cc settings_test.cc storage_lock_test.cc stream_policy_test.cc wire_check_test.cc
    heatmap_view_test.cc wall_time_test.cc
  USES cli config telemetry RUNS release)
# The generated pages are compared with those of the tree.
target_compile_definitions(millrace_cli_test PRIVATE MILLRACE_DOCS="${CMAKE_SOURCE_DIR}/docs")
