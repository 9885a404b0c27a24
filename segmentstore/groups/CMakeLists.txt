# SPDX-License-Identifier: Apache-2.0
#
# groups: the coordinator of a container's Kafka groups and transactional ids, which keeps them in an internal segment.
set(MILLRACE_OPTIMIZE size)
millrace_library(coordinator
  SOURCES budget.cc coordinator.cc coordinator_ids.cc coordinator_queues.cc group_log.cc
  USES base container kafka_groups model runtime state telemetry)
millrace_test(coordinator SOURCES coordinator_test.cc USES coordinator sim LABELS sim
  SECOND CoordinatorTest.KeepsEveryCommit* CoordinatorTest.OneScope*)
