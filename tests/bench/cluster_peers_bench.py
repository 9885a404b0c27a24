#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_peers_bench.py DIRECTORY [SCENARIO...]: three nodes against three of Kafka and of NATS JetStream, in turns.

docs/internals/benchmarks.md has the method. The benchmark needs root, Java, Maven and Go. Scenarios, by default all:

    steady  2,000 and 20,000 events a second on 12 segments: latency, and the servers' CPU for each event
    tail    2,000 events a second: the time until a reader has an event
    read    one reader from the start
    kill    the longest wait of a writer when a server that takes writes gets kill -9
    rate    as fast as possible, on 12 and on 1,000 segments; then the servers' memory
"""

import contextlib
import math
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator

from bench_server import measured
from figures import BenchParser, Figures, rotated
from java_client_bench import OurClient, build
from peers_bench import KEYS, JavaClient, at_once, kafka_producer, obstacle, resident_bytes, settle
from peers_clusters import KafkaCluster, MillraceCluster, NatsCluster, build_nats
from peers_loads import JAVA, KAFKA_DEFAULT, KAFKA_SYNCED, OURS, Load
from peers_servers import QUICK_DELETION, properties
from process import cpu_seconds
from warming import WARM_EVENTS, add_warmth, warm_up

from lib import namespaces
from lib.harness import wait_for

SCENARIOS = ("steady", "tail", "read", "kill", "rate")
NATS = "NATS"
OURS_CPP = "Millrace, C++ client"
PEERS = (KAFKA_DEFAULT, KAFKA_SYNCED, NATS)
SEGMENTS = 12
# A reader's start takes some ms, which must not decide its rate.
READ_EVENTS = 2_000_000
# The kernel counts CPU time in steps of 10 ms, so a steady load needs some seconds.
STEADY_S = 3


class Target:
    """A new stream or topic, and the client that writes it."""

    def __init__(self, system, cluster, client, name, segments, full_speed):
        self.system, self.cluster, self.client = system, cluster, client
        self.name = f"{name}-{system}".lower().replace(", ", "-").replace("++ ", "pp-")
        self.load = Load(name, JAVA, segments)
        self.events = self.load.events_min
        if system == NATS:
            client.ask("nats", self.name, segments, cluster.address)
        elif system in PEERS:
            settings = {**(kafka_producer(self.load) if full_speed else {}), "bootstrap.servers": cluster.address}
            client.ask("topic", self.name, segments, system == KAFKA_SYNCED, *properties(settings))
        else:
            self.name = f"bench/{self.name}"
            measured("stream", "create", self.name, "--segments", str(segments), controller=cluster.controllers)
            client.ask("stream", self.name, cluster.controllers)

    def ask(self, command, *words):
        return self.client.ask(command, self.name, *words)

    def delete(self) -> None:
        """NATS writes too little to fill a disk."""
        if self.system in (OURS, OURS_CPP):
            self.ask("close")
            measured("stream", "delete", self.name, "--seal", "--timeout", "120s", controller=self.cluster.controllers)
        elif self.system != NATS:
            self.ask("delete")

    def write(self, seconds):
        """The rate decides how many events the next call needs to last `seconds`."""
        if self.system == OURS_CPP:
            options = ("--events", str(self.events), "--keys", str(KEYS))
            # The other writers stay connected between their turns.
            options += ("--warm-up", str(20 * self.load.segments))
            done = measured("bench", "write", self.name, *options, controller=self.cluster.controllers)
        else:
            done = self.ask("write", self.events, KEYS)
        self.events = max(self.load.events_min, int(done["events"] / done["seconds"] * seconds))
        return done

    def with_cpu(self, run):
        before = sum(map(cpu_seconds, self.cluster.pids()))
        done = run()
        settle(1)
        return {**done, "cpu_us": (sum(map(cpu_seconds, self.cluster.pids())) - before) / done["events"] * 1e6}

    def leader(self):
        if self.system == OURS:
            return self.cluster.status()["leader"]
        return wait_for(lambda: self.ask("leader")["leader"], f"all copies of {self.name} to be current", pause_s=0.5)


class Bench:
    def __init__(self, arguments, directory, stack):
        def make(kind, name):
            return stack.enter_context(contextlib.closing(kind(f"{directory}/{name}")))

        self.arguments = arguments
        self.figures = Figures(arguments.json)
        ours, kafka, nats = make(MillraceCluster, "millrace"), make(KafkaCluster, "kafka"), make(NatsCluster, "nats")
        self.clusters = {OURS: ours, "Kafka": kafka, NATS: nats}
        at_once(lambda start: start(), (ours.start, lambda: kafka.start(**QUICK_DELETION), nats.start))
        our_client, producer = make(OurClient, "our-client"), make(JavaClient, "kafka-client")
        self.systems = {
            OURS: (ours, our_client),
            OURS_CPP: (ours, our_client),
            KAFKA_DEFAULT: (kafka, producer),
            KAFKA_SYNCED: (kafka, producer),
            NATS: (nats, make(JavaClient, "nats-client")),
        }

    def targets(self, name, segments=SEGMENTS, systems=(OURS, *PEERS), full_speed=False):
        return [Target(system, *self.systems[system], name, segments, full_speed) for system in systems]

    @contextlib.contextmanager
    def large_targets(self, name: str, segments: int, systems: tuple[str, ...]) -> Iterator[list[Target]]:
        """Turns at full speed write gigabytes, so their streams and topics make room for the next ones."""
        targets = self.targets(name, segments, systems, full_speed=True)
        yield targets
        for target in targets:
            target.delete()
        settle(10)

    def warm(self, what: str, targets: list[Target], run: Callable, events_min: int = 0) -> None:
        def turn() -> tuple[int, tuple[float, ...]]:
            done = run(target)
            return done["events"], (done["cpu_us"], *([done["seconds"] / done["events"]] if "seconds" in done else []))

        for target in targets if self.arguments.warm_ups else []:
            warmth = warm_up(f"{target.system}, {what}", turn, events_min)
            add_warmth(self.figures.adder("B18", f": {target.system}"), what, warmth)

    def warm_all(self) -> None:
        """NATS's server needs no compiler, and its client is not the limit."""

        def write(target: Target) -> dict:
            return target.with_cpu(lambda: target.write(STEADY_S))

        for system in (OURS, KAFKA_DEFAULT):
            with self.large_targets("warm", SEGMENTS, (system,)) as targets:
                self.warm("events", targets, write, WARM_EVENTS)

    def rounds(self, targets, run, warm_up=True):
        """Yields the results of each round that counts, by system."""
        for number in range(-self.arguments.warm_ups if warm_up else 0, self.arguments.rounds):
            results = {target.system: run(target) for target in rotated(targets, number)}
            if number >= 0:
                yield {target.system: results[target.system] for target in targets}

    def compare(self, figure, results, value):
        """Adds each system's figure, and ours divided by each peer's."""
        values = {system: value(done) for system, done in results.items()}
        for system, each in values.items():
            self.figures.add("B18", f"{figure}: {system}", each)
        for ours, peer in ((ours, peer) for ours in values for peer in values if ours not in PEERS and peer in PEERS):
            ratio = values[ours] / values[peer] if values[peer] else math.inf
            self.figures.add("B18", f"{figure}: {ours} / {peer}", ratio)

    def paced(self, target, command, rate):
        return target.with_cpu(lambda: target.ask(command, int(rate * min(STEADY_S, self.arguments.seconds)), rate))

    def compare_latencies(self, figure, results):
        self.compare(f"{figure}, p50 in ms", results, lambda done: done["latency_us"]["p50"] / 1e3)
        self.compare(f"{figure}, p99 in ms", results, lambda done: done["latency_us"]["p99"] / 1e3)

    def steady(self):
        targets = self.targets("steady")
        # The higher rate comes first, because it makes Java compile sooner.
        for rate in (20_000, 2_000):
            self.warm(f"{rate:,} events/s", targets[:2], lambda target: self.paced(target, "paced", rate))
            for results in self.rounds(targets, lambda target: self.paced(target, "paced", rate)):
                self.compare_latencies(f"{rate:,} events/s", results)
                self.compare(f"{rate:,} events/s, us of CPU", results, lambda done: done["cpu_us"])

    def tail(self):
        for results in self.rounds(self.targets("tail"), lambda target: self.paced(target, "follow", 2_000)):
            self.compare_latencies("to a reader at the tail", results)

    def read(self):
        targets = self.targets("read", systems=(OURS, KAFKA_DEFAULT, NATS), full_speed=True)
        for target in targets:
            target.ask("write", READ_EVENTS, KEYS)
        for results in self.rounds(targets, lambda target: target.ask("first", READ_EVENTS)):
            self.compare("events/s read from the start", results, lambda done: done["events"] / done["seconds"])

    def kill(self):
        def pause(target):
            victim = target.leader()
            # The kill falls into the four seconds of events.
            killer = threading.Timer(1, target.cluster.kill, (victim,))
            killer.start()
            done = target.ask("paced", 1600, 400)
            killer.join()
            target.cluster.restart(victim)
            target.leader()
            settle(10)
            return done

        for results in self.rounds(self.targets("kill", systems=(OURS, KAFKA_DEFAULT, NATS)), pause, warm_up=False):
            self.compare("s of pause after kill -9", results, lambda done: done["latency_us"]["max"] / 1e6)

    def rate(self):
        with self.large_targets(f"rate{SEGMENTS}", SEGMENTS, tuple(self.systems)) as targets:
            self.full_speed(targets, SEGMENTS)
        with self.large_targets("rate1000", 1000, tuple(self.systems)) as targets:
            self.full_speed(targets, 1000)
            for name, size in resident_bytes(self.clusters).items():
                self.figures.add("B18", f"resident MiB at the end: {name}", size / 2**20)

    def full_speed(self, targets: list[Target], segments: int) -> None:
        def write(target: Target) -> dict:
            return target.with_cpu(lambda: target.write(self.arguments.seconds))

        figure = f"{segments:,} segments"
        # With 1,000 partitions, brokers that are warm on 12 still become five times as fast.
        brokers = [target for target in targets if target.system in (KAFKA_DEFAULT, KAFKA_SYNCED)]
        self.warm(figure, brokers if segments != SEGMENTS else [], write)
        for results in self.rounds(targets, write):
            self.compare(f"{figure}, events/s", results, lambda done: done["events"] / done["seconds"])
            self.compare(f"{figure}, us of CPU", results, lambda done: done["cpu_us"])
            cpp, java = (results[ours]["events"] / results[ours]["seconds"] for ours in (OURS_CPP, OURS))
            self.figures.add("B18", f"{figure}, events/s: C++ client / our Java client", cpp / java)


def main():
    parser = BenchParser(__doc__, SCENARIOS)
    parser.add_argument("--seconds", type=float, default=4.0, help="length of a turn at full speed; default: 4")
    parser.add_argument(
        "--warm-ups", type=int, default=1, help="rounds that do not count; default: 1; 0 also leaves Java cold"
    )
    arguments = parser.parse()
    if arguments.seconds <= 0 or arguments.warm_ups < 0:
        parser.error("--seconds must be above 0, and --warm-ups at least 0")
    if not namespaces.is_isolated():
        if reason := obstacle():
            parser.error(reason)
        build()
        build_nats()
        return namespaces.run_isolated()
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
        bench = Bench(arguments, directory, stack)
        bench.warm_all()
        # A killed broker starts cold, so the kills come last.
        for scenario in sorted(arguments.scenarios, key="kill".__eq__):
            getattr(bench, scenario)()
        bench.figures.summary()
    return 0


if __name__ == "__main__":
    sys.exit(main())
