#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh [--all] [PART...]: installs what the tests need, builds the product once, and runs the first tier of tests,
# which touches every feature and client. The parts, in this order:
#   install  packages; a failure ends the run
#   quick    the executable, and a first verdict: a server takes and returns events, also through the command line's errors
#   system   real servers, the command line, the console and the packages
#   java     our Java client and Pravega's, unmodified, against a server
#   cluster  real clusters: kills, and the data of released versions
#   unit     unit tests, simulations and conformance tests
# Without PART, all of these. The parts system, java and cluster run together, several tests at a time.
# The following parts run only if you name them, and the first four install further packages. --all adds lint and second.
#   lint     format, types and common mistakes (scripts/lint.sh)
#   tidy     clang-tidy on recent changes (scripts/tidy.py)
#   second   the second tier: further cases and seeds
#   night    the tests that tests/tiers.cmake leaves to the night; scripts/nightly.sh runs them and much more
#   asan     most unit tests and simulations with the address and undefined-behaviour sanitizers
#   tsan     the tests of code that meets threads, with the thread sanitizer
# The last lines give the dearest tests and the time of each part, and name the tests that did not run.
# build/logs/costs.txt has the processor seconds and the seconds of each test.
# TESTS_BEGIN_BY and TESTS_END_BY are seconds of the epoch. After the first, second and night start no further test; the
# other ends them and tidy.
# Exits with 0 only when every part has passed.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"
# Other kinds of Linux can run the parts that install nothing.
[[ $OSTYPE == linux* && -n $(command -v nproc) ]] || need_debian

usual=(install quick system java cluster unit)
all=("${usual[@]}" lint tidy second night asan tsan)
parts=()
added=()
for word in "$@"; do
    if [[ $word == --all ]]; then added=(lint second); else parts+=("$word"); fi
