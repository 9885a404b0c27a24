# SPDX-License-Identifier: Apache-2.0
#
# kafka: the Kafka port. It serves topics from the store's containers, and asks the controller for their metadata.
millrace_library(kafka_port
  SOURCES acls.cc broker.cc configs.cc control.cc coordinators.cc copied_offsets.cc dispatch.cc errands.cc exchange.cc
    fetch.cc fetch_session.cc forgotten_transactions.cc group_admin.cc group_configs.cc group_members.cc
    group_offsets.cc live_queue.cc live_queue_chores.cc local_groups.cc local_transactions.cc local_work.cc login.cc
    metadata.cc mirror_answers.cc node_client.cc offsets.cc preludes.cc produce.cc queue_commons.cc queue_status.cc
    queues.cc replicas.cc roster_calls.cc session.cc share_admin.cc share_fetch.cc share_offsets.cc surveys.cc
    targets.cc topic_cache.cc topic_changes.cc topic_ends.cc transactions.cc visit.cc watched_partitions.cc
    work_calls.cc
  USES auth base client container controller coordinator frontend kafka kafka_batch kafka_groups limits model proto rpc runtime store telemetry tls topics transport wire
  LIBRARIES ${MILLRACE_RE2}
  UNOPTIMIZED acls configs group_admin group_configs share_admin share_offsets mirror_answers queue_status topic_changes)
add_subdirectory(testing)
millrace_test(kafka_port SOURCES access_test.cc admin_test.cc faults_test.cc groups_test.cc produce_test.cc records_test.cc session_test.cc
    callers_test.cc rosters_test.cc transactions_test.cc
  USES kafka_port_testing LABELS sim SECOND *KafkaTransactions.ACrash* *KafkaTransactions.ManyPartitions*
    *KafkaGroups.AListThatExceeds*)
millrace_test(kafka_estate SOURCES estate_test.cc USES kafka_port_testing LABELS sim)
millrace_test(kafka_preludes SOURCES pieces_test.cc preludes_test.cc USES kafka_port_testing LABELS sim)
millrace_test(kafka_queues SOURCES queues_test.cc USES kafka_port_testing LABELS sim)
millrace_test(mixed_features SOURCES mixed_features_test.cc USES kafka_port_testing LABELS sim)
