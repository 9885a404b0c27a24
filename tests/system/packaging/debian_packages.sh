#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# debian_packages.sh [PACKAGES]: makes the Debian packages of this tree (or takes those of the directory PACKAGES), boots a bare
# Debian of their release in a container that has no network but its own loopback, and is its administrator there: installs them,
# uses the server that systemd runs, changes its settings, builds a program against the library, upgrades, kills, removes, installs
# again and purges. Needs root, debootstrap and systemd-nspawn, 1 GB, and some minutes.
set -euo pipefail

if [[ ${1:-} != --inside ]]; then
    source "$(dirname "${BASH_SOURCE[0]}")/bare_debian.sh"
    command -v systemd-nspawn >/dev/null || skip "there is no systemd-nspawn (apt-get install systemd-container)"
    packages=${1:-$here/build/release/packages}
    [[ $# -gt 0 ]] || "$here/scripts/package.sh"
    case $(ls "$packages") in
    *+deb12*) release=bookworm ;;
    *+deb13*) release=trixie ;;
    *) echo "$program: there are no packages for Debian 12 or 13 in $packages" >&2 && exit 2 ;;
    esac

    directory=$(mktemp -d /var/tmp/millrace-packages.XXXXXX)
    trap '[[ -n ${passed:-} ]] || echo "The machine is left in $directory; rm -rf it when done."' EXIT
    bare_debian "$release" "$directory" ca-certificates
    mkdir "$machine/root/packages"
    cp "$packages"/*.deb "$machine/root/packages/"
    cp "$0" "$machine/root/test.sh"
    # Download the dependencies now. apt installs them later, together with the packages.
    inside 'export DEBIAN_FRONTEND=noninteractive
        apt-get update && apt-get install -y --no-install-recommends systemd systemd-sysv dbus g++ cmake make &&
        apt-get install -y --no-install-recommends --download-only /root/packages/*.deb' >"$directory.log" 2>&1 ||
        { tail -n 15 "$directory.log" >&2; exit 1; }
    cat >"$machine/etc/systemd/system/millrace-test.service" <<END
[Unit]
Wants=network-online.target
After=network-online.target
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=/bin/bash /root/test.sh --inside
StandardOutput=file:/root/test.log
StandardError=inherit
END
    ln -sf ../millrace-test.service "$machine/etc/systemd/system/multi-user.target.wants/"
    echo "== booting it"
    code=0
    systemd-nspawn --quiet --register=no --keep-unit --private-network --boot -D "$machine" </dev/null >"$directory.log" 2>&1 || code=$?
    cat "$machine/root/test.log"
    ((code == 0)) || { echo "$program: failed; what the machine said is in $directory.log" >&2; exit 1; }
    passed=yes
    rm -rf "$directory" "$directory".{log,lock,made}
    exit
fi

# Inside.
export DEBIAN_FRONTEND=noninteractive HOME=/root
cd /root
step() { printf '== %s\n' "$*"; }
fail() {
    printf 'FAILED: %s\n' "$*"
    systemctl status --no-pager --full millrace || true
    journalctl --no-pager -u millrace -n 30
    exit 1
}
trap 'fail "line $LINENO"' ERR
main_pid() { systemctl show -P MainPID millrace; }
install() { apt-get install -y --no-install-recommends "$@" >apt.log 2>&1 || { tail -n 15 apt.log; fail "apt-get install $*"; }; }
write() { seq "$1" "$2" | millrace write test/numbers --key-field 1 2>/dev/null; }
holds() { cmp <(millrace read test/numbers | sort -n) <(seq 1 "$1") || fail "not the numbers 1 to $1"; }

step "installing the server"
install ./packages/millrace_*.deb
# With Type=notify, the server is serving by the time systemctl, and therefore apt-get, returns.
systemctl is-active --quiet millrace
systemctl is-enabled --quiet millrace
[[ $(stat -c '%U:%G %a' /var/lib/millrace) == "millrace:millrace 750" ]]
[[ $(stat -c %U "/proc/$(main_pid)") == millrace ]]
systemd-analyze verify --man=no /lib/systemd/system/millrace.service
journalctl -u millrace --no-pager | grep -q 'ready controller=127.0.0.1:9090 segmentstore=127.0.0.1:12345 http=127.0.0.1:10080'
# Column 2 of /proc/net/tcp is the local address, column 4 is 0A for a listener; 0100007F is 127.0.0.1, also at the end of an IPv6 address.
cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" && $2 !~ /0100007F:/ { print "listens beyond 127.0.0.1: " $2; bad = 1 } END { exit bad }'

step "writing and reading"
if millrace scope list --timeout 2 2>/dev/null; then fail "it serves a client without credentials"; fi
grep -q -- '--profile /var/lib/millrace/secrets/admin.profile' apt.log
export MILLRACE_PROFILE=/var/lib/millrace/secrets/admin.profile
millrace scope create test >/dev/null
millrace stream create test/numbers --segments 4 >/dev/null
write 1 10000
holds 10000

step "changing a setting"
echo 'log-level = debug' >>/etc/millrace.conf
systemctl restart millrace
holds 10000
# systemd must not keep restarting a server that has a wrong setting.
echo 'cache-byte = 1GiB' >>/etc/millrace.conf
if systemctl restart millrace 2>/dev/null; then fail "it started with a setting that does not exist"; fi
systemctl is-failed --quiet millrace
journalctl -u millrace --no-pager | grep -q "Did you mean 'cache-bytes'"
sed -i '/cache-byte /d' /etc/millrace.conf
systemctl restart millrace

step "kill -9"
before=$(main_pid)
kill -9 "$before"
until pid=$(main_pid) && ((pid != 0 && pid != before)) && systemctl is-active --quiet millrace; do sleep 0.1; done
holds 10000

step "turning security off"
sed -i 's/^security = on$/security = off/' /etc/millrace.conf
systemctl restart millrace
unset MILLRACE_PROFILE
holds 10000

step "building a program against the library"
install ./packages/libmillrace*.deb
cmake -S /usr/share/doc/libmillrace-dev/examples -B examples >cmake.log
cmake --build examples >>cmake.log
seq 1 1000 | examples/producer 127.0.0.1:9090 test/embedded
cmp <(examples/consumer 127.0.0.1:9090 test/embedded position | sort -n) <(seq 1 1000)
[[ $(ldd examples/producer) == *"=> /"*/libmillrace_client.so.* ]]
c++ -std=c++20 /usr/share/doc/libmillrace-dev/examples/telemetry/counting_test.cc -o counting_test -lmillrace_{testing,client}
./counting_test

