#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Checks format, types and common mistakes in the C++, Java, shell, Python and TypeScript code of the tree.
# scripts/install-tests.sh installs the tools. clang-tidy needs a build, so scripts/tidy.py runs it.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"
cd "$root"
shopt -s globstar nullglob

typed=({cli,client,cmake,common,controller,docker,proto,scripts,segmentstore,server}/**/*.py
    tests/system/{cluster/cluster_script,packaging/compose}_test.py)
# The other tests and benchmarks need no type annotations.
mapfile -t untyped < <(find tests -name '*.py')
shell=({client,scripts,docker,tests}/**/*.sh)
# The programs in tests/released stay as they were released.
mapfile -t cpp < <(find cli client cmake common controller proto segmentstore server tests \
    -path tests/released -prune -o \( -name '*.h' -o -name '*.cc' \) -print)

PATH=$root/build/venv/bin:$root/build/node/node_modules/.bin:$PATH
failed=()
check() {
    command -v "$1" >/dev/null || die "lint.sh: $1 is not installed; run scripts/install-tests.sh first."
    "$@" </dev/null || failed+=("$1")
}
ruff_options=(--quiet --no-cache --config scripts/ruff.toml)
check ruff check "${ruff_options[@]}" "${typed[@]}"
# Tests follow their harness in imports and paths. B023 objects to every lambda that a loop passes to wait_for().
check ruff check "${ruff_options[@]}" --ignore ANN,B023,I,PTH "${untyped[@]}"
check ruff format "${ruff_options[@]}" --diff "${typed[@]}" "${untyped[@]}"
# The tests call a harness that has no annotations.
check mypy --strict --allow-untyped-calls --follow-imports=silent --cache-dir build/mypy "${typed[@]}"
check shellcheck --external-sources --source-path=SCRIPTDIR "${shell[@]}"
check client/java/lint/run.sh
check clang-format-22 --dry-run -Werror "${cpp[@]}"
# Biome looks for its settings in the current directory. There, `biome check --write` corrects the format.
cd server/console
check tsc
check biome check --error-on-warnings
cd "$root"
((${#failed[@]} == 0)) || die "lint.sh: these tools found mistakes: ${failed[*]}"
