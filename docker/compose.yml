# SPDX-License-Identifier: Apache-2.0
#
# A cluster on one machine: ZooKeeper and three nodes, with TLS and users. compose.bookkeeper.yml adds Apache's bookies.
#   scripts/compose.sh up                             # takes the executable of the quick start
#   docker compose -f docker/compose.yml up -d        # compiles one; or docker-compose, from version 1.29
# docs/operate/docker.md explains the variables. None begins with MILLRACE_, because millrace refuses unknown ones.

x-image: &image
  image: ${CLUSTER_IMAGE:-millrace-cluster}
  # No registry has this image.
  pull_policy: never
  init: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-build: &build
  context: ..
  dockerfile: docker/Dockerfile
  args:
    BASE: ${CLUSTER_BASE:-debian:bookworm-slim}
    EXECUTABLE: ${CLUSTER_EXECUTABLE:-}

x-server: &server
  <<: *image
  restart: unless-stopped
  # A node needs up to a minute to pass its containers on (--leave-seconds).
  stop_grace_period: 75s
  # Docker would ask outside name servers for the name of a stopped service. They may be slow, or know another "node1".
  dns: 127.0.0.1
  dns_search: .
  logging: &logging
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

x-check: &check
  interval: 3s
  timeout: 10s
  retries: 5
  start_period: 3m

x-node: &node
  <<: *server
  # Gives a new cluster a password for ZooKeeper. The nodes start together, so the first link wins. A copy in each
  # node's volume keeps the cluster usable after the loss of the volume with the secrets.
  entrypoint:
    - sh
    - -ec
    - |
      shared=/secrets/zookeeper.password copy=/data/zookeeper.password
      offer() { new=$$(mktemp "$$shared.XXXXXX"); cat >"$$new"; sync "$$new"; ln "$$new" "$$shared" 2>/dev/null || [ -e "$$shared" ]; rm "$$new"; }
      if [ -e "$$shared" ]; then :
      elif [ -s "$$copy" ]; then offer <"$$copy"
      elif [ "$$MILLRACE_SECURITY" != off ] && [ ! -e /secrets/token.key ] && [ -z "$$CLUSTER_REPLACE_NODE$$(ls -I lost+found /data)" ]; then
        head -c 24 /dev/urandom | base64 | offer
      fi
      if [ -e "$$shared" ]; then
        cmp -s "$$shared" "$$copy" || { cp "$$shared" "$$copy"; sync /secrets "$$copy"; }
        export MILLRACE_ZOOKEEPER_PASSWORD_FILE="$${MILLRACE_ZOOKEEPER_PASSWORD_FILE:-$$shared}"
      fi
      exec "$$@"
    - entrypoint
  command:
    - sh
    - -c
    # All nodes share their settings, but only the node whose volume is lost may get --replace-node.
    - >-
      [ "$$CLUSTER_REPLACE_NODE" != "$$MILLRACE_NODE_ID" ] || set -- --replace-node "$$MILLRACE_NODE_ID" "$$@";
      exec millrace node "$$@"
    - millrace
  healthcheck:
    <<: *check
    test:
      - CMD-SHELL
      - >-
        if [ "$$MILLRACE_SECURITY" = off ]; then set -- --proto-default http;
        else set -- --proto-default https --cacert /secrets/ca.pem; fi;
        curl -fsS --noproxy '*' "$$@" 127.0.0.1:$${MILLRACE_HTTP_PORT:-10080}/health
  depends_on:
    node-image: {condition: service_completed_successfully}
    zookeeper: {condition: service_healthy}

x-node-settings: &node-settings
  MILLRACE_ZOOKEEPER: zookeeper:2181/millrace
  MILLRACE_ZOOKEEPER_SESSION_SECONDS: ${CLUSTER_SESSION_SECONDS:-10}
  MILLRACE_STORAGE: file:/storage
  MILLRACE_DATA_DIR: /data
  MILLRACE_BIND: 0.0.0.0
  MILLRACE_SECURITY: ${CLUSTER_SECURITY:-on}
  # The first node to start makes the secrets for all.
  MILLRACE_SECRETS_DIR: /secrets
  CLUSTER_REPLACE_NODE: "${CLUSTER_REPLACE_NODE:-}"

x-monitoring: &monitoring
  profiles: [monitoring]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  dns: 127.0.0.1
  dns_search: .
  logging: *logging
  depends_on:
    monitoring-setup: {condition: service_completed_successfully}

