#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# install-tests.sh [GROUP...]: installs what the checks need beyond the build; by default smoke, peers and linters.
# A check names its groups with NEEDS, and each function install_GROUP below is one. No package starts a server.
# Debian's Python, Node.js, Java, Maven and Go are too old for the tests, so this only checks those in PATH.
# Runs as root or with sudo; does nothing when everything is there.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

# A version manager looks for .python-version in the current directory.
cd "$root"

# python_packages RECORD PATTERN: installs the matching lines of tests/requirements.txt.
python_packages() {
    local wanted
    wanted=$(python3 --version && grep -E "$2" tests/requirements.txt)
    [[ $(cat "build/venv/$1" 2>/dev/null) != "$wanted" ]] || return 0
    say "tests/requirements.txt: installing into build/venv"
    [[ $(build/venv/bin/python --version 2>/dev/null) == "$(python3 --version)" ]] || python3 -m venv --clear build/venv
    tail -n +2 <<<"$wanted" >build/venv/wanted.txt
    build/venv/bin/pip install --quiet --requirement build/venv/wanted.txt
    say "$wanted" >"build/venv/$1"
}

need_java() {
    need "the Java Development Kit" 25 javac
    need Maven 3.10 mvn
}

# jars WHAT POM FOLDER: copies the dependencies of a POM to build/FOLDER/lib.
jars() {
    local pom=$root/$2 into=$root/build/$3
    ! cmp -s "$pom" "$into/pom.xml" || return 0
    need_java
    say "$1: installing into build/$3"
    rm -rf "$into"
    mvn -q -B -f "$pom" dependency:copy-dependencies -DoutputDirectory="$into/lib"
    cp "$pom" "$into/pom.xml"
}

install_smoke() {
    install_packages "test packages" install-tests.log zookeeper procps git openssl curl jq kcat zstd
    python_packages smoke '^(confluent-kafka|jsonschema|pyyaml)'
}

# Other people's clients, servers and tools.
install_peers() {
    need Node.js 26 node
    need_java
    install_packages "peers' packages" install-peers.log rsync zsh fish iproute2 nftables stunnel4 python3-venv \
        python3-swift python3-kafka chromium chromium-driver fonts-liberation
    python_packages installed ''

    # The console's type checker, linter and accessibility rules. They depend only on their own native programs,
    # so exact versions replace a lock file.
    node_tools=(typescript@7.1.2 @biomejs/biome@2.6.13 axe-core@4.14.2)
    if [[ $(cat "$root/build/node/installed" 2>/dev/null) != "${node_tools[*]}" ]]; then
        say "${node_tools[*]}: installing into build/node"
        mkdir -p "$root/build/node"
        npm install --prefix "$root/build/node" --loglevel=error --no-audit --no-fund --ignore-scripts "${node_tools[@]}"
        say "${node_tools[*]}" >"$root/build/node/installed"
    fi

    jars "Kafka's Java client 4" tests/system/kafka/java/pom.xml kafka-java
    jars "Kafka's Java client 3" tests/system/kafka/java3/pom.xml kafka-java3
    jars "Kafka's tools 4" tests/system/kafka/tools/pom.xml kafka-tools
    jars "Kafka's tools 3" tests/system/kafka/tools3/pom.xml kafka-tools3
    jars "Apache Avro for Java" tests/system/schemas/avro_java/pom.xml avro-java
    # Some tests run it in a network that cannot reach Maven's repository.
    scripts/install-zookeeper.sh "$root/build/zookeeper/installed"

    # Pravega's Python client has no wheel for newer Pythons or for ARM. python_test.py skips itself there.
    pravega=pravega==0.3.8
    if [[ "$(/usr/bin/python3 --version) $(uname -m)" != "Python 3.11."*" x86_64" ]]; then
        say "$pravega: left out, because its tests need Python 3.11 on x86-64"
    elif [[ $("$root/build/pravega-client/bin/pip" freeze 2>/dev/null) != *"$pravega"* ]]; then
        say "$pravega: installing into build/pravega-client"
        /usr/bin/python3 -m venv "$root/build/pravega-client"
        "$root/build/pravega-client/bin/pip" install --quiet --only-binary :all: "$pravega"
    fi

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
}

# The linters for Python and TypeScript come with the peers.
install_linters() {
    install_packages "linters" install-linters.log clang-format-22 clang-tidy-22 shellcheck
    jars "Java's formatter and linter" client/java/lint/pom.xml java-lint
}

install_kafka-clients() {
    need Go 1.27 go version
    local into=$root/build/kafka-clients version
    go_client() { CGO_ENABLED=0 go build -C "tests/system/kafka/$1" -o "$2" "${@:3}"; }
    go_client sarama "$into/sarama"
    go_client kafka-go "$root/build/kafka-go/reader"
    go_client franz_scram "$into/franz-scram"
    go_client franz_group "$into/franz-group"
    go_client franz_share "$into/franz-share"
    go_client franz_share "$into/franz-poller" ./poller
    for version in 1.21.0 1.22.0; do
        go_client franz_share "$into/franz-poller-$version" -modfile "v$version.mod" ./poller
    done
    npm install --prefix "$into" --loglevel=error --no-audit --no-fund --ignore-scripts kafkajs@2.2.4
    build/venv/bin/python -m pip --python /usr/bin/python3 install --quiet --upgrade --no-deps --only-binary :all: \
        --target "$into/confluent-2.15.0" confluent-kafka==2.15.0
}

# The executable of the last release, for rolling upgrades.
install_release() {
    local commit into=build/last-release
    commit=$(sed -nE 's/^LAST_RELEASE = .*"released", "(\w+)".*/\1/p' tests/lib/releases.py)
    [[ $(cat "$into/built" 2>/dev/null) != "$commit" ]] || return 0
    rm -rf "$into"
    mkdir -p "$into"
    git archive "$commit" | tar -x -C "$into"
    # A release may need another compiler than this tree.
    "$into/scripts/install-build.sh"
    "$into/scripts/build.sh" release millrace
    say "$commit" >"$into/built"
}

# Installing Debian's package would start a server, so only unpack it.
install_nginx() {
    [[ -x build/nginx/usr/sbin/nginx ]] ||
        (mkdir -p build/nginx && cd build/nginx && apt-get download -qq nginx && dpkg-deb --extract nginx_*.deb .)
}

install_maven() { need_java; }
install_flink() { install_packages "packages that run Flink's distribution" install-flink.log default-jre-headless; }
install_btrfs() { install_packages "packages that take snapshots" install-btrfs.log btrfs-progs; }
install_bubblewrap() { install_packages "packages that isolate pods" install-bubblewrap.log bubblewrap; }
install_machines() { install_packages "packages that make machines" install-machines.log debootstrap systemd-container; }

(($# > 0)) || set -- smoke peers linters
for group in "$@"; do
    [[ $group != packages && $(type -t "install_$group") == function ]] || die "install-tests.sh: '$group' is not a group."
done
need Python "$(<.python-version)" python3
scripts/install-build.sh
for group in "$@"; do "install_$group"; done
