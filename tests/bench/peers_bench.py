#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures Millrace, durable Pravega and Kafka in turns, on one node each.

docs/internals/benchmarks.md has the method. The benchmark needs root for a network namespace, Java, Maven, 12 GB of
memory, and about 15 GB of disk below DIRECTORY. MILLRACE names the executable. With the defaults, a run takes about
ten minutes.
"""

import contextlib
import json
import math
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from bench_server import MILLRACE, measured
from figures import BenchParser, Figures, rotated
from peers_loads import CPP, JAVA, KAFKA_DEFAULT, KAFKA_SYNCED, LOADS, OURS, PEERS, PRAVEGA
from peers_servers import BUILD, PROJECTS, JavaProcesses, Kafka, Millrace, Pravega, jars, properties
from process import cpu_seconds, machine_cpu_seconds, status
from warming import WARM_EVENTS, warm_up

from lib import maven, namespaces
from lib.harness import wait_for

from local_cluster import ClusterError

SCENARIO = "B17"
KEYS = 1_000_000
CLASSPATH = "PEERS_CLIENT_CLASSPATH"
# The machine counts as idle when it uses less than this share of a core during one step.
IDLE_CORES = 0.35
IDLE_STEP_S = 0.1
# This collector costs a client the least CPU, which leaves the most to the servers. The first use of a page is dear on
# a virtual machine, so the client touches its whole heap at its start.
CLIENT_OPTIONS = ("-Xms2g", "-Xmx2g", "-XX:+UseParallelGC", "-XX:+AlwaysPreTouch")


class JavaClient(JavaProcesses):
    """A running PeerClient.java."""

    def __init__(self, directory):
        super().__init__(directory, os.environ[CLASSPATH], "-Dorg.slf4j.simpleLogger.defaultLogLevel=error")
        self.process = self.launch("client", *CLIENT_OPTIONS, "millrace.bench.PeerClient", talks=True)

    def ask(self, *words):
        self.pids()
        print(*words, file=self.process.stdin, flush=True)
        if answer := self.process.stdout.readline():
            return json.loads(answer)
        raise self.failure("client")


def kafka_producer(load):
    """The producer's settings for this load."""
    settings = {"bootstrap.servers": Kafka.address, "acks": "all", "buffer.memory": 256 * 1024**2}
    if load.lone:
        return {**settings, "linger.ms": 0}
    if load.segments > 1:
        # With the default of 5 ms, batches hold few events, and a synced topic pays one sync for each batch.
        settings["linger.ms"] = 100
    # Every partition reserves whole batches in the buffer, so a thousand partitions keep the default size.
    return {**settings, "batch.size": 128 * 1024 if load.segments <= 100 else 16 * 1024}


class Turn:
    """One load against one system. `java` is the Java client that speaks the system's protocol."""

    def __init__(self, load, system, server, java):
        self.load, self.system, self.server, self.java = load, system, server, java
        self.name = f"{system}-{load.name}".lower().replace(", ", "-").replace(" ", "-")
        self.stream = f"bench/{load.name}"
        self.events = load.events_min

    def open(self):
        load = self.load
        if self.system in (KAFKA_SYNCED, KAFKA_DEFAULT):
            synced = self.system == KAFKA_SYNCED
            self.java.ask("topic", self.name, load.segments, synced, *properties(kafka_producer(load)))
            return
        controller = self.server.controller
        # Pravega needs more than the default ten seconds for many segments while it starts.
        options = ("--segments", str(load.segments), "--timeout", "120s")
        measured("stream", "create", self.stream, *options, controller=controller)
        if load.client == JAVA:
            self.java.ask("stream", self.name, controller, *self.stream.split("/"), load.segments > 1)

    def write(self, seconds):
        """Runs the load once. The rate decides how many events the next run needs to last `seconds`."""
        command = "latency" if self.load.lone else "write"
        keys = KEYS if self.load.segments > 1 else 0
        if self.load.client == JAVA:
            done = self.java.ask(command, self.name, self.events, keys)
        else:
            options = ("--events", str(self.events), "--keys", str(keys))
            done = measured("bench", command, self.stream, *options, controller=self.server.controller)
        self.events = max(self.load.events_min, int(done["events"] / done["seconds"] * seconds))
        return done

    def server_cpu_seconds(self):
        return sum(map(cpu_seconds, self.server.pids()))

    def measure(self, seconds, settle_seconds):
        before = self.server_cpu_seconds()
        done = self.write(seconds)
        settle(settle_seconds)
        return {
            "events": done["events"],
            "events/s": done["events"] / done["seconds"],
            "p50 in ms": done["latency_us"]["p50"] / 1e3,
            # Work that a server does shortly after its last acknowledgement counts too.
            "server_us": (self.server_cpu_seconds() - before) / done["events"] * 1e6,
        }

    def warm(self, seconds: float, settle_seconds: float, is_new_broker: bool) -> None:
        def once() -> tuple[int, tuple[float, ...]]:
            done = self.measure(seconds, settle_seconds)
            return done["events"], (done["server_us"], 1e6 / done["events/s"])

        warm_up(f"{self.system}, {self.load.title}", once, WARM_EVENTS if is_new_broker else 0)


