#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# test_arm.sh: compiles the checksum code and its tests for 64-bit ARM, and runs them under qemu-user. The checksum is
# the only code that uses a processor's own instructions. The script installs the packages that it needs.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

(($# == 0)) || die "test_arm.sh takes no arguments."
packages=(clang-22 googletest qemu-user)
if [[ $(uname -m) == aarch64 ]]; then
    packages+=(g++)
else
    packages+=(binutils-aarch64-linux-gnu 'libstdc++-14-dev-arm64-cross|libstdc++-12-dev-arm64-cross')
fi
install_packages "packages for the ARM tests" install-arm.log "${packages[@]}"

cd "$root"
out=build/arm
gtest=/usr/src/googletest/googletest
mkdir -p "$out"
# ARMv8.0 does not guarantee the CRC instructions, so the code must find them at run time.
compile=(clang++-22 --target=aarch64-linux-gnu -march=armv8-a -std=c++23 -I. -isystem "$gtest/include" -isystem "$gtest")
"${compile[@]}" -O2 -Wall -Wextra -Wpedantic -Werror -c common/base/crc32c.cc -o "$out/crc32c.o"
"${compile[@]}" -static -o "$out/crc32c_test" "$out/crc32c.o" common/base/{bytes,check,text,crc32c_test}.cc \
    "$gtest"/src/{gtest-all,gtest_main}.cc -Wl,--gc-sections -ffunction-sections

# The Cortex-A53 is an ARMv8.0 processor with the CRC instructions.
qemu-aarch64 -cpu cortex-a53 "$out/crc32c_test" --gtest_brief=1 | tee "$out/results"
! grep -q SKIPPED "$out/results" || die "test_arm.sh: the checksum code did not find the processor's CRC instructions."
