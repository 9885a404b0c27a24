#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# test.sh [smoke|always|rotating|NAME...] [--minutes N]: runs the smoke checks, or others; --help says more.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

need_debian
cd "$root"
need Python "$(<.python-version)" python3
exec python3 -B scripts/run_checks.py "$@"
