#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# one_test.sh NAME COMMAND...: ctest runs each test through this, because it can neither count processor time nor stop
# starting tests without ending those that run. scripts/test.sh sets the variables:
#   TEST_COSTS     a file that gets a line with the test's processor seconds, its seconds and its name
#   TEST_BEGIN_BY  from this second of the epoch on, the test is skipped and gets no line
name=$1 costs=${TEST_COSTS:-}
shift
[[ -z ${TEST_BEGIN_BY:-} ]] || ((EPOCHSECONDS < TEST_BEGIN_BY)) || exit 99
unset TEST_COSTS TEST_BEGIN_BY
[[ -n $costs ]] || exec "$@"

"$@"
status=$?
# A pipe would make a subshell, which counts from zero.
times >"$costs.$$"
awk -F '[ms ]+' -v seconds="$SECONDS" -v name="$name" \
    'NR == 2 { printf "%.1f %d %s\n", ($1 + $3) * 60 + $2 + $4, seconds, name }' "$costs.$$" >>"$costs"
rm "$costs.$$"
exit "$status"
