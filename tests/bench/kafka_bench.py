#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kafka_bench.py DIRECTORY [SCENARIO...]: Millrace against Kafka, with one Kafka client for both, in turns.

docs/internals/benchmarks.md explains the method. The benchmark needs root, Java, Maven, kcat and 30 GB of disk.

    defaults      Java's producer and kcat with their default settings, in turns of a tenth of --seconds
    rate          one producer at full speed, and then at half of Kafka's rate with a consumer at the tail
    read          a group reads from the start, from the cache and from disk
    transactions  1 and 32 producers commit transactions of 10 records
    kill          the longest wait of a producer when a server gets kill -9
    idle          memory and CPU with 1,000 partitions and no client
"""

import argparse
import contextlib
import itertools
import os
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from figures import BenchParser, Figures, positive, rotated
from peers_bench import CLASSPATH, JavaClient, obstacle, resident_bytes, settle
from peers_clusters import KafkaCluster, MillraceCluster
from peers_loads import OURS
from peers_servers import BUILD, HOST, PROJECTS, QUICK_DELETION, Kafka, Millrace, jars, properties
from process import cpu_seconds, drop_from_page_cache
from warming import WARM_EVENTS, add_warmth, warm_up

from lib import maven, namespaces
from lib.harness import wait_for
from lib.sample_events import short_clicks

SCENARIO = "B21"
SCENARIOS = ("defaults", "rate", "read", "transactions", "kill", "idle")
KAFKA = "Kafka"
# Kafka does not compress history, so the targets of `defaults` judge a second cluster that does not either.
UNCOMPRESSED = f"{OURS} without compression"
OUR_PORT = "9292"

Result = dict[str, Any]


class Shape(NamedTuple):
    size: int
    partitions: int
    lz4: bool = False

    @property
    def title(self) -> str:
        size = "1 KB" if self.size == 1000 else f"{self.size} B"
        return f"{size}, {self.partitions:,} partition{'s' if self.partitions > 1 else ''}{', lz4' if self.lz4 else ''}"

    @property
    def name(self) -> str:
        return f"{self.size}-{self.partitions}{'-lz4' if self.lz4 else ''}"

    @property
    def producer(self) -> dict[str, object]:
        """Larger batches help both servers. Each partition reserves whole batches, so 1,000 keep the default size."""
        return {
            "batch.size": (128 if self.partitions <= 100 else 16) * 1024,
            "buffer.memory": 64 * 1024**2,
            "compression.type": "lz4" if self.lz4 else "none",
        }


SHAPES = {
    3: [Shape(*words) for words in itertools.product((100, 1000), (12, 1000), (False, True))],
    1: [Shape(100, partitions) for partitions in (1, 12, 1000)],
}
PLAIN = Shape(100, 12)


class DefaultLoad(NamedTuple):
    """A load on 12 partitions. Kafka warms with it for `warm_s`."""

    title: str
    command: str
    size: int
    warm_s: int


FLOODS = (
    DefaultLoad("Java, 100 B", "flood", 100, 80),
    DefaultLoad("Java, 1 KB", "flood", 1000, 8),
    DefaultLoad("kcat, 100 B", "kcat", 100, 8),
)
STEADY_RATE = 2000
STEADY = DefaultLoad(f"Java, {STEADY_RATE:,} records/s", "paced", 100, 30)
DEFAULT_LOADS = (*FLOODS, STEADY)


class System(NamedTuple):
    name: str
    servers: Any
    address: str


class Topic:
    """A new topic with an open producer."""

    numbers = itertools.count()

    def __init__(self, client: JavaClient, system: System, shape: Shape, producer: dict[str, object]) -> None:
        self.client, self.system, self.name = client, system, f"topic-{next(self.numbers)}"
        settings = properties({**producer, "bootstrap.servers": system.address})
        self.ask("loads", shape.partitions, shape.size, *settings)

    def ask(self, command: str, *words: object) -> Result:
        return self.client.ask(command, self.name, *words)

    def kcat(self, seconds: float) -> Result:
        """The clock stops when kcat ends, which it does after the last acknowledgement."""
        keys, events = 10_000, 0
        clicks = iter(short_clicks(13 * keys))
        chunks = [b"".join(b"%d:%s\n" % (key, next(clicks)) for key in range(keys)) for _ in range(13)]
        command = ["kcat", "-P", "-b", self.system.address, "-t", self.name, "-K:"]
        before, begin = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), time.monotonic()
        with subprocess.Popen(command, stdin=subprocess.PIPE, pipesize=2**20) as process:
            while process.stdin and time.monotonic() < begin + seconds:
                process.stdin.write(chunks[events // keys % len(chunks)])
                events += keys
        if process.returncode != 0:
            raise SystemExit(f"kcat could not write to {self.system.name}")
        cpu = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
        return {"events": events, "seconds": time.monotonic() - begin, "client_cpu_seconds": cpu}

    def paced(self, seconds: float) -> Result:
        before, begin = cpu_seconds(self.client.process.pid), time.monotonic()
        done = self.ask("paced", int(seconds * STEADY_RATE), STEADY_RATE)
        cpu = cpu_seconds(self.client.process.pid) - before
        return {**done, "seconds": time.monotonic() - begin, "client_cpu_seconds": cpu}

    def turn(self, load: DefaultLoad, seconds: float) -> Result:
        if load.command == "flood":
            return self.measure("flood", seconds)
        return self.with_cpu(lambda: self.paced(seconds) if load == STEADY else self.kcat(seconds))

    def measure(self, command: str, *words: object) -> Result:
        return self.with_cpu(lambda: self.ask(command, *words))

    def with_cpu(self, run: Callable[[], Result]) -> Result:
        """The servers' CPU time includes the work that they do soon after their last reply."""
        before = sum(map(cpu_seconds, self.system.servers.pids()))
        done = run()
        settle(1)
        cpu = sum(map(cpu_seconds, self.system.servers.pids())) - before
        return {**done, "cpu_us": cpu / done["events"] * 1e6}


