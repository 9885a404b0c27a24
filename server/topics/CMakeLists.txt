# SPDX-License-Identifier: Apache-2.0
#
# topics: what groups, queues and the Kafka port need alike: the event loops, the topics' metadata, and preludes.
set(MILLRACE_OPTIMIZE size)
millrace_library(topic_service
  SOURCES control.cc node_client.cc preludes.cc shared.cc subrequest.cc topic_cache.cc
  USES auth base client container frontend kafka kafka_batch kafka_groups model proto rpc runtime store telemetry
    topics wire
  LIBRARIES ${MILLRACE_RE2})
millrace_test(kafka_preludes SOURCES pieces_test.cc preludes_test.cc USES kafka_port_testing)
