# SPDX-License-Identifier: Apache-2.0
#
# endtoend/sim: client, controller and segment store in one simulated world, by seed.
millrace_library(sim_cluster
  SOURCES draws.cc embedded_metadata.cc node_faults.cc reply_faults.cc sim_cluster.cc sim_documents.cc sim_nodes.cc
    sim_operator.cc stream_workload.cc transaction_load.cc
  USES auth node node_kafka frontend broker cluster bookie ledger keyvalue_testing ledger_testing storage_testing client controller port store metadata_testing metadata sim_rpc sim history wire model runtime base)
# The server's allocator also makes a seed cheaper. Sanitizers bring their own.
if(NOT MILLRACE_SANITIZER)
  find_library(MILLRACE_JEMALLOC jemalloc REQUIRED)
  target_link_libraries(millrace_sim_cluster PUBLIC ${MILLRACE_JEMALLOC})
endif()
millrace_test(sim_endtoend SOURCES sim_endtoend_test.cc USES sim_cluster sim telemetry SANITIZER none COST 30)
millrace_test(sim_nodes
  SOURCES eviction_test.cc failover_test.cc scaling_test.cc sim_nodes_test.cc stress_test.cc time_test.cc
  USES sim_cluster sim telemetry SANITIZER none COST 120)
millrace_test(sim_bookies SOURCES bookies_test.cc full_disks_test.cc lost_disks_test.cc
  USES sim_cluster sim telemetry SANITIZER none COST 40)
millrace_test(sim_transactions SOURCES transaction_seeds_test.cc transaction_test.cc
  USES sim_cluster sim telemetry SANITIZER none COST 40)
millrace_test(sim_timelines SOURCES ownership_test.cc recoveries_test.cc timelines_test.cc
  USES sim_cluster sim recovery storage_history telemetry SANITIZER none COST 60)
millrace_test(sim_controllers SOURCES controllers_test.cc late_creation_test.cc users_test.cc
  USES sim_cluster sim telemetry SANITIZER none)
millrace_test(sim_tables SOURCES table_test.cc USES sim_cluster sim telemetry SANITIZER none)
millrace_test(sim_late_requests SOURCES late_requests.cc late_requests_test.cc late_workload.cc
  USES sim_cluster sim telemetry SANITIZER none)
millrace_test(sim_moves SOURCES moves_test.cc zones_test.cc USES sim_cluster sim telemetry SANITIZER none COST 60)
millrace_test(sim_kafka
  SOURCES kafka_caller.cc kafka_checkers.cc kafka_clients.cc kafka_copier.cc kafka_copy_checker.cc
    kafka_growth_test.cc kafka_member.cc kafka_pipeline.cc kafka_pipeline_test.cc kafka_stage.cc kafka_test.cc kafka_workload.cc
  USES kafka_testing sim_cluster sim telemetry SANITIZER none OPTIMIZED COST 120)
