#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# quickstart.sh [--cluster [--bookkeeper]] [FILE]: from a clone on a fresh Debian 12 or 13 to events that survived kill -9.
# Installs, builds, starts a server on a directory of its own, writes a real file into a stream of four
# segments while one segment is split, two are merged and the server is killed and restarted, then
# reads everything back and checks every line. FILE: by default the system's own package log.
# With --cluster, three nodes run instead of the server, and the killed node stays dead.
# With --bookkeeper, the nodes use three of Apache's bookies instead of their own.
# quickstart.sh --flink instead shows a Flink job that grows and shrinks with the load of a Kafka producer.
# quickstart.sh --state shows C++ workers that drain a backlog together, and count exactly although one is killed.
# The variable MILLRACE names an executable or a release's tarball to use instead of building one.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

usage="Usage: scripts/quickstart.sh [--cluster [--bookkeeper]] [FILE], or scripts/quickstart.sh --flink|--state"
cluster='' bookkeeper='' flink='' state='' own_file=''
for argument; do
    case $argument in
    --cluster) cluster=yes ;;
    --bookkeeper) bookkeeper=yes ;;
    --flink) flink=yes ;;
    --state) state=yes ;;
    -h | --help) say "$usage" && exit ;;
    -*) die "quickstart.sh: '$argument' is not an option. $usage" ;;
    *)
        [[ -z $own_file ]] || die "$usage"
        [[ -f $argument && -r $argument ]] || die "quickstart.sh: '$argument' is not a file that can be read."
        own_file=$argument
        ;;
    esac
done
[[ -z $bookkeeper || -n $cluster ]] || die "quickstart.sh: --bookkeeper needs --cluster. $usage"
[[ -z $flink || -z $state$cluster$own_file ]] || die "quickstart.sh: --flink takes no other argument. $usage"
[[ -z $state || -z $cluster$own_file ]] || die "quickstart.sh: --state takes no other argument. $usage"
[[ $OSTYPE == linux* ]] || need_debian
resolve_millrace

millrace=${MILLRACE:-$root/build/release/bin/millrace}
file=${own_file:-/var/log/dpkg.log}
lines_min=1000
lines_made=50000
feed_batches=200  # the file is fed in this many pieces, so that there is time to do things meanwhile
feed_pause=0.03
stream=quickstart/events
# The package is the fourth word of a line of dpkg.log, and the fifth of its "status" lines.
package_key='^\S+ \S+ (?:status \S+|\S+) (\S+)'

work='' server='' writer='' feeder='' demo='' step=preparing finished=''

on_exit() {
    local code=$?
    set +e
    exec 3>&-
    for pid in $demo $feeder $writer $server; do kill "$pid" 2>/dev/null; done
    for pid in $demo $feeder $writer $server; do wait "$pid" 2>/dev/null; done
    if [[ -z $finished ]]; then
        [[ -z $work || ! -d $work/cluster ]] || cluster_do stop
        ((code != 0)) || code=1
        echo >&2
        echo "quickstart.sh failed while $step." >&2
        if [[ -n $work && -d $work ]]; then
            echo "Logs and data are kept in $work." >&2
            [[ ! -f $work/server.log ]] || { echo "The server's log ends with:" && tail -n 5 "$work/server.log"; } >&2
            echo "If the reason is not clear from them, run scripts/quickstart.sh again after removing that directory." >&2
        else
            echo "The message above says why; the logs of installing and building are in $logs." >&2
        fi
        exit "$code"
    fi
    rm -rf "$work"
}
trap on_exit EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

number=0
announce() {
    number=$((number + 1))
    step=$1
    printf '[%2d] %s\n' "$number" "$1"
}
result() { printf '     %s\n' "$*"; }
indent() { sed 's/^/     /'; }

# Polls every 20 ms. wait_for SECONDS COMMAND...: fails when the command has not succeeded by then.
wait_for() {
    local until=$((SECONDS + $1))
    shift
    until "$@"; do
        ((SECONDS <= until)) || return 1
        sleep 0.02
    done
}

