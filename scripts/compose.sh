#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Starts or upgrades the cluster of docker/compose.yml (docs/operate/docker.md). It also runs with the Bash 3 of a Mac.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

usage="Usage: scripts/compose.sh up|upgrade [--source]
  up        builds the images, starts the cluster, and waits until it is healthy
  upgrade   builds the image of the nodes, and restarts them in turn while the cluster serves
The image takes the executable or tarball that MILLRACE names, or else build/release/bin/millrace.
  --source  compiles in a container instead, which is also done if there is no executable"
case "$*" in
up | upgrade | "up --source" | "upgrade --source") ;;
-h | --help) say "$usage" && exit ;;
*) die "$usage" ;;
esac
docker info >/dev/null 2>&1 || die "compose.sh: no Docker engine answers. docs/operate/docker.md says how to install one."
if [[ -z ${COMPOSE_COMMAND:-} ]]; then
    if docker compose version >/dev/null 2>&1; then COMPOSE_COMMAND="docker compose"; else COMPOSE_COMMAND=docker-compose; fi
fi
compose() { $COMPOSE_COMMAND "$@"; }
compose version >/dev/null 2>&1 || die "compose.sh: Docker Compose is not installed."
resolve_millrace
executable=${MILLRACE:-$root/build/release/bin/millrace}
cd "$root/docker"

# setting NAME DEFAULT: prints a variable as Compose sees it.
setting() {
    local value=${!1:-$(sed -n "s/^$1=//p" .env | tail -n 1 | tr -d "\r\"'")}
    printf '%s\n' "${value:-$2}"
}

# The volume keeps the build directory and the compiler's cache for the next build.
compile() {
    local image
    image=$(setting CLUSTER_IMAGE millrace-cluster)-toolchain
    say "compose.sh: compiling in a container; the first time takes about 20 minutes on two cores"
    docker build -f Dockerfile --target toolchain --build-arg "BASE=$CLUSTER_BASE" -t "$image" ..
    mkdir -p ../build
    docker run --rm --init --volume "$root:/src:ro" --volume "${image//[^a-zA-Z0-9]/-}-${CLUSTER_BASE//[^a-zA-Z0-9]/-}:/src/build" \
        --env CCACHE_DIR=/src/build/ccache "$image" \
        sh -ec '{ cmake --preset release -DMILLRACE_OPTIMIZE_ALL=ON; scripts/build.sh release millrace; } >&2
            cat build/release/bin/millrace' >millrace
}

# An executable needs the libraries of the Debian release that has built it. Releases come from Debian 12, and so do the
# builds of the Docker command that the scripts print on other systems.
release=bookworm
if [[ ${2:-} != --source && -x $executable ]]; then
    say "compose.sh: taking $executable"
    if in_tarball=$(dirname "$(readlink -f "$executable")")/../libexec/lib/millrace && [[ -x $in_tarball ]]; then
        executable=$in_tarball
    elif grep -qsx ID=debian /etc/os-release; then
        release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    fi
else
    executable=
fi
CLUSTER_BASE=$(setting CLUSTER_BASE "debian:$release-slim")
export CLUSTER_BASE CLUSTER_EXECUTABLE=docker/millrace

wait_healthy() { compose run --rm -T cli cluster wait-healthy --timeout 2m </dev/null; }
is_started=$(compose ps -q node1 node2 node3)
if [[ $1 == up && -n $is_started ]]; then
    # A new image would restart all nodes at once.
    say "compose.sh: the cluster exists and keeps its version; 'scripts/compose.sh upgrade' changes that"
else
    [[ $1 == up || -n $is_started ]] || die "compose.sh: no cluster runs. Start it with 'scripts/compose.sh up'."
    if [[ -z $executable ]]; then
        rm -rf millrace.lib
        compile
    elif [[ ! $executable -ef millrace ]]; then
        ./copy-executable.sh "$executable" .
    fi
    compose build node-image
fi

if [[ $1 == up ]]; then
    compose up -d
    wait_healthy
    say "compose.sh: the cluster is healthy. docs/operate/docker.md shows how to go on."
    exit
fi
wait_healthy || die "compose.sh: the cluster is not healthy, so no node was restarted."
for node in node1 node2 node3; do
    compose up -d --no-deps "$node"
    wait_healthy || die "compose.sh: the cluster is not healthy after the restart of $node, so the upgrade stops. \
Read that node's log, or run the command again with the old executable."
done
say "compose.sh: all nodes are upgraded. When you no longer need to go back, run 'millrace cluster finish-upgrade'."
