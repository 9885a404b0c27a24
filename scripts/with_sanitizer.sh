#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# with_sanitizer.sh asan|tsan COMMAND...: runs a system test on that build's executable. Any report of a sanitizer fails
# it, because the test itself may miss the death of a server that it was about to kill.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

[[ $# -ge 2 && $1 == [at]san ]] || die "usage: with_sanitizer.sh asan|tsan COMMAND..."
export MILLRACE=$root/build/$1/bin/millrace
shift
reports=$(mktemp -d)
trap 'rm -rf "$reports"' EXIT
export ASAN_OPTIONS=log_path=$reports/report UBSAN_OPTIONS="log_path=$reports/report print_stacktrace=1"
export TSAN_OPTIONS="log_path=$reports/report halt_on_error=1 ignore_noninstrumented_modules=1 suppressions=$root/cmake/tsan.supp"
status=0
"$@" || status=$?
if grep -rqE '(ERROR|WARNING|FATAL): \w+Sanitizer|runtime error' "$reports"; then
    cat "$reports"/*
    die "with_sanitizer.sh: a sanitizer has reported the mistakes above."
fi
exit "$status"
