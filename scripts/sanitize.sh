#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# sanitize.sh asan|tsan [TEST...]: builds and runs tests with that preset's sanitizer. A test is a C++ program, such as
# "wire", or a program of tests/system, such as "kafka/kcat_test.py". The default is each C++ program with that SANITIZER.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

[[ ${1:-} == [at]san ]] || die "usage: sanitize.sh asan|tsan [TEST...]"
preset=$1
shift
cd "$root"
cmake --preset "$preset" -DMILLRACE_POINTER_CHECKS=ON --log-level=WARNING >/dev/null
names=("$@")
(($# > 0)) || mapfile -t names < <(ctest --test-dir "build/$preset" -N -L sanitized | sed -n 's/.*: program\.//p')
programs=() targets=() servers=()
for name in "${names[@]}"; do
    if [[ $name == *.py ]]; then servers+=("$name") targets+=(millrace); else programs+=("$name") targets+=("millrace_${name}_test"); fi
done
scripts/build.sh "$preset" "${targets[@]}"

export TSAN_OPTIONS="ignore_noninstrumented_modules=1 suppressions=$root/cmake/tsan.supp"
# The undefined-behaviour sanitizer opens a pipe to learn whether memory is readable. One test leaves no descriptors for it.
export GTEST_FILTER=${GTEST_FILTER:--*TooManyOpenFilesConcernsOneConnectionOnly}
if ((${#programs[@]} > 0)); then
    ctest --test-dir "build/$preset" --output-on-failure --no-tests=error -j "$(nproc)" \
        -R "^program\.($(IFS='|' && say "${programs[*]}"))\$"
fi
((${#servers[@]} > 0)) || exit 0

# Any report fails the run, because a test may miss the death of a server that it was about to kill.
reports=$(mktemp -d)
trap 'rm -rf "$reports"' EXIT
export ASAN_OPTIONS=log_path=$reports/report UBSAN_OPTIONS="log_path=$reports/report print_stacktrace=1"
TSAN_OPTIONS+=" log_path=$reports/report halt_on_error=1"
export MILLRACE=$root/build/$preset/bin/millrace MILLRACE_EVENT_LOOPS=3 MILLRACE_MAIN_LOOP_CONNECTIONS=0 MILLRACE_MAIN_LOOP_LOAD_PERCENT=0
scripts/build.sh release millrace_check_history
status=0
for name in "${servers[@]}"; do build/venv/bin/python -B "tests/system/$name" || status=1; done
if grep -rqE '(ERROR|WARNING|FATAL): \w+Sanitizer|runtime error' "$reports"; then
    cat "$reports"/*
    die "sanitize.sh: a sanitizer has reported the mistakes above."
fi
exit "$status"
