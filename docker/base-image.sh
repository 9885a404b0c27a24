#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# base-image.sh [RELEASE [MIRROR]]: makes the image debian:RELEASE-slim (default: bookworm) from Debian's packages, for a
# machine that reaches no image registry. Needs root.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/packages.sh"

release=${1:-bookworm}
image=debian:$release-slim
docker info >/dev/null || die "base-image.sh: no Docker engine answers. Start one first."
if docker image inspect "$image" >/dev/null 2>&1; then
    say "base-image.sh: $image exists already"
    exit
fi
((EUID == 0)) || die "base-image.sh: debootstrap needs root. Run this script with sudo."
install_packages "packages that make images" install-images.log debootstrap

tree=$(mktemp -d /var/tmp/millrace-base.XXXXXX)
trap 'rm -rf --one-file-system "$tree"' EXIT
# Other users need this directory as their root too.
chmod 755 "$tree"
debootstrap --variant=minbase "$release" "$tree" "${@:2:1}"
add_security_archive "$tree"
# A network without registries often has a proxy, so the image trusts the authorities that this machine trusts.
[[ ! -d /usr/local/share/ca-certificates ]] || cp -rL /usr/local/share/ca-certificates "$tree/usr/local/share/"
rm -f "$tree"/var/cache/apt/archives/*.deb
tar -C "$tree" -c . | docker import --change 'CMD ["bash"]' - "$image"
