# SPDX-License-Identifier: Apache-2.0
#
# groups: Kafka's groups, queues and transactional ids as pure state machines, and the coordinator that keeps those of
# a container in an internal segment.
set(MILLRACE_OPTIMIZE size)
millrace_library(kafka_groups
  SOURCES assignors.cc budget.cc change.cc coordinator.cc coordinator_ids.cc coordinator_queues.cc group.cc
    group_log.cc group_protocols.cc group_settings.cc group_transactions.cc membership.cc parked_records.cc queue.cc
    queue_change.cc server_assignment.cc server_assignment_classic.cc transactional_id.cc window.cc window_backlogs.cc
    window_dead.cc window_failures.cc window_locks.cc window_parking.cc
  USES base container kafka kafka_batch model runtime state telemetry)
millrace_test(kafka_groups
  SOURCES group_sim_test.cc group_test.cc server_assignment_sim_test.cc server_assignment_test.cc
    transaction_sim_test.cc transaction_test.cc
  USES kafka_groups sim)
millrace_test(kafka_window SOURCES window_sim_test.cc USES kafka_groups sim COST 20)
millrace_test(coordinator SOURCES coordinator_test.cc USES kafka_groups sim)
