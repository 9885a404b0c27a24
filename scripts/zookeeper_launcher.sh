#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# bin/millrace-zookeeper of the Debian package and of the tarball. It sets up and runs one server of an ensemble.
set -euo pipefail

usage="Usage: millrace-zookeeper [--dir DIRECTORY] COMMAND
  init NUMBER HOST...   Make this machine the server NUMBER, from 1, of the ensemble of these hosts
  serve                 Run the server until SIGTERM; the log goes to stdout
  shell [OPTION...]     Run ZooKeeper's own client, as in 'shell -server zk1:2181'
DIRECTORY holds the server's data, and its settings in server.cfg. The default is /var/lib/millrace-zookeeper.
Options for Java, such as -Xmx4g, go into the variable JAVA_TOOL_OPTIONS."
program=$(readlink -f -- "$0")
home=${program%/*/*}/share/millrace-zookeeper
java=(java -XX:+ExitOnOutOfMemoryError -XX:-UsePerfData -cp "$home/lib/*")
# Java 25 would warn of Netty's and Snappy's access to native code and memory. Java 17 accepts these spellings too.
java+=(--enable-native-access=ALL-UNNAMED -Dsun.misc.unsafe.memory.access=allow)

# fail CODE MESSAGE. systemd does not restart the server after the code 2, which ZooKeeper also has for bad settings.
fail() {
    printf 'millrace-zookeeper: %s\n' "$2" >&2
    exit "$1"
}

init() {
    local number=${1:-} hosts=("${@:2}") index
    if [[ ! $number =~ ^[1-9][0-9]{0,2}$ ]] || ((number > ${#hosts[@]})); then
        fail 2 "init needs this server's place in the list of hosts, and that list, as in 'init 1 zk1 zk2 zk3'."
    fi
    for index in "${!hosts[@]}"; do
        [[ ${hosts[index]} =~ ^([[:alnum:]._-]+|\[[[:xdigit:]:]+\])$ ]] ||
            fail 2 "'${hosts[index]}' is not a host. Separate the hosts with spaces, give no ports, and put IPv6 addresses in brackets."
    done
    [[ -z $(printf '%s\n' "${hosts[@]}" | sort | uniq -d) ]] || fail 2 "the list names a host twice."
    [[ ! -e $directory/server.cfg ]] || fail 1 "$directory has a server already. To change it, edit server.cfg there."

    umask 027
    mkdir -p "$directory/zookeeper"
    cd "$directory"
    rm -f zookeeper/myid server.cfg.new
    echo "$number" >zookeeper/myid
    {
        echo "# These lines add to $home/zookeeper.cfg, and override it."
        printf 'clientPortAddress=%s\nclientPort=2181\n' "${hosts[number - 1]}"
        for index in "${!hosts[@]}"; do echo "server.$((index + 1))=${hosts[index]}:2888:3888"; done
    } >server.cfg.new
    # Root runs this for the service's user, and may have copied the data of another server here.
    ((EUID != 0)) || chown -R --reference=. zookeeper server.cfg.new
    sync zookeeper/myid zookeeper server.cfg.new
    mv server.cfg.new server.cfg
    sync .
}

serve() {
    [[ -e $directory/server.cfg ]] || fail 2 "$directory has no server.cfg. Run 'millrace-zookeeper init' first."
    command -v java >/dev/null || fail 2 "ZooKeeper needs Java. Install a runtime of version 17 or later."
    cd "$directory"
    # ZooKeeper reads one file, in which the last line for a setting counts.
    { echo "# Each start writes this file. Edit server.cfg instead." && cat "$home/zookeeper.cfg" server.cfg; } >zoo.cfg
    exec "${java[@]}" "-Dlog4j2.configurationFile=$home/log4j2.properties" \
        org.apache.zookeeper.server.quorum.QuorumPeerMain "$PWD/zoo.cfg"
}

directory=/var/lib/millrace-zookeeper
if [[ ${1:-} == --dir && -n ${2:-} ]]; then directory=$2 && shift 2; fi
case ${1:-} in
init) init "${@:2}" ;;
serve) if (($# == 1)); then serve; else fail 2 "serve takes no arguments."$'\n'"$usage"; fi ;;
shell) exec "${java[@]}" org.apache.zookeeper.ZooKeeperMain "${@:2}" ;;
-h | --help) echo "$usage" ;;
*) fail 2 "name a command."$'\n'"$usage" ;;
esac