def rate_of(done: Result) -> float:
    return done["events"] / done["seconds"]


class Bench:
    def __init__(self, arguments: argparse.Namespace, directory: str, stack: contextlib.ExitStack) -> None:
        def make(kind: Callable, name: str, *options: object) -> Any:
            return stack.enter_context(contextlib.closing(kind(f"{directory}/{name}", *options)))

        self.arguments, self.figures = arguments, Figures(arguments.json)
        self.is_cluster = arguments.nodes == 3

        def start_ours(name: str, *options: str) -> System:
            kind = MillraceCluster if self.is_cluster else Millrace
            ours = make(kind, name.replace(" ", "-"), "--kafka-port", OUR_PORT, *options)
            ours.start()
            hosts = ours.hosts.values() if self.is_cluster else [HOST]
            return System(name, ours, ",".join(f"{host}:{OUR_PORT}" for host in hosts))

        kafka = make(KafkaCluster if self.is_cluster else Kafka, "kafka")
        kafka.start(**QUICK_DELETION)
        self.systems = [start_ours(OURS), System(KAFKA, kafka, kafka.address)]
        self.judged = OURS
        if self.is_cluster and arguments.scenarios == ["defaults"]:
            self.systems.append(start_ours(UNCOMPRESSED, "--storage-compression", "off"))
            self.judged = UNCOMPRESSED
        # Both servers get the same compiled client.
        self.client = make(JavaClient, "client")

    @contextlib.contextmanager
    def topic(self, system: System, shape: Shape, producer: dict[str, object] | None = None) -> Iterator[Topic]:
        topic = Topic(self.client, system, shape, producer or shape.producer)
        yield topic
        topic.ask("delete")
        settle(10)

    def compare(
        self, figure: str, results: dict[str, Result], value: Callable[[Result], float], **target: float
    ) -> None:
        values = {system.name: value(results[system.name]) for system in self.systems}
        for name, each in values.items():
            self.figures.add(SCENARIO, f"{figure}: {name}", each)
        self.figures.add(SCENARIO, f"{figure}: {self.judged} / {KAFKA}", values[self.judged] / values[KAFKA], **target)

    def warm(self, what: str, topic: Topic, command: tuple, events_min: int = 0) -> None:
        def turn() -> tuple[int, tuple[float, ...]]:
            if command[0] == "flood":
                # Small requests reach code that full batches seldom do.
                topic.ask("follow", 10_000, 10_000)
            done = topic.measure(*command)
            return done["events"], (done["cpu_us"], 1e6 / rate_of(done))

        if self.arguments.cold:
            return
        warmth = warm_up(f"{topic.system.name}, {what}", turn, events_min)
        add_warmth(self.figures.adder(SCENARIO, f": {topic.system.name}"), what, warmth)

    def warm_all(self) -> None:
        for system in self.systems:
            with self.topic(system, PLAIN) as topic:
                self.warm("records", topic, ("flood", 4), WARM_EVENTS)

    def warm_default(self, topic: Topic, load: DefaultLoad) -> None:
        def turn() -> tuple[int, tuple[float, ...]]:
            done = topic.turn(load, seconds)
            return done["events"], (done["cpu_us"], 1e6 / rate_of(done))

        seconds_max = load.warm_s * self.arguments.seconds / 30
        seconds = seconds_max / 10
        warmth = warm_up(f"{KAFKA}, {load.title}", turn, WARM_EVENTS, seconds_max)
        add_warmth(self.figures.adder(SCENARIO, f": {KAFKA}"), load.title, warmth)

    def defaults(self) -> None:
        with contextlib.ExitStack() as stack:
            pairs = {}
            for load in DEFAULT_LOADS:
                producer: dict[str, object] = {"acks": "all", **({"linger.ms": 0} if load == STEADY else {})}
                pairs[load] = stack.enter_context(self.topics(Shape(load.size, 12), producer))
            for load in () if self.arguments.cold else DEFAULT_LOADS:
                self.warm_default(pairs[load][1], load)
            for load, topics in reversed(pairs.items()):
                # This starts Millrace's tiering, whose cost the turns must include.
                for topic in topics[::2]:
                    topic.turn(load, self.arguments.seconds / 8)
                for results in self.rounds(topics, lambda topic: topic.turn(load, self.arguments.seconds / 10)):
                    self.compare(f"{load.title}, records/s", results, rate_of)
                    self.compare_costs(load.title, results, **({"at_most": 0.35} if load == STEADY else {}))
                    self.compare(
                        f"{load.title}, us of client CPU",
                        results,
                        lambda done: done["client_cpu_seconds"] / done["events"] * 1e6,
                    )
        for figure, worst, target in (
            ("records/s", min, {"at_least": 2}),
            ("us of server CPU", max, {"at_most": 0.3}),
        ):
            name = f"{figure}: {self.judged} / {KAFKA}"
            ratios = [self.figures.samples[SCENARIO, f"{load.title}, {name}"] for load in FLOODS]
            for ratio in worst(ratios, key=statistics.median):
                self.figures.add(SCENARIO, f"the worst load at full speed, {name}", ratio, **target)

    def rate(self) -> None:
        for shape in self.arguments.shapes:
            half = 0
            for number in range(self.arguments.long_rounds or self.arguments.rounds):
                full, paced = {}, {}
                # Kafka begins the first round, because its rate there decides the steady load of all turns.
                for system in rotated(self.systems, number + 1):
                    with self.topic(system, shape) as topic:
                        topic.ask("flood", self.arguments.seconds / 15)
                        full[system.name] = topic.measure("flood", self.arguments.seconds)
                        if self.is_cluster:
                            half = half or int(rate_of(full[KAFKA]) / 2)
                            paced[system.name] = topic.ask("follow", int(half * self.arguments.seconds / 6), half)
                self.compare(f"{shape.title}, records/s", full, rate_of)
                self.compare_costs(shape.title, full)
                if paced:
                    self.compare(f"{shape.title}, p50 in ms", paced, lambda done: done["latency_us"]["p50"] / 1e3)
                    self.compare(f"{shape.title}, p99 in ms", paced, lambda done: done["latency_us"]["p99"] / 1e3)

    def compare_costs(self, figure: str, results: dict[str, Result], **target: float) -> None:
        self.compare(f"{figure}, us of server CPU", results, lambda done: done["cpu_us"], **target)
        self.compare(
            f"{figure}, cores of the client", results, lambda done: done["client_cpu_seconds"] / done["seconds"]
        )

    def rounds(self, topics: list[Topic], run: Callable[[Topic], Result]) -> Iterator[dict[str, Result]]:
        for number in range(self.arguments.rounds):
            yield {topic.system.name: run(topic) for topic in rotated(topics, number)}

    @contextlib.contextmanager
    def topics(self, shape: Shape, producer: dict[str, object] | None = None) -> Iterator[list[Topic]]:
        with contextlib.ExitStack() as stack:
            yield [stack.enter_context(self.topic(system, shape, producer)) for system in self.systems]

    def read(self) -> None:
        def read_cold(topic: Topic) -> Result:
            drop_from_page_cache(topic.system.servers.directory)
            return topic.measure("group", records)

        # 400 MB fit into the caches of three nodes. Of 3 GB, the caches hold only the end, which nobody reads.
        for source, shape, written, records in (
            ("the cache", PLAIN, 3_200_000, 3_200_000),
            ("disk", Shape(1000, 12), 3_200_000, 2_000_000),
        ):
            with self.topics(shape) as topics:
                for topic in topics:
                    topic.ask("flood", 600, written)
                    topic.ask("group", records)
                run = read_cold if source == "disk" else lambda topic: topic.measure("group", records)
                for results in self.rounds(topics, run):
                    self.compare(f"a group reads from {source}, records/s", results, rate_of)
                    self.compare_costs(f"a group reads from {source}", results)

    def transactions(self) -> None:
        with self.topics(PLAIN) as topics:
            for topic in topics:
                self.warm("transactions", topic, ("transact", 32, 10, 4))
            for producers, title in ((32, "32 producers"), (1, "1 producer")):
                command = ("transact", producers, 10, self.arguments.seconds / 6)
                for results in self.rounds(topics, lambda topic: topic.measure(*command)):
                    self.compare(f"{title}, commits/s", results, rate_of)
                    self.compare_costs(f"a commit, {title}", results)

    def kill(self) -> None:
        def whole(topic: Topic) -> int:
            return wait_for(lambda: topic.ask("leader")["leader"], "all copies to be current", pause_s=0.5)

        def pause(topic: Topic) -> Result:
            servers = topic.system.servers
            victim = servers.status()["leader"] if topic.system.name == OURS else whole(topic)
            # The kill falls into the four seconds of records.
            killer = threading.Timer(1, servers.kill, (victim,))
            killer.start()
            done = topic.ask("paced", 1600, 400)
            killer.join()
            servers.restart(victim)
            whole(topic)
            settle(10)
            return done

        with self.topics(PLAIN) as topics:
            for results in self.rounds(topics, pause):
                for name, done in results.items():
                    seconds = done["latency_us"]["max"] / 1e6
                    self.figures.add(SCENARIO, f"s of pause after kill -9: {name}", seconds)

    def idle(self) -> None:
        def cpu() -> list[float]:
            return [sum(map(cpu_seconds, system.servers.pids())) for system in self.systems]

        seconds = self.arguments.seconds / 3
        with self.topics(Shape(100, 1000)) as topics:
            for topic in topics:
                topic.ask("flood", 600, 100_000)
                topic.ask("close")
            settle(10)
            for _ in range(self.arguments.rounds):
                before = cpu()
                time.sleep(seconds)
                sizes = resident_bytes({system.name: system.servers for system in self.systems})
                results = {
                    system.name: {"percent": (end - begin) / seconds * 100, "mib": sizes[system.name] / 2**20}
                    for system, begin, end in zip(self.systems, before, cpu(), strict=True)
                }
                self.compare("idle, percent of a core", results, lambda done: done["percent"])
                self.compare("idle, resident MiB", results, lambda done: done["mib"])


