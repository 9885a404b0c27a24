#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# run.sh [--fix]: checks the format and the common mistakes of the Java client and the Flink connector, with their
# tests and benchmarks.
# With --fix, it corrects the format first. scripts/install-tests.sh installs the tools.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

[[ -d build/java-lint/lib ]] || { echo "run.sh: the tools are not installed; run scripts/install-tests.sh first." >&2; exit 1; }
mapfile -t files < <(find client/java/{src,examples} connectors/flink/{src,local} tests/system/clients/{java_client,flink_connector} \
    tests/bench/KafkaClient.java -name '*.java')
java=(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp 'build/java-lint/lib/*')
# The formatter uses the compiler's parser.
for package in api code file main parser tree util; do
    java+=("--add-exports=jdk.compiler/com.sun.tools.javac.$package=ALL-UNNAMED")
done
mode=(--dry-run --set-exit-if-changed)
[[ ${1:-} != --fix ]] || mode=(--replace)

status=0
"${java[@]}" com.palantir.javaformat.java.Main --palantir "${mode[@]}" "${files[@]}" ||
    { echo "run.sh: these files are not formatted; run client/java/lint/run.sh --fix." >&2; status=1; }
"${java[@]}" com.puppycrawl.tools.checkstyle.Main -c client/java/lint/checkstyle.xml "${files[@]}" || status=1
exit "$status"