ready_line() { grep -m1 '^ready ' "$work/ready" 2>/dev/null; }
server_up_or_dead() { ready_line >/dev/null || ! kill -0 "$server" 2>/dev/null; }
# start_server CONTROLLER_PORT SEGMENTSTORE_PORT HTTP_PORT: 0 is any free port.
start_server() {
    : >"$work/ready"
    "$millrace" standalone --data-dir "$work/data" --controller-port "$1" --segmentstore-port "$2" --http-port "$3" \
        >"$work/ready" 2>>"$work/server.log" 3>&- &
    server=$!
    { wait_for 30 server_up_or_dead && ready_line >/dev/null; } || die "The server did not start; see $work/server.log."
    local ready
    ready=$(ready_line)
    result "$ready (pid $server)"
    controller=$(sed -n 's/.* controller=\([^ ]*\).*/\1/p' <<<"$ready")
    segmentstore=$(sed -n 's/.* segmentstore=\([^ ]*\).*/\1/p' <<<"$ready")
    http=$(sed -n 's/.* http=\([^ ]*\).*/\1/p' <<<"$ready")
    export MILLRACE_CONTROLLER=$controller
}

crash_server() {
    announce "killing the server with kill -9 in the middle of writing"
    { kill -9 "$server" && wait "$server"; } 2>/dev/null || true  # bash would report the death too
    result "pid $server is gone; the writer (pid $writer) does not know yet and will reconnect"
    announce "restarting it on the same directory and ports"
    start_server "${controller##*:}" "${segmentstore##*:}" "${http##*:}"
}

cluster_do() { "$root/scripts/cluster.sh" "$1" "$work/cluster" "${@:2}"; }
start_cluster() {
    { cluster_do start ${bookkeeper:+--bookkeeper} >"$work/ready"; } 2>&1 | indent
    result "$(ready_line)"
    MILLRACE_CONTROLLER=$(ready_line | cut -d= -f2)
    export MILLRACE_CONTROLLER
    "$millrace" cluster status | indent
}
# Prints the node that has taken the most events. Another node may have no segment of the stream.
busiest_node() {
    local node address
    cluster_do status | sed -n 's/^node\([123]\) .* http=/\1 /p' | while read -r node address; do
        curl -fsS --noproxy '*' "http://$address/metrics" |
            awk -v node="$node" '/^millrace_segmentstore_appended_events_total/ { n += $NF } END { print n + 0, node }'
    done | sort -n | tail -n 1 | cut -d' ' -f2
}
crash_node() {
    announce "killing node $1, the busiest,${bookkeeper:+ and its bookie} with kill -9 in the middle of writing"
    cluster_do kill "$1" 2>&1 | indent
    result "the other nodes find it gone, and take over its segments"
}

