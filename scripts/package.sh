#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# package.sh: makes Debian packages of this tree, for the release of Debian that it runs on, into build/release/packages: millrace
# (the server and the command line), libmillrace-client, libmillrace-dev, libmillrace-testing and millrace-zookeeper.
# Install one with
#   apt-get install ./build/release/packages/millrace_*.deb
# With --no-build, it packs the programs that build/release has.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

"$root/scripts/install-build.sh"
install_packages "packaging tools" install-packaging.log dpkg-dev file
command -v mvn >/dev/null || install_packages "Maven" install-maven.log maven
mkdir -p "$logs"
log=$logs/package.log
if [[ ${1:-} != --no-build ]]; then
    # A package can depend only on Debian's libstdc++, so it must not use that of a newer GCC on this machine.
    # The options stay in force for later builds in build/release.
    debians_gcc=$(dirname "$(/usr/bin/g++ -print-libgcc-file-name)")
    cmake --preset release -S "$root" -DMILLRACE_OPTIMIZE_ALL=ON "-DCMAKE_CXX_FLAGS=--gcc-install-dir=$debians_gcc" >"$log" 2>&1 ||
        die "package.sh: configuring failed (log: $log)."
    "$root/scripts/build.sh" release millrace millrace_client_shared millrace_testing_shared
fi
rm -rf "$root/build/release/packages"
(cd "$root/build/release" && cpack) >"$log" 2>&1 || {
    tail -n 20 "$log" >&2
    die "package.sh: cpack failed (log: $log)."
}
rm -rf "$root/build/release/packages/_CPack_Packages"
ls "$root"/build/release/packages/*.deb
