#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Installs the libraries that a built millrace needs to run, and nothing to build it with: for a
# machine that gets only the executable.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

packages=(
    ca-certificates
    'libcares2|libc-ares2' 'librocksdb9.10|librocksdb7.8' libzookeeper-mt2 libjemalloc2
    'libcurl4t64|libcurl4' 'libssl3t64|libssl3' libpugixml1v5 zlib1g libzstd1 liblz4-1 libsnappy1v5
    'libspdlog1.15|libspdlog1.10' 'libfmt10|libfmt9'
    # Only `millrace mirror --topics` loads this one.
    librdkafka1
)
install_packages "runtime packages" install-runtime.log "${packages[@]}"
