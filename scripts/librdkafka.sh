#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# librdkafka.sh LIBRARIES LICENCES: puts a recent librdkafka and its licences into these directories. Debian 12's cannot
# log in to Kafka 4. Its makers' wheel has one with its own OpenSSL and curl.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

(($# == 2)) || die "Usage: scripts/librdkafka.sh LIBRARIES LICENCES"
install_packages "Python's installer" install-pip.log python3-pip >&2
wheel=$(mktemp -d)
trap 'rm -rf "$wheel"' EXIT
/usr/bin/python3 -m pip install --quiet --no-deps --only-binary :all: --target "$wheel" confluent-kafka==2.16.2 >&2
install -D "$wheel"/confluent_kafka.libs/librdkafka-* "$1/librdkafka.so.1"
install -D -m 644 "$wheel"/confluent_kafka-*/licenses/LICENSE "$2/librdkafka.txt"
