#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# tarball.sh [DIRECTORY]: packs what build/release has, with all its libraries and their licences, and ZooKeeper, into a
# tarball that runs without root. Run package.sh first. The default directory is build/release/packages.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

build=$root/build/release
target=${1:-$build/packages}
[[ -x $build/bin/millrace ]] || die "tarball.sh: nothing is built; run scripts/package.sh first."
install_packages "packaging tools" install-tarball.log xz-utils >&2
name=millrace-$(sed -n 's/^CMAKE_PROJECT_VERSION:STATIC=//p' "$build/CMakeCache.txt")-linux-$(uname -m)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/$name
licences=$tree/share/doc/millrace/licences
mkdir -p "$tree/libexec/lib" "$licences" "$target"

cmake --install "$build" --component client --prefix "$tree" --strip >/dev/null
install -D "$root/scripts/tarball_launcher.sh" "$tree/bin/millrace"
install --strip "$build/bin/millrace" "$tree/libexec/lib/"
# The process takes the name of the loader's file.
install "$(patchelf --print-interpreter "$build/bin/millrace")" "$tree/libexec/millrace"
# Not the bundle of this machine, which may trust private authorities.
cat /usr/share/ca-certificates/mozilla/*.crt >"$tree/libexec/ca-certificates.crt"

"$root/scripts/librdkafka.sh" "$tree/libexec/lib" "$licences"
"$root/scripts/install-zookeeper.sh" "$tree"

# A newer GCC puts its libraries before Debian's, for which package.sh has built the program.
debians=$work/debians
mkdir "$debians"
ln -s "$(dpkg-query --listfiles libstdc++6 | grep '/libstdc++\.so\.6\.[0-9.]*$')" "$debians/libstdc++.so.6"
ln -s "$(dpkg-query --listfiles libgcc-s1 | grep '/libgcc_s\.so\.1$')" "$debians/"
LD_LIBRARY_PATH=$debians "$build/bin/millrace" --version >/dev/null ||
    die "tarball.sh: the program needs newer libraries than Debian's. Build it with scripts/package.sh."
mapfile -t libraries < <(LD_LIBRARY_PATH=$debians ldd "$tree"/libexec/lib/* | awk '$2 == "=>" { print $3 }' | sort -u)
cp --dereference "${libraries[@]}" "$tree/libexec/lib/"
# dpkg knows some of the files below /lib, and others below /usr/lib.
mapfile -t patterns < <(realpath "${libraries[@]}" | sed -E 's|^(/usr)?|*|')
mapfile -t packages < <(dpkg-query --search "${patterns[@]}" /usr/share/ca-certificates/mozilla \
    /usr/include/{absl/base/config.h,boost/asio.hpp,CLI/CLI.hpp,google/protobuf/message.h} \
    /usr/include/{grpc/grpc.h,nlohmann/json.hpp,re2/re2.h} | cut -d: -f1 | sort -u)
for package in "${packages[@]}"; do cp "/usr/share/doc/$package/copyright" "$licences/$package.txt"; done
cp -r /usr/share/common-licenses "$licences/"
{
    say "Debian publishes the sources of the bundled libraries. This command fetches them:"
    say "apt-get source $(dpkg-query -W -f='${source:Package}=${source:Version}\n' "${packages[@]}" | sort -u | xargs)"
} >"$licences/SOURCES.txt"
cp -r "$root/docs/." "$root/LICENSE" "$tree/share/doc/millrace/"

tar -C "$work" --owner=0 --group=0 --mode=a+rX,go-w -cJf "$target/$name.tar.xz" "$name"
say "$target/$name.tar.xz"
