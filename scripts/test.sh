#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh [--all] [PART...]: installs what the tests need, builds the product once, and runs the first tier of tests,
# which touches every feature and client. The parts, in this order:
#   install  packages
#   quick    the executable, and a first verdict: a server takes and returns events, also through the command line's errors
#   lint     format, types and common mistakes (scripts/lint.sh)
#   system   real servers, the command line, the console and the packages
#   java     our Java client and Pravega's, unmodified, against a server
#   cluster  real clusters: kills, and the data of released versions
#   unit     unit tests, simulations and conformance tests
# Without PART, all of these. The parts system, java and cluster run together, several tests at a time.
# The following parts run only if you name them:
#   second   the second tier: the remaining cases and seeds, Apache's bookies, Compose and the fuzzers' corpora. --all adds it
#   tidy     clang-tidy on recent changes (scripts/tidy.py)
#   asan     most unit tests and simulations with the address and undefined-behaviour sanitizers
#   tsan     the tests of code that meets threads, with the thread sanitizer
# The last lines give the longest tests and the time of each part, and name the tests that cannot run on this machine.
# Exits with 0 only when every part has passed.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

# Scripts written for earlier versions may pass this limit, and the part "release".
if [[ ${1:-} == --begin-within ]]; then
    [[ ${2:-} =~ ^[0-9]+$ ]] || die "test.sh: --begin-within takes a whole number of minutes, such as 70."
    say "test.sh: --begin-within has no effect; every part runs."
    shift 2
fi
usual=(install quick lint system java cluster unit)
all=("${usual[@]}" second tidy asan tsan)
parts=()
added=()
for word in "${@/#release/unit}"; do
    if [[ $word == --all ]]; then added=(second); else parts+=("$word"); fi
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
mkdir -p "$logs"
: >"$ctest_log"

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
run_ctest() {
    local directory=$1
    shift
    ctest --test-dir "$root/build/$directory" --output-on-failure --no-tests=error "$@" | tee -a "$ctest_log"
    # ctest counts a program as passed although it has skipped some of its cases.
    awk '/^[0-9]+\/[0-9]+ Test: / { name = $3 } /^OK \(skipped=|^\[  SKIPPED \]/ { print "\t0 - " name " (Some cases skipped)" }' \
        "$root/build/$directory/Testing/Temporary/LastTest.log" >>"$ctest_log"
}
# A failure would otherwise be lost among the lines of all the tests that passed.
repeat_failures() {
    awk '/Test +#[0-9]+: / { failed = /\*\*\*/ && !/Skipped/ } /^ +Start +[0-9]+: |tests passed, / { failed = 0 } failed' "$ctest_log" | tail -n 150
}
name_longest() {
    sed -nE 's/^ *[0-9]+\/[0-9]+ Test +#[0-9]+: (\S+) .* ([0-9]+)\.[0-9]+ sec$/\2 \1/p' "$ctest_log" | sort -rn |
        awk 'NR <= 10 { printf "== long test: %4d s %s\n", $1, $2 }'
}
name_skipped() {
    sed -nE 's/^\s+[0-9]+ - (system\..*) \(Skipped\)$/== cannot run on this machine: \1/p' "$ctest_log"
    local partly
    partly=$(sed -nE '/ - system\..*\(Skipped/d; s/^\s+[0-9]+ - (\S+) \((Some cases s|S)kipped\)$/\1/p' "$ctest_log" | sort -u | xargs)
    [[ -z $partly ]] || say "== with cases that run only at night, or do not apply here: $partly"
}

# Real servers leave the processors idle for much of the time. The unit tests compile in those gaps: the kernel runs a
# process of the idle class only when no other wants to run. The part "unit" finishes that build, and reports its errors.
compiler=
compile_in_gaps() {
    chrt --idle 0 ninja -C "$root/build/release" -j "$jobs" -k 0 millrace_first_tier >"$logs/build-in-gaps.log" 2>&1 &
    compiler=$!
}
stop_compiling() {
    [[ -n $compiler ]] || return 0
    kill "$compiler" 2>/dev/null || true
    wait "$compiler" || true
    compiler=
}
trap stop_compiling EXIT

declare -A tests_of=(
    [quick]='usage|no_server|standalone|stream|data'
    [java]='java|java_client|flink.*'
    [cluster]='cluster.*'
)
# This test compiles the whole client library again, so only scripts/nightly.sh runs it.
at_night=embedding

# ctest reads only this folder, because the programs of the others may be half linked.
real_servers() {
    [[ -n $compiler ]] || "$root/scripts/build.sh" release millrace_system_tests
    run_ctest release/tests/system -j "$slots" -LE '^second$' "$@"
}
sanitized() {
    "$root/scripts/build.sh" "$1" millrace_tests
    run_ctest "$1" -j "$jobs" -L '^checked$'
}
# The executable needs none of the tests' packages, so it compiles while they download. The part "quick" reports its errors.
test_install() {
    if wanted quick; then
        "$root/scripts/install-build.sh"
        "$root/scripts/build.sh" release millrace >/dev/null 2>&1 &
        trap wait EXIT
    fi
    "$root/scripts/install-tests.sh"
    if wanted quick; then say "waiting for the build of the executable (log: $logs/build-release.log)"; fi
}
test_quick() { real_servers -R "^system\.(${tests_of[quick]})\$"; }
test_lint() { "$root/scripts/lint.sh"; }
# The part "system" has the tests that no other part names.
test_servers() {
    local name taken='' left="$at_night|${tests_of[quick]}"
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
test_second() {
    "$root/scripts/build.sh" release millrace_tests
    run_ctest release -j "$slots" -L '^second$'
}
test_tidy() {
    "$root/scripts/build.sh" release millrace
    "$root/scripts/tidy.py"
}
test_asan() { sanitized asan; }
test_tsan() { sanitized tsan; }

part install
part quick
if wanted quick && wanted unit && ((${#failed[@]} == 0)); then compile_in_gaps; fi
part lint
together=
for name in system java cluster; do
    if wanted "$name"; then together+=+$name; fi
done
if [[ -n $together ]]; then run_part "${together#+}" test_servers; fi
stop_compiling
for name in unit second tidy asan tsan; do part "$name"; done

repeat_failures
name_longest
printf '%s\n' "${verdicts[@]}"
name_skipped
((${#failed[@]} == 0)) || die "== failed: ${failed[*]}"
read_cpu
say "== all parts have passed in $(((SECONDS + 30) / 60)) minutes, with $(((cpu + 30) / 60)) minutes of CPU"
