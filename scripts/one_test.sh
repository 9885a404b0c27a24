#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# one_test.sh NAME COMMAND...: ctest runs each check through this, because it cannot count processor time.
# If TEST_COSTS names a file, that gets a line with the check's processor seconds, its seconds and its name.
name=$1 costs=${TEST_COSTS:-}
shift
unset TEST_COSTS
[[ -n $costs ]] || exec "$@"

"$@"
status=$?
# A pipe would make a subshell, which counts from zero.
times >"$costs.$$"
awk -F '[ms ]+' -v seconds="$SECONDS" -v name="$name" \
    'NR == 2 { printf "%.1f %d %s\n", ($1 + $3) * 60 + $2 + $4, seconds, name }' "$costs.$$" >>"$costs"
rm "$costs.$$"
exit "$status"
