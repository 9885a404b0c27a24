# SPDX-License-Identifier: Apache-2.0
#
# queues: runs the queues of a process, and serves the call kafkaQueues.
set(MILLRACE_OPTIMIZE size)
millrace_library(queue_service
  SOURCES dead_letters.cc growth_order.cc live_queue.cc live_queue_dead.cc live_queue_growth.cc
    live_queue_maintenance.cc local_queue_calls.cc queue_admin.cc
    queue_calls.cc queue_service.cc queue_status.cc queues.cc ready_queues.cc share_terms.cc
  USES base client group_service kafka kafka_batch kafka_groups limits model proto runtime telemetry topic_service
    topics wire
  UNOPTIMIZED queue_status)
millrace_test(kafka_queues SOURCES queue_accounts_test.cc growth_order_test.cc queue_calls_test.cc queues_test.cc USES kafka_port_testing SMOKE)
