#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Makes all files of a release from a clean commit. It publishes nothing.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

usage="Usage: scripts/release.sh [--no-build] DIRECTORY
Creates DIRECTORY with the Debian packages, the tarball, the jars, the image of a node, and SHA256SUMS.
  --no-build    for a trial: take the programs in build/release, whatever their commit and optimisation"
options=()
if [[ ${1:-} == --no-build ]]; then options=("$1") && shift; fi
if [[ ${1:-} == -h || ${1:-} == --help ]]; then say "$usage" && exit; fi
[[ $# == 1 && $1 == [!-]* ]] || die "$usage"
target=$(realpath -m "$1")
[[ ! -e $target ]] || die "release.sh: $target exists already. Name a new directory."
cd "$root"
changes=$(git status --porcelain) || die "release.sh: a release needs a clone."
[[ -z $changes ]] || die "release.sh: a release needs a clean commit. Commit or remove these changes:"$'\n'"$changes"
docker info >/dev/null 2>&1 || die "release.sh: no Docker engine answers, and the image needs one."
mvn -B -q -f connectors validate || die "release.sh: the jars need JDK 25 and Maven 3.10, or later versions, in PATH."

# The directory appears only when it is complete.
mkdir -p "$(dirname "$target")"
work=$(mktemp -d "$target.XXXXXX")
trap 'rm -rf "$work"' EXIT
files=$work/files
mkdir "$files" "$work/image"

scripts/package.sh "${options[@]}"
cp build/release/packages/*.deb "$files"
scripts/tarball.sh "$files" >/dev/null
version=$(sed -n 's/^CMAKE_PROJECT_VERSION:STATIC=//p' build/release/CMakeCache.txt)

# The image gets the executable of the packages, and so needs their release of Debian.
git archive HEAD docker scripts | tar -x -C "$work/image"
install --strip build/release/bin/millrace "$work/image"
base=debian:$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)-slim
docker build --quiet -f "$work/image/docker/Dockerfile" --target node -t "millrace-node:$version" \
    --build-arg "BASE=$base" --build-arg EXECUTABLE=millrace "$work/image"
docker save "millrace-node:$version" | gzip >"$files/millrace-node-$version-image-$(uname -m).tar.gz"

# Maven gets a new directory, because an old one may have classes whose sources are gone.
maven=(mvn -B -q -Dmaven.test.skip "-Dmillrace.build=$work/client" "-Dmillrace.flink.build=$work/flink")
for flink in 1.20 2.3; do
    "${maven[@]}" -f connectors "-Dflink=$flink" package
    cp "$work/flink/$flink/millrace-flink-$flink.jar" "$files/millrace-flink-$flink-$version.jar"
done
"${maven[@]}" -f client/java verify
cp "$work"/client/millrace-client-*.{jar,pom} "$files"
cp client/java/pom.xml "$files/millrace-client-$version.pom"

(cd "$files" && sha256sum -- *) >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" "$files"
mv -T "$files" "$target"
say "release.sh: $target has $("$work/image/millrace" --version):"
ls "$target"
