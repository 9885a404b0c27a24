#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Runs and checks ZooKeeper and the bookies in the containers of Compose and Kubernetes. The image calls this file
# apache-service.
set -euo pipefail

home=/opt/bookkeeper
zookeeper_host=zookeeper
zookeeper_port=2181
bookie_port=3181
java=(java -Xmx512m -XX:MaxDirectMemorySize=512m -XX:+ExitOnOutOfMemoryError -XX:+UseSerialGC -XX:-UsePerfData
    "-Dlog4j2.configurationFile=$home/log4j2.properties" -cp "$home/lib/*")

# write_settings FILE LINE...: writes the shared settings and these lines to /tmp/FILE.
write_settings() {
    printf '%s\n' "$(<"$home/$1")" "${@:2}" >"/tmp/$1"
}

ask_zookeeper() {
    { echo "$1" >&3 && cat <&3; } 3<>"/dev/tcp/$zookeeper_host/$zookeeper_port"
}

case ${1:-} in
zookeeper)
    write_settings zookeeper.cfg "clientPort=$zookeeper_port" 4lw.commands.whitelist=srvr,dump
    exec "${java[@]}" org.apache.zookeeper.server.ZooKeeperServerMain /tmp/zookeeper.cfg
    ;;
zookeeper-member)
    # One server of an ensemble. The arguments are its number, from 1, and the hosts of all servers.
    mkdir -p zookeeper
    echo "${2:?the number of this server is missing}" >zookeeper/myid
    servers=()
    for host in "${@:3}"; do servers+=("server.$((${#servers[@]} + 1))=$host:2888:3888"); done
    # A restarted pod has a new address, which its name may not show yet. So listen on all addresses, and cache names briefly.
    write_settings zookeeper.cfg "clientPort=$zookeeper_port" 4lw.commands.whitelist=srvr \
        quorumListenOnAllIPs=true "${servers[@]}"
    exec "${java[@]}" -Dsun.net.inetaddr.ttl=2 org.apache.zookeeper.server.quorum.QuorumPeerMain /tmp/zookeeper.cfg
    ;;
bookie)
    # The host name is the bookie's identity, because a container's address changes.
    write_settings bookie.conf "metadataServiceUri=zk+hierarchical://$zookeeper_host:$zookeeper_port/ledgers" \
        "advertisedAddress=$HOSTNAME" "bookiePort=$bookie_port" journalDirectories=/data/journal ledgerDirectories=/data/ledgers
    if [[ ! -e /data/journal/current/VERSION ]]; then
        # Every new bookie tries to create BookKeeper's root, and one wins. Without a root the bookie ends and tries again.
        "${java[@]}" -XX:TieredStopAtLevel=1 org.apache.bookkeeper.bookie.BookieShell -conf /tmp/bookie.conf initnewcluster \
            >/tmp/initnewcluster.log 2>&1 || true
    fi
    exec "$home/bookie.sh" "${java[@]}" org.apache.bookkeeper.server.Main --conf /tmp/bookie.conf
    ;;
check-zookeeper)
    # In an ensemble, the shared name may lead to another server.
    zookeeper_host=127.0.0.1
    [[ $(ask_zookeeper srvr) == *"Mode: "* ]]
    ;;
check-bookie)
    : <>"/dev/tcp/$HOSTNAME/$bookie_port"
    # A bookie opens its port before it registers, and nodes use registered bookies only.
    [[ $(ask_zookeeper dump) == *"/ledgers/available/$HOSTNAME:$bookie_port"* ]]
    ;;
*)
    echo "Usage: apache-service zookeeper | zookeeper-member NUMBER HOST... | bookie | check-zookeeper | check-bookie" >&2
    exit 2
    ;;
esac