services:
  # Builds the image of the nodes and the command line, and exits. With a build in each node, Compose could compile
  # the server three times.
  node-image:
    <<: *image
    build:
      <<: *build
      target: node
    command: [millrace, --version]
    network_mode: none

  zookeeper:
    <<: *server
    image: ${CLUSTER_IMAGE:-millrace-cluster}-apache
    build:
      <<: *build
      target: apache
    command: [apache-service, zookeeper]
    healthcheck:
      <<: *check
      test: [CMD, apache-service, check-zookeeper]
    volumes: ["zookeeper:/data"]

  # A node tells clients the ports that it listens on, so each port has the same number on the host.
  # It advertises a name, because the Python and Rust clients cannot check a certificate against an address.
  # Only other nodes use the port of its bookie, 3181.
  node1:
    <<: *node
    environment:
      <<: *node-settings
      MILLRACE_NODE_ID: 1
      MILLRACE_ADVERTISE: ${NODE1_HOST:-localhost}
      MILLRACE_ADVERTISE_INSIDE: node1
      MILLRACE_CONTROLLER_PORT: ${NODE1_CONTROLLER_PORT:-9090}
      MILLRACE_SEGMENTSTORE_PORT: ${NODE1_SEGMENTSTORE_PORT:-12345}
      # Without a value, the node serves HTTP on 10080, which browsers block, and on 10090.
      MILLRACE_HTTP_PORT: "${NODE1_HTTP_PORT:-}"
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE1_CONTROLLER_PORT:-9090}:${NODE1_CONTROLLER_PORT:-9090}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE1_SEGMENTSTORE_PORT:-12345}:${NODE1_SEGMENTSTORE_PORT:-12345}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE1_HTTP_PORT:-10080}:${NODE1_HTTP_PORT:-10080}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE1_CONSOLE_PORT:-10090}:${NODE1_HTTP_PORT:-10090}
    volumes: ["node1:/data", "storage:/storage", "secrets:/secrets"]

  node2:
    <<: *node
    environment:
      <<: *node-settings
      MILLRACE_NODE_ID: 2
      MILLRACE_ADVERTISE: ${NODE2_HOST:-localhost}
      MILLRACE_ADVERTISE_INSIDE: node2
      MILLRACE_CONTROLLER_PORT: ${NODE2_CONTROLLER_PORT:-9091}
      MILLRACE_SEGMENTSTORE_PORT: ${NODE2_SEGMENTSTORE_PORT:-12346}
      MILLRACE_HTTP_PORT: ${NODE2_HTTP_PORT:-10081}
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE2_CONTROLLER_PORT:-9091}:${NODE2_CONTROLLER_PORT:-9091}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE2_SEGMENTSTORE_PORT:-12346}:${NODE2_SEGMENTSTORE_PORT:-12346}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE2_HTTP_PORT:-10081}:${NODE2_HTTP_PORT:-10081}
    volumes: ["node2:/data", "storage:/storage", "secrets:/secrets"]

  node3:
    <<: *node
    environment:
      <<: *node-settings
      MILLRACE_NODE_ID: 3
      MILLRACE_ADVERTISE: ${NODE3_HOST:-localhost}
      MILLRACE_ADVERTISE_INSIDE: node3
      MILLRACE_CONTROLLER_PORT: ${NODE3_CONTROLLER_PORT:-9092}
      MILLRACE_SEGMENTSTORE_PORT: ${NODE3_SEGMENTSTORE_PORT:-12347}
      MILLRACE_HTTP_PORT: ${NODE3_HTTP_PORT:-10082}
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE3_CONTROLLER_PORT:-9092}:${NODE3_CONTROLLER_PORT:-9092}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE3_SEGMENTSTORE_PORT:-12347}:${NODE3_SEGMENTSTORE_PORT:-12347}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE3_HTTP_PORT:-10082}:${NODE3_HTTP_PORT:-10082}
    volumes: ["node3:/data", "storage:/storage", "secrets:/secrets"]

  # It runs only with COMPOSE_PROFILES=node4.
  node4:
    <<: *node
    profiles: [node4]
    environment:
      <<: *node-settings
      MILLRACE_NODE_ID: 4
      MILLRACE_ADVERTISE: ${NODE4_HOST:-localhost}
      MILLRACE_ADVERTISE_INSIDE: node4
      MILLRACE_CONTROLLER_PORT: ${NODE4_CONTROLLER_PORT:-9093}
      MILLRACE_SEGMENTSTORE_PORT: ${NODE4_SEGMENTSTORE_PORT:-12348}
      MILLRACE_HTTP_PORT: ${NODE4_HTTP_PORT:-10083}
    ports:
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE4_CONTROLLER_PORT:-9093}:${NODE4_CONTROLLER_PORT:-9093}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE4_SEGMENTSTORE_PORT:-12348}:${NODE4_SEGMENTSTORE_PORT:-12348}
      - ${CLUSTER_BIND:-127.0.0.1}:${NODE4_HTTP_PORT:-10083}:${NODE4_HTTP_PORT:-10083}
    volumes: ["node4:/data", "storage:/storage", "secrets:/secrets"]

  # The command line, as the administrator: docker compose -f docker/compose.yml run --rm -T cli cluster status
  cli:
    <<: *image
    profiles: [cli]
    entrypoint:
      - sh
      - -c
      - &as-admin '[ "$$CLUSTER_SECURITY" = off ] || export MILLRACE_PROFILE=/secrets/admin.profile; exec millrace "$$@"'
      - millrace
    # The nodes advertise addresses of the host.
    network_mode: host
    environment:
      MILLRACE_CONTROLLER: "${NODE1_HOST:-localhost}:${NODE1_CONTROLLER_PORT:-9090},\
        ${NODE2_HOST:-localhost}:${NODE2_CONTROLLER_PORT:-9091},\
        ${NODE3_HOST:-localhost}:${NODE3_CONTROLLER_PORT:-9092}"
      CLUSTER_SECURITY: ${CLUSTER_SECURITY:-on}
      # For 'millrace secrets', and for the users that are in the file.
      MILLRACE_SECRETS_DIR: /secrets
    volumes: ["secrets:/secrets"]

  # Unlike cli, it reaches the storage: docker compose run --rm -T --volume DIRECTORY:/backup backup /backup
  backup:
    <<: *image
    profiles: [cli]
    entrypoint: [sh, -c, *as-admin, millrace, backup]
    environment:
      MILLRACE_CONTROLLER: "node1:${NODE1_CONTROLLER_PORT:-9090},node2:${NODE2_CONTROLLER_PORT:-9091},\
        node3:${NODE3_CONTROLLER_PORT:-9092}"
      MILLRACE_STORAGE: file:/storage
      CLUSTER_SECURITY: ${CLUSTER_SECURITY:-on}
    volumes: ["storage:/storage:ro", "secrets:/secrets:ro"]

  # Unlike a node, it resolves outside names: docker compose run --rm -T restore millrace restore s3://BUCKET/PREFIX
  restore:
    <<: *node
    profiles: [cli]
    restart: "no"
    dns: []
    environment: *node-settings
    volumes: ["node1:/data", "storage:/storage", "secrets:/secrets"]

  # Prometheus and Grafana: docker compose -f docker/compose.yml --profile monitoring up -d
  monitoring-setup:
    <<: *image
    profiles: [monitoring]
    # The files of a clone may be readable for their owner only, and the users file must keep its owner.
    user: "0:0"
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
    network_mode: none
    command:
      - bash
      - /monitoring/setup.sh
      - /prometheus-config
      - /grafana-config
      - node1:${NODE1_HTTP_PORT:-10080}
      - node2:${NODE2_HTTP_PORT:-10081}
      - node3:${NODE3_HTTP_PORT:-10082}
    environment:
      PROFILES: "${COMPOSE_PROFILES:-}"
      NODE4: node4:${NODE4_HTTP_PORT:-10083}
      MILLRACE_SECURITY: ${CLUSTER_SECURITY:-on}
      MILLRACE_SECRETS_DIR: /secrets
    volumes:
      - ./monitoring:/monitoring:ro
      - secrets:/secrets
      - prometheus-config:/prometheus-config
      - grafana-config:/grafana-config
    depends_on:
      node1: {condition: service_healthy}

  prometheus:
    <<: *monitoring
    image: prom/prometheus:v3.5.0
    command: [--config.file=/prometheus-config/prometheus.yml, --storage.tsdb.path=/prometheus]
    # Prometheus asks for no password, and Grafana's login has no TLS here. So both ignore CLUSTER_BIND.
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9099}:9090"]
    volumes: ["prometheus-config:/prometheus-config:ro", "prometheus:/prometheus"]

  grafana:
    <<: *monitoring
    image: grafana/grafana:12.3.1
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /grafana-config/admin.password
      GF_PATHS_PROVISIONING: /grafana-config/provisioning
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /grafana-config/dashboards/millrace.json
      # Grafana needs nothing from the internet.
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]
    volumes: ["grafana-config:/grafana-config:ro", "grafana:/var/lib/grafana"]

volumes:
  zookeeper:
  node1:
  node2:
  node3:
  node4:
  storage:
  secrets:
  prometheus:
  prometheus-config:
  grafana:
  grafana-config:
