# SPDX-License-Identifier: Apache-2.0
#
# Runs .ci/run in the development container.
# No hosted runner has run this file.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          # The check of changed lines needs the history.
          fetch-depth: 0
      - run: docker build --tag millrace-development .devcontainer
      - run: >-
          docker run --rm --init --volume "$PWD:/millrace" --workdir /millrace millrace-development
          bash -c "git config --global --add safe.directory /millrace && .ci/run"
