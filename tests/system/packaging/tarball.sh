#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# tarball.sh RELEASE: makes the tarball, and serves from it as an ordinary user on a bare Debian, such as bookworm or
# trixie. Needs root and debootstrap.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/bare_debian.sh"

directory=$(mktemp -d /var/tmp/millrace-tarball.XXXXXX)
trap 'rm -rf --one-file-system "$directory" "$directory".{log,lock,made}' EXIT
bare_debian "$1" "$directory" ca-certificates
mkdir "$machine/opt/any place"
tar -C "$machine/opt/any place" --strip-components=1 -xf "$("$here/scripts/tarball.sh" "$machine/tmp")"
ln -s "/opt/any place/bin/millrace" "$machine/usr/local/bin/"
cat >"$machine/opt/use.sh" <<'END'
set -euxo pipefail
cd /tmp
export HOME=/tmp PATH=/usr/local/bin:$PATH
coproc { exec millrace standalone --data-dir data --security on --{controller,segmentstore,http}-port=0; }
trap 'kill "$COPROC_PID"; wait' EXIT
read -r ready <&"${COPROC[0]}"
[[ $ready =~ controller=[^\ ]*:([0-9]+) ]]
# This takes TLS and the lookup of a name.
export MILLRACE_PROFILE=data/secrets/admin.profile MILLRACE_CONTROLLER=tls://localhost:${BASH_REMATCH[1]}
millrace scope create test
millrace stream create test/numbers
seq 1000 | millrace write test/numbers --key one
[[ $(millrace read test/numbers) == "$(seq 1000)" ]]
[[ $(ldd -r /opt/any\ place/lib/libmillrace_client.so 2>&1) != *@(not found|undefined)* ]]
END
inside "setpriv --reuid=nobody --regid=nogroup --clear-groups bash -O extglob /opt/use.sh"
