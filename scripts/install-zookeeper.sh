#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# install-zookeeper.sh PREFIX: installs bin/millrace-zookeeper and share/millrace-zookeeper, for the Debian package, the
# tarball and the tests. The jars and the settings are those of the Docker image. Needs Maven.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

(($# == 1)) || die "Usage: scripts/install-zookeeper.sh PREFIX"
project=$root/scripts/bookkeeper
downloads=$root/build/zookeeper
home=$1/share/millrace-zookeeper

mkdir -p "$downloads"
# Two tests may come here at the same time.
exec {lock}>"$downloads/lock"
flock "$lock"
if ! cmp -s "$project/pom.xml" "$downloads/pom.xml"; then
    rm -rf "${downloads:?}"/{lib,pom.xml}
    mvn -q -B -f "$project/pom.xml" dependency:copy-dependencies -DincludeScope=runtime \
        -DoutputDirectory="$downloads/lib" >&2 || die "install-zookeeper.sh: Maven failed. Check the network."
    cp "$project/pom.xml" "$downloads/"
fi

# The other jars are BookKeeper's, or native code without which Netty uses the JDK's sockets and TLS.
install -D -m 644 -t "$home/lib" "$downloads"/lib/{zookeeper,commons-{cli,io},metrics-core,snappy-java,slf4j,log4j}-*.jar \
    "$downloads"/lib/netty-{buffer,codec-base,common,handler,resolver,transport{,-classes-epoll,-native-unix-common}}-[0-9]*.jar
install -m 644 -t "$home" "$project"/{zookeeper.cfg,log4j2.properties}
install -D -m 644 "$root/cmake/debian/zookeeper/copyright" "$1/share/doc/millrace-zookeeper/copyright"
install -D "$root/scripts/zookeeper_launcher.sh" "$1/bin/millrace-zookeeper"
