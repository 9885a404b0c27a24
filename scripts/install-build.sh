#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Installs what building and testing Millrace needs, from the archive of Debian 12 or 13, and a missing CMake 4.4 from
# PyPI. Runs as root or with sudo; does nothing when everything is there.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

packages=(
    # The compiler, its sanitizers' runtime and symbolizer, and g++ for libstdc++ where GCC 16 is missing.
    clang-22 libclang-rt-22-dev llvm-22 g++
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

# Debian's own CMake is older than the one that CMakeLists.txt requires.
required=$(printf '%s\n' 4.4 "$(cmake --version | awk 'NR == 1 { print $3 }')" | sort --version-sort | head -n 1)
if [[ $required != 4.4 ]]; then
    install_packages "pip" install-pip.log python3-pip
    say "CMake 4.4: installing into $own_cmake"
    /usr/bin/python3 -m pip install --quiet --root-user-action ignore --upgrade --target "$own_cmake" 'cmake==4.4.*'
fi
