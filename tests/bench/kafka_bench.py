#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""kafka_bench.py DIRECTORY [SCENARIO...]: Millrace against Kafka, with one Kafka client for both, in turns.

docs/internals/benchmarks.md explains the method. The benchmark needs root, Java, Maven, kcat and 30 GB of disk.

    defaults  Java's producer and kcat with their default settings, in turns of a tenth of --seconds
    rate      one producer with larger batches at full speed, on 12 and on 1,000 partitions
    read      a group reads from the start, from the cache and from disk
    kill      the longest wait of a producer when one of three servers gets kill -9
"""

import argparse
import contextlib
import itertools
import json
import math
import os
import resource
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from bench_server import isolate
from figures import BenchParser, Figures, rotated
from peers_clusters import KafkaCluster, MillraceCluster
from peers_servers import HOST, QUICK_DELETION, JavaProcesses, Kafka, Millrace, jars, properties
from process import cpu_seconds, drop_from_page_cache, machine_cpu_seconds
from warming import WARM_EVENTS, add_warmth, warm_up

from lib.harness import wait_for
from lib.sample_events import short_clicks

# A killed broker starts cold, so the kills come last.
SCENARIOS = ("defaults", "rate", "read", "kill")
OURS, KAFKA = "Millrace", "Kafka"
# Kafka does not compress history, so the targets of `defaults` judge a second cluster that does not either.
UNCOMPRESSED = f"{OURS} without compression"
OUR_PORT = "9292"
# The machine counts as idle when it uses less than this share of a core during one step.
IDLE_CORES = 0.35
IDLE_STEP_S = 0.1
# This collector costs a client the least CPU, which leaves the most to the servers. The first use of a page is dear on
# a virtual machine, so the client touches its whole heap at its start.
CLIENT_OPTIONS = ("-Xms2g", "-Xmx2g", "-XX:+UseParallelGC", "-XX:+AlwaysPreTouch")

Result = dict[str, Any]


class Shape(NamedTuple):
    size: int
    partitions: int

    @property
    def title(self) -> str:
        return f"{self.size} B, {self.partitions:,} partitions"

    @property
    def producer(self) -> dict[str, object]:
        """Larger batches help both servers. Each partition reserves whole batches, so 1,000 keep the default size."""
        return {"batch.size": (128 if self.partitions <= 100 else 16) * 1024, "buffer.memory": 64 * 1024**2}


PLAIN = Shape(100, 12)
SHAPES = (PLAIN, Shape(100, 1000))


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


class JavaClient(JavaProcesses):
    """A running KafkaClient.java."""

    def __init__(self, directory: str) -> None:
        super().__init__(directory, ":".join(map(str, jars("kafka"))), "-Dorg.slf4j.simpleLogger.defaultLogLevel=error")
        source = Path(__file__).resolve().with_name("KafkaClient.java")
        self.process = self.launch("client", *CLIENT_OPTIONS, source, talks=True)

    def ask(self, *words: object) -> Result:
        self.pids()
        print(*words, file=self.process.stdin, flush=True)
        if answer := self.process.stdout.readline():
            return json.loads(answer)
        raise self.failure("client")


def settle(seconds: float) -> None:
    """Writes out the page cache and waits for an idle machine, so that the next turn does not pay for this one."""
    until = time.monotonic() + seconds
    os.sync()
    while time.monotonic() < until:
        before = machine_cpu_seconds()
        time.sleep(IDLE_STEP_S)
        if machine_cpu_seconds() - before < IDLE_CORES * IDLE_STEP_S:
            return


class Topic:
    """A new topic with an open producer."""

    numbers = itertools.count()

    def __init__(self, client: JavaClient, system: System, shape: Shape, producer: dict[str, object]) -> None:
        self.client, self.system, self.name = client, system, f"topic-{next(self.numbers)}"
        settings = properties({**producer, "bootstrap.servers": system.address})
        self.ask("create", shape.partitions, shape.size, *settings)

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

    def turn(self, load: DefaultLoad, seconds: float) -> Result:
        if load.command == "flood":
            return self.measure("flood", seconds)
        if load.command == "paced":
            return self.measure("paced", int(seconds * STEADY_RATE), STEADY_RATE)
        return self.with_cpu(lambda: self.kcat(seconds))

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
        self.arguments, self.directory, self.figures = arguments, directory, Figures(arguments.json)
        self.scenario, self.is_cluster = "", arguments.nodes == 3
        kafka = self.make(stack, KafkaCluster if self.is_cluster else Kafka, "kafka")
        kafka.start(**QUICK_DELETION)
        # A ratio compares the last system with Kafka.
        self.systems = [System(KAFKA, kafka, kafka.address), self.start_ours(stack, OURS)]
        # Both servers get the same compiled client.
        self.client = self.make(stack, JavaClient, "client")

    def make(self, stack: contextlib.ExitStack, kind: Callable, name: str, *options: str) -> Any:
        return stack.enter_context(contextlib.closing(kind(f"{self.directory}/{name.replace(' ', '-')}", *options)))

    def start_ours(self, stack: contextlib.ExitStack, name: str, *options: str) -> System:
        ours = self.make(
            stack, MillraceCluster if self.is_cluster else Millrace, name, "--kafka-port", OUR_PORT, *options
        )
        ours.start()
        hosts = ours.hosts.values() if self.is_cluster else [HOST]
        return System(name, ours, ",".join(f"{host}:{OUR_PORT}" for host in hosts))

    def add(self, name: str, value: float, **target: float) -> None:
        self.figures.add(self.scenario, name, value, **target)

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
            self.add(f"{figure}: {name}", each)
        judged = self.systems[-1].name
        self.add(f"{figure}: {judged} / {KAFKA}", values[judged] / values[KAFKA], **target)

    def compare_all(self, load: str, results: dict[str, Result], **cpu_target: float) -> None:
        self.compare(f"{load}, records/s", results, rate_of)
        self.compare(f"{load}, us of server CPU", results, lambda done: done["cpu_us"], **cpu_target)
        self.compare(f"{load}, cores of the client", results, lambda done: done["client_cpu_seconds"] / done["seconds"])

    def warm(self, topic: Topic, what: str, run: Callable[[], Result], seconds_max: float = math.inf) -> None:
        def turn() -> tuple[int, tuple[float, ...]]:
            done = run()
            return done["events"], (done["cpu_us"], 1e6 / rate_of(done))

        if not self.arguments.cold:
            warmth = warm_up(f"{topic.system.name}, {what}", turn, WARM_EVENTS, seconds_max)
            add_warmth(self.figures.adder(self.scenario, f": {topic.system.name}"), what, warmth)

    def defaults(self) -> None:
        with contextlib.ExitStack() as stack:
            if self.is_cluster:
                self.systems.append(self.start_ours(stack, UNCOMPRESSED, "--storage-compression", "off"))
                stack.callback(self.systems.pop)
            name, by_load = f"{self.systems[-1].name} / {KAFKA}", {}
            for load in DEFAULT_LOADS:
                producer: dict[str, object] = {"acks": "all", **({"linger.ms": 0} if load == STEADY else {})}
                by_load[load] = stack.enter_context(self.topics(Shape(load.size, 12), producer))
            for load, (kafka, *_) in by_load.items():
                seconds = load.warm_s * self.arguments.seconds / 30
                self.warm(kafka, load.title, partial(kafka.turn, load, seconds / 10), seconds)
            for load, topics in reversed(by_load.items()):
                # This starts Millrace's tiering, whose cost the turns must include.
                for topic in topics[1:]:
                    topic.turn(load, self.arguments.seconds / 8)
                for results in self.rounds(topics, lambda topic: topic.turn(load, self.arguments.seconds / 10)):
                    self.compare_all(load.title, results, **({"at_most": 0.35} if load == STEADY else {}))
        for figure, worst, target in (
            ("records/s", min, {"at_least": 2}),
            ("us of server CPU", max, {"at_most": 0.3}),
        ):
            ratios = [self.figures.samples[self.scenario, f"{load.title}, {figure}: {name}"] for load in FLOODS]
            for ratio in worst(ratios, key=statistics.median):
                self.add(f"the worst load at full speed, {figure}: {name}", ratio, **target)

    def rate(self) -> None:
        def warming_turn() -> Result:
            # Small requests reach code that full batches seldom do.
            topic.ask("paced", 10_000, 10_000)
            return topic.measure("flood", 4)

        for system in self.systems:
            with self.topic(system, PLAIN) as topic:
                self.warm(topic, "records", warming_turn)
        for shape, number in itertools.product(SHAPES, range(self.arguments.rounds)):
            results = {}
            for system in rotated(self.systems, number):
                with self.topic(system, shape) as topic:
                    topic.ask("flood", self.arguments.seconds / 15)
                    results[system.name] = topic.measure("flood", self.arguments.seconds)
            self.compare_all(shape.title, results)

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
        written = int(3_200_000 * self.arguments.seconds / 30)
        for source, shape, records in (("the cache", PLAIN, written), ("disk", Shape(1000, 12), written * 5 // 8)):
            with self.topics(shape) as topics:
                for topic in topics:
                    topic.ask("flood", 600, written)
                    topic.ask("group", records)
                run = read_cold if source == "disk" else lambda topic: topic.measure("group", records)
                for results in self.rounds(topics, run):
                    self.compare_all(f"a group reads from {source}", results)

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
                    self.add(f"s of pause after kill -9: {name}", done["longest_seconds"])


def main() -> None:
    parser = BenchParser(__doc__, SCENARIOS)
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=3, help="default: 3")
    parser.add_argument("--seconds", type=float, default=30, help="of a turn of rate; scales the others; default: 30")
    parser.add_argument("--cold", action="store_true", help="skip the warm-up, to test the benchmark itself")
    arguments = parser.parse()
    if arguments.seconds <= 0:
        parser.error("--seconds must be above 0")
    if arguments.nodes == 1 and "kill" in arguments.scenarios:
        parser.error("kill needs three nodes; name the other scenarios")
    isolate(lambda: jars("kafka"))
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.ExitStack() as stack:
        bench = Bench(arguments, directory, stack)
        for scenario in sorted(arguments.scenarios, key=SCENARIOS.index):
            bench.scenario = scenario
            getattr(bench, scenario)()
        bench.figures.summary()


if __name__ == "__main__":
    main()
