# SPDX-License-Identifier: Apache-2.0
#
# Turns on the Kafka port of each node of compose.yml:
#   docker compose -f docker/compose.yml -f docker/compose.kafka.yml up -d
# Node 3 has Kafka's usual port for its controller, so clients begin at localhost:19092.

services:
  node1:
    environment:
      MILLRACE_KAFKA_PORT: ${NODE1_KAFKA_PORT:-19092}
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE1_KAFKA_PORT:-19092}:${NODE1_KAFKA_PORT:-19092}

  node2:
    environment:
      MILLRACE_KAFKA_PORT: ${NODE2_KAFKA_PORT:-19093}
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE2_KAFKA_PORT:-19093}:${NODE2_KAFKA_PORT:-19093}

  node3:
    environment:
      MILLRACE_KAFKA_PORT: ${NODE3_KAFKA_PORT:-19094}
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE3_KAFKA_PORT:-19094}:${NODE3_KAFKA_PORT:-19094}
