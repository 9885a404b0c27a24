# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# Sourced by scripts that need a bare Debian to work in.
program=${0##*/}
# shellcheck disable=SC2034  # the scripts that source this one use it
here=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)

skip() { echo "$program: skipped: $*" >&2 && exit 2; }
((EUID == 0)) || skip "it makes a file system and enters it, which needs root"
command -v debootstrap >/dev/null || skip "there is no debootstrap (apt-get install debootstrap)"

# bare_debian RELEASE DIRECTORY PACKAGE,...: creates a bare Debian in DIRECTORY, or reuses the one of an earlier run.
# `inside COMMAND` runs a command in it.
bare_debian() {
    local release=$1 mirror file
    machine=$2
    # Two runs in one root would replace each other's files.
    mkdir -p "$machine"
    # mktemp creates a private directory, but other users need it as their root too.
    chmod 755 "$machine"
    exec {lock}>"$machine.lock"
    flock -n "$lock" || { echo "$program: another one is at work in $machine; name another directory." >&2 && exit 2; }
    mirror=$(awk '/^URIs:/ { print $2; exit }' /etc/apt/sources.list.d/debian.sources 2>/dev/null || true)
    [[ -n $mirror ]] || mirror=$(awk '$1 == "deb" { for (i = 2; i <= NF; i++) if ($i ~ /^http/) { print $i; exit } }' /etc/apt/sources.list)
    [[ -n $mirror ]] || skip "it found no Debian mirror in /etc/apt"
    if [[ ! -e $machine.made ]]; then
        echo "== a bare Debian ($release) in $machine, from $mirror"
        debootstrap --variant=minbase --include="$3" "$release" "$machine" "$mirror" >"$machine.log" 2>&1 ||
            { tail -n 5 "$machine.log" >&2; exit 1; }
        (source "$here/scripts/packages.sh" && add_security_archive "$machine")
        echo "$release" >"$machine.made"
    fi
    [[ $(<"$machine.made") == "$release" ]] || { echo "$program: $machine is a Debian $(<"$machine.made"), not $release" >&2; exit 2; }
    # Reach the mirror with this machine's network configuration.
    cp /etc/resolv.conf "$machine/etc/resolv.conf" 2>/dev/null || true
    # An installed machine knows its own name; debootstrap leaves that to the installer.
    [[ -e $machine/etc/hosts ]] || echo "127.0.0.1 localhost $HOSTNAME" >"$machine/etc/hosts"
    for file in /etc/apt/apt.conf.d/*proxy*; do
        [[ ! -f $file ]] || cp "$file" "$machine/etc/apt/apt.conf.d/"
    done
    for file in /usr/local/share/ca-certificates/*.crt; do
        [[ ! -f $file ]] || cp "$file" "$machine/usr/local/share/ca-certificates/"
    done
    inside "! command -v update-ca-certificates || update-ca-certificates" >/dev/null 2>&1 || true
}

# Each command gets its own mount namespace, so its mounts vanish when it ends.
# The root must be a mount point, because Apache's bookies look up the mount point of their directories.
inside() {
    # shellcheck disable=SC2016  # the inner shell expands these
    unshare --mount --propagation private bash -c '
        mount --bind "$0" "$0"
        for place in proc sys dev; do mount --rbind "/$place" "$0/$place"; done
        exec env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 TERM="${TERM:-dumb}" chroot "$0" bash -c "$1"' "$machine" "$1"
}
