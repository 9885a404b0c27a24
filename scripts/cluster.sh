#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Runs a cluster as processes on this machine: see usage() and docs/operate/local-cluster.md. This file checks the arguments
# and installs what is missing, Python included. scripts/local_cluster does the rest.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

usage() {
    cat <<'END'
Usage: scripts/cluster.sh COMMAND DIR

Runs ZooKeeper and three nodes on 127.0.0.1. DIR holds their data and logs.

  start DIR [OPTION...]  start what does not run, and print 'ready controllers=HOST:PORT,HOST:PORT,HOST:PORT';
                         each 'millrace node' gets the options
  start DIR --bookkeeper [OPTION...]
                         the same, but a new cluster uses three of Apache's bookies instead of the nodes' own
  start DIR --security on [OPTION...]
                         the same, but clients need TLS and a user; DIR/secrets/admin.profile is the administrator's
  start DIR --kafka [OPTION...]
                         the same, but from now on each node has a Kafka port, and the last line ends in 'kafka=HOST:PORT,...'
  status DIR             list the processes, and the containers of each node
  kill DIR N             end node N (1, 2 or 3) and its bookie with kill -9
  restart DIR N          start node N and its bookie again
  stop DIR               stop everything and keep the data

The variable MILLRACE names another executable than build/release/bin/millrace.
END
}
refuse() {
    printf 'cluster.sh: %s\n\n' "$1" >&2
    usage >&2
    exit 2
}

# install_missing DIR OPTION...
install_missing() {
    local packages=()
    command -v python3 >/dev/null || packages+=(python3)
    command -v java >/dev/null || packages+=(default-jre-headless)
    [[ -f /usr/share/java/zookeeper.jar ]] || packages+=(libzookeeper-java)
    if [[ " $* " == *" --bookkeeper "* || -f $1/bookie1.conf ]]; then
        command -v mvn >/dev/null || packages+=(maven)
    fi
    ((${#packages[@]} == 0)) || install_packages "cluster packages" install-cluster.log "${packages[@]}"
    export MILLRACE=${MILLRACE:-$root/build/release/bin/millrace}
    if [[ ! -x $MILLRACE ]]; then
        "$root/scripts/install-build.sh"
        "$root/scripts/build.sh" release millrace
    fi
}

if [[ ${1:-} == help || " $* " == *" --help "* || " $* " == *" -h "* ]]; then
    usage
    exit
fi
# The option may also stand before the directory.
if [[ ${1:-} == start && ${2:-} == --bookkeeper ]] && (($# > 2)); then set -- start "$3" --bookkeeper "${@:4}"; fi
case ${1:-} in
start) ;;
status | stop) (($# == 2)) || refuse "'$1' takes one directory." ;;
kill | restart) [[ $# -eq 3 && $3 == [123] ]] || refuse "'$1' takes a directory and a node: 1, 2 or 3." ;;
'') refuse "the command is missing." ;;
*) refuse "'$1' is not a command." ;;
esac
[[ ${2:--} != -* ]] || refuse "a directory must follow '$1'."
[[ -d $2 || ! -e $2 ]] || die "cluster.sh: '$2' is not a directory."

# 'kill' and 'stop' must work after the executable is gone.
[[ $1 == kill || $1 == stop ]] || resolve_millrace
if [[ $1 == start ]]; then install_missing "${@:2}" >&2; fi
command -v python3 >/dev/null || die "cluster.sh: python3 is not installed. 'start' installs it."
# PYTHONSAFEPATH keeps files of the current directory from replacing modules.
PYTHONSAFEPATH=1 PYTHONPATH=$root/scripts exec python3 -B -m local_cluster "$@"
