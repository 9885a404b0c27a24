#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# install-tests.sh [first]: with "first", only what the first tier of tests needs.
# Installs what testing Millrace needs beyond building it: the Python packages of tests/requirements.txt, clients of Kafka
# and Pravega, ZooKeeper (the package starts no server), rsync for commands of the pages, the shells that complete commands,
# the linters, and Swift's library for S3, which starts no server either. Tests of partitions need ip and nft. The files in
# docker/ are checked with Prometheus and kustomize.
# Debian's Python, Node.js, Java and Maven are too old for the tests, so this only checks those in PATH.
# Runs as root or with sudo; does nothing when everything is there.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

[[ ${1:-first} == first ]] || die "install-tests.sh: the only argument is 'first'."
# A version manager looks for .python-version in the current directory.
cd "$root"

unmet=
# need NAME VERSION PROGRAM: the first version that `PROGRAM --version` prints must be at least VERSION.
need() {
    local found
    found=$("$3" --version 2>/dev/null | grep -oP '(^v| )\K[0-9]+(\.[0-9]+)*' | sed -n 1p) || found=
    if [[ -z $found ]]; then
        unmet+=$'\n'"  $1 $2 or later: $3 is not in PATH, or does not start"
    elif ! printf '%s\n' "$2" "$found" | sort --version-sort --check=quiet; then
        unmet+=$'\n'"  $1 $2 or later: $(command -v "$3") is version $found"
    fi
}
need Python "$(<.python-version)" python3
need Node.js 26 node
need "the Java Development Kit" 25 javac
need Maven 3.10 mvn
[[ -z $unmet ]] || die "install-tests.sh: the tests need$unmet
Install these and put them first in PATH, or use the development container in .devcontainer."

"$root/scripts/install-build.sh"
install_packages "test packages" install-tests.log zookeeper procps rsync zsh fish git openssl \
    iproute2 nftables curl jq kcat stunnel4 zstd python3-venv python3-swift python3-kafka
install_packages "browser packages" install-browser.log chromium chromium-driver fonts-liberation

# The console's type checker, linter and accessibility rules. They depend only on their own native programs,
# so exact versions replace a lock file.
node_tools=(typescript@7.1.2 @biomejs/biome@2.6.13 axe-core@4.14.2)
if [[ $(cat "$root/build/node/installed" 2>/dev/null) != "${node_tools[*]}" ]]; then
    say "${node_tools[*]}: installing into build/node"
    mkdir -p "$root/build/node"
    npm install --prefix "$root/build/node" --loglevel=error --no-audit --no-fund --ignore-scripts "${node_tools[@]}"
    say "${node_tools[*]}" >"$root/build/node/installed"
fi

# install_jars WHAT POM FOLDER: copies the dependencies of a POM to build/FOLDER/lib.
install_jars() {
    local pom=$root/$2 into=$root/build/$3
    ! cmp -s "$pom" "$into/pom.xml" || return 0
    say "$1: installing into build/$3"
    rm -rf "$into"
    mvn -q -B -f "$pom" dependency:copy-dependencies -DoutputDirectory="$into/lib"
    cp "$pom" "$into/pom.xml"
}
install_jars "Kafka's Java client 4" tests/system/kafka/java/pom.xml kafka-java
install_jars "Kafka's tools 4" tests/system/kafka/tools/pom.xml kafka-tools
install_jars "Kafka's tools 3" tests/system/kafka/tools3/pom.xml kafka-tools3

wanted=$(python3 --version && cat tests/requirements.txt)
if [[ $(cat build/venv/installed 2>/dev/null) != "$wanted" ]]; then
    say "tests/requirements.txt: installing into build/venv"
    python3 -m venv --clear build/venv
    build/venv/bin/pip install --quiet --requirement tests/requirements.txt
    say "$wanted" >build/venv/installed
fi

# Pravega's Python client has no wheel for newer Pythons or for ARM. python_test.py skips itself there.
pravega=pravega==0.3.8
if [[ "$(/usr/bin/python3 --version) $(uname -m)" != "Python 3.11."*" x86_64" ]]; then
    say "$pravega: left out, because its tests need Python 3.11 on x86-64"
elif [[ $("$root/build/pravega-client/bin/pip" freeze 2>/dev/null) != *"$pravega"* ]]; then
    say "$pravega: installing into build/pravega-client"
    /usr/bin/python3 -m venv "$root/build/pravega-client"
    "$root/build/pravega-client/bin/pip" install --quiet --only-binary :all: "$pravega"
fi

[[ ${1:-} != first ]] || exit 0

install_packages "linters" install-linters.log clang-format-22 clang-tidy-22 shellcheck
install_jars "Java's formatter and linter" client/java/lint/pom.xml java-lint
install_jars "Apache Avro for Java" tests/system/schemas/avro_java/pom.xml avro-java
install_jars "Kafka's Java client 3" tests/system/kafka/java3/pom.xml kafka-java3
# Some tests run it in a network that cannot reach Maven's repository.
"$root/scripts/install-zookeeper.sh" "$root/build/zookeeper/installed"

# Installing Debian's package would start a server, so only unpack it. Debian 13 has promtool in a package of its own.
if [[ ! -x $root/build/prometheus/usr/bin/promtool ]]; then
    say "prometheus: unpacking into build/prometheus"
    mkdir -p "$root/build/prometheus"
    (
        cd "$root/build/prometheus"
        apt-get download -qq prometheus "$(known 'promtool|prometheus')" 2>download.log ||
            die "prometheus: $(<download.log). Run apt-get update, then run this again."
        for package in *.deb; do dpkg-deb --extract "$package" . && rm "$package"; done
    )
fi

# Debian has no current kustomize. Without this one, the tests use the one inside kubectl, or skip the overlays.
kustomize=kustomize=5.8.1
if ! command -v micromamba >/dev/null; then
    say "$kustomize: left out, because micromamba is not installed"
elif ! compgen -G "$root/build/kustomize/conda-meta/${kustomize/=/-}-*" >/dev/null; then
    say "$kustomize: installing into build/kustomize"
    micromamba create --quiet --yes --prefix "$root/build/kustomize" --channel conda-forge "$kustomize" ||
        say "$kustomize: left out, because micromamba could not install it"
fi
