#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# nightly.sh [--resume] [PART...]: everything that the tests of scripts/test.sh leave out because it takes long: some hours in all.
#   sanitizers  the C++ tests in the address-sanitizer build, the slow simulations with ten seeds, and those that meet threads with the thread sanitizer
#   loops       the system tests with three event loops, and some of them with the thread sanitizer
#   model       the model of the ledger client, with its rules intact and with each one broken
#   workloads   simulated crashes and damaged TLS handshakes, 2,000 seeds of each workload
#   cluster_seeds  the next 18,000 seeds of the simulated cluster
#   seeds       workloads and cluster_seeds
#   images      100,000 journal directories as crashes and bad disks leave them
#   fuzz        each fuzzer for two minutes; the codec against Kafka's client, at length
#   arm         the checksum tests on an emulated ARM processor
#   kills       real servers under kill -9: 30, 200 and 200 times
#   cluster     a cluster under kill -9: 50 times with built-in bookies, 20 with Apache's; the cluster tests on Apache's
#   partitions  each fault of a cluster in network namespaces, three times (needs root)
#   remedies    faults on real servers and clusters, each followed by the manual's remedy and a count of the events (needs root)
#   zones       nine real nodes lose a zone; a simulated cluster of 100 nodes
#   failover    three machines with a ZooKeeper server each: ten kills and ten silent machines of each kind (needs root)
#   calm        saturated cores, slow disks and pauses for 30 minutes: no container may move
#   memory      a server and three nodes in control groups of 512 MiB, under heavy and slow clients (needs root)
#   soak        a cluster under mild faults for 30 minutes, and a simulated year: nothing may grow
#   large       events of 1 GiB and long atomic writes (needs 6 GB of memory)
#   java        the Java client with 100,000 events, five kills and a stopped server; Java and Python against a cluster
#   java_client our Java client: ten kills, groups with C++ and Pravega, a failing cluster, 10,000 segments, a million fuzzed inputs
#   flink       our Flink connector on both versions: kills, a secure cluster, the quick start, 30,000 seeds, Flink's suites and distribution
#   kafka       Kafka's clients for Java, Python, Go and Node.js under kill -9 and with logins; its tools; a real broker as the oracle (needs Go)
#   kafka_programs  Kafka Streams, Connect with Debezium, Spark, Flink and LogCompactionTester while nodes die; five programs with transactions; moves from a real broker (needs micromamba)
#   s3          servers and a cluster on both S3 servers, with 256 MiB
#   erasure     erasure and compaction at ten times the size: in a cluster, on S3, under 50 kills, in released directories, on full disks
#   epochs      a stream that keeps 50,000 epochs through kill -9 and then drops them; a stream of 3,000 segments
#   security    Java and Python with tokens that expire often, also on a cluster; the schema registry; Compose's variants as local processes
#   console     the web console with 10,000 streams and 10,000 segments, a node that is down, and the screenshot of the docs
#   http        events over HTTP under kill -9: one server, a cluster, 9,900 segments; Chromium behind nginx; a million fuzzed inputs
#   schemas     4,000 Avro schemas against Apache's library, a registry under kill -9, and a full one
#   mirror      streams from a real Pravega (needs root), a Flink savepoint in a copy, 1,000 streams, and 5,000 segments
#   upgrade     a rolling upgrade of a cluster from each release that had one, which it builds from git; old streams of 7,000 epochs
#   compose     the Docker image from source, and the clusters of the Compose files (needs a Docker engine)
#   kubernetes  the pods of the Kubernetes manifests as local processes (needs root, and micromamba or kubectl)
#   machines    the README on a bare Debian 12 and 13, the Debian packages, and the cluster page on three machines (needs root)
#   million     as epochs, with a million of them; it takes hours, so it runs only if you name it
#   sanitizers_full  as sanitizers, with all seeds and searches of the slow simulations; it too runs only if you name it
# Without PART, all the others, after scripts/test.sh --all and the test that embeds the client library. A failed part does not stop the others; the last line names it.
# A part that this machine cannot run is named there too, as skipped.
# build/logs/nightly-passed lists each part that passed in a clean tree, with its commit. --resume skips those of this commit.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

all=(tests sanitizers loops model workloads cluster_seeds images fuzz arm kills cluster partitions remedies zones failover calm memory soak large java java_client flink kafka kafka_programs s3 erasure epochs security console http schemas mirror upgrade compose kubernetes machines)
resumes=false
[[ ${1:-} != --resume ]] || { resumes=true && shift; }
parts=()
for part in "$@"; do
    if [[ $part == seeds ]]; then parts+=(workloads cluster_seeds); else parts+=("$part"); fi