step "upgrading"
dpkg-deb -R packages/millrace_*.deb newer
sed -i 's/^Version: .*/&+newer/' newer/DEBIAN/control
echo '# The newer package says more.' >>newer/usr/share/millrace/millrace.conf
dpkg-deb --root-owner-group -b newer newer.deb >/dev/null
before=$(main_pid)
install ./newer.deb
[[ $(dpkg-query -W -f='${Version}' millrace) == *+newer ]]
(($(main_pid) != before))
systemctl is-active --quiet millrace
grep -q 'log-level = debug' /etc/millrace.conf
holds 10000
write 10001 20000

step "removing"
apt-get remove -y millrace >apt.log 2>&1
if systemctl is-active --quiet millrace; then fail "it still runs"; fi
[[ ! -e /usr/bin/millrace && -e /etc/millrace.conf && -d /var/lib/millrace/journal ]]
install ./packages/millrace_*.deb
holds 20000

step "purging"
apt-get purge -y millrace >apt.log 2>&1
grep 'are kept' apt.log
[[ ! -e /etc/millrace.conf && -d /var/lib/millrace/journal ]]
rm -r /var/lib/millrace /var/lib/millrace-secrets
deluser --quiet --system millrace
install ./packages/millrace_*.deb
scopes=$(millrace scope list --profile /var/lib/millrace/secrets/admin.profile)
[[ $scopes == "" ]]
step "everything as an administrator expects"
