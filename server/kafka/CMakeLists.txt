# SPDX-License-Identifier: Apache-2.0
#
# kafka: the Kafka port. It translates between Kafka's protocol and the topics, groups and queues of a process.
set(MILLRACE_OPTIMIZE size)
millrace_library(kafka_port
  SOURCES acls.cc configs.cc dispatch.cc exchange.cc fetch.cc fetch_session.cc group_configs.cc group_heartbeats.cc
    group_members.cc group_offsets.cc group_requests.cc login.cc metadata.cc mirror_answers.cc offsets.cc port_state.cc
    produce.cc replicas.cc session.cc share_fetch.cc share_offsets.cc share_request_queues.cc share_request_session.cc
    share_session.cc targets.cc topic_changes.cc transactions.cc watched_partitions.cc
  USES auth base container group_service kafka kafka_batch kafka_groups limits model proto queue_service runtime store
    telemetry tls topic_service topics transport wire
  UNOPTIMIZED acls configs group_configs share_offsets mirror_answers topic_changes)
add_subdirectory(testing)
millrace_test(kafka_port SOURCES access_test.cc admin_test.cc faults_test.cc groups_test.cc produce_test.cc records_test.cc session_test.cc
    callers_test.cc group_heartbeats_test.cc share_test.cc transactions_test.cc
  USES kafka_port_testing)
millrace_test(kafka_estate SOURCES estate_test.cc USES kafka_port_testing)
millrace_test(mixed_features SOURCES deletions_test.cc mixed_features_test.cc USES kafka_port_testing)