def parse() -> argparse.Namespace:
    parser = BenchParser(__doc__, SCENARIOS)
    parser.add_argument("--nodes", type=int, choices=SHAPES, default=3, help="one node has only rate; default: 3")
    parser.add_argument("--seconds", type=float, default=30, help="length of a turn at full speed; default: 30")
    parser.add_argument("--long-rounds", type=positive, help="for rate, instead of --rounds")
    parser.add_argument("--shapes", nargs="+", metavar="NAME", help="for rate, such as 100-12 or 1000-1000-lz4")
    parser.add_argument("--cold", action="store_true", help="skip the warm-up, to test the benchmark itself")
    arguments = parser.parse()
    if arguments.seconds <= 0:
        parser.error("--seconds must be above 0")
    shapes = {shape.name: shape for shape in SHAPES[arguments.nodes]}
    if unknown := set(arguments.shapes or ()) - set(shapes):
        parser.error(f"no shape '{unknown.pop()}'; there are {', '.join(shapes)}")
    arguments.shapes = [shapes[name] for name in arguments.shapes or shapes]
    if not namespaces.is_isolated() and (reason := obstacle()):
        parser.error(reason)
    return arguments


def main() -> int:
    arguments = parse()
    if not namespaces.is_isolated():
        jars("kafka")
        os.environ[CLASSPATH] = maven.build(PROJECTS.parent / "java", BUILD / "client")
        return namespaces.run_isolated()
    # The first process of a namespace ignores signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
        bench = Bench(arguments, directory, stack)
        if arguments.scenarios != ["defaults"]:
            bench.warm_all()
        # A killed broker starts cold, so the kills come last.
        for scenario in sorted(arguments.scenarios, key="kill".__eq__) if bench.is_cluster else ["rate"]:
            getattr(bench, scenario)()
        bench.figures.summary()
    return 0


if __name__ == "__main__":
    sys.exit(main())
