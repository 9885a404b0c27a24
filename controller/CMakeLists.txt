# SPDX-License-Identifier: Apache-2.0
#
# controller: scopes, streams and their segments: the workflows that survive crashes, and the gRPC service.
add_subdirectory(stream)
add_subdirectory(store)
add_subdirectory(schemas)
millrace_library(controller
  SOURCES bookmarks/bookmarks.cc bookmarks/handlers.cc bookmarks/readers.cc
    cluster/changes.cc cluster/cluster_changes.cc
    cluster/cluster_topology.cc cluster/leader.cc cluster/load_balancer.cc cluster/node_timers.cc cluster/placement.cc
    cluster/quick_returns.cc
    cluster/store_links.cc retention/age_clock.cc retention/choice.cc retention/cut_finder.cc retention/hold.cc
    retention/keeper.cc retention/partition_cuts.cc retention/retention.cc retention/tail.cc
    retention/topic_facts.cc retention/topic_rules.cc retention/topic_visit.cc retention/user_cut.cc
    scaling/border_grid.cc scaling/key_profile.cc scaling/load_history.cc scaling/merges.cc scaling/planner.cc
    scaling/rate_record.cc scaling/scaler.cc scaling/scaling_metrics.cc scaling/stream_load.cc scopes/scope_deletion.cc
    segments/requests.cc segments/wire_segments.cc server/backup_age.cc
    server/cluster_share.cc server/controller.cc server/moments.cc server/node_facts.cc
    server/overview.cc service/change_stream.cc service/copy_calls.cc
    service/cut_calls.cc service/handlers.cc service/mark_calls.cc service/partition_calls.cc
    service/protocol.cc service/reader_group_calls.cc
    service/scale_calls.cc service/scope_calls.cc service/segment_calls.cc service/stream_calls.cc
    service/subscriber_calls.cc service/table_service.cc service/topic_calls.cc service/topic_copies.cc service/uuid.cc
    service/writer_calls.cc tables/lifecycle.cc
    tables/table_store.cc time/mark_log.cc time/seek.cc time/watermark.cc time/watermarks.cc transactions/book.cc
    transactions/calls.cc transactions/coordinator.cc transactions/coordinator_begin.cc
    transactions/coordinator_bound.cc transactions/outcomes.cc
    transactions/roll.cc transactions/router.cc transactions/segment_work.cc transactions/transactions.cc
    users/changes.cc users/follower.cc users/user_service.cc
    workers/changes.cc workers/crew.cc workers/deal.cc workers/plan.cc workers/positions.cc workers/readiness.cc
    workers/roster.cc workers/workers.cc workflow/engine.cc
    workflow/jobs.cc workflow/partition_steps.cc workflow/shedding.cc workflow/steps.cc workflow/tidying.cc
  USES auth base cluster controller_rules controller_store load metadata model proto registry rpc runtime schema telemetry
    transport wire)
add_subdirectory(testing)
millrace_test(controller_rules SOURCES cluster/load_balancer_test.cc cluster/placement_test.cc
    retention/topic_rules_test.cc stream/companions_test.cc stream/cut_test.cc stream/retention_rules_test.cc
    stream/stream_rules_test.cc scaling/load_history_test.cc scaling/planner_test.cc scaling/stream_load_test.cc
    time/watermark_test.cc USES controller sim SMOKE)
millrace_test(controller_store SOURCES store/stream_store_test.cc USES controller metadata_testing sim)
millrace_test(controller_workflow SOURCES workflow/crash_walk_test.cc workflow/history_test.cc
    workflow/leftovers_test.cc workflow/slow_controller_test.cc workflow/workflow_test.cc
  USES controller controller_testing metadata_testing sim)
millrace_test(controller_retention SOURCES retention/age_clock_test.cc retention/bounds_test.cc
    retention/idle_test.cc retention/retention_test.cc retention/subscribers_test.cc
  USES controller controller_testing metadata_testing sim)
millrace_test(controller_service SOURCES service/config_test.cc service/conversations_test.cc service/cuts_test.cc service/hostile_metadata_test.cc
    service/marks_test.cc service/reader_groups_test.cc service/service_test.cc service/writers_test.cc
  USES controller controller_testing metadata_testing sim SMOKE)
millrace_test(controller_topics SOURCES service/growth_test.cc service/partitions_test.cc service/topic_faults_test.cc
    service/topic_limits_test.cc
    service/topics_test.cc
  USES controller controller_testing metadata_testing sim)
millrace_test(controller_tables SOURCES tables/tables_test.cc USES controller controller_testing metadata_testing sim)
millrace_test(controller_segments SOURCES segments/wire_segments_test.cc USES controller sim)
millrace_test(controller_server SOURCES server/controller_test.cc
  USES controller metadata_embedded keyvalue_rocksdb rpc_grpc runtime_asio)
millrace_test(controller_transactions SOURCES transactions/book_test.cc USES controller)
add_subdirectory(backup)
millrace_test(controller_backup SOURCES backup/reconcile_test.cc
  USES backup controller controller_testing metadata_testing sim)
add_subdirectory(access)
