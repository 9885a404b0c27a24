#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# tarball.sh RELEASE [TARBALL]: serves from the tarball as an ordinary user on a bare Debian, such as bookworm or trixie.
# By default it packs build/release first. Needs root and debootstrap.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/bare_debian.sh"

directory=$(mktemp -d /var/tmp/millrace-tarball.XXXXXX)
trap 'rm -rf --one-file-system "$directory" "$directory".{log,lock,made}' EXIT
# This package brings OpenSSL, which the C++ client takes from the machine.
bare_debian "$1" "$directory" ca-certificates
mkdir "$machine/opt/any place"
tar -C "$machine/opt/any place" --strip-components=1 -xf "${2:-$("$here/scripts/tarball.sh" "$machine/tmp")}"
ln -s "/opt/any place/bin/millrace" "$machine/usr/local/bin/"
coproc { exec python3 -B "$here/tests/system/packaging/tls_s3.py" "$machine/root/s3"; }
read -r s3 <&"${COPROC[0]}"
cat "$machine/root/s3/ca.pem" >>"$machine/etc/ssl/certs/ca-certificates.crt"
cat >"$machine/opt/use.sh" <<'END'
set -euxo pipefail
cd /tmp
export HOME=/tmp PATH=/usr/local/bin:$PATH
export AWS_ENDPOINT_URL=$1 AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=key AWS_EC2_METADATA_DISABLED=true
coproc { exec millrace standalone --data-dir data --security on --storage s3://bucket/test \
    --{controller,segmentstore,http,kafka}-port=0; }
trap 'kill "$COPROC_PID"; wait' EXIT
read -r ready <&"${COPROC[0]}"
[[ $ready =~ controller=[^\ ]*:([0-9]+) ]]
# This takes TLS and the lookup of a name.
export MILLRACE_PROFILE=data/secrets/admin.profile MILLRACE_CONTROLLER=tls://localhost:${BASH_REMATCH[1]}
millrace scope create test
millrace stream create test/numbers --partitions 1
seq 1000 | millrace write test/numbers --key one
[[ $(millrace read test/numbers) == "$(seq 1000)" ]]
millrace storage flush
printf '%s\n' security.protocol=SASL_SSL ssl.ca.location=data/secrets/ca.pem sasl.mechanism=PLAIN sasl.username=test:admin \
    "sasl.password=$(<data/secrets/admin.password)" >source.properties
chmod 600 source.properties
millrace mirror --from "${ready##*kafka=}" --kafka-config source.properties --topics numbers --into copy --finish
[[ $(millrace read copy/numbers) == "$(seq 1000)" ]]
/opt/any\ place/bin/millrace-zookeeper --dir zookeeper init 2 zk1 zk2 zk3
[[ $(<zookeeper/zookeeper/myid) == 2 ]]
[[ $(ldd -r /opt/any\ place/lib/libmillrace_client.so 2>&1) != *@(not found|undefined)* ]]
END
inside "setpriv --reuid=nobody --regid=nogroup --clear-groups bash -O extglob /opt/use.sh $s3"
