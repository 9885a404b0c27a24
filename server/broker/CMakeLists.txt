# SPDX-License-Identifier: Apache-2.0
#
# broker: joins the groups, the queues and the Kafka port to a store and a controller.
millrace_library(broker
  SOURCES broker.cc
  USES group_service kafka_port port queue_service store topic_service topics
  UNOPTIMIZED .)
