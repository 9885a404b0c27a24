# SPDX-License-Identifier: Apache-2.0
#
# endtoend/sim: client, controller and segment store in one simulated world, by seed.
millrace_library(sim_cluster
  SOURCES embedded_metadata.cc node_faults.cc reply_faults.cc sim_cluster.cc sim_nodes.cc stream_workload.cc
    transaction_load.cc
  USES node cluster bookie ledger ledger_testing storage_testing client controller port store metadata_testing metadata sim_rpc sim history wire model runtime base)
# A seed spends a fifth of its time in the C library's allocator. Sanitizers bring their own.
find_library(MILLRACE_MIMALLOC mimalloc)
if(MILLRACE_MIMALLOC AND NOT MILLRACE_SANITIZER)
  target_link_libraries(millrace_sim_cluster PUBLIC ${MILLRACE_MIMALLOC})
endif()
millrace_test(sim_endtoend SOURCES sim_endtoend_test.cc USES sim_cluster sim telemetry LABELS sim SANITIZER none)
millrace_test(sim_nodes SOURCES eviction_test.cc failover_test.cc scaling_test.cc sim_nodes_test.cc time_test.cc
  USES sim_cluster sim telemetry LABELS sim SANITIZER none)
millrace_test(sim_bookies SOURCES bookies_test.cc USES sim_cluster sim telemetry LABELS sim SANITIZER none)
millrace_test(sim_transactions SOURCES transaction_seeds_test.cc transaction_test.cc
  USES sim_cluster sim telemetry LABELS sim SANITIZER none)
millrace_test(sim_controllers SOURCES controllers_test.cc USES sim_cluster sim telemetry LABELS sim SANITIZER none)
millrace_test(sim_moves SOURCES moves_test.cc zones_test.cc USES sim_cluster sim telemetry LABELS sim SANITIZER none)
