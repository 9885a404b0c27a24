# SPDX-License-Identifier: Apache-2.0
#
# Debian 12 with the languages that the tests need. scripts/install-tests.sh adds the rest.
FROM python:3.15-bookworm
COPY --from=node:26-bookworm-slim /usr/local /opt/node
COPY --from=golang:1.27-bookworm /usr/local/go /opt/go
COPY --from=maven:3.10-eclipse-temurin-25 /opt/java/openjdk /opt/java
COPY --from=maven:3.10-eclipse-temurin-25 /usr/share/maven /opt/maven
ENV JAVA_HOME=/opt/java PATH=/opt/node/bin:/opt/go/bin:/opt/java/bin:/opt/maven/bin:$PATH