def settle(seconds):
    """Writes out the page cache and waits for an idle machine, so that the next turn does not pay for this one."""
    until = time.monotonic() + seconds
    os.sync()
    while time.monotonic() < until:
        before = machine_cpu_seconds()
        time.sleep(IDLE_STEP_S)
        if machine_cpu_seconds() - before < IDLE_CORES * IDLE_STEP_S:
            return


def resident_bytes(products):
    return {name: sum(status(pid)["resident_bytes"] for pid in server.pids()) for name, server in products.items()}


def at_once(function, items):
    pool = ThreadPoolExecutor()
    try:
        list(pool.map(function, items))
    finally:
        # After a failure or an interrupt, the other threads end when the caller stops the servers.
        pool.shutdown(wait=False)


def start(arguments, directory, stack):
    """Starts the servers and clients. Returns the products by name, and the turns of each load."""

    def make(kind, name, *options):
        return stack.enter_context(contextlib.closing(kind(os.path.join(directory, name), *options)))

    ours = make(Millrace, "millrace", *shlex.split(arguments.options))
    pravega, kafka = make(Pravega, "pravega"), make(Kafka, "kafka")
    at_once(lambda server: server.start(), (ours, pravega, kafka))
    # Millrace and Pravega share one client, and so the same compiled code.
    client, producer = make(JavaClient, "pravega-client"), make(JavaClient, "kafka-client")
    systems = {
        OURS: (ours, client),
        PRAVEGA: (pravega, client),
        KAFKA_SYNCED: (kafka, producer),
        KAFKA_DEFAULT: (kafka, producer),
    }
    turns = [
        [Turn(load, name, *systems[name]) for name in ((OURS, PRAVEGA) if load.client == CPP else systems)]
        for load in LOADS
        if load.name in arguments.scenarios
    ]
    return {OURS: ours, PRAVEGA: pravega, "Kafka": kafka}, turns


def prepare(turns, arguments, progress):
    """Runs every turn until Java has compiled its code, and until the turn knows its number of events."""
    everything = [turn for of_load in turns for turn in of_load]

    def connect(java):
        for turn in (turn for turn in everything if turn.java is java):
            turn.open()
            turn.write(arguments.seconds)
            progress(f"{turn.load.title}, {turn.system}: ready")

    def run_round():
        for turn in everything:
            turn.write(arguments.seconds)
        progress("a warm-up round is done")

    at_once(connect, {turn.java for turn in everything})
    if arguments.warm_ups:
        # All loads share most of a server's code, and one broker has both kinds of topic.
        for turn in (turn for turn in turns[0] if turn.system != KAFKA_SYNCED):
            turn.warm(2 * arguments.seconds, arguments.settle_seconds, turn.system == KAFKA_DEFAULT)
        # A broker that is warm on few partitions still becomes several times as fast on 1,000.
        for turn in (turn for turn in everything if turn.system == KAFKA_DEFAULT and turn.load.segments >= 1000):
            turn.warm(2 * arguments.seconds, arguments.settle_seconds, is_new_broker=False)
    for _ in range(arguments.warm_ups):
        run_round()
    if arguments.wait_for:
        progress(f"waiting for the file {arguments.wait_for}")
        wait_for(lambda: os.path.exists(arguments.wait_for), arguments.wait_for, math.inf, pause_s=0.5)
        # The rates on the busy machine were too low.
        run_round()
    settle(5 * arguments.settle_seconds)


