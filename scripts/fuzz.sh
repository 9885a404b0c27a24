#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# fuzz.sh SECONDS [ENTRY...]: builds the libFuzzer programs of tests/fuzz (address and undefined-behaviour
# sanitizers) and runs each for SECONDS on a core of its own, from the kept corpus and from what earlier runs found. A finding
# is written to build/fuzz/findings and ends with exit code 1; keep it below tests/fuzz/corpus when it is mended.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

seconds=${1:-}
[[ $seconds =~ ^[1-9][0-9]*$ ]] || die "fuzz.sh: say for how many seconds each fuzzer should run, such as: scripts/fuzz.sh 600"
shift
build=$root/build/fuzz
cmake --preset asan -S "$root" -B "$build" -DMILLRACE_FUZZ=ON >/dev/null
ninja -j "$(nproc)" -C "$build" millrace_fuzzers
entries=("$@")
if ((${#entries[@]} == 0)); then
    for program in "$build"/tests/fuzz/millrace_fuzz_*; do
        [[ -x $program && -f $program ]] && entries+=("${program##*/millrace_fuzz_}")
    done
fi
mkdir -p "$logs" "$build/findings"
for entry in "${entries[@]}"; do
    [[ -x $build/tests/fuzz/millrace_fuzz_$entry ]] || die "fuzz.sh: there is no fuzzer '$entry'."
done
fuzz() {
    local entry=$1 program=$build/tests/fuzz/millrace_fuzz_$1 log=$logs/fuzz-$1.log
    mkdir -p "$build/corpus/$entry"
    if "$program" -max_total_time=$((seconds * ${TEST_SCALE:-1})) -max_len=8192 -rss_limit_mb=1024 -malloc_limit_mb=64 -timeout=10 -print_final_stats=1 \
        -artifact_prefix="$build/findings/$entry-" "$build/corpus/$entry" "$root/tests/fuzz/corpus/$entry" >"$log" 2>&1; then
        say "$entry: $(sed -n 's/^stat::number_of_executed_units: *//p' "$log") executions," \
            "$(sed -n 's/.* cov: \([0-9]*\) .*/\1/p' "$log" | tail -n 1) edges covered, no finding"
    else
        tail -n 30 "$log" >&2
        say "$entry: FINDING (log: $log, input in $build/findings)"
        return 1
    fi
}
export -f fuzz say
export root build logs seconds
# shellcheck disable=SC2016 # the inner shell expands $0
printf '%s\n' "${entries[@]}" | xargs -P "$(nproc)" -n 1 bash -c 'fuzz "$0"' || exit 1
