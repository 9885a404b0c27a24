# SPDX-License-Identifier: Apache-2.0
#
# Builds the files of a release for a tag, and attaches them to a draft that a person publishes.
# actionlint accepts this file, but no hosted runner has run it.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    name: ${{ matrix.machine }}
    runs-on: ${{ matrix.runner }}
    # The runner passes the socket of its Docker engine into this container.
    container:
      image: debian:12
      options: --init
    env:
      # Recent engines refuse the version that Debian 12's client would ask for.
      DOCKER_API_VERSION: "1.44"
    timeout-minutes: 120
    strategy:
      matrix:
        include:
          - {machine: x86_64, runner: ubuntu-24.04}
          - {machine: aarch64, runner: ubuntu-24.04-arm}
    steps:
      - run: |
          apt-get update && apt-get install -y --no-install-recommends ca-certificates docker.io git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install JDK 25 and Maven 3.10, which Debian 12 lacks
        run: |
          tools=$(docker create maven:3.10-eclipse-temurin-25)
          docker cp "$tools:/opt/java/openjdk" /opt/java && docker cp "$tools:/usr/share/maven" /opt/maven
          echo JAVA_HOME=/opt/java >>"$GITHUB_ENV"
          printf '%s\n' /opt/java/bin /opt/maven/bin >>"$GITHUB_PATH"
      - uses: actions/checkout@v7
        with:
          # The version of the packages comes from the tag.
          fetch-depth: 0
      - run: scripts/release.sh /tmp/release
      - name: Run the quick start from the tarball
        run: MILLRACE=$(ls /tmp/release/millrace-*-linux-*.tar.xz) scripts/quickstart.sh
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.machine }}
          path: /tmp/release
  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        # Both machines make the jars and the files that fit any processor.
        run: |
          for machine in x86_64 aarch64; do (cd "$machine" && sha256sum --check SHA256SUMS && rm SHA256SUMS); done
          mkdir files && cp aarch64/* files && cp x86_64/* files
          (cd files && sha256sum -- *) >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Millrace ${GITHUB_REF_NAME#v}" \
            --notes "CHANGELOG.md describes this release." files/* SHA256SUMS
