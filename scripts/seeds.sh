#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# seeds.sh [COUNT [PROGRAM...]]: runs the simulated workloads for COUNT seeds each (default 2,000; ctest runs a slice):
#   log, container  crashes and torn writes of journal and container
#   owners          a container whose owners replace each other while they live
#   ledgers         the same for a log on bookies
#   bookies         a client of bookies that break, stall and send nonsense
#   own-bookie      Millrace's bookie through crashes, full disks and damage
#   endtoend        client, controller and segment store; 10,000 seeds take some minutes
#   cluster         the same on three to six nodes with ZooKeeper and either kind of bookies, and changes between them
#   kafka           a topic and Kafka's groups on such nodes; Kafka's transactions between topics that scale or were streams
#   timelines       a copy of a whole cluster, beside its original or after it; a recovery at any moment
#   losses          a container whose storage loses objects, or goes back to an older copy
#   old-logs        a recovery from three, two and one of a dead cluster's disks, without ZooKeeper
#   past            seeks by time under clock jumps, compared with a plain index
#   groups          reader groups under scales, joins, and crashes of readers and servers
#   bookmarks       programs that copy a stream exactly once, alone and in a group, while they and the servers crash
#   workers         exact states for any keys and producers, while key ranges move and workers and servers crash
#   backups         a backup under load and failovers restores to one moment, from which programs go on exactly once
#   merges          merges of segments among truncations, tiering and crashes
#   tables          table segments through crashes and takeovers, checked for linearizability
#   table-clients   updates of tables take effect once, although replies are lost and requests arrive late
#   late            copies of every change arrive late, while objects are deleted and created again under their names
#   users           every node obeys a change of a user, through failovers, lost replies and late requests
#   topics          a partition among truncations, cleanings and crashes, compared with a plain list
#   elastic         the same with scales and transactions, and a replay of the whole log
#   mixed           a server whose topic uses its features in random combinations
#   windows         a queue against a plain list, with deletions and new owners
#   queues          share consumers in key order, while their server fails
#   transactions    all or none, once and in order, on one server and in a cluster
#   history         streams that drop old epochs, with crashes and a feature level that rises
#   mirror          two mirrors of a stream that scales, rolls and is truncated, under kills
#   tls             damaged TLS handshakes at a listener
#   ledger          the model of the ledger client, for a thousand times COUNT; the log lists the planted mistakes that it noticed
# The seeds run on all cores. A failure prints the command that replays its seed. MILLRACE_FIRST_SEED=n begins elsewhere,
# and so does MILLRACE_FIRST_SEED=random. TEST_SCALE multiplies COUNT.
# A batch of up to 250 seeds fails if it takes over five minutes plus 20 s for each seed.
# At the end: what it took in core-hours, and which unlikely places were reached (probes.py). --list prints the workloads.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

workloads=(log container owners ledgers bookies own-bookie endtoend cluster kafka timelines losses old-logs past groups bookmarks workers backups merges tables table-clients late users topics elastic mixed windows queues transactions history mirror tls ledger)
[[ ${1:-} != --list ]] || { say "${workloads[*]}" && exit; }
count=${1:-2000}
[[ $count =~ ^[1-9][0-9]*$ ]] || die "seeds.sh: '$count' is not a number of seeds."
shift || true
count=$((count * ${TEST_SCALE:-1}))
[[ ${MILLRACE_FIRST_SEED:-} != random ]] || MILLRACE_FIRST_SEED=$((SRANDOM / 4))
declare -A known=([log]=segmentstore/log/millrace_log_sim_test
    [container]=segmentstore/container/millrace_container_sim_test
    [owners]=segmentstore/container/millrace_container_owners_test
    [ledgers]=segmentstore/log/ledger/millrace_ledgers_sim_test
    [bookies]=segmentstore/log/ledger/millrace_ledger_test
    [own-bookie]=segmentstore/log/bookie/millrace_bookie_sim_test
    [losses]=segmentstore/container/millrace_container_losses_test
    [old-logs]=server/recovery/millrace_old_log_test
    [past]=segmentstore/container/millrace_container_past_test
    [groups]=tests/endtoend/groups/millrace_sim_groups_test
    [bookmarks]=tests/endtoend/groups/millrace_sim_bookmarks_test
    [workers]=tests/endtoend/groups/millrace_sim_workers_test
    [backups]=tests/endtoend/groups/millrace_sim_backups_test
    [merges]=segmentstore/container/millrace_container_merges_test
    [tables]=segmentstore/tables/millrace_table_segments_test
    [table-clients]=tests/endtoend/sim/millrace_sim_tables_test
    [late]=tests/endtoend/sim/millrace_sim_late_requests_test
    [users]=tests/endtoend/sim/millrace_sim_controllers_test
    [topics]=segmentstore/topics/millrace_topics_test
    [elastic]=segmentstore/topics/millrace_elastic_topics_test
    [mixed]=server/kafka/millrace_mixed_features_test
    [windows]=segmentstore/groups/millrace_kafka_window_test
    [queues]=server/queues/millrace_kafka_queues_test
    [transactions]=tests/endtoend/sim/millrace_sim_transactions_test
    [history]=controller/millrace_controller_workflow_test
    [timelines]=tests/endtoend/sim/millrace_sim_timelines_test
    [kafka]=tests/endtoend/sim/millrace_sim_kafka_test
    [mirror]=cli/mirror/millrace_mirror_test
    [tls]=common/tls/millrace_tls_test
    [cluster]=tests/endtoend/sim/millrace_sim_nodes_test
    [endtoend]=tests/endtoend/sim/millrace_sim_endtoend_test [ledger]=tests/model/ledger/millrace_ledger_model)
