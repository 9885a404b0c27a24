#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# nightly.sh [--resume] [--minutes N] [--list] [PART...]: everything that scripts/test.sh leaves out because it takes long.
# A release needs all parts, which can take more than a day on two cores.
#   tests       both tiers of scripts/test.sh, and the linters
#   dear_tests  the tests that tests/tiers.cmake leaves to the night
#   tidy        clang-tidy on all lines that have changed since the last release
#   sanitizers  the C++ tests in the address-sanitizer build, the slow simulations with ten seeds, and those that meet threads with the thread sanitizer
#   loops       the system tests with three event loops, and some of them with the thread sanitizer; 50 kills in a cluster with eight
#   ports       the tests of the Kafka port and of HTTP, on three event loops, with the thread and the address sanitizer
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
#   queues      three share consumers and HTTP workers under kills, moves and scales; a distant S3, 1,000 workers, 1,000 queues; seven clients beside a real broker
#   estate      2,000 topics, 1,000 clients and 5,000 groups while three nodes restart in turn; 800 topics in control groups of 512 MiB (needs root); two million offsets
#   kafka_programs  Kafka Streams, Connect with Debezium, Spark, Flink and LogCompactionTester while nodes die; five programs with transactions; moves from a real broker (needs micromamba)
#   s3          servers and a cluster on both S3 servers, with 256 MiB
#   erasure     erasure and compaction at ten times the size: in a cluster, on S3, under 50 kills, in released directories, on full disks (needs root)
#   epochs      a stream that keeps 50,000 epochs through kill -9 and then drops them; streams of 7,000 epochs; a stream of 3,000 segments
#   security    Java and Python with tokens that expire often, also on a cluster; the schema registry; Compose's variants as local processes
#   console     the web console with 10,000 streams and 10,000 segments, a node that is down, and the screenshot of the docs
#   http        events over HTTP under kill -9: one server, a cluster, 9,900 segments; Chromium behind nginx; a million fuzzed inputs
#   schemas     4,000 Avro schemas against Apache's library, a registry under kill -9, and a full one
#   mirror      streams from a real Pravega (needs root), a Flink savepoint in a copy, 1,000 streams, and 5,000 segments
#   upgrade     a rolling upgrade of a cluster from the last release, which it builds from git
#   compose     the Docker image from source, and the clusters of the Compose files (needs a Docker engine)
#   kubernetes  the pods of the Kubernetes manifests as local processes (needs root, and micromamba or kubectl)
#   machines    the README and the tarball on a bare Debian 12 and 13, the packages, and the cluster page on three machines (needs root)
#   million     as epochs, with a million of them; it takes hours, so it runs only if you name it
#   sanitizers_full  as sanitizers, with all seeds and searches of the slow simulations; it too runs only if you name it
# Without PART, all the others. A failed command stops no other. The last line names the parts that failed, those that this
# machine cannot run, and those that lacked time.
# build/logs/nightly.json records each command. A pass stays valid until the product, that test or its pages change.
#   --resume     skips the commands with a valid pass
#   --minutes N  also skips them, and ends after N minutes. It begins with the commands whose last pass is oldest, and leaves
#                out those that are known to need more time. With the part workloads, it spends the rest on unused seeds
#   --list       only prints the commands that are due
set -euo pipefail
shopt -s inherit_errexit
source "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

all=(tests dear_tests tidy sanitizers loops ports model workloads cluster_seeds images fuzz arm kills cluster partitions remedies zones failover calm memory soak large java java_client flink kafka queues estate kafka_programs s3 erasure epochs security console http schemas mirror upgrade compose kubernetes machines)
options=()
parts=()
while (($# > 0)); do
    case $1 in
    --resume | --list) options+=("$1") ;;
    --minutes)
        [[ ${2:-} =~ ^[0-9]+(\.[0-9]+)?$ ]] || die "nightly.sh: --minutes takes a number, such as 90."
        options+=("$1" "$2")
        shift
        ;;
    seeds) parts+=(workloads cluster_seeds) ;;
    *) parts+=("$1") ;;
    esac
    shift
