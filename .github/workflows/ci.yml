# SPDX-License-Identifier: Apache-2.0
#
# The checks of .ci/run, side by side. actionlint accepts this file, but no hosted runner has run it.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --init
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: first tier
            command: scripts/test.sh
          - name: linters and second tier
            command: scripts/test.sh lint second
          - name: clang-tidy and sanitizers
            command: scripts/test.sh tidy && scripts/sanitize.py --seconds 1800
    steps:
      - run: |
          apt-get update && apt-get install -y --no-install-recommends ca-certificates git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          # The checks of changed lines need the history.
          fetch-depth: 0
      - run: ${{ matrix.command }}