wanted=("$@")
((${#wanted[@]} > 0)) || wanted=("${workloads[@]}")
programs=()
for name in "${wanted[@]}"; do
    [[ -n ${known[$name]:-} ]] || die "seeds.sh: '$name' is not a workload. Choose from: ${!known[*]}."
    programs+=("${known[$name]}")
done
"$root/scripts/build.sh" release "${programs[@]##*/}"
mkdir -p "$logs"
export MILLRACE_PROBES=${MILLRACE_PROBES:-$logs/probes}
rm -f "$MILLRACE_PROBES"
# run_seeds PROGRAM: the model is a program of its own, the others are GoogleTest cases.
run_seeds() {
    if [[ $1 == *_model ]]; then
        nice "$root/build/release/$1" $((1000 * count)) "${MILLRACE_FIRST_SEED:-1}" &&
            nice "$root/build/release/$1" $((1000 * count)) "${MILLRACE_FIRST_SEED:-1}" first-cluster &&
            nice "$root/build/release/$1" $((100 * count)) "${MILLRACE_FIRST_SEED:-1}" mixed-bookies || return
        # The rarest mistakes need luck. One that stays "clean" in the log for many runs is a gap in the model.
        nice "$root/build/release/$1" $((100 * count)) "${MILLRACE_FIRST_SEED:-1}" mistakes || true
    else
        # Batches keep all cores busy, and a seed that aborts takes only the rest of its batch along.
        local first=${MILLRACE_FIRST_SEED:-1} batch=$((count < 1000 ? (count + 3) / 4 : 250)) offset
        # A seed that hangs would block all later checks. SIGABRT makes it print its replay command.
        local seconds=$((300 + 20 * batch))
        # shellcheck disable=SC2016 # the inner shell expands $0 and $1
        for ((offset = 0; offset < count; offset += batch)); do
            echo "MILLRACE_FIRST_SEED=$((first + offset)) MILLRACE_SEEDS=$((count - offset < batch ? count - offset : batch))"
        done | xargs -P "$(nproc)" -I '{}' bash -c '{} timeout --verbose --foreground -s ABRT "$1" nice "$0" --gtest_filter="Seeds/*" || exit 1' \
            "$root/build/release/$1" "$seconds"
    fi
}
failed=0
TIMEFORMAT='%U %S'
core_seconds=0
for program in "${programs[@]}"; do
    begin=$SECONDS
    log=$logs/${program##*/}.log
    status=0
    cpu=$({ time run_seeds "$program" >"$log" 2>&1; } 2>&1) || status=1
    core_seconds=$(awk -v before="$core_seconds" '{ print before + $1 + $2 }' <<<"${cpu##*$'\n'}")
    if ((status == 0)); then
        say "${program##*/}: $(grep -cE '^\[       OK \]| (clean:|VIOLATION) ' "$log") cases passed in $((SECONDS - begin)) s"
    else
        grep -E '^replay:|^timeout:|^\[  FAILED  \]|^none .* VIOLATION|^[a-z].* clean:' "$log" | sort -u | head -n 20 >&2 || tail -n 20 "$log" >&2
        say "${program##*/}: FAILED after $((SECONDS - begin)) s (log: $log)"
        failed=1
    fi
done
say "$(awk -v seconds="$core_seconds" 'BEGIN { printf "%.2f core-hours", seconds / 3600 }')"
if [[ -s $MILLRACE_PROBES ]]; then
    "$root/scripts/probes.py" "$MILLRACE_PROBES" >"$logs/probes.txt"
    say "$(tail -n 1 "$logs/probes.txt") (counts: $logs/probes.txt)"
fi
exit "$failed"