done
((${#parts[@]} > 0)) || parts=("${all[@]}")
all+=(million sanitizers_full)
for part in "${parts[@]}"; do
    [[ " ${all[*]} " == *" $part "* ]] || die "nightly.sh: '$part' is not a part; the parts are ${all[*]}."
done
cd "$root"
system=$root/tests/system
export MILLRACE=$root/build/release/bin/millrace

skip_status=77
# may_skip COMMAND...: these tests succeed on a machine that cannot run them, but their part must not count as passed.
may_skip() {
    "$@" 2>&1 | tee "$logs/nightly-$part.log"
    ! grep -qE ': skipped: |^OK \(skipped=' "$logs/nightly-$part.log" || exit "$skip_status"
}

night_tests() {
    scripts/test.sh --all
    ctest --test-dir build/release --output-on-failure --no-tests=error -R '^system\.embedding$'
}
night_sanitizers() {
    # The undefined-behaviour sanitizer opens a pipe to learn whether memory is readable. One test leaves no descriptors for it.
    export GTEST_FILTER='-*TooManyOpenFilesConcernsOneConnectionOnly'
    cmake --preset asan -DMILLRACE_POINTER_CHECKS=ON >/dev/null
    scripts/build.sh asan
    ctest --test-dir build/asan --output-on-failure -j "$(nproc)" -L 'unit|sim|conformance' -E '\.[0-3]$'
    # The programs in shards take hours in this build. Most of that goes to seeds, and to the searches among them for
    # planted mistakes and rare places, which test the workloads rather than the product.
    local shorter=(MILLRACE_SEEDS=10 "GTEST_FILTER=$GTEST_FILTER:*Mutants.*:*.Reaches*")
    [[ ${1:-} != in-full ]] || shorter=()
    env "${shorter[@]}" ctest --test-dir build/asan --output-on-failure --no-tests=error -j "$(nproc)" -L 'unit|sim|conformance' -R '\.[0-3]$'
    unset GTEST_FILTER
    MILLRACE_ZOOKEEPER_SERVERS=3 MILLRACE_SEEDS=200 build/asan/common/metadata/zookeeper/millrace_metadata_zookeeper_test \
        --gtest_filter='*Histories*' --gtest_brief=1
    scripts/build.sh tsan millrace_tests millrace_endtoend_test
    ctest --test-dir build/tsan --output-on-failure --no-tests=error -j "$(nproc)" -L '^checked$'
    ctest --test-dir build/tsan --output-on-failure -j "$(nproc)" -R '^program\.endtoend$'
}
night_sanitizers_full() { night_sanitizers in-full; }
night_loops() {
    scripts/build.sh release millrace_tests
    scripts/build.sh tsan millrace
    export MILLRACE_EVENT_LOOPS=3 MILLRACE_MAIN_LOOP_CONNECTIONS=0 MILLRACE_MAIN_LOOP_LOAD_PERCENT=0
    ctest --test-dir build/release --output-on-failure -j "$(nproc)" -R '^system\.' -E 'embedding'
    python3 -B "$system/server/raw_kill_loop.py" 50
    MILLRACE=$root/build/tsan/bin/millrace TSAN_OPTIONS="halt_on_error=1 ignore_noninstrumented_modules=1 suppressions=$root/cmake/tsan.supp" \
        /usr/bin/python3 -B "$system/server/loops_test.py" LoopsTest
}
night_model() {
    scripts/build.sh release millrace_ledger_model
    ctest --test-dir build/release/tests/model --output-on-failure --no-tests=error -j "$(nproc)"
}
night_workloads() {
    scripts/seeds.sh 2000
    # The next part overwrites these counts, and only this one has covered every workload.
    cp "$logs/probes.txt" "$logs/probes-of-all-workloads.txt"
    scripts/build.sh release millrace_container_compaction_test
    build/release/segmentstore/container/millrace_container_compaction_test --gtest_also_run_disabled_tests --gtest_filter='*AYearOfSensors'
    scripts/build.sh release millrace
    COMPACTION_WINDOWS=400 python3 -B "$system/server/compaction_test.py"
}
night_cluster_seeds() { MILLRACE_FIRST_SEED=$((${MILLRACE_FIRST_SEED:-1} + 2000)) scripts/seeds.sh 18000 cluster; }
night_images() { scripts/crash_images.sh 100000; }
night_fuzz() {
    scripts/fuzz.sh 2
    scripts/build.sh release millrace_kafka_codec_peer
    TEST_TIER=night python3 -B "$system/kafka/codec_test.py"
}
night_arm() { scripts/test_arm.sh; }
night_kills() {
    scripts/build.sh release millrace_tests
    python3 -B "$system/server/kill_loop.py" 30
    python3 -B "$system/server/raw_kill_loop.py" 200
    TEST_TIER=night SLOW_DISK=$root/build/release/tests/system/libmillrace_slow_disk.so python3 -B "$system/cluster/repair_test.py"
    TEST_TIER=night python3 -B "$system/cluster/addresses_test.py"
    TEST_TIER=night python3 -B "$system/cluster/copies_test.py"
    TEST_TIER=night python3 -B "$system/clients/enricher_test.py"
    TABLE_KILLS=200 python3 -B "$system/server/table_recovery_test.py" -k kills
    python3 -B "$system/server/controller_kill_loop.py" 200
}
night_cluster() {
    scripts/build.sh release millrace millrace_check_history
    may_skip python3 -uB "$system/cluster/cluster_kill_loop.py" 50
    CLUSTER_LOG=bookkeeper may_skip python3 -uB "$system/cluster/cluster_kill_loop.py" 20
    CLUSTER_LOG=bookkeeper python3 -B "$system/cluster/cluster_test.py"
    TEST_TIER=night python3 -B "$system/cluster/idle_test.py"
    CONTAINERS=1024 python3 -B "$system/cluster/many_containers_test.py"
}
night_partitions() {
    scripts/build.sh release millrace millrace_check_history millrace_shifted_clock
    may_skip python3 -uB "$system/cluster/cluster_partitions.py" --rounds 2
    python3 -B "$system/cluster/cluster_partitions.py" --session 4 --hurry
}
night_remedies() {
    install_packages "packages that take snapshots" install-remedies.log btrfs-progs
    scripts/build.sh release millrace millrace_slow_disk
    export TEST_TIER=night SLOW_DISK=$root/build/release/tests/system/libmillrace_slow_disk.so
    may_skip python3 -uB "$system/remedies/recovery_test.py" -v
    may_skip python3 -uB "$system/remedies/nodes_test.py" -v
    may_skip python3 -uB "$system/remedies/damage_test.py" -v
    may_skip python3 -uB "$system/remedies/restore_test.py" -v
}
night_zones() {
    scripts/build.sh release millrace millrace_check_history millrace_sim_moves_test
    python3 -B "$system/cluster/zone_loss.py"
    MILLRACE_SIM_NODES=100 build/release/tests/endtoend/sim/millrace_sim_moves_test --gtest_filter='*AGrownCluster*'
}
night_failover() {
    scripts/build.sh release millrace millrace_check_history
    may_skip python3 -uB tests/bench/failover_bench.py build kill kill-leader silent silent-quorum
    python3 -B tests/bench/failover_bench.py build pravega-restart --rounds 3
}
night_calm() {
    scripts/build.sh release millrace millrace_check_history millrace_slow_disk
    python3 -B "$system/cluster/cluster_calm.py"
}
night_memory() {
    scripts/build.sh release millrace
    TEST_TIER=night may_skip python3 -uB "$system/server/memory_test.py" -v
}
night_soak() {
    scripts/build.sh release millrace millrace_check_history
    python3 -B tests/bench/cluster_soak.py build/soak --minutes 30
    scripts/build.sh release millrace_year_bench
    python3 -B tests/bench/year_bench.py build
}
night_large() {
    scripts/build.sh release millrace
    TEST_TIER=night python3 -B "$system/server/merge_test.py"
    TEST_TIER=night python3 -B "$system/cli/atomic_write_test.py"
}
night_java() {
    scripts/build.sh release millrace millrace_check_history millrace_format_peer
    export CHECK_HISTORY=$root/build/release/tests/history/millrace_check_history JAVA_CASES_BUILD=$root/build/release/java
    JAVA_CASES_EVENTS=100000 JAVA_CASES_KILLS=5 JAVA_CASES_STOP=40 python3 -B "$system/clients/java_test.py"
    python3 -B "$system/clients/cluster_clients_test.py"
}
night_java_client() {
    scripts/build.sh release millrace millrace_check_history millrace_group_enricher
    export JAVA_CLIENT_BUILD=$root/build/release/java-client
    mvn -q -B -f client/java -Dmillrace.build="$JAVA_CLIENT_BUILD" -Dfuzz.rounds=200000 -Dfuzz.seed="$RANDOM" test
    TEST_TIER=night python3 -B "$system/clients/java_client_test.py"
}
night_flink() {
    scripts/build.sh release millrace
    for version in 1.20 2.3; do
        FLINK_VERSION=$version TEST_TIER=night python3 -B "$system/clients/flink_connector_test.py"
        FLINK_VERSION=$version scripts/quickstart.sh --flink
    done
    FLINK_VERSION=2.3 TEST_TIER=night python3 -B "$system/clients/flink_outside_test.py"
}
night_kafka() {
    # Debian's Go is too old for sarama.
    command -v go >/dev/null || { say "kafka: skipped: sarama needs Go 1.26 or later" && exit "$skip_status"; }
    scripts/build.sh release millrace
    CGO_ENABLED=0 go build -C "$system/kafka/sarama" -o "$root/build/kafka-clients/sarama"
    npm install --prefix build/kafka-clients --loglevel=error --no-audit --no-fund --ignore-scripts kafkajs@2.2.4
    export TEST_TIER=night JAVA_CLIENT_BUILD=$root/build/release/java-client
    for test in records security streams tools failover elastic elastic_clients oracle; do build/schemas/bin/python -B "$system/kafka/${test}_test.py"; done
    python3 -B "$system/cluster/cluster_script_test.py" -k kafka
}

night_s3() {
    scripts/build.sh release millrace millrace_check_history
    for server in swift moto; do S3_SERVER=$server S3_MIB=256 python3 -B "$system/server/s3_test.py"; done
}
night_kafka_programs() {
    scripts/build.sh release millrace
    for test in compaction streams flink spark copiers streams_once flink_once iceberg; do build/schemas/bin/python -B "$system/kafka/programs/${test}_test.py"; done
    for test in mirror mirror_gaps move_in; do TEST_TIER=night build/schemas/bin/python -B "$system/kafka/${test}_test.py"; done
    may_skip build/schemas/bin/python -uB "$system/kafka/programs/debezium_test.py" -v
}
night_erasure() {
    scripts/build.sh release millrace
    python3 -B "$system/server/erasure_test.py"
    GROWTH_SIZES=1,10 GROWTH_KILLS=50 python3 -B "$system/server/growth_test.py"
    python3 -B "$system/packaging/released_test.py" ClusterSheddingTest
    python3 -B "$system/server/full_disk_test.py" SharedObjectsTest SharedDirectoryTest
}
night_epochs() {
    scripts/build.sh release millrace
    HISTORY_EPOCHS=${1:-50000} python3 -B "$system/server/history_test.py" LongHistoryTest
}
night_million() { night_epochs 1000000; }
night_security() {
    scripts/build.sh release millrace
    export TEST_TIER=night JAVA_CASES_BUILD=$root/build/release/java
    python3 -B "$system/security/secure_clients_test.py"
    python3 -B "$system/clients/registry_test.py"
    /usr/bin/python3 -B "$system/packaging/compose_local_test.py"
    python3 -B "$system/cluster/cluster_script_test.py" -k security
}
night_console() {
    scripts/build.sh release millrace
    TEST_TIER=night /usr/bin/python3 -B "$system/server/console_test.py"
}
night_http() {
    scripts/build.sh release millrace millrace_check_history millrace_events_test
    MILLRACE_SEEDS=1000000 build/release/server/events/millrace_events_test
    # Installing Debian's package would start a server, so only unpack it.
    mkdir -p build/nginx
    [[ -x build/nginx/usr/sbin/nginx ]] || (cd build/nginx && apt-get download -qq nginx && dpkg-deb --extract nginx_*.deb .)
    /usr/bin/python3 -B "$system/server/http_proxy_test.py"
    TEST_TIER=night python3 -B "$system/server/watching_test.py"
    HTTP_KILLS=50 /usr/bin/python3 -B "$system/server/http_faults_test.py"
    HTTP_KILLS=20 HTTP_CLUSTER=1 /usr/bin/python3 -B "$system/server/http_faults_test.py"
    HTTP_SEGMENTS=9900 /usr/bin/python3 -B "$system/server/http_faults_test.py"
}
night_schemas() {
    scripts/build.sh release millrace
    export SCHEMAS_LONG=1 AVRO_SEEDS=1-100
    for test in registry apache_avro tools; do build/schemas/bin/python -B "$system/schemas/${test}_test.py"; done
    TEST_TIER=night build/schemas/bin/python -B "$system/schemas/avro_values_test.py"
    TEST_TIER=night build/schemas/bin/python -B "$system/schemas/avro_spellings_test.py"
    TEST_TIER=night build/schemas/bin/python -B "$system/schemas/protocol_test.py"
    TEST_TIER=night build/schemas/bin/python -B "$system/schemas/protobuf_test.py"
    scripts/build.sh release millrace_schema_test
    TEST_TIER=night ctest --test-dir build/release/common/schema --output-on-failure
}
night_mirror() {
    scripts/build.sh release millrace
    export TEST_TIER=night
    /usr/bin/python3 -B "$system/mirror/streams_test.py"
    python3 -B "$system/mirror/flink_test.py"
    may_skip python3 -uB "$system/mirror/pravega_test.py" -v
}
night_upgrade() {
    local sample commit older
    scripts/build.sh release millrace millrace_check_history
    for sample in tests/released/*/cluster.tar.xz; do
        commit=$(basename "$(dirname "$sample")")
        say "== nightly: upgrade from $commit"
        older=$root/build/older-$commit
        export OLDER_MILLRACE=$older/build/release/bin/millrace
        if [[ ! -x $OLDER_MILLRACE ]]; then
            mkdir -p "$older"
            git archive "$commit" | tar -x -C "$older"
            "$older/scripts/build.sh" release millrace
        fi
        python3 -B "$system/cluster/moves_test.py" RollingUpgradeTest
        python3 -B "$system/cluster/idle_test.py" RollTest
        /usr/bin/python3 -B "$system/mirror/streams_test.py" OlderSourceTest
    done
    # This is the last release without topics, and without the guard against copies of a cluster.
    export OLDER_MILLRACE=$root/build/older-74d68e0/build/release/bin/millrace
    TEST_TIER=night python3 -B "$system/cluster/copies_test.py" -k released
    build/schemas/bin/python -B "$system/kafka/our_records_test.py" -k released
    # This is the last release that kept every epoch.
    OLDER_MILLRACE=$root/build/older-a318d55/build/release/bin/millrace HISTORY_EPOCHS=7000 \
        python3 -B "$system/server/history_test.py" HistoryTest ClusterHistoryTest
}
night_compose() {
    # The test compares the image's stripped executable with this one.
    scripts/build.sh release millrace
    IMAGE_FROM_SOURCE=1 may_skip python3 -uB "$system/packaging/compose_test.py" -v
}
night_kubernetes() {
    install_packages "packages that isolate pods" install-kubernetes.log bubblewrap
    scripts/build.sh release millrace millrace_check_history
    may_skip /usr/bin/python3 -uB "$system/packaging/kubernetes_pods_test.py" -v
}
night_machines() {
    install_packages "packages that make machines" install-machines.log debootstrap systemd-container
    "$system/packaging/fresh_machine.sh" bookworm
    "$system/packaging/fresh_machine.sh" trixie
    "$system/packaging/debian_packages.sh"
    python3 -B "$system/packaging/cluster_page.py" build/release/packages
}

# Prints nothing if the tree differs from its commit, because a result then says nothing about the commit.
clean_commit() { [[ -n $(git status --porcelain 2>&1) ]] || git rev-parse HEAD; }

passed=$logs/nightly-passed
mkdir -p "$logs"
failed=()
skipped=()
for part in "${all[@]}"; do
    [[ " ${parts[*]} " == *" $part "* ]] || continue
    tested=$(clean_commit)
    if $resumes && [[ -n $tested ]] && grep -qs "^$tested $part " "$passed"; then
        say "== nightly: $part has already passed on this commit"
        continue
    fi
    begin=$SECONDS
    say "== nightly: $part"
    set +e
    (set -e; "night_$part")
    status=$?
    set -e
    if ((status == 0)); then
        say "== nightly: $part passed in $(((SECONDS - begin) / 60)) minutes"
        [[ -z $tested || $tested != "$(clean_commit)" ]] || say "$tested $part $((SECONDS - begin)) s" >>"$passed"
    elif ((status == skip_status)); then
        skipped+=("$part")
        say "== nightly: $part was SKIPPED"
    else
        failed+=("$part")
        # A part that fails by chance must not count as passed.
        [[ -z $tested || ! -e $passed ]] || sed -i "/^$tested $part /d" "$passed"
        say "== nightly: $part FAILED after $(((SECONDS - begin) / 60)) minutes"
    fi
done
((${#failed[@]} == 0)) || die "== nightly: failed: ${failed[*]}${skipped[*]:+; skipped: ${skipped[*]}}"
say "== nightly: all passed${skipped[*]:+, except the skipped: ${skipped[*]}}"
