#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Starts or upgrades the cluster of docker/compose.yml (docs/operate/docker.md). It also runs with the Bash 3 of a Mac.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

usage="Usage: scripts/compose.sh up|upgrade [--source]
  up        starts the cluster, and waits until it is healthy; only a new cluster gets new images
  upgrade   builds the images, and restarts the services in turn while the cluster serves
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
cd "$root/docker"

# setting NAME DEFAULT: prints a variable as Compose sees it.
setting() {
    local value=${!1:-$(sed -n "s/^$1=//p" .env | tail -n 1 | tr -d "\r\"'")}
    printf '%s\n' "${value:-$2}"
}

image=$(setting CLUSTER_IMAGE millrace-cluster)
project=label=com.docker.compose.project=$(setting COMPOSE_PROJECT_NAME millrace)

# The versions of Compose differ in what they list, so these ask the engine. They take the options of docker ps.
containers() { docker ps --filter "$project" --filter label=com.docker.compose.oneoff=False "$@"; }
services() { containers --format '{{.Label "com.docker.compose.service"}}' "$@" | sed /^node-image$/d | sort; }
container_of() { containers --all --quiet --filter "label=com.docker.compose.service=$1"; }
image_id() { docker image inspect --format '{{.Id}}' "$1" 2>/dev/null || true; }
image_of() { docker inspect --format '{{.Image}}' "$(container_of "$1")"; }
# is_outdated SERVICE: succeeds if the name of its image now stands for another image than its container has.
is_outdated() { [[ $(image_of "$1") != "$(image_id "$(docker inspect --format '{{.Config.Image}}' "$(container_of "$1")")")" ]]; }
wait_healthy() { compose run --rm -T cli cluster wait-healthy --timeout 2m </dev/null; }

# The volume keeps the build directory and the compiler's cache for the next build.
compile() {
    local tools=$image-toolchain
    say "compose.sh: compiling in a container; the first time takes about 20 minutes on two cores"
    docker build -f Dockerfile --target toolchain --build-arg "BASE=$CLUSTER_BASE" -t "$tools" ..
    docker run --rm --init --volume "$root:/src:ro" --volume "${tools//[^a-zA-Z0-9]/-}-${CLUSTER_BASE//[^a-zA-Z0-9]/-}:/src/build" \
        --env CCACHE_DIR=/src/build/ccache "$tools" \
        sh -ec '{ cmake --preset release -DMILLRACE_OPTIMIZE_ALL=ON; scripts/build.sh release millrace; } >&2
            cat build/release/bin/millrace' >millrace
}

# An executable needs the libraries of the Debian release that has built it. Releases come from Debian 12, and so do the
# builds of the Docker command that the scripts print on other systems.
release=bookworm
executable=${MILLRACE:-$root/build/release/bin/millrace}
if [[ ${2:-} == --source || ! -x $executable ]]; then
    executable=
elif in_tarball=$(dirname "$(readlink -f "$executable")")/../libexec/lib/millrace && [[ -x $in_tarball ]]; then
    executable=$in_tarball
elif grep -qsx ID=debian /etc/os-release; then
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
fi
CLUSTER_BASE=$(setting CLUSTER_BASE "debian:$release-slim")
export CLUSTER_BASE CLUSTER_EXECUTABLE=docker/millrace

build() {
    mkdir -p "$logs"
    if [[ -z $executable ]]; then
        rm -rf millrace.lib
        compile
    elif [[ ! $executable -ef millrace ]]; then
        ./copy-executable.sh "$executable" .
    fi
    say "compose.sh: building the images${executable:+ with $executable}; the first time takes minutes (log: $logs/compose.log)"
    compose build >"$logs/compose.log" 2>&1 || { tail -n 20 "$logs/compose.log" >&2 && die "compose.sh: the build failed."; }
}

start() {
    compose up -d "$@"
    wait_healthy
    say "compose.sh: the cluster is healthy. docs/operate/docker.md shows how to go on."
}

# After 'down', only the volumes show that a cluster exists, and its version is that of the image.
if [[ -z $(containers --all --quiet)$(docker volume ls --quiet --filter "$project") ]]; then
    [[ $1 == up ]] || die "compose.sh: there is no cluster. Start one with 'scripts/compose.sh up'."
    build
    start
    exit
fi
if [[ $1 == up ]]; then
    [[ -n $(image_id "$image") ]] || die "compose.sh: the cluster exists, but its image $image does not, so its version is \
unknown. Run 'scripts/compose.sh upgrade' with the executable that it should have."
    say "compose.sh: the cluster exists and keeps its version; 'scripts/compose.sh upgrade' changes that"
    # Compose would replace all containers whose image has been built again, and all at once.
    keep=
    for service in $(services --all); do ! is_outdated "$service" || keep=--no-recreate; done
    start $keep
    exit
fi

for service in $(services --all); do
    compose ps -q "$service" >/dev/null 2>&1 || die "compose.sh: the cluster has the service $service, but the Compose files \
do not. Set COMPOSE_FILE as when you started it."
done
previous=$(image_id "$image")
build
compose rm -f node-image >/dev/null 2>&1

running=$(services)
grep -q '^node' <<<"$running" || running=
upgraded=
restarted=
# renew SERVICE: a stopped service gets the new image at its next start.
renew() {
    local before
    before=$(container_of "$1")
    [[ $1 != node* || $(image_of "$1") == "$(image_id "$image")" ]] || upgraded=yes
    # Compose 1.29 cannot replace a container on a recent engine, but it can create one.
    if is_outdated "$1"; then
        compose stop "$1"
        compose rm -f "$1"
    fi
    grep -qx "$1" <<<"$running" || return 0
    compose up -d --no-deps "$1"
    [[ $(container_of "$1") == "$before" ]] || restarted+=" $1"
}

# The services that do not serve come first, so that the old executable can replace a new one that fails.
serving=
[[ -z $running ]] || serving=$(services --filter health=healthy)
for service in $(services --all); do
    grep -qx "$service" <<<"$serving" || renew "$service"
done
if [[ -z $running ]]; then
    [[ $previous == "$(image_id "$image")" ]] || upgraded=yes
    start
elif ! wait_healthy; then
    [[ -n $restarted || -z $previous ]] || docker tag "$previous" "$image"
    die "compose.sh: the cluster is not healthy, so the upgrade stops. To upgrade it anyway, run 'docker compose stop' first."
fi
for service in $serving; do
    renew "$service"
    [[ $restarted != *" $service" ]] || wait_healthy || die "compose.sh: the cluster is not healthy after the restart of \
$service, so the upgrade stops. Read that service's log, or run the command again with the old executable."
done
[[ -z $restarted ]] || say "compose.sh: restarted$restarted"
version=$(docker run --rm --network none "$image" millrace --version)
if [[ -z $upgraded ]]; then
    say "compose.sh: no node was upgraded, because all have this build of $version already."
else
    say "compose.sh: the nodes are upgraded to $version. When you no longer need to go back, run 'millrace cluster finish-upgrade'."
fi
