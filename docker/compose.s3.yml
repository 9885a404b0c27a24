# SPDX-License-Identifier: Apache-2.0
#
# Adds an S3 server to the cluster of compose.yml, and keeps the long-term storage there. Use it for a new cluster:
#   docker compose -f docker/compose.yml -f docker/compose.s3.yml up -d
# The server is for trials: it keeps one copy, and only the project's own network reaches it. See docs/operate/s3.md.

x-key: &key
  AWS_ACCESS_KEY_ID: millrace:demo
  AWS_SECRET_ACCESS_KEY: ${S3_SECRET:-only-for-trials}

x-on-s3: &on-s3
  environment:
    <<: *key
    AWS_ENDPOINT_URL: http://s3:8080
    AWS_EC2_METADATA_DISABLED: "true"
    # Docker may pass the host's proxy on, which does not know the name "s3".
    no_proxy: "*"
    MILLRACE_STORAGE: s3://millrace/cluster
  depends_on:
    s3: {condition: service_healthy}

services:
  s3:
    image: ${CLUSTER_IMAGE:-millrace-cluster}-s3
    pull_policy: never
    build:
      context: ..
      dockerfile: docker/Dockerfile.s3
      args:
        BASE: ${CLUSTER_BASE:-debian:bookworm-slim}
    init: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3"}
    environment: *key
    healthcheck:
      # The server opens its port after it has made the bucket.
      test: [CMD, python3, -c, "import socket; socket.create_connection(('127.0.0.1', 8080))"]
      interval: 3s
      timeout: 10s
      retries: 5
      start_period: 1m
    volumes: ["s3:/data"]

  node1: *on-s3
  node2: *on-s3
  node3: *on-s3
  node4: *on-s3
  backup: *on-s3
  restore: *on-s3

volumes:
  s3:
