# SPDX-License-Identifier: Apache-2.0
#
# node_kafka: the cluster as groups, queues and the Kafka port see it.
millrace_library(node_kafka SOURCES kafka_map.cc USES cluster load topic_service)
