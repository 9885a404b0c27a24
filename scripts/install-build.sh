#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Installs what building and testing Millrace needs, from the archive of Debian 12 or 13. Runs as root or
# with sudo; does nothing when everything is there.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

packages=(
    # The compiler, its sanitizers' runtime and symbolizer, and g++ for libstdc++.
    clang-19 libclang-rt-19-dev llvm-19 g++
    mold ccache ninja-build cmake patchelf pkg-config ca-certificates
    'libboost1.83-dev|libboost1.81-dev'
    libgrpc++-dev protobuf-compiler-grpc libprotobuf-dev libprotoc-dev protobuf-compiler
    librocksdb-dev libzookeeper-mt-dev
    libcurl4-openssl-dev libssl-dev libpugixml-dev zlib1g-dev libzstd-dev liblz4-dev libsnappy-dev
    libspdlog-dev libcli11-dev nlohmann-json3-dev libre2-dev libyaml-dev
    libgtest-dev libgmock-dev
    # Only its header: `millrace mirror` loads the library when it needs it.
    librdkafka-dev
    # The server's allocator.
    libjemalloc-dev
    # Bundles the web console. It is one native program, and needs no Node.js.
    esbuild
    # The system tests and the tour of the README, where a project of the reader's own is built as CMake does by default.
    python3 curl make
)
install_packages "build packages" install-build.log "${packages[@]}"
