# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# Sourced by the other scripts: messages, and installing Debian packages. Needs bash and coreutils
# only, since it runs before anything is installed.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
logs=$root/build/logs
# install-build.sh puts CMake here on a machine that lacks a recent one.
own_cmake=${MILLRACE_CMAKE_DIR:-$root/build/cmake}
[[ $PATH == *"$own_cmake/cmake/data/bin:"* ]] || PATH=$own_cmake/cmake/data/bin:$PATH
# The scripts call each other, and a message names the one that the user typed.
export FIRST_SCRIPT=${FIRST_SCRIPT:-scripts/${0##*/}}

say() { printf '%s\n' "$*"; }
die() {
    printf '%s\n' "$*" >&2
    exit 1
}

need_debian() {
    { command -v dpkg-query && command -v apt-get; } >/dev/null ||
        die "This needs Debian 12 or 13 (or something with their packages): apt-get and dpkg-query are not here. With Docker:
  docker run --rm -it -v $(printf %q "$root"):/millrace -w /millrace debian:12 $FIRST_SCRIPT"
}

# need NAME VERSION PROGRAM [ARGUMENT]: the first version that `PROGRAM --version` prints must be at least VERSION.
need() {
    local found problem="$3 is not in PATH, or does not start"
    found=$("$3" "${4:---version}" 2>/dev/null | grep -oP '(^v| go| )\K[0-9]+(\.[0-9]+)*' | sed -n 1p) || found=
    if [[ -n $found ]]; then
        ! printf '%s\n' "$2" "$found" | sort --version-sort --check=quiet || return 0
        problem="$(command -v "$3") is version $found"
    fi
    die "These tests need $1 $2 or later, but $problem.
Install it and put it first in PATH, or use the development container in .devcontainer."
}

installed() { [[ $(dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null) == installed ]]; }
# known ONE|OTHER: prints the first that the archive has; the first when it has none, so that apt-get names it.
known() {
    local name
    for name in ${1//|/ }; do
        [[ -z $(apt-cache madison "$name" 2>/dev/null) ]] || { printf '%s\n' "$name" && return; }
    done
    printf '%s\n' "${1%%|*}"
}

# install_packages WHAT LOG PACKAGE...: does nothing when all are there. A package whose name is another in each Debian release is
# written ONE|OTHER.
install_packages() {
    local what=$1 log=$logs/$2
    shift 2
    local -a missing=() as_root=() names=()
    local package name
    need_debian
    for package in "$@"; do
        for name in ${package//|/ }; do
            ! installed "$name" || continue 2
        done
        missing+=("$package")
    done
    if ((${#missing[@]} == 0)); then
        say "$what: all ${#} packages are installed"
        return
    fi
    if ((EUID != 0)); then
        command -v sudo >/dev/null || die "$what: installing packages needs root and there is no sudo; as root run: apt-get install \
$(for package in "${missing[@]}"; do known "$package"; done | paste -sd ' ')"
        as_root=(sudo)
    fi
    mkdir -p "$logs"
    say "$what: installing ${#missing[@]} packages (log: $log)"
    local -a apt=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -y)
    # A foreign list that cannot be fetched is no reason to stop: what counts is the install below.
    "${apt[@]}" update >"$log" 2>&1 || say "$what: apt-get update complained; going on (see the log)"
    for package in "${missing[@]}"; do names+=("$(known "$package")"); done
    if ! "${apt[@]}" install --no-install-recommends "${names[@]}" >>"$log" 2>&1; then
        tail -n 15 "$log" >&2
        die "$what: apt-get could not install: ${names[*]}. The whole log is $log. Millrace needs the packages of \
Debian 12 (bookworm) or 13 (trixie), main and security: check the sources in /etc/apt and the network, then run this again."
    fi
}

# add_security_archive ROOT: debootstrap leaves it out, unlike Debian's installer and images. Debian 12 has clang 22 there.
add_security_archive() {
    sed -i -E 'p; s|^deb (\S+[^/ ])/? (\S+) |deb \1-security \2-security |' "$1/etc/apt/sources.list"
}

# Checks the executable that the variable MILLRACE names, if it is set, and makes its path absolute. It may also name a
# release's tarball, which is then unpacked into build/tarball.
resolve_millrace() {
    [[ -n ${MILLRACE:-} ]] || return 0
    local found
    if [[ $MILLRACE == *.tar.xz && -f $MILLRACE ]]; then
        command -v xz >/dev/null || [[ $OSTYPE == darwin* ]] || install_packages "xz" install-xz.log xz-utils >&2
        # A server may still run from another tarball, so each has a directory of its own.
        found=$root/build/tarball/$(cksum <"$MILLRACE" | tr ' ' -)
        if [[ ! -d $found ]]; then
            mkdir -p "$found.new"
            { tar -xf "$MILLRACE" -C "$found.new" --strip-components 1 && [[ -x $found.new/bin/millrace ]]; } ||
                die "${0##*/}: MILLRACE is '$MILLRACE', which is not a complete tarball of Millrace."
            mv "$found.new" "$found"
        fi
        MILLRACE=$found/bin/millrace
        return
    fi
    found=$(type -P -- "$MILLRACE") || die "${0##*/}: MILLRACE is '$MILLRACE', which is not an executable. Correct or unset it."
    MILLRACE=$(realpath --no-symlinks -- "$found")
}
