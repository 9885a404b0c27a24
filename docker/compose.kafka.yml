# SPDX-License-Identifier: Apache-2.0
#
# Turns on the Kafka port of each node of compose.yml:
#   docker compose -f docker/compose.yml -f docker/compose.kafka.yml up -d
# Node 3 has Kafka's usual port for its controller, so clients begin at localhost:19092, or in containers at node1:19092.
# Each kind needs its own addresses in the replies, so the host's port leads to another listener, on 3192.

services:
  node1:
    environment:
      MILLRACE_KAFKA_PORT: 3192
      MILLRACE_KAFKA_ADVERTISE: ":${NODE1_KAFKA_PORT:-19092}"
      MILLRACE_KAFKA_LISTENERS: containers:${NODE1_KAFKA_PORT:-19092}=node1
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE1_KAFKA_PORT:-19092}:3192

  node2:
    environment:
      MILLRACE_KAFKA_PORT: 3192
      MILLRACE_KAFKA_ADVERTISE: ":${NODE2_KAFKA_PORT:-19093}"
      MILLRACE_KAFKA_LISTENERS: containers:${NODE2_KAFKA_PORT:-19093}=node2
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE2_KAFKA_PORT:-19093}:3192

  node3:
    environment:
      MILLRACE_KAFKA_PORT: 3192
      MILLRACE_KAFKA_ADVERTISE: ":${NODE3_KAFKA_PORT:-19094}"
      MILLRACE_KAFKA_LISTENERS: containers:${NODE3_KAFKA_PORT:-19094}=node3
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE3_KAFKA_PORT:-19094}:3192

  node4:
    environment:
      MILLRACE_KAFKA_PORT: 3192
      MILLRACE_KAFKA_ADVERTISE: ":${NODE4_KAFKA_PORT:-19095}"
      MILLRACE_KAFKA_LISTENERS: containers:${NODE4_KAFKA_PORT:-19095}=node4
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE4_KAFKA_PORT:-19095}:3192
