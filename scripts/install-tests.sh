#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# install-tests.sh [first]: with "first", only what the first tier of tests needs.
# Installs what testing Millrace needs beyond building it: Java and Maven, Pravega's Python client, ZooKeeper (the
# package starts no server), rsync for commands of the pages, the shells that complete commands, the linters, and two S3
# servers: moto, and Swift's library, which starts no server either. Tests of partitions need ip and nft. The files in docker/
# are checked with Prometheus, kubernetes-validate and kustomize.
# Runs as root or with sudo; does nothing when everything is there.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

[[ ${1:-first} == first ]] || die "install-tests.sh: the only argument is 'first'."
"$root/scripts/install-build.sh"
install_packages "test packages" install-tests.log 'openjdk-17-jdk-headless|openjdk-21-jdk-headless' maven zookeeper \
    procps rsync zsh fish git python3-venv python3-swift openssl \
    iproute2 nftables curl jq kcat stunnel4 zstd python3-kafka python3-yaml python3-jsonschema
install_packages "browser packages" install-browser.log chromium chromium-driver python3-selenium fonts-liberation

# The console's type checker, linter and accessibility rules. Debian lacks two of them. They depend on no other package,
# so exact versions replace a lock file. NodeSource's Node.js has its own npm, and conflicts with Debian's.
node_tools=(typescript@5.9.3 @biomejs/biome@2.2.4 axe-core@4.10.3)
command -v npm >/dev/null || install_packages "npm" install-npm.log npm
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

# Debian has no library for server-sent events.
http_clients=(requests==2.32.5 sseclient-py==1.9.0)
if [[ $(cat "$root/build/http/installed" 2>/dev/null) != "${http_clients[*]}" ]]; then
    say "${http_clients[*]}: installing into build/http"
    /usr/bin/python3 -m venv --system-site-packages "$root/build/http"
    "$root/build/http/bin/pip" install --quiet "${http_clients[@]}"
    say "${http_clients[*]}" >"$root/build/http/installed"
fi

# Other implementations of schemas, and DuckDB. Debian lacks the first and the last.
schema_tools=('confluent-kafka[avro,protobuf,json]==2.16.1' avro==1.12.2 jsonschema==4.26.0 pyyaml==6.0.2 duckdb-cli==2.0.1)
schema_tools+=(fastavro==1.14.0 openapi-python-client==0.29.1)
if [[ $(cat "$root/build/schemas/installed" 2>/dev/null) != "${schema_tools[*]}" ]]; then
    say "${schema_tools[*]}: installing into build/schemas"
    /usr/bin/python3 -m venv "$root/build/schemas"
    "$root/build/schemas/bin/pip" install --quiet "${schema_tools[@]}"
    say "${schema_tools[*]}" >"$root/build/schemas/installed"
fi

# Pravega's Python client has no wheel for newer Pythons or for ARM. python_test.py skips itself there.
pravega=pravega==0.3.8
if [[ "$(/usr/bin/python3 --version) $(uname -m)" != "Python 3.11."*" x86_64" ]]; then
    say "$pravega: left out, because its tests need Python 3.11 on x86-64"
elif [[ $("$root/build/python/bin/pip" freeze 2>/dev/null) != *"$pravega"* ]]; then
    say "$pravega: installing into build/python"
    /usr/bin/python3 -m venv "$root/build/python"
    "$root/build/python/bin/pip" install --quiet --only-binary :all: "$pravega"
fi

[[ ${1:-} != first ]] || exit 0

install_packages "linters" install-linters.log clang-format-19 clang-tidy-19 mypy shellcheck
install_jars "Java's formatter and linter" client/java/lint/pom.xml java-lint
install_jars "Apache Avro for Java" tests/system/schemas/avro_java/pom.xml avro-java
install_jars "Kafka's Java client 3" tests/system/kafka/java3/pom.xml kafka-java3
# Some tests run it in a network that cannot reach Maven's repository.
"$root/scripts/install-zookeeper.sh" "$root/build/zookeeper/installed"

# Debian has no ruff. The version is fixed, because a new one brings new rules.
ruff_version=0.12.12
if [[ $("$root/build/lint/bin/ruff" --version 2>/dev/null) != "ruff $ruff_version" ]]; then
    say "ruff: installing $ruff_version into build/lint"
    /usr/bin/python3 -m venv "$root/build/lint"
    "$root/build/lint/bin/pip" install --quiet "ruff==$ruff_version"
fi

moto=moto==5.2.7
if [[ $("$root/build/moto/bin/pip" freeze 2>/dev/null) != *"$moto"* ]]; then
    say "$moto: installing into build/moto"
    /usr/bin/python3 -m venv "$root/build/moto"
    # moto[server] would add the libraries of a hundred other services.
    "$root/build/moto/bin/pip" install --quiet "${moto/==/[s3]==}" 'flask==3.*' 'flask-cors==6.*'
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

validate=kubernetes-validate==1.34.1
if [[ $("$root/build/kubernetes-validate/bin/pip" freeze 2>/dev/null) != *kubernetes?validate=="${validate#*==}"* ]]; then
    say "$validate: installing into build/kubernetes-validate"
    /usr/bin/python3 -m venv "$root/build/kubernetes-validate"
    "$root/build/kubernetes-validate/bin/pip" install --quiet --no-compile "$validate"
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
