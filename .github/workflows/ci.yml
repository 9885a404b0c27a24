# SPDX-License-Identifier: Apache-2.0
#
# The checks of .ci/run, side by side, in the development container.
# actionlint accepts this file, but no hosted runner has run it.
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
      - uses: actions/checkout@v7
        with:
          # The checks of changed lines need the history.
          fetch-depth: 0
      - run: docker build --tag millrace-development .devcontainer
      - env:
          COMMAND: ${{ matrix.command }}
        run: >-
          docker run --rm --init --env CI --volume "$PWD:/millrace" --workdir /millrace millrace-development
          bash -c "git config --global --add safe.directory /millrace && $COMMAND"
