#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Checks format, types and common mistakes in all C++ and shell code, and in the Python below. Add new Python there.
# scripts/install-tests.sh installs the tools.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"
cd "$root"
shopt -s globstar nullglob

python=(scripts/local_cluster scripts/*.py tests/system/{cluster_script,compose}_test.py)
# Tests and benchmarks need no type annotations, and follow their harness in imports and paths.
untyped=(tests/system/{nodes,java_cases,cluster_kill_loop}.py tests/system/{shell_user,{seek,group,heatmap,formats,scaling}_test}.py
    tests/system/{crashes,python_cases,table_*,{python,flink,cluster_clients,merge,atomic_write}_test}.py
    tests/bench/{{failover,scaling,segments,table,transaction}_bench,java_scale_pause,scale_calls}.py)
shell=({scripts,docker,tests}/**/*.sh)
# The programs in tests/released stay as they were released.
mapfile -t cpp < <(find cli client cmake common controller proto segmentstore tests \
    -path tests/released -prune -o \( -name '*.h' -o -name '*.cc' \) -print)

PATH=$root/build/lint/bin:$PATH
failed=()
check() {
    command -v "$1" >/dev/null || die "lint.sh: $1 is not installed; run scripts/install-tests.sh first."
    "$@" </dev/null || failed+=("$1")
}
check ruff check --quiet --no-cache --config scripts/ruff.toml "${python[@]}"
check ruff check --quiet --no-cache --config scripts/ruff.toml --ignore ANN,I,PTH "${untyped[@]}"
check ruff format --quiet --no-cache --config scripts/ruff.toml --diff "${python[@]}" "${untyped[@]}"
# The tests call a harness that has no annotations.
check mypy --strict --allow-untyped-calls --follow-imports=silent --cache-dir build/lint/mypy "${python[@]}"
check shellcheck --external-sources --source-path=SCRIPTDIR "${shell[@]}"
check clang-format-19 --dry-run -Werror "${cpp[@]}"
((${#failed[@]} == 0)) || die "lint.sh: these tools found mistakes: ${failed[*]}"
