#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# fresh_machine.sh [bookworm|trixie] [DIRECTORY] [COMMAND...]: follows the README in a Debian (12, or that one) that has nothing but
# git: debootstraps one into DIRECTORY (default: a temporary one, kept when something fails), clones this repository's HEAD into it,
# and runs there, in this order, scripts/quickstart.sh, the whole tour, and the quick start of a cluster; or COMMAND...
# instead. scripts/test.sh needs newer languages than such a machine has.
# Needs root and debootstrap, some 6 GB, and the better part of an hour.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/bare_debian.sh"

release=bookworm
if [[ ${1:-} == bookworm || ${1:-} == trixie ]]; then release=$1 && shift; fi
temporary=
[[ $# -gt 0 ]] || temporary=$(mktemp -d /var/tmp/millrace-fresh.XXXXXX)
directory=${1:-$temporary}
shift || true
commands=("$@")
# Run the tour right after the quick start, as its readers do. It must not depend on a full build.
((${#commands[@]} > 0)) ||
    commands=(scripts/quickstart.sh "python3 -B tests/system/packaging/tour_test.py -k then_the_tour"
        "scripts/quickstart.sh --cluster")

trap '[[ -z $directory ]] || echo "The machine is left in $directory; rm -rf it when done."' EXIT
bare_debian "$release" "$directory" git,ca-certificates

echo "== cloning $(git -C "$here" rev-parse --short HEAD)"
rm -rf "$machine/root/millrace.git" "$machine/root/millrace"
git clone -q --bare "$here" "$machine/root/millrace.git"
inside "git clone -q /root/millrace.git /root/millrace"

for command in "${commands[@]}"; do
    echo "== $command"
    begin=$SECONDS
    inside "cd /root/millrace && $command"
    echo "== $command: done in $((SECONDS - begin)) s"
done
if [[ -n $temporary ]]; then
    rm -rf "$temporary" "$temporary".{log,lock,made}
    directory=
fi
