# SPDX-License-Identifier: Apache-2.0
#
# The images of a cluster. The target "node" has millrace, the target "apache" has ZooKeeper and BookKeeper with Java,
# and a build without a target has all of them. Build in the root of the repository:
#   docker build -f docker/Dockerfile --target node -t millrace-node .
# To skip the compilation, copy an executable that was built on the Debian release of BASE to docker/millrace, and add
#   --build-arg EXECUTABLE=docker/millrace
# If GCC 16 was installed there, also copy its libstdc++.so.6 into the directory docker/millrace.lib.
# The file uses no feature of BuildKit, because Debian 12 builds without it. That builder runs every stage above its
# target, so "apache" stands above the compilation.
ARG BASE=debian:bookworm-slim

FROM ${BASE} AS runtime
COPY scripts/packages.sh scripts/install-runtime.sh /tmp/millrace/scripts/
RUN /tmp/millrace/scripts/install-runtime.sh \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends curl \
    && apt-get clean \
    && rm -rf /tmp/millrace /var/lib/apt/lists/*
# A new volume takes its owner from the directory that it covers.
RUN useradd --uid 10001 --user-group --home-dir /data --shell /usr/sbin/nologin millrace \
    && install -d -o millrace -g millrace /data /storage \
    && install -d -o millrace -g millrace -m 700 /secrets

FROM runtime AS java
# Java's package needs the directory of manual pages, which slim images lack.
RUN mkdir -p /usr/share/man/man1 \
    && apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends default-jre-headless \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/*

FROM java AS bookkeeper
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends maven
COPY scripts/bookkeeper/pom.xml /opt/bookkeeper/
RUN mvn -q -B -f /opt/bookkeeper/pom.xml dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=lib
COPY scripts/bookkeeper/ docker/service.sh /opt/bookkeeper/
# The files of a clone may be readable for their owner only.
RUN chmod -R a+rX /opt/bookkeeper

FROM java AS apache
RUN ln -s /opt/bookkeeper/service.sh /usr/local/bin/apache-service
COPY --from=bookkeeper /opt/bookkeeper /opt/bookkeeper
USER 10001:10001
WORKDIR /data

FROM runtime AS bundled
COPY scripts/packages.sh scripts/librdkafka.sh /tmp/millrace/scripts/
ARG LICENCES=/bundled/share/doc/millrace/licences
RUN /tmp/millrace/scripts/librdkafka.sh /bundled/lib/millrace $LICENCES
# The executable contains these libraries. Boost's licence asks for no notice there.
RUN apt-get install -y --no-install-recommends libcli11-dev libyaml-dev nlohmann-json3-dev \
    && for name in libcli11-dev libyaml-dev nlohmann-json3-dev; do cp /usr/share/doc/$name/copyright $LICENCES/$name.txt || exit; done \
    && cp /usr/share/common-licenses/Apache-2.0 $LICENCES/../LICENSE

# scripts/compose.sh compiles in a container of this stage, because only a volume keeps a cache without BuildKit.
FROM ${BASE} AS toolchain
# binutils has strip.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends binutils
ARG EXECUTABLE=
ENV MILLRACE_CMAKE_DIR=/opt/cmake PATH=/opt/cmake/cmake/data/bin:$PATH
WORKDIR /src
COPY scripts/packages.sh scripts/install-build.sh scripts/
RUN [ -n "$EXECUTABLE" ] || scripts/install-build.sh

FROM toolchain AS build
ARG EXECUTABLE=
COPY . .
RUN { [ -n "$EXECUTABLE" ] || { cmake --preset release -DMILLRACE_OPTIMIZE_ALL=ON \
    && CCACHE_DISABLE=1 scripts/build.sh release millrace; }; } \
    && install --strip -m 755 "${EXECUTABLE:-build/release/bin/millrace}" /millrace \
    && mkdir /runtime && { [ ! -d "$EXECUTABLE.lib" ] || install -m 644 "$EXECUTABLE.lib"/* /runtime; } \
    && rm -rf build

FROM runtime AS node
COPY --from=bundled /bundled /usr/local
# The mirror then prefers the recent librdkafka to Debian's.
ENV LD_LIBRARY_PATH=/usr/local/lib/millrace
COPY --from=build /runtime /usr/local/lib/millrace
COPY --from=build /millrace /usr/local/bin/millrace
USER 10001:10001
WORKDIR /data
# An executable of another Debian release fails here, and not in a restart loop.
RUN millrace --version
CMD ["millrace", "help"]

# For Kubernetes overlays that name one image for all pods.
FROM apache
COPY --from=bundled /bundled /usr/local
ENV LD_LIBRARY_PATH=/usr/local/lib/millrace
COPY --from=build /runtime /usr/local/lib/millrace
COPY --from=node /usr/local/bin/millrace /usr/local/bin/millrace
CMD ["millrace", "help"]