done
((${#parts[@]} > 0)) || parts=("${all[@]}")
all+=(million sanitizers_full)
for part in "${parts[@]}"; do
    [[ " ${all[*]} " == *" $part "* ]] || die "nightly.sh: '$part' is not a part; the parts are ${all[*]}."
done
cd "$root"
wanted() { [[ " ${parts[*]} " == *" $1 "* ]]; }
export MILLRACE=$root/build/release/bin/millrace
last_release=b7bb6ece
python=build/venv/bin/python

# A part runs nothing itself. It lists its commands for night_runner.py, each with the variables that the part has set:
#   check COMMAND...     a test, with a record of its own; it fails if it runs no case
#   may_skip COMMAND...  a test that succeeds on a machine that cannot run it, which must not count as a pass
#   prepare COMMAND...   a step that the part's later tests need; it runs once, and only if one of them is due
list() {
    local kind=$1 variable
    shift
    printf '%s\t%s\t' "$part" "$kind"
    while IFS= read -r variable; do
        printf '%s=%q ' "${variable%%=*}" "${variable#*=}"
    done < <(env | grep -vxF -e "$inherited" | grep -vE '^(_|SHLVL)=' | sort)
    printf '%q ' "$@"
    echo
}
check() { list check "$@"; }
may_skip() { list may_skip "$@"; }
prepare() { list prepare "$@"; }
# in_slices COUNT PRESET OPTION...: divides a long run of ctest, so that a short night can finish some of it.
in_slices() {
    local slice
    for ((slice = 1; slice <= $1; slice++)); do
        check ctest --test-dir "build/$2" --output-on-failure --no-tests=error -j "$(nproc)" -I "$slice,,$1" "${@:3}"
    done
}
three_loops() { export MILLRACE_EVENT_LOOPS=3 MILLRACE_MAIN_LOOP_CONNECTIONS=0 MILLRACE_MAIN_LOOP_LOAD_PERCENT=0; }

night_tests() {
    check scripts/test.sh
    check scripts/test.sh lint second
}
night_dear_tests() {
    prepare scripts/build.sh release millrace_tests
    in_slices 5 release -L '^nightly$' -E '^model\.'
}
night_tidy() {
    prepare scripts/build.sh release millrace
    check scripts/tidy.py --since "$last_release"
}
night_sanitizers() {
    # The undefined-behaviour sanitizer opens a pipe to learn whether memory is readable. One test leaves no descriptors for it.
    export GTEST_FILTER='-*TooManyOpenFilesConcernsOneConnectionOnly'
    prepare cmake --preset asan -DMILLRACE_POINTER_CHECKS=ON --log-level=WARNING
    prepare scripts/build.sh asan
    in_slices 3 asan -L 'unit|sim|conformance' -E '\.[0-3]$'
    # The programs in shards take hours in this build. Most of that goes to seeds, and to the searches among them for
    # planted mistakes and rare places, which test the workloads rather than the product.
    [[ ${1:-} == in-full ]] || export MILLRACE_SEEDS=10 GTEST_FILTER="$GTEST_FILTER:*Mutants.*:*.Reaches*"
    in_slices 5 asan -L 'unit|sim|conformance' -R '\.[0-3]$'
    unset GTEST_FILTER MILLRACE_SEEDS
    MILLRACE_ZOOKEEPER_SERVERS=3 MILLRACE_SEEDS=200 check build/asan/common/metadata/zookeeper/millrace_metadata_zookeeper_test \
        --gtest_filter='*Histories*' --gtest_brief=1
    prepare scripts/build.sh tsan millrace_tests millrace_endtoend_test
    check ctest --test-dir build/tsan --output-on-failure --no-tests=error -j "$(nproc)" -L '^checked$'
    check ctest --test-dir build/tsan --output-on-failure --no-tests=error -j "$(nproc)" -R '^program\.endtoend$'
}
night_sanitizers_full() { night_sanitizers in-full; }
night_loops() {
    prepare scripts/build.sh release millrace_tests
    three_loops
    in_slices 5 release -R '^system\.' -E 'embedding'
    check "$python" -B tests/system/server/raw_kill_loop.py 50
    prepare scripts/build.sh tsan millrace
    TEST_TIER=night check scripts/with_sanitizer.sh tsan "$python" -B tests/system/server/loops_test.py LoopsTest
    MILLRACE_EVENT_LOOPS=8 may_skip "$python" -uB tests/system/cluster/cluster_kill_loop.py 50
}
night_ports() {
    local preset test
    prepare scripts/build.sh release millrace_system_tests
    export CHECK_HISTORY=$root/build/release/tests/history/millrace_check_history
    three_loops
    for preset in tsan asan; do
        prepare scripts/build.sh "$preset" millrace
        for test in kafka/{kcat,groups,cleaner} server/http_events; do
            check scripts/with_sanitizer.sh "$preset" "$python" -B "tests/system/${test}_test.py"
        done
        for test in transactions elastic queues; do
            check scripts/with_sanitizer.sh "$preset" "$python" -B "tests/system/kafka/${test}_test.py"
        done
    done
    # A mirror crashes under the thread sanitizer, which does not know the C11 threads of librdkafka.
    check scripts/with_sanitizer.sh tsan "$python" -B tests/system/kafka/rosters_test.py RostersTest
    for test in rosters mirror; do
        check scripts/with_sanitizer.sh asan "$python" -B "tests/system/kafka/${test}_test.py"
    done
}
night_model() {
    prepare scripts/build.sh release millrace_ledger_model
    check ctest --test-dir build/release/tests/model --output-on-failure --no-tests=error -j "$(nproc)"
}
night_workloads() {
    local workload
    for workload in $(scripts/seeds.sh --list); do
        MILLRACE_PROBES=$logs/$workload.probes check scripts/seeds.sh 2000 "$workload"
    done
    # shellcheck disable=SC2016 # the runner's shell expands it
    check eval 'scripts/probes.py /dev/null $(find build/logs -name "*.probes") >build/logs/probes-of-all-workloads.txt'
    prepare scripts/build.sh release millrace_container_compaction_test
    check build/release/segmentstore/container/millrace_container_compaction_test --gtest_also_run_disabled_tests --gtest_filter='*AYearOfSensors'
    prepare scripts/build.sh release millrace
    COMPACTION_WINDOWS=400 check "$python" -B tests/system/server/compaction_test.py
}
night_cluster_seeds() {
    local offset
    for offset in {2000..18000..2000}; do
        MILLRACE_FIRST_SEED=$((${MILLRACE_FIRST_SEED:-1} + offset)) check scripts/seeds.sh 2000 cluster
    done
}
night_images() { check scripts/crash_images.sh 100000; }
night_fuzz() {
    check scripts/fuzz.sh 2
    prepare scripts/build.sh release millrace_kafka_codec_peer
    TEST_TIER=night check "$python" -B tests/system/kafka/codec_test.py
}
night_arm() { check scripts/test_arm.sh; }
night_kills() {
    prepare scripts/build.sh release millrace_tests
    check "$python" -B tests/system/server/kill_loop.py 30
    check "$python" -B tests/system/server/raw_kill_loop.py 200
    TEST_TIER=night SLOW_DISK=$root/build/release/tests/system/libmillrace_slow_disk.so check "$python" -B tests/system/cluster/repair_test.py
    TEST_TIER=night check "$python" -B tests/system/cluster/addresses_test.py
    TEST_TIER=night check "$python" -B tests/system/cluster/copies_test.py
    TEST_TIER=night check "$python" -B tests/system/clients/enricher_test.py
    TABLE_KILLS=200 check "$python" -B tests/system/server/table_recovery_test.py -k kills
    check "$python" -B tests/system/server/controller_kill_loop.py 200
}
night_cluster() {
    prepare scripts/build.sh release millrace millrace_check_history
    may_skip "$python" -uB tests/system/cluster/cluster_kill_loop.py 50
    CLUSTER_LOG=bookkeeper may_skip "$python" -uB tests/system/cluster/cluster_kill_loop.py 20
    CLUSTER_LOG=bookkeeper check "$python" -B tests/system/cluster/cluster_test.py
    TEST_TIER=night check "$python" -B tests/system/cluster/idle_test.py
    CONTAINERS=1024 check "$python" -B tests/system/cluster/many_containers_test.py
}
night_partitions() {
    prepare scripts/build.sh release millrace millrace_check_history millrace_shifted_clock
    may_skip "$python" -uB tests/system/cluster/cluster_partitions.py --rounds 2
    may_skip "$python" -uB tests/system/cluster/cluster_partitions.py --session 4 --hurry
}
night_remedies() {
    prepare install_packages "packages that take snapshots" install-remedies.log btrfs-progs
    prepare scripts/build.sh release millrace millrace_slow_disk
    export TEST_TIER=night SLOW_DISK=$root/build/release/tests/system/libmillrace_slow_disk.so
    may_skip "$python" -uB tests/system/remedies/recovery_test.py -v
    may_skip "$python" -uB tests/system/remedies/nodes_test.py -v
    may_skip "$python" -uB tests/system/remedies/damage_test.py -v
    may_skip "$python" -uB tests/system/remedies/restore_test.py -v
    may_skip "$python" -uB tests/system/server/backup_test.py -v
    may_skip "$python" -uB tests/system/remedies/rot_test.py -v
    may_skip "$python" -uB tests/system/remedies/server_test.py -v
    local program
    for program in remedies/{recovery,nodes,damage,restore} cluster/repair; do
        REMEDY_ON=topic may_skip "$python" -uB "tests/system/${program}_test.py" -v
    done
    # One of its cases runs only in the part "upgrade". Under may_skip, that would count for this whole part.
    REMEDY_ON=topic check "$python" -B tests/system/cluster/copies_test.py
}
night_zones() {
    prepare scripts/build.sh release millrace millrace_check_history millrace_sim_moves_test
    check "$python" -B tests/system/cluster/zone_loss.py
    MILLRACE_SIM_NODES=100 check build/release/tests/endtoend/sim/millrace_sim_moves_test --gtest_filter='*AGrownCluster*'
}
night_failover() {
    prepare scripts/build.sh release millrace millrace_check_history
    may_skip "$python" -uB tests/bench/failover_bench.py build kill kill-leader silent silent-quorum
    check "$python" -B tests/bench/failover_bench.py build pravega-restart --rounds 3
}
night_calm() {
    prepare scripts/build.sh release millrace millrace_check_history millrace_slow_disk
    check "$python" -B tests/system/cluster/cluster_calm.py
}
night_memory() {
    prepare scripts/build.sh release millrace
    TEST_TIER=night may_skip "$python" -uB tests/system/server/memory_test.py -v
}
night_soak() {
    prepare scripts/build.sh release millrace millrace_check_history
    check "$python" -B tests/bench/cluster_soak.py build/soak --minutes 30
    prepare scripts/build.sh release millrace_year_bench
    check "$python" -B tests/bench/year_bench.py build
}
night_large() {
    prepare scripts/build.sh release millrace
    TEST_TIER=night check "$python" -B tests/system/server/merge_test.py
    TEST_TIER=night check "$python" -B tests/system/cli/atomic_write_test.py
}
night_java() {
    prepare scripts/build.sh release millrace millrace_check_history millrace_format_peer
    export CHECK_HISTORY=$root/build/release/tests/history/millrace_check_history JAVA_CASES_BUILD=$root/build/release/java
    JAVA_CASES_EVENTS=100000 JAVA_CASES_KILLS=5 JAVA_CASES_STOP=40 check "$python" -B tests/system/clients/java_test.py
    check "$python" -B tests/system/clients/cluster_clients_test.py
}
night_java_client() {
    prepare scripts/build.sh release millrace millrace_check_history millrace_group_enricher
    export JAVA_CLIENT_BUILD=$root/build/release/java-client
    check eval "mvn -q -B -f client/java -Dmillrace.build=${JAVA_CLIENT_BUILD@Q} -Dfuzz.rounds=200000 -Dfuzz.seed=\$RANDOM test"
    TEST_TIER=night check "$python" -B tests/system/clients/java_client_test.py
}
night_flink() {
    prepare install_packages "packages that run Flink's distribution" install-flink.log default-jre-headless
    prepare scripts/build.sh release millrace
    for version in 1.20 2.3; do
        FLINK_VERSION=$version TEST_TIER=night check "$python" -B tests/system/clients/flink_connector_test.py
        FLINK_VERSION=$version check scripts/quickstart.sh --flink
    done
    FLINK_VERSION=2.3 TEST_TIER=night check "$python" -B tests/system/clients/flink_outside_test.py
}
night_kafka() {
    command -v go >/dev/null || prepare say "kafka: skipped: sarama needs Go 1.27 or later"
    prepare scripts/build.sh release millrace
    CGO_ENABLED=0 prepare go build -C tests/system/kafka/sarama -o "$root/build/kafka-clients/sarama"
    CGO_ENABLED=0 prepare go build -C tests/system/kafka/kafka-go -o "$root/build/kafka-go/reader"
    CGO_ENABLED=0 prepare go build -C tests/system/kafka/franz_scram -o "$root/build/kafka-clients/franz-scram"
    prepare npm install --prefix build/kafka-clients --loglevel=error --no-audit --no-fund --ignore-scripts kafkajs@2.2.4
    export TEST_TIER=night JAVA_CLIENT_BUILD=$root/build/release/java-client
    for test in records security streams tools failover elastic elastic_clients oracle histories ends habits whole_topics retention deletion page stale_leader; do check "$python" -B "tests/system/kafka/${test}_test.py"; done
    check "$python" -B tests/system/cluster/cluster_script_test.py -k kafka
}

night_s3() {
    prepare scripts/build.sh release millrace millrace_check_history
    for server in swift moto; do S3_SERVER=$server S3_MIB=256 check "$python" -B tests/system/server/s3_test.py; done
}
night_queues() {
    command -v go >/dev/null || prepare say "queues: skipped: franz-go needs Go 1.27 or later"
    prepare scripts/build.sh release millrace
    CGO_ENABLED=0 prepare go build -C tests/system/kafka/franz_share -o "$root/build/kafka-clients/franz-share"
    CGO_ENABLED=0 prepare go build -C tests/system/kafka/franz_group -o "$root/build/kafka-clients/franz-group"
    CGO_ENABLED=0 prepare go build -C tests/system/kafka/franz_share -o "$root/build/kafka-clients/franz-poller" ./poller
    for version in 1.21.0 1.22.0; do
        CGO_ENABLED=0 prepare go build -C tests/system/kafka/franz_share -modfile "v$version.mod" -o "$root/build/kafka-clients/franz-poller-$version" ./poller
    done
    prepare "$python" -m pip --python /usr/bin/python3 install --quiet --upgrade --no-deps --only-binary :all: --target build/kafka-clients/confluent-2.15.0 confluent-kafka==2.15.0
    for test in queues work_faults share_clients share_histories rosters; do TEST_TIER=night check "$python" -B "tests/system/kafka/${test}_test.py"; done
}
night_estate() {
    prepare scripts/build.sh release millrace
    check "$python" -B tests/system/kafka/crowds_test.py
    ESTATE_TOPICS=2000 ESTATE_LOOPS=15 check "$python" -B tests/system/kafka/estate_test.py
    ESTATE_TOPICS=800 ESTATE_LOOPS=15 ESTATE_MEMORY_MIB=512 may_skip "$python" -uB tests/system/kafka/estate_test.py -v
}
night_kafka_programs() {
    prepare scripts/build.sh release millrace
    for test in compaction streams flink spark copiers streams_once flink_once iceberg prefixes; do check "$python" -B "tests/system/kafka/programs/${test}_test.py"; done
    for test in programs/restore mirror mirror_gaps mirror_kafka4 move_in; do TEST_TIER=night check "$python" -B "tests/system/kafka/${test}_test.py"; done
    may_skip "$python" -uB tests/system/kafka/programs/debezium_test.py -v
}
night_erasure() {
    prepare scripts/build.sh release millrace
    check "$python" -B tests/system/server/erasure_test.py
    GROWTH_SIZES=1,10 GROWTH_KILLS=50 check "$python" -B tests/system/server/growth_test.py
    check "$python" -B tests/system/packaging/released_test.py ClusterSheddingTest
    may_skip "$python" -uB tests/system/server/full_disk_test.py -v CompactedTopicTest SharedObjectsTest SharedDirectoryTest
}
night_epochs() {
    prepare scripts/build.sh release millrace
    HISTORY_EPOCHS=${1:-50000} check "$python" -B tests/system/server/history_test.py LongHistoryTest
    HISTORY_EPOCHS=7000 check "$python" -B tests/system/server/history_test.py HistoryTest ClusterHistoryTest
}
night_million() { night_epochs 1000000; }
night_security() {
    prepare scripts/build.sh release millrace
    export TEST_TIER=night JAVA_CASES_BUILD=$root/build/release/java
    check "$python" -B tests/system/security/secure_clients_test.py
    check "$python" -B tests/system/clients/registry_test.py
    check "$python" -B tests/system/packaging/compose_local_test.py
    check "$python" -B tests/system/cluster/cluster_script_test.py -k security
}
night_console() {
    prepare scripts/build.sh release millrace
    TEST_TIER=night check "$python" -B tests/system/server/console_test.py
}
night_http() {
    prepare scripts/build.sh release millrace millrace_check_history millrace_events_test
    MILLRACE_SEEDS=1000000 check build/release/server/events/millrace_events_test
    # Installing Debian's package would start a server, so only unpack it.
    [[ -x build/nginx/usr/sbin/nginx ]] ||
        prepare eval 'mkdir -p build/nginx && cd build/nginx && apt-get download -qq nginx && dpkg-deb --extract nginx_*.deb .'
    check "$python" -B tests/system/server/http_proxy_test.py
    TEST_TIER=night check "$python" -B tests/system/server/watching_test.py
    HTTP_KILLS=50 check "$python" -B tests/system/server/http_faults_test.py
    HTTP_KILLS=20 HTTP_CLUSTER=1 check "$python" -B tests/system/server/http_faults_test.py
    HTTP_SEGMENTS=9900 check "$python" -B tests/system/server/http_faults_test.py
}
night_schemas() {
    prepare scripts/build.sh release millrace
    export SCHEMAS_LONG=1 AVRO_SEEDS=1-100
    for test in registry apache_avro tools; do check "$python" -B "tests/system/schemas/${test}_test.py"; done
    TEST_TIER=night check "$python" -B tests/system/schemas/avro_values_test.py
    TEST_TIER=night check "$python" -B tests/system/schemas/avro_spellings_test.py
    TEST_TIER=night check "$python" -B tests/system/schemas/protocol_test.py
    TEST_TIER=night check "$python" -B tests/system/schemas/protobuf_test.py
    prepare scripts/build.sh release millrace_schema_test
    TEST_TIER=night check build/release/common/schema/millrace_schema_test --gtest_brief=1
}
night_mirror() {
    prepare scripts/build.sh release millrace
    export TEST_TIER=night
    check "$python" -B tests/system/mirror/streams_test.py
    check "$python" -B tests/system/mirror/flink_test.py
    may_skip "$python" -uB tests/system/mirror/pravega_test.py -v
}
night_upgrade() {
    local older=$root/build/older-$last_release
    prepare scripts/build.sh release millrace millrace_check_history
    export OLDER_MILLRACE=$older/build/release/bin/millrace
    if [[ ! -x $OLDER_MILLRACE ]]; then
        prepare eval "mkdir -p ${older@Q} && git archive $last_release | tar -x -C ${older@Q}"
        # A release may need another compiler than this tree.
        prepare "$older/scripts/install-build.sh"
        prepare "$older/scripts/build.sh" release millrace
    fi
    check "$python" -B tests/system/cluster/moves_test.py RollingUpgradeTest
    check "$python" -B tests/system/packaging/released_test.py ClusterRollTest
    check "$python" -B tests/system/cluster/idle_test.py RollTest
    check "$python" -B tests/system/mirror/streams_test.py OlderSourceTest
    check "$python" -B tests/system/kafka/upgrade_test.py
    TEST_TIER=second check "$python" -B tests/system/kafka/listeners_test.py ClusterTest
    TEST_TIER=night check "$python" -B tests/system/cluster/copies_test.py -k released
}
night_compose() {
    prepare scripts/build.sh release millrace
    IMAGE_FROM_SOURCE=1 may_skip "$python" -uB tests/system/packaging/compose_test.py -v
}
night_kubernetes() {
    prepare install_packages "packages that isolate pods" install-kubernetes.log bubblewrap
    prepare scripts/build.sh release millrace millrace_check_history
    may_skip "$python" -uB tests/system/packaging/kubernetes_pods_test.py -v
}
night_machines() {
    prepare install_packages "packages that make machines" install-machines.log debootstrap systemd-container
    check tests/system/packaging/fresh_machine.sh bookworm
    check tests/system/packaging/fresh_machine.sh trixie
    prepare scripts/build.sh release millrace millrace_client_shared
    check tests/system/packaging/tarball.sh bookworm
    check tests/system/packaging/tarball.sh trixie
    # This tests the packages too, and the page needs them fresh.
    prepare tests/system/packaging/debian_packages.sh
    check "$python" -B tests/system/packaging/cluster_page.py build/release/packages
}

inherited=$(env)
plan=$(for part in "${all[@]}"; do
    if wanted "$part"; then (prepare scripts/install-tests.sh; "night_$part"); fi
done)
if wanted workloads; then options+=(--workloads "$(scripts/seeds.sh --list)"); fi
exec python3 -B scripts/night_runner.py "${options[@]}" <<<"$plan"
