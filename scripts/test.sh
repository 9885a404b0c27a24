#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh [--begin-within MINUTES] [PART...]: installs what the tests need, builds, and runs the tests. The parts, in this order:
#   install  packages
#   lint     format, types and common mistakes (scripts/lint.sh)
#   quick    the executable, and a first verdict: a server takes and returns events, also through the command line's errors
#   tidy     clang-tidy on changed files, for at most two minutes (scripts/tidy.py)
#   asan     most unit, simulation and conformance tests, with the address and undefined-behaviour sanitizers
#   tsan     tests of code that meets threads, with the thread sanitizer
#   release  unit tests and simulations that need an optimised build
#   system   real servers, the command line, the console and the packages
#   java     the unmodified Java client against a server
#   cluster  the long tests of real clusters: kills, moves and partitions
# Without PART, all of them. Each test is compiled and run once; scripts/nightly.sh runs all tests in all builds.
# After --begin-within MINUTES no further part begins; the last lines name the parts that were left out.
# Exits with 0 only when every part that ran has passed.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

begin_within=
if [[ ${1:-} == --begin-within ]]; then
    begin_within=${2:-}
    [[ $begin_within =~ ^[0-9]+$ ]] || die "test.sh: --begin-within takes a whole number of minutes, such as 70."
    shift 2
fi
all=(install lint quick tidy asan tsan release system java cluster)
parts=("$@")
((${#parts[@]} > 0)) || parts=("${all[@]}")
for part in "${parts[@]}"; do
    [[ " ${all[*]} " == *" $part "* ]] || die "test.sh: '$part' is not a part; the parts are ${all[*]}."
done
jobs=$(nproc)
failed=()
left_out=()
ctest_log=$logs/ctest.log
mkdir -p "$logs"
: >"$ctest_log"

# The minutes that a part takes on two cores with an empty compiler cache. The script only reports them.
declare -A budget=([install]=2 [lint]=1 [quick]=15 [tidy]=3 [asan]=25 [tsan]=4 [release]=8 [system]=9 [java]=5 [cluster]=9)
# part NAME: runs the function test_NAME if the part is wanted, says how long it took, remembers a failure and goes on.
part() {
    local name=$1 begin=$SECONDS
    [[ " ${parts[*]} " == *" $name "* ]] || return 0
    if [[ -n $begin_within ]] && ((SECONDS >= 60 * begin_within)); then
        left_out+=("$name")
        return 0
    fi
    say "== $name"
    # Not as a condition: bash would ignore failures inside of the function.
    set +e
    (set -e; "test_$name")
    local status=$?
    set -e
    if ((status == 0)); then
        say "== $name: passed in $((SECONDS - begin)) s (budget $((60 * ${budget[$name]})) s)"
    else
        failed+=("$name")
        say "== $name: FAILED after $((SECONDS - begin)) s"
    fi
}
run_ctest() {
    local preset=$1
    shift
    ctest --test-dir "$root/build/$preset" --output-on-failure --no-tests=error -j "$jobs" "$@" | tee -a "$ctest_log"
}
# A failure would otherwise be lost among the lines of a thousand tests that passed.
repeat_failures() {
    awk '/Test +#[0-9]+: / { failed = /\*\*\*/ && !/Skipped/ } /^ +Start +[0-9]+: |tests passed, / { failed = 0 } failed' "$ctest_log" | tail -n 150
}

quick='^system\.(usage|no_server|standalone|stream|data)$'
java='^system\.java$'
cluster='^system\.(cluster.*|moves)$'
# This test compiles the whole client library again, so only scripts/nightly.sh runs it.
nightly='^system\.embedding$'

test_install() { "$root/scripts/install-tests.sh"; }
test_lint() { "$root/scripts/lint.sh"; }
test_quick() {
    "$root/scripts/build.sh" release millrace
    run_ctest release -R "$quick"
}
test_tidy() {
    "$root/scripts/build.sh" release millrace
    "$root/scripts/tidy.py"
}
test_asan() {
    "$root/scripts/build.sh" asan millrace_tests
    run_ctest asan -L '^once$'
}
test_tsan() {
    "$root/scripts/build.sh" tsan millrace_tests
    run_ctest tsan -L '^once$'
}
test_release() {
    "$root/scripts/build.sh" release millrace_tests
    # By label, because cases of programs that this build does not make have none.
    run_ctest release -L '^(unit|sim|conformance)$' -LE '^system$'
}
test_system() {
    "$root/scripts/build.sh" release millrace_tests
    run_ctest release -L '^system$' -E "$quick|$java|$cluster|$nightly"
}
test_java() {
    "$root/scripts/build.sh" release millrace millrace_check_history
    run_ctest release -R "$java"
}
test_cluster() {
    "$root/scripts/build.sh" release millrace_tests
    run_ctest release -R "$cluster"
}

for name in "${all[@]}"; do part "$name"; done
((${#left_out[@]} == 0)) || say "== left out, because $begin_within minutes had passed: ${left_out[*]}. scripts/nightly.sh runs everything."
repeat_failures
((${#failed[@]} == 0)) || die "== failed: ${failed[*]}"
say "== all parts that ran have passed in $((SECONDS / 60)) minutes"