wait_fed() {
    [[ -z $feeder ]] || wait "$feeder" || die "The writer ended early: $(tail -n 2 "$work/write.log")"
    feeder=
}
# feed FROM TO: passes these percent of the file to the writer in the background, after the part before. The last line
# waits for the last part, so even a short file is still being written at the kill.
feed() {
    local first=$(($1 * ${#batches[@]} / 100)) end=$(($2 * ${#batches[@]} / 100)) batch
    wait_fed
    for batch in "${batches[@]:first:end-first}"; do
        cat "$batch"
        sleep "$feed_pause"
    done >&3 &
    feeder=$!
}

if [[ -z ${MILLRACE:-} ]]; then
    announce "installing packages (a few minutes on a fresh machine)"
    "$root/scripts/install-build.sh"
    announce "building (some minutes the first time)"
    # The client library is made of the same objects: its link takes a second, and the tour of the README installs it.
    "$root/scripts/build.sh" release millrace millrace_client_shared
elif [[ -n $cluster ]] && ! command -v curl >/dev/null; then
    install_packages "quick start packages" install-quickstart.log curl
fi

mkdir -p "$root/build"
work=$(mktemp -d "$root/build/quickstart.XXXXXX")
input=$work/input

if [[ -n $flink ]]; then
    announce "building the connector and downloading Flink (some minutes the first time)"
    { command -v python3 && command -v kcat; } >/dev/null ||
        install_packages "quick start packages" install-quickstart.log python3 kcat
    "$root/scripts/flink.sh" jar 2>&1 | indent
    announce "counting a Kafka producer's records by key, while its load rises eightfold and falls (about three minutes)"
    MILLRACE=$millrace python3 -B "$root/scripts/flink_demo.py" "$work" "$root/build/flink.svg" &
    demo=$!
    wait "$demo"
    demo='' finished=yes
    say
    say "The job grew and shrank with its topic, and counted every record once and in order, although a node died."
    say "The plot is in $root/build/flink.svg. docs/use/flink.md shows how to go on."
    exit
fi

if [[ -n $state ]]; then
    announce "building client/examples/telemetry against the installed library"
    # The executable lies in a build directory, or is installed beside the library.
    prefix=$(dirname "$(dirname "$(readlink -f "$millrace")")")
    {
        if [[ -f $prefix/CMakeCache.txt ]]; then
            cmake --install "$prefix" --prefix "$work/prefix" --component client
            prefix=$work/prefix
        fi
        cmake -S "$root/client/examples/telemetry" -B "$work/telemetry" -DCMAKE_PREFIX_PATH="$prefix"
        cmake --build "$work/telemetry" --parallel 2 --target gateway counter
    } >"$work/build.log"
    announce "starting a server on $work/data"
    start_server 0 0 0
    announce "counting the readings of each machine while a backlog builds up (about a minute)"
    MILLRACE=$millrace python3 -B "$root/scripts/state_demo.py" "$work" "$root/build/state.svg" &
    demo=$!
    wait "$demo"
    demo='' finished=yes
    say
    say "Workers joined and drained the backlog, one was killed, and every count is exact."
    say "The plot is in $root/build/state.svg. docs/use/telemetry.md explains it."
    exit
fi

announce "choosing lines to write"
if [[ ! -r $file ]]; then
    : >"$input"
elif [[ $(od -An -N2 -tx1 <"$file") =~ ff\ fe|fe\ ff ]]; then
    result "$file is UTF-16: converting a copy to UTF-8"
    iconv -f UTF-16 -t UTF-8 <"$file" >"$input"
else
    cat "$file" >"$input"
fi
have=$(awk 'END { print NR }' "$input")
key_words=(--key-regex "$package_key")
if [[ -n $own_file ]] && ((have > 0)); then
    key_words=(--key-field 1)
elif ((have < lines_min)); then
    result "$file has $have lines, too few to show anything: making $lines_made in the format of a package log"
    awk -v n=$lines_made 'BEGIN {
        split("install configure upgrade trigproc", actions, " ")
        for (i = 0; i < n; i++)
            if (i % 3) printf "2026-01-01 %02d:%02d:%02d status installed package-%d:amd64 1.%d\n", i / 3600 % 24, i / 60 % 60, i % 60, i * 7919 % 997, i
            else printf "2026-01-01 %02d:%02d:%02d %s package-%d:amd64 1.%d 1.%d\n", i / 3600 % 24, i / 60 % 60, i % 60, actions[i % 4 + 1], i * 7919 % 997, i, i + 1
    }' >"$input"
fi
lines=$(awk 'END { print NR }' "$input")
bytes=$(stat -c %s "$input")
# shellcheck disable=SC2016  # the fields are awk's
if [[ ${key_words[0]} == --key-regex ]]; then
    result "$lines lines, $bytes bytes, keyed by package"
    awk_key='($4 == "status" ? $6 : $5)'
else
    result "$lines lines, $bytes bytes of $file, keyed by the first word"
    awk_key='$2'
fi

if [[ -n $cluster ]]; then
    announce "starting ZooKeeper${bookkeeper:+, three bookies} and three nodes in $work/cluster"
    start_cluster
else
    announce "starting a server on $work/data"
    start_server 0 0 0
fi

announce "creating scope and stream with 4 segments"
"$millrace" scope create quickstart >/dev/null
"$millrace" stream create "$stream" --segments 4 >/dev/null
"$millrace" stream describe "$stream" | indent

announce "writing, each line with its number before it"
split --lines=$(((lines + feed_batches - 1) / feed_batches)) -d -a 3 "$input" "$work/batch."
batches=("$work"/batch.*)
mkfifo "$work/pipe"
"$millrace" write "$stream" --number "${key_words[@]}" --retry-timeout 2m <"$work/pipe" 2>"$work/write.log" &
writer=$!
exec 3>"$work/pipe"

feed 0 20
feed 20 40
announce "splitting segment 0 while it is being written"
"$millrace" stream scale "$stream" --split 0.0 | indent
feed 40 60
announce "merging segments 2 and 3 while they are being written"
"$millrace" stream scale "$stream" --merge 0.2,0.3 | indent
announce "looking at the epochs of the stream"
"$millrace" stream epochs "$stream" | indent
[[ -z $cluster ]] || victim=$(busiest_node)
feed 60 80
if [[ -n $cluster ]]; then crash_node "$victim"; else crash_server; fi
announce "waiting for the writer to finish"
feed 80 100
wait_fed
exec 3>&-
wait "$writer" || { cat "$work/write.log" >&2; die "The writer failed."; }
writer=
result "$(tail -n 1 "$work/write.log")"
[[ $(tail -n 1 "$work/write.log") == "acknowledged $lines event"* ]] || die "That should have been $lines events."

announce "reading everything back"
"$millrace" read "$stream" >"$work/output"
result "$(wc -l <"$work/output") events"

announce "checking that every line came back exactly once and unchanged"
export LC_ALL=C
awk '{ print NR " " $0 }' "$input" | sort >"$work/expected.sorted"
sort "$work/output" >"$work/output.sorted"
if ! cmp -s "$work/expected.sorted" "$work/output.sorted"; then
    comm -23 "$work/expected.sorted" "$work/output.sorted" | head -n 3 | sed 's/^/     lost: /' >&2
    comm -13 "$work/expected.sorted" "$work/output.sorted" | head -n 3 | sed 's/^/     doubled or damaged: /' >&2
    die "What came back is not what was written: this is a bug in Millrace. Please report it with the logs in $work."
fi
result "$lines of $lines lines, none lost, none doubled"

announce "checking that the lines of each key came back in order"
awk -F '[ \t]+' "{ key = $awk_key
       if (!(key in last)) keys++
       else if (\$1 + 0 <= last[key]) { print \"     line \" \$1 \" of key \" key \" came after line \" last[key]; bad = 1 }
       last[key] = \$1 + 0 }
     END { if (bad) exit 1; print \"     \" keys \" keys, all in order\" }" "$work/output" ||
    die "A key's lines came back out of order: this is a bug in Millrace. Please report it with the logs in $work."

if [[ -n $cluster ]]; then
    announce "looking at the cluster without node $victim"
    "$millrace" cluster status | indent
    announce "stopping the cluster"
    cluster_do stop 2>"$work/stop.log" || die "$(<"$work/stop.log")"
    finished=yes
    cat <<END

Everything that was written came back, in order, through a split, a merge and the loss of a node.
How to go on:
  export PATH=${millrace%/*}:\$PATH
  export MILLRACE_CONTROLLER=\$(scripts/cluster.sh start ~/millrace-cluster | cut -d= -f2)
  millrace cluster status
  scripts/cluster.sh kill ~/millrace-cluster 2
  scripts/cluster.sh restart ~/millrace-cluster 2
  scripts/cluster.sh stop ~/millrace-cluster
END
    exit
fi

announce "measuring throughput on another stream: 1,000,000 events of 100 bytes, durable"
"$millrace" stream create quickstart/bench --segments 4 >/dev/null
# At full speed, the latencies measure only the writer's own queue.
"$millrace" bench write quickstart/bench --events 1000000 --size 100 --writers 2 | grep -v '^latency' | indent
begin=$(date +%s%N)
events=$("$millrace" read quickstart/bench | wc -l)
((events == 1000000)) || die "Only $events of 1000000 events came back."
took=$((($(date +%s%N) - begin) / 1000000 + 1))
result "read back: $events events in $took ms, $((events * 1000 / took)) events/s"
announce "measuring the latency of a lone event, until it is on disk"
"$millrace" bench latency quickstart/bench --events 500 | grep '^latency' | indent

announce "stopping the server"
kill "$server"
wait "$server" || die "The server did not stop cleanly; see $work/server.log."
server=
finished=yes
cat <<END

Everything that was written came back, in order, through a split, a merge and a kill -9.
How to go on:
  export PATH=${millrace%/*}:\$PATH
  millrace standalone --data-dir ~/millrace-data        # a server of your own; stop it with Ctrl-C
  millrace scope create logs && millrace stream create logs/mine --segments 4
  millrace write logs/mine /var/log/dpkg.log --key-field 5
  millrace read logs/mine --follow
  millrace help                                         # all commands
END