def add_round(figures, samples):
    """`samples` has a measurement for each pair of a load and a system. Above 1, a ratio favours Millrace."""
    for load in (load for load in LOADS if (load, OURS) in samples):
        add, ours = figures.adder(SCENARIO, f"; {load.title}"), samples[load, OURS]
        for system in (OURS, *PEERS):
            if (load, system) in samples:
                add(f"{load.unit}, {system}", samples[load, system][load.unit])
        for peer in PEERS:
            # Kafka always runs with its own Java client, also where it is compared with Millrace's C++ client.
            if not (theirs := samples.get((load if peer == PRAVEGA else load.in_java, peer))):
                continue
            ratio = ours[load.unit] / theirs[load.unit]
            add(f"speed relative to {peer}", 1 / ratio if load.lone else ratio)
            # A short turn can use less CPU than the kernel counts.
            if ours["server_us"]:
                add(f"server CPU of {peer} / Millrace's", theirs["server_us"] / ours["server_us"])


def add_memory(figures, when, sizes):
    for product, size in sizes.items():
        figures.add(SCENARIO, f"resident MB {when}, {product}", size / 1e6)


def benchmark(arguments, directory, stack):
    begin = time.monotonic()

    def progress(text):
        print(f"{time.monotonic() - begin:4.0f} s: {text}\n", end="", flush=True)

    products, turns = start(arguments, directory, stack)
    figures = Figures(arguments.json)
    add_memory(figures, "after the start", resident_bytes(products))
    progress("the servers have started")
    prepare(turns, arguments, progress)
    for number in range(arguments.rounds):
        order = [turn for of_load in turns for turn in rotated(of_load, number)]
        samples = {
            (turn.load, turn.system): turn.measure(arguments.seconds, arguments.settle_seconds) for turn in order
        }
        progress(f"round {number + 1}")
        add_round(figures, samples)
    add_memory(figures, "after the last round", resident_bytes(products))
    figures.summary()


def obstacle():
    """Returns why this machine cannot run the benchmark, or None."""
    for tool in ("java", "mvn"):
        if not shutil.which(tool):
            return f"{tool} is not installed; scripts/install-tests.sh installs it"
    return namespaces.obstacle()


def parse():
    parser = BenchParser(__doc__, [load.name for load in LOADS])
    parser.add_argument("--seconds", type=float, default=1.0, help="length of one measurement; default: 1")
    parser.add_argument(
        "--warm-ups", type=int, default=2, help="rounds that do not count; default: 2; 0 also leaves Java cold"
    )
    parser.add_argument(
        "--settle-seconds", type=float, default=1.0, help="longest wait for an idle machine after a turn; default: 1"
    )
    parser.add_argument(
        "--wait-for", metavar="FILE", help="start and warm up at once, but measure only when this file exists"
    )
    parser.add_argument("--options", default="", help="for Millrace's server, such as --options='--containers 4'")
    arguments = parser.parse()
    if arguments.seconds <= 0:
        parser.error("--seconds must be above 0")
    if not os.path.isdir(arguments.directory):
        parser.error(f"'{arguments.directory}' is not a directory")
    if not os.access(MILLRACE, os.X_OK):
        parser.error(f"there is no program {os.path.normpath(MILLRACE)}; build it, or set MILLRACE")
    if not namespaces.is_isolated() and (reason := obstacle()):
        parser.error(reason)
    return arguments


def main():
    arguments = parse()
    if not namespaces.is_isolated():
        try:
            for product in ("pravega", "kafka"):
                jars(product)
            os.environ[CLASSPATH] = maven.build(PROJECTS.parent / "java", BUILD / "client")
        except ClusterError as error:
            return str(error)
        return namespaces.run_isolated()
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with (
        tempfile.TemporaryDirectory(dir=arguments.directory, prefix="peers-") as directory,
        contextlib.ExitStack() as stack,
    ):
        benchmark(arguments, directory, stack)
    return 0


if __name__ == "__main__":
    sys.exit(main())
