#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# Builds the Flink connector, and runs it on a Flink in one process. Maven downloads that Flink.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

usage="Usage: scripts/flink.sh COMMAND
  jar                 print the path of the connector's jar
  install [OPTION...] put the jar into Maven's local repository, as io.millrace:millrace-flink-FLINK_VERSION
  sql [ARGUMENT...]   run Flink's SQL client: at its prompt, or with -f FILE
  run Job.java [Other.java...] [ARGUMENT...]
                      compile a program, and run it with Flink, the connector and the jars in CLASSPATH
  classpath           print the class path of Flink and the connector
Each command first builds the connector, if it has changed. FLINK_VERSION is 2.3 (the default) or 1.20."
case ${1:-} in
jar | install | sql | classpath) ;;
run) [[ ${2:-} == *.java ]] || die "$usage" ;;
-h | --help | help) say "$usage" && exit ;;
*) die "$usage" ;;
esac
version=${FLINK_VERSION:-2.3}
[[ $version == 2.3 || $version == 1.20 ]] || die "flink.sh: FLINK_VERSION is '$version'; it can be 2.3 or 1.20."
# The POMs check the versions.
{ command -v javac && command -v mvn; } >/dev/null ||
    die "flink.sh: the connector's build needs JDK 25 and Maven 3.10, or later versions. Put javac and mvn into PATH."

target=$root/build/connectors
built=$target/$version
jar=$built/millrace-flink-$version.jar
sources() {
    find "$root"/{connectors,client/java,proto} \( -name target -o -name local \) -prune -o -type f -print0 |
        LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum
}
mkdir -p "$target" "$logs"
(
    flock 9
    wanted=$(sources)
    [[ ! -f $built/done || $(<"$built/done") != "$wanted" ]] || exit 0
    log=$logs/flink-$version.log
    say "building the connector for Flink $version (log: $log)" >&2
    # Libraries of an older version must not stay on the class path.
    rm -rf "${built:?}"/{done,lib,programs}
    mvn -B -f "$root/connectors" -Plocal -Dflink="$version" -Dmillrace.build="$target/client" \
        -Dmillrace.flink.build="$target" -DskipTests \
        package >"$log" 2>&1 </dev/null || die "$(grep -m 20 ERROR "$log")"$'\n'"flink.sh: Maven failed; see $log."
    say "$wanted" >"$built/done"
) 9>"$target/lock"

classpath=$jar:$built/lib/\*${CLASSPATH:+:$CLASSPATH}
java=(java "-Dorg.slf4j.simpleLogger.defaultLogLevel=${FLINK_LOG_LEVEL:-error}")
# Java would warn of Flink's access to native code and memory.
java+=(--enable-native-access=ALL-UNNAMED --sun-misc-unsafe-memory-access=allow)
# Flink's own start scripts open these packages.
for package in lang net io nio text time util util.concurrent util.concurrent.atomic; do
    java+=("--add-opens=java.base/java.$package=ALL-UNNAMED")
done
case $1 in
jar) say "$jar" ;;
install)
    # The jar contains all that Flink does not provide, so its POM names no dependency.
    release=$(sed -n 's|^  <version>\(.*\)</version>|\1|p' "$root/connectors/flink/pom.xml")
    (cd "$built" && mvn -B -q org.apache.maven.plugins:maven-install-plugin:3.2.0:install-file -Dfile="$jar" \
        -DgroupId=io.millrace -DartifactId="millrace-flink-$version" -Dversion="$release" -Dpackaging=jar \
        -DgeneratePom=true "${@:2}" >&2)
    say "io.millrace:millrace-flink-$version:$release"
    ;;
classpath) say "$classpath" ;;
run)
    shift
    files=()
    while [[ ${1:-} == *.java ]]; do
        files+=("$1")
        shift
    done
    # Flink's tasks cannot load the classes that Java compiles in memory.
    classes=$built/programs/$(cat "$built/done" "${files[@]}" | sha256sum | cut -c1-16)
    if [[ ! -f $classes/done ]]; then
        javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$classpath" -d "$classes" "${files[@]}"
        touch "$classes/done"
    fi
    package=$(sed -n 's/^package \(.*\);.*/\1./p' "${files[0]}")
    exec "${java[@]}" -cp "$classes:$classpath" "$package$(basename "${files[0]}" .java)" "$@"
    ;;
sql)
    export FLINK_CONF_DIR=${FLINK_CONF_DIR:-$root/connectors/flink/local}
    exec "${java[@]}" -cp "$classpath" org.apache.flink.table.client.SqlClient embedded "${@:2}"
    ;;
esac
