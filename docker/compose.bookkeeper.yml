# SPDX-License-Identifier: Apache-2.0
#
# Adds three of Apache's bookies to compose.yml. A new cluster uses them instead of the nodes' built-in bookies.
#   docker compose -f docker/compose.yml -f docker/compose.bookkeeper.yml up -d

# YAML shares no anchors between files, so this repeats x-server of compose.yml, which gives the reasons.
x-bookie: &bookie
  image: ${CLUSTER_IMAGE:-millrace-cluster}-apache
  pull_policy: never
  init: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 75s
  dns: 127.0.0.1
  dns_search: .
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}
  command: [apache-service, bookie]
  healthcheck:
    test: [CMD, apache-service, check-bookie]
    interval: 3s
    timeout: 10s
    retries: 5
    start_period: 3m
  depends_on:
    zookeeper: {condition: service_healthy}

x-node: &node
  environment:
    MILLRACE_LOG: bookkeeper
  # Bookies come first, so that every log begins with three copies.
  depends_on:
    bookie1: {condition: service_healthy}
    bookie2: {condition: service_healthy}
    bookie3: {condition: service_healthy}

services:
  bookie1:
    <<: *bookie
    hostname: bookie1
    volumes: ["bookie1:/data"]

  bookie2:
    <<: *bookie
    hostname: bookie2
    volumes: ["bookie2:/data"]

  bookie3:
    <<: *bookie
    hostname: bookie3
    volumes: ["bookie3:/data"]

  node1: *node
  node2: *node
  node3: *node
  node4: *node

volumes:
  bookie1:
  bookie2:
  bookie3:
