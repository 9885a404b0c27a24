#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""state_bench.py DIRECTORY: one worker counts events of 100 bytes by key, exactly once, in states of 16 bytes.

  cost      The CPU time of client and server for an event: without state, with 5,000 keys, with 100,000 keys, and with
            a cache for a tenth of those. A commit follows each 100,000 events.
  rate      The rate at 100,000 keys, compared with Kafka Streams on Kafka.
  takeover  A worker with many keys is killed, and a new one counts an event for each of 10,000. The same comparison.

Each run checks its counts. MILLRACE names the executable.
"""

import argparse
import collections
import itertools
import json
import random
import subprocess
import tempfile
from collections.abc import Iterable, Sequence
from unittest import mock

from bench_server import load_program
from figures import BenchParser, Figures, positive, rotated
from process import cpu_seconds

from lib import ROOT, kafka
from lib.kafka import KafkaCase, Program
from local_cluster.maven import libraries

PARTITIONS = 4
BLOCK = 500_000
PROBES = 10_000
RUN_S = 1800
MEMORY_BYTES = 64 * 2**20
# What a worker's cache counts for one of these keys with its state.
CACHED_BYTES = 153
# The name, the keys, the memory, and targets as multiples of the time without state. Each side has one, for the case in
# which it does worst against its goal.
COSTS = (
    ("5,000 keys", 5000, MEMORY_BYTES, {}),
    ("100,000 keys", 100_000, MEMORY_BYTES, {"client": 4}),
    ("100,000 keys, a tenth cached", 100_000, 10_000 * CACHED_BYTES, {"server": 33.3}),
)


def lines_of(keys: Iterable[int]) -> bytes:
    return b"".join(b"k%08d %s\n" % (key, b"x" * 90) for key in keys)


class Run(KafkaCase):
    """A server, and the steps that differ between the two systems."""

    def __init__(self, directory: str) -> None:
        super().__init__()
        self.directory = self.enterContext(tempfile.TemporaryDirectory(dir=directory))

    def create(self, name: str) -> None:
        raise NotImplementedError

    def write(self, name: str, lines: bytes) -> None:
        raise NotImplementedError

    def worker(self, name: str, events: int, end: int) -> Program:
        """Starts a worker that expects `events`, the last of which is number `end` of the input."""
        raise NotImplementedError

    def kill(self, name: str, worker: Program) -> None:
        """Kills the worker, so that its successor need not wait for a timeout."""
        worker.close()

    def fill(self, name: str, keys: int, events: int) -> int:
        """Writes events with random keys. Returns the sum of the counts that they leave."""
        block = random.Random(1).choices(range(keys), k=min(BLOCK, events))
        lines, repeats = lines_of(block), events // len(block)
        self.create(name)
        for _ in range(repeats):
            self.write(name, lines)
        return sum(count * repeats * (count * repeats + 1) // 2 for count in collections.Counter(block).values())

    def figures_of(self, worker: Program, expected_sum: int) -> dict[str, float]:
        (figures,) = worker.wait_for(worker.events, "its figures", RUN_S)
        self.assertEqual(figures["sum"], expected_sum, "the counts are wrong")
        return figures

    def rate(self, arguments: argparse.Namespace) -> float:
        events = arguments.millions * 1_000_000
        expected = self.fill("rate", 100_000, events)
        return self.figures_of(self.worker("rate", events, events), expected)["rate"]

    def takeover(self, arguments: argparse.Namespace) -> float:
        keys = arguments.keys
        self.create("keys")
        for first in range(0, keys, BLOCK):
            self.write("keys", lines_of(range(first, min(first + BLOCK, keys))))
        worker = self.worker("keys", keys, keys)
        self.figures_of(worker, keys)
        self.kill("keys", worker)
        probes = random.Random(1).sample(range(keys), min(PROBES, keys))
        self.write("keys", lines_of(probes))
        return self.figures_of(self.worker("keys", len(probes), keys + len(probes)), 2 * len(probes))["seconds"]


class Ours(Run):
    name = "Millrace"

    def start(self) -> None:
        self.process = self.kafka_server().process
        self.cli("scope", "create", "bench")

    def create(self, name: str) -> None:
        self.cli("stream", "create", f"bench/{name}", "--segments", PARTITIONS)
        self.cli("group", "create", f"bench/{name}", name, "--checkpoint-interval", 0)

    def write(self, name: str, lines: bytes) -> None:
        self.cli("write", f"bench/{name}", "--key-field", 1, stdin=lines)

    def command(self, mode: str, name: str, *numbers: int) -> list[str]:
        # Otherwise the worker would pay for the tiering of its input.
        self.cli("storage", "flush")
        return [load_program("state"), mode, self.controller, name, *map(str, numbers)]

    def worker(self, name: str, events: int, end: int) -> Program:
        return self.program(f"{name}-{end}", self.command("count", name, events))

    def kill(self, name: str, worker: Program) -> None:
        super().kill(name, worker)
        (reader,) = self.cli_json("group", "describe", f"bench/{name}")["readers"]
        self.cli("group", "remove-reader", f"bench/{name}", reader["name"])

    def cost(self, keys: int, events: int, *memory: int) -> tuple[float, float]:
        """Returns the microseconds of client and server for an event. Without `memory`, the reader has no state."""
        expected = self.fill("cost", keys, events)
        command = self.command("cost" if memory else "read", "cost", events, *memory)
        before = cpu_seconds(self.process.pid)
        figures = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=RUN_S).stdout)
        server = cpu_seconds(self.process.pid) - before
        self.assertEqual(figures["sum"], expected if memory else 0, "the counts are wrong")
        return figures["cpu"] * 1e6 / events, server * 1e6 / events


class Theirs(Run):
    name = "Kafka Streams"

    def start(self) -> None:
        # The tests' options would keep Java from optimizing.
        with mock.patch.object(kafka, "JAVA", ("java",)):
            self.brokers = self.real_broker({"num.partitions": PARTITIONS})

    def create(self, name: str) -> None:
        """The first write creates the topic."""

    def write(self, name: str, lines: bytes) -> None:
        kafka.kcat(self.brokers, "-P", "-t", name, "-K", " ", "-X", "enable.idempotence=true", stdin=lines)

    def worker(self, name: str, events: int, end: int) -> Program:
        settings = {
            "bootstrap.servers": self.brokers,
            "application.id": name,
            "state.dir": self.path(f"state-{end}"),
            # These two are our worker's defaults. Kafka's own, 100 ms and 10 MiB, would write far more changes.
            "commit.interval.ms": 1000,
            "statestore.cache.max.bytes": MEMORY_BYTES,
            # A successor with the same id gets the partitions at once.
            "group.instance.id": "worker",
        }
        jars = libraries(ROOT / "tests/system/kafka/programs/streams", ROOT / "build/kafka-programs/streams")
        command = ["java", "-Xmx1g", kafka.QUIET, f"-Djava.io.tmpdir={self.directory}", "-cp", f"{jars}/*"]
        command += [ROOT / "tests/bench/streams/CountKeys.java", self.properties("streams.properties", settings)]
        return self.program(f"{name}-{end}", [*command, str(events), str(end)])


def measure(kind: type[Ours | Theirs], directory: str, method: str, *arguments: object) -> object:
    """Calls the method on a new server."""
    run = kind(directory)
    try:
        run.start()
        return getattr(run, method)(*arguments)
    finally:
        run.doCleanups()


def costs(arguments: argparse.Namespace, figures: Figures) -> None:
    events = arguments.cost_millions * 1_000_000
    plain = measure(Ours, arguments.directory, "cost", 5000, events)
    for side, cost in zip(("client", "server"), plain, strict=True):
        figures.add("cost", f"us of the {side}, without state", cost)
    for name, keys, memory, targets in COSTS:
        found = measure(Ours, arguments.directory, "cost", keys, events if memory == MEMORY_BYTES else BLOCK, memory)
        for side, cost, base in zip(("client", "server"), found, plain, strict=True):
            figures.add("cost", f"us of the {side}, {name}", cost)
            if side in targets:
                figures.add("cost", f"{side}'s CPU, {name} / without state", cost / base, at_most=targets[side])


def compare(scenario: str, kinds: Sequence[type], arguments: argparse.Namespace, figures: Figures) -> None:
    unit, target = ("events/s", {"at_least": 2}) if scenario == "rate" else ("seconds", {})
    found = {kind: measure(kind, arguments.directory, scenario, arguments) for kind in kinds}
    for kind, value in found.items():
        figures.add(scenario, f"{unit}, {kind.name}", value)
    figures.add(scenario, f"{unit}: Millrace / Kafka Streams", found[Ours] / found[Theirs], **target)


def main() -> None:
    parser = BenchParser(__doc__, ("cost", "rate", "takeover"))
    parser.add_argument("--cost-millions", type=positive, default=3, help="of events for the costs; default: 3")
    parser.add_argument("--millions", type=positive, default=20, help="of events for the rate; default: 20")
    parser.add_argument("--keys", type=positive, default=10_000_000, help="for the takeover; default: 10,000,000")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for number, scenario in itertools.product(range(arguments.rounds), arguments.scenarios):
        if scenario == "cost":
            costs(arguments, figures)
        else:
            compare(scenario, rotated((Ours, Theirs), number), arguments, figures)
    figures.summary()


if __name__ == "__main__":
    main()