done
((${#parts[@]} > 0)) || parts=("${usual[@]}")
parts+=("${added[@]}")
for part in "${parts[@]}"; do
    [[ " ${all[*]} " == *" $part "* ]] || die "test.sh: '$part' is not a part; the parts are ${all[*]}."
done
wanted() { [[ " ${parts[*]} " == *" $1 "* ]]; }

jobs=$(nproc)
# A test of real servers waits for about half of its time. The limit spares the memory of large machines.
slots=$((jobs < 8 ? 2 * jobs : 16))
failed=()
verdicts=()
ctest_log=$logs/ctest.log
export TEST_COSTS=$logs/costs.txt
unreached=$logs/unreached.txt
mkdir -p "$logs"
truncate --size 0 "$ctest_log" "$TEST_COSTS" "$unreached"

begin_by=${TESTS_BEGIN_BY:-} end_by=${TESTS_END_BY:-}
unset TESTS_BEGIN_BY TESTS_END_BY
[[ $begin_by$end_by =~ ^[0-9]*$ ]] || die "test.sh: TESTS_BEGIN_BY and TESTS_END_BY take seconds of the epoch, as from 'date +%s'."
has_come() { [[ -n $1 ]] && ((EPOCHSECONDS >= $1)); }
# before TIME SIGNAL COMMAND...: at that time, if there is one, ends the command and its children, which is no failure.
before() {
    local time=$1 signal=$2 status=0
    shift 2
    [[ -n $time ]] || { "$@"; return; }
    local seconds=$((time - EPOCHSECONDS))
    ((seconds > 0)) || return 0
    timeout --signal "$signal" "$seconds" "$@" </dev/null || status=$?
    ((status == 0)) || { ((status == 124 || status == 137)) && has_come "$time"; }
}

# Sets cpu to the processor seconds of all commands that have ended. A subshell would count from zero.
read_cpu() {
    times >"$logs/times"
    cpu=$(awk -F '[ms ]+' 'NR == 2 { printf "%d", ($1 + $3) * 60 + $2 + $4 }' "$logs/times")
}
# run_part NAME FUNCTION: remembers the function's time and a failure, and goes on.
run_part() {
    local name=$1 begin=$SECONDS verdict=passed
    say "== $name"
    read_cpu
    local cpu_before=$cpu
    # Not as a condition: bash would ignore failures inside of the function.
    set +e
    (set -e; "$2")
    local status=$?
    set -e
    ((status == 0)) || verdict=FAILED failed+=("$name")
    read_cpu
    verdicts+=("$(printf '== %-8s %s, %d s, %d s of CPU' "$name:" "$verdict" $((SECONDS - begin)) $((cpu - cpu_before)))")
    say "${verdicts[-1]}"
}
part() {
    if wanted "$1"; then run_part "$1" "test_$1"; fi
}
ctest_until=
run_ctest() {
    local directory=$root/build/$1 status=0
    local details=$directory/Testing/Temporary/LastTest.log
    shift
    rm -f "$details"
    before "$ctest_until" KILL ctest --test-dir "$directory" --output-on-failure --no-tests=error "$@" | tee -a "$ctest_log" || status=1
    # ctest counts a program as passed although it has skipped some of its cases.
    [[ ! -e $details ]] ||
        awk '/^[0-9]+\/[0-9]+ Test: / { name = $3 } /^OK \(skipped=|^\[  SKIPPED \]/ { print "\t0 - " name " (Some cases skipped)" }' \
            "$details" >>"$ctest_log"
    return "$status"
}
count_failures() { awk '/Test +#[0-9]+: .*\*\*\*/ && !/Skipped/ { count++ } END { print count + 0 }' "$ctest_log"; }
# A failure would otherwise be lost among the lines of all the tests that passed.
repeat_failures() {
    awk '/Test +#[0-9]+: / { failed = /\*\*\*/ && !/Skipped/ } /^ +Start +[0-9]+: |tests passed, / { failed = 0 } failed' "$ctest_log" | tail -n 150
}
name_costs() {
    sort -rn -o "$TEST_COSTS" "$TEST_COSTS"
    # Nobody can open the logs of continuous integration afterwards.
    awk -v all="${CI:-}" 'NR <= 20 || all { printf "== cost: %6.1f s of CPU, %4d s, %s\n", $1, $2, $3 }' "$TEST_COSTS"
    [[ ! -s $TEST_COSTS ]] || say "== the cost of each test: $TEST_COSTS"
}
name_skipped() {
    [[ ! -s $unreached ]] || say "== not checked: for lack of time, $(xargs <"$unreached")"
    local lines
    lines=$(awk 'FILENAME == ARGV[1] { late[$1]; next } !($3 in late)' "$unreached" "$ctest_log")
    sed -nE 's/^\s+[0-9]+ - (system\..*) \(Skipped\)$/== cannot run on this machine: \1/p' <<<"$lines"
    local partly
    partly=$(sed -nE '/ - system\..*\(Skipped/d; s/^\s+[0-9]+ - (\S+) \((Some cases s|S)kipped\)$/\1/p' <<<"$lines" | sort -u | xargs)
    [[ -z $partly ]] || say "== with cases that run only at night, or do not apply here: $partly"
}

# compile_in_gaps [TARGET]: builds the servers in the background, and then the target. Downloads and real servers leave
# the processors idle for much of the time, and the target compiles in those gaps: the kernel runs a process of the idle
# class only when no other wants to run. The part that needs the target finishes that build, and reports its errors.
compiler=
servers=millrace_system_tests
servers_built=$logs/servers-built
compile_in_gaps() {
    rm -f "$servers_built"
    # The job gets a process group, so that one signal ends all of it.
    set -m
    {
        "$root/scripts/build.sh" release "$servers" && touch "$servers_built" && (($# > 0)) &&
            exec chrt --idle 0 ninja -C "$root/build/release" -j "$jobs" -k 0 "$1" >"$logs/build-in-gaps.log" 2>&1
    } </dev/null &
    compiler=$!
    set +m
}
wait_for_servers() {
    while [[ ! -e $servers_built ]] && kill -0 "$compiler" 2>/dev/null; do sleep 0.2; done
    [[ -e $servers_built ]]
}
stop_compiling() {
    [[ -n $compiler ]] || return 0
    kill -- "-$compiler" 2>/dev/null || true
    wait "$compiler" 2>/dev/null || true
    compiler=
}
trap stop_compiling EXIT

declare -A tests_of=(
    [quick]='usage|no_server|standalone|stream|data'
    [java]='java|java_client|flink.*'
    [cluster]='cluster.*'
)

# ctest reads only this folder, because the programs of the others may be half linked.
real_servers() {
    wait_for_servers
    run_ctest release/tests/system -j "$slots" -LE '^(second|nightly)$' "$@"
}
sanitized() {
    "$root/scripts/build.sh" "$1" millrace_tests
    run_ctest "$1" -j "$jobs" -L '^checked$'
}
needs_all_packages() { wanted lint || wanted tidy || wanted second || wanted night; }
test_install() {
    if needs_all_packages; then "$root/scripts/install-tests.sh"; else "$root/scripts/install-tests.sh" first; fi
}
test_quick() { real_servers -R "^system\.(${tests_of[quick]})\$"; }
test_lint() { "$root/scripts/lint.sh"; }
# The part "system" has the tests that no other part names.
test_servers() {
    local name taken='' left="${tests_of[quick]}"
    for name in java cluster; do
        if wanted "$name"; then taken+="|${tests_of[$name]}"; else left+="|${tests_of[$name]}"; fi
    done
    if wanted system; then taken='|.*'; fi
    real_servers -R "^system\.(${taken#|})\$" -E "^system\.($left)\$"
}
test_unit() {
    "$root/scripts/build.sh" release millrace_first_tier
    run_ctest release -j $((jobs + 1)) -E '^system\.' -LE '^(second|nightly)$'
}
# later_tier LABEL TARGET: the real servers run while the programs compile.
later_tier() {
    local label="^$1\$" target=$2 ctest_until=$end_by status=0 failures names
    # The model of the ledger client shares no code with the product, and has its own part of the night.
    local model='model\.'
    failures=$(count_failures)
    export TEST_BEGIN_BY=$begin_by
    if ! has_come "$begin_by"; then
        trap stop_compiling EXIT
        compile_in_gaps "$target"
        wait_for_servers
        run_ctest release/tests/system -j "$slots" -L "$label" || status=1
        stop_compiling
    fi
    before "$begin_by" TERM "$root/scripts/build.sh" release "$target"
    has_come "$begin_by" || run_ctest release -j $((jobs + 1)) -L "$label" -E "^(system\.|$model)" || status=1
    if has_come "$begin_by" || has_come "$end_by"; then
        names=$(ctest --test-dir "$root/build/release" --show-only -L "$label" -E "^$model" | sed -nE 's/^ *Test +#[0-9]+: //p')
        grep -vxFf <(sed -nE '/Skipped/d; s/.* Test +#[0-9]+: (\S+) .*/\1/p' "$ctest_log") <<<"$names" >>"$unreached" || true
    fi
    # A ctest that was ended gives no verdict on the tests that it had finished.
    ((status == 0 && $(count_failures) == failures))
}
test_second() { later_tier second millrace_second_tier; }
test_night() {
    servers=millrace_night_system_tests
    later_tier nightly millrace_tests
}
test_tidy() {
    "$root/scripts/build.sh" release millrace
    "$root/scripts/tidy.py" ${end_by:+"--seconds=$((end_by > EPOCHSECONDS ? end_by - EPOCHSECONDS : 0))"}
}
test_asan() { sanitized asan; }
test_tsan() { sanitized tsan; }

together=
for name in system java cluster; do
    if wanted "$name"; then together+=+$name; fi
done
if needs_all_packages; then parts+=(install); fi
# The executable needs none of the tests' packages, so it compiles while they download.
if wanted install; then "$root/scripts/install-build.sh"; fi
if wanted quick || [[ -n $together ]]; then
    if wanted unit; then compile_in_gaps millrace_first_tier; else compile_in_gaps; fi
fi
part install
((${#failed[@]} == 0)) || die "== failed: install. No test has run, because their packages are missing."
part quick
part lint
if [[ -n $together ]]; then run_part "${together#+}" test_servers; fi
stop_compiling
for name in unit tidy second night asan tsan; do part "$name"; done

repeat_failures
name_costs
printf '%s\n' "${verdicts[@]}"
name_skipped
((${#failed[@]} == 0)) || die "== failed: ${failed[*]}"
read_cpu
say "== all parts have passed in $(((SECONDS + 30) / 60)) minutes, with $(((cpu + 30) / 60)) minutes of CPU"
