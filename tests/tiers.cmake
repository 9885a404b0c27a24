# SPDX-License-Identifier: Apache-2.0
#
# Moves whole tests to a later tier, by their names in ctest. Only that tier then compiles a C++ program.
# NAME moves NAME.second too. A test is in the latest tier that these lists or its own labels give it.
# build/logs/costs.txt has the cost of each test of the last scripts/test.sh.

# millrace_list(<list> <prefix> <name>...)
function(millrace_list list prefix)
  list(TRANSFORM ARGN PREPEND ${prefix})
  set(MILLRACE_${list} ${MILLRACE_${list}} ${ARGN} PARENT_SCOPE)
endfunction()

# Not in the first tier.
millrace_list(SECOND program.
  container_compaction container_losses container_past container_storage_faults controller_backup keyvalue_rocksdb
  metadata_embedded mirror mixed_features old_log replays rpc_grpc runtime_conformance sim_bookies sim_bookmarks
  sim_controllers sim_groups sim_kafka sim_moves sim_transactions storage tenants transport_sim writers
  kafka_queues kafka_window)
millrace_list(SECOND system.
  addresses apache_avro avro_values bookies cluster_log cluster_partitions cluster_script compose compose_local
  controller_kills controllers distant_s3 growth handshakes import kafka_audit kubernetes many_containers monitoring
  moves nightly package past raw_kill_loop recover recover_logs remedy_recovery remedy_restore secrets secure_cli
  full_cluster replay secure_java shelves system_calls tiers kafka_copied_sizes)
# The first tier tests the features of these programs on real servers.
millrace_list(SECOND program.
  access audit bookie_conformance client_access client_failover container_merges container_shelves container_sim
  controller_segments controller_server controller_tables controller_topics damage elastic_topics export_container
  inspect kafka_estate kafka_preludes ledger_records log_sim metadata recovery proto rpc_conformance runtime_asio
  schema_fuzz table_segments telemetry tls topic_sessions)
# Cheaper tests of the same features stay in the first tier.
millrace_list(SECOND system.
  access apply controller_trouble debian_scripts first_cluster provider registry schema_tools small_reads typed_input
  user_command)

# At night, because continuous integration lacks the time.
# Simulations of whole clusters, further seeds, and the searches for planted mistakes:
millrace_list(NIGHT program.
  bookie_sim container_owners container_sim.second crash ledgers_sim log_sim.second mirror sim_bookies sim_bookmarks
  sim_endtoend.second sim_groups sim_kafka.second sim_moves sim_nodes.second sim_timelines
  sim_transactions writers)
# Tests of the fakes and of the adapters, which seldom change, and the fuzzers' corpora:
millrace_list(NIGHT program.
  auth_fuzz disk_fuzz history kafka_fuzz keyvalue keyvalue_rocksdb ledger_records_zookeeper ledger_testing log_testing
  metadata_embedded metadata_zookeeper rpc_grpc runtime_conformance sim sim_rpc storage_servers transport_sim
  wire_fuzz)
millrace_list(NIGHT link. seeds)
# Tests that start Java, a browser or a compiler many times. Only the night builds the program of "bookies".
millrace_list(NIGHT system.
  avro_spellings bookies cluster.second cluster_log cluster_script compose console.second controllers embedding
  flink.second generated_client java.second java_client.second kafka_codec.second kafka_elastic_clients kafka_failover
  kafka_tools moves package.second protobuf.second secrets.second secure_java)
# Long loads, and long waits for timers:
millrace_list(NIGHT system.
  apache_avro cluster_partitions compose_local enricher.second handshakes http_clients.second http_scopes idle.second
  kafka_mirror.second kubernetes many_containers memory mirror.second monitoring.second raw_kill_loop
  cluster_state quickstart_state
  kafka_queue_losses registry_protocol.second repair.second)

# After the first tier, real servers have three event loops. These have 15, the default on 16 cores.
millrace_list(FIFTEEN_LOOPS system. csv distant_s3 kafka_streams.second kcat.second tiering.second)
