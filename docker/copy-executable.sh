#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# copy-executable.sh EXECUTABLE DIRECTORY: copies it to DIRECTORY/millrace, where the build of an image can take it.
# A machine with GCC 16 builds for a newer libstdc++ than the image has, so that library goes into DIRECTORY/millrace.lib.
set -euo pipefail
cp "$1" "$2/millrace"
rm -rf "$2/millrace.lib"
# A release runs on Debian's own library, and another system has no ldd that could find it.
[[ ! -e $(dirname "$1")/libstdc++.so.6 ]] && command -v dpkg-query >/dev/null || exit 0
library=$(realpath "$(ldd "$1" | awk '$1 == "libstdc++.so.6" { print $3 }')")
dpkg-query --search "$library" >/dev/null 2>&1 || install -D -m 644 "$library" "$2/millrace.lib/libstdc++.so.6"
