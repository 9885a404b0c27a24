#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""state_bench.py DIRECTORY: workers count events of 100 bytes by key, exactly once, in states of 16 bytes.

  cost      The CPU time of client and server for an event: without state, with 5,000 keys, with 100,000 keys, and with
            a cache for a tenth of those; also with an expiry, and with a moving timer. A commit follows each 100,000
            events.
  rate      The rate at 100,000 keys, compared with Kafka Streams on Kafka.
  takeover  A worker with many keys is killed, and a new one counts an event for each of 10,000. The same comparison.
  field     Four workers count by a field that is not the routing key. The same comparison, with four threads.
  timers    The takeover, with a pending timer for each key.
  join      Four workers join two topics within 30 seconds. The same comparison, also of the results.
  sessions  The same for sessions of 100,000 keys that end after 30 seconds.
  backlog   16 workers and one drain a segment, and take 1 ms for each event.
  workers   The CPU time of one and of four workers together with the server. Compare it with that of another build.

Each run checks its counts. MILLRACE names the executable.
"""

import argparse
import bisect
import collections
import itertools
import json
import math
import random
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterable, Sequence
from unittest import mock

from bench_server import load_program
from figures import BenchParser, Figures, positive, rotated
from process import cpu_seconds

from lib import ROOT, kafka
from lib.harness import wait_for
from lib.kafka import KafkaCase, Program

from local_cluster.maven import libraries

PARTITIONS = 4
BLOCK = 500_000
PROBES = 10_000
RUN_S = 1800
WINDOW_MS = 30_000
JOBS = ("join", "sessions")
# Kafka Streams joins only topics whose keys have the same partitions.
AS_JAVA = ("-X", "enable.idempotence=true", "-X", "partitioner=murmur2")
MEMORY_BYTES = 64 * 2**20
# What a worker's cache counts for one of these keys with its state.
CACHED_BYTES = 225
# The name, the keys, the memory, and targets as multiples of the time without state. Each side has one, for the case in
# which it does worst against its goal.
COSTS = (
    ("5,000 keys", 5000, MEMORY_BYTES, {}),
    ("100,000 keys", 100_000, MEMORY_BYTES, {"client": 4}),
    ("100,000 keys, a tenth cached", 100_000, 10_000 * CACHED_BYTES, {"server": 33.3}),
)


def lines_of(keys: Iterable[int]) -> bytes:
    return b"".join(b"k%08d %s\n" % (key, b"x" * 90) for key in keys)


def timed_inputs(job: str, events: int) -> dict[str, list[tuple[int, int]]]:
    """Returns the times and keys of each topic, in the order of time. No event is late, and all are a day old."""
    first, draw = int(time.time() - 86_400) * 1000, random.Random(1).randrange
    # A small run also spans several windows, and has several events for each key.
    span = max(events // 10, 10 * WINDOW_MS)
    if job == "sessions":
        keys = min(100_000, events // 20)
        return {job: [(first + number * span // events, draw(keys)) for number in range(events)]}
    left = [(first + key * span // events, key) for key in range(events // 2)]
    return {job: left, f"{job}-right": sorted((at + draw(1, WINDOW_MS * 11 // 10), key) for at, key in left)}


def plain_results(inputs: dict[str, list[tuple[int, int]]]) -> set[str]:
    """A pair is "KEY LEFT RIGHT", and a session is "KEY END EVENTS"."""
    if "join" in inputs:
        left = {key: at for at, key in inputs["join"]}
        return {f"k{key:08} {left[key]} {at}" for at, key in inputs["join-right"] if at - left[key] <= WINDOW_MS}
    sessions, last = {}, {}
    for at, key in inputs["sessions"]:
        before = sessions.pop((key, last[key])) if at - last.get(key, 0) <= WINDOW_MS else 0
        sessions[key, at], last[key] = before + 1, at
    return {f"k{key:08} {end} {count}" for (key, end), count in sessions.items()}


class Run(KafkaCase):
    """A server, and the steps that differ between the two systems."""

    def __init__(self, directory: str) -> None:
        super().__init__()
        self.directory = self.enterContext(tempfile.TemporaryDirectory(dir=directory))
        self.is_routed = True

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

    def run_job(self, job: str, topics: Sequence[str], events: int) -> float:
        """Leaves the workers running. Returns their rate."""
        raise NotImplementedError

    def timed(self, job: str, inputs: dict[str, list[tuple[int, int]]]) -> float:
        for topic, events in inputs.items():
            for block in itertools.batched(events, BLOCK, strict=False):
                lines = b"".join(b"k%08d %s %d\n" % (key, b"x" * 76, at) for at, key in block)
                kafka.kcat(self.brokers, "-P", "-t", topic, "-K", " ", *AS_JAVA, stdin=lines)
        kafka.kcat(self.brokers, "-P", "-t", f"{job}-out", stdin=b"none -\n")
        rate = self.run_job(job, list(inputs), sum(map(len, inputs.values())))
        expected = plain_results(inputs)

        def results() -> set[str]:
            # Kafka Streams replaces a session's results, and withdraws those that it has merged with "-".
            lines = kafka.kcat(self.brokers, "-C", "-e", "-q", "-t", f"{job}-out").decode().splitlines()
            last = dict(line.rsplit(" ", 1) for line in lines)
            return {f"{name} {value}" for name, value in last.items() if value != "-"}

        wait_for(lambda: results() == expected, "the results of one plain pass", pause_s=2)
        return rate

    def takeover(self, arguments: argparse.Namespace, name: str = "keys") -> float:
        keys = arguments.keys
        self.create(name)
        for first in range(0, keys, BLOCK):
            self.write(name, lines_of(range(first, min(first + BLOCK, keys))))
        worker = self.worker(name, keys, keys)
        self.figures_of(worker, keys)
        self.kill(name, worker)
        probes = random.Random(1).sample(range(keys), min(PROBES, keys))
        self.write(name, lines_of(probes))
        return self.figures_of(self.worker(name, len(probes), keys + len(probes)), 2 * len(probes))["seconds"]


class Ours(Run):
    name = "Millrace"
    segments = PARTITIONS

    def start(self) -> None:
        self.process = self.kafka_server().process
        self.cli("scope", "create", "bench")

    def create(self, name: str) -> None:
        self.cli("stream", "create", f"bench/{name}", "--segments", self.segments)
        self.cli("group", "create", f"bench/{name}", name, "--checkpoint-interval", 0)

    def write(self, name: str, lines: bytes) -> None:
        self.cli("write", f"bench/{name}", *(("--key-field", 1) if self.is_routed else ()), stdin=lines)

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

    def cost(self, name: str, keys: int, events: int, *memory: int) -> tuple[float, float]:
        """Returns the microseconds of client and server for an event. Without `memory`, the reader has no state."""
        expected = self.fill(name, keys, events)
        command = self.command("cost" if memory else "read", name, events, *memory)
        before = cpu_seconds(self.process.pid)
        figures = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=RUN_S).stdout)
        server = cpu_seconds(self.process.pid) - before
        self.assertEqual(figures["sum"], expected if memory else 0, "the counts are wrong")
        return figures["cpu"] * 1e6 / events, server * 1e6 / events

    def drain(self, workers: int, events: int, delay_us: int = 0) -> dict[str, float]:
        self.fill("shared", 100_000, events)
        figures = self.share("shared", workers, events, delay_us)
        rows = self.cli("table", "list", "bench/shared", "--hex", "--prefix", b"k".hex()).decode().splitlines()
        counts = (struct.unpack_from("=q", bytes.fromhex(row.split()[1]))[0] for row in rows)
        self.assertEqual(sum(counts), events, "the counts are wrong")
        return figures

    def timed(self, job: str, inputs: dict[str, list[tuple[int, int]]]) -> float:
        self.cli("scope", "create", "kafka")
        for topic in inputs:
            self.cli("stream", "create", f"kafka/{topic}", "--partitions", PARTITIONS)
        return super().timed(job, inputs)

    def run_job(self, job: str, topics: Sequence[str], events: int) -> float:
        self.cli("group", "create", f"bench/{job}", *(f"kafka/{topic}" for topic in topics))
        return self.share(job, PARTITIONS, events, 0)["rate"]

    def share(self, name: str, workers: int, events: int, delay_us: int) -> dict[str, float]:
        """Starts one worker, and the others after its first event. The rate is that of the second half."""
        command = self.command("share", name, delay_us)
        before = cpu_seconds(self.process.pid)
        programs = [self.program("worker0", command)]
        wait_for(programs[0].events, "the first event")
        joined = time.monotonic()
        programs += [self.program(f"worker{number}", command) for number in range(1, workers)]

        def handled(until: float) -> int:
            return sum(max((at["events"] for at in one.events() if at["at"] <= until), default=0) for one in programs)

        programs[0].wait_for(lambda: handled(time.monotonic()) >= events, "all events", RUN_S)
        programs[0].wait_for(
            lambda: self.cli_json("group", "describe", f"bench/{name}")["unread_bytes"] == 0, "the end"
        )
        cpu = sum(cpu_seconds(process.pid) for process in (self.process, *(one.process for one in programs))) - before
        times = sorted(at["at"] for one in programs for at in one.events())
        half = times[bisect.bisect_left(times, events / 2, key=handled)]
        return {
            "rate": (events - handled(half)) / max(times[-1] - half, 0.1),
            "cpu": cpu * 1e6 / events,
            "first": min((one.events()[0]["at"] - joined for one in programs[1:] if one.events()), default=math.inf),
        }

    def field(self, arguments: argparse.Namespace) -> float:
        self.is_routed = False
        return self.drain(PARTITIONS, arguments.millions * 1_000_000)["rate"]

    def backlog(self, workers: int, seconds: int) -> dict[str, float]:
        self.segments = 1
        return self.drain(workers, workers * seconds * 1000, 1000)


class Theirs(Run):
    name = "Kafka Streams"

    def start(self) -> None:
        # The tests' options would keep Java from optimizing.
        with mock.patch.object(kafka, "JAVA", ("java",)):
            self.brokers = self.real_broker({"num.partitions": PARTITIONS})

    def create(self, name: str) -> None:
        """The first write creates the topic."""

    def write(self, name: str, lines: bytes) -> None:
        key = ("-K", " ") if self.is_routed else ()
        kafka.kcat(self.brokers, "-P", "-t", name, *key, "-X", "enable.idempotence=true", stdin=lines)

    def field(self, arguments: argparse.Namespace) -> float:
        self.is_routed = False
        return self.rate(arguments)

    def run_job(self, job: str, topics: Sequence[str], events: int) -> float:
        return self.figures_of(self.worker(job, events, events), 0)["rate"]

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
        if not self.is_routed:
            settings |= {"count.by.field": "true"}
        if not self.is_routed or name in JOBS:
            settings |= {"num.stream.threads": PARTITIONS}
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
    plain = measure(Ours, arguments.directory, "cost", "cost", 5000, events)
    for side, cost in zip(("client", "server"), plain, strict=True):
        figures.add("cost", f"us of the {side}, without state", cost)
    totals = {}
    for name, keys, memory, targets in COSTS:
        size = events if memory == MEMORY_BYTES else BLOCK
        found = totals[name] = measure(Ours, arguments.directory, "cost", "cost", keys, size, memory)
        for side, cost, base in zip(("client", "server"), found, plain, strict=True):
            figures.add("cost", f"us of the {side}, {name}", cost)
            if side in targets:
                figures.add("cost", f"{side}'s CPU, {name} / without state", cost / base, at_most=targets[side])
    for name, most in (("expiry", 1.2), ("timers", 2)):
        found = measure(Ours, arguments.directory, "cost", name, 100_000, events, MEMORY_BYTES)
        figures.add("cost", f"CPU with {name} / without", sum(found) / sum(totals["100,000 keys"]), at_most=most)


def timers(arguments: argparse.Namespace, figures: Figures) -> None:
    figures.add("timers", "seconds", measure(Ours, arguments.directory, "takeover", arguments, "timers"), at_most=1)


def backlog(arguments: argparse.Namespace, figures: Figures) -> None:
    one, many = (measure(Ours, arguments.directory, "backlog", count, arguments.seconds) for count in (1, 16))
    figures.add("backlog", "events/s of one worker", one["rate"])
    figures.add("backlog", "16 workers / one", many["rate"] / one["rate"], at_least=13)
    figures.add("backlog", "seconds until a new worker's first event", many["first"], at_most=3)


def workers(arguments: argparse.Namespace, figures: Figures) -> None:
    for count in (1, PARTITIONS):
        found = measure(Ours, arguments.directory, "drain", count, arguments.millions * 1_000_000)
        figures.add("workers", f"us of the server and {count} workers", found["cpu"])


def compare(scenario: str, kinds: Sequence[type], arguments: argparse.Namespace, figures: Figures) -> None:
    least = {"rate": 2, "field": 5, "join": 5, "sessions": 3}.get(scenario)
    unit, target = ("events/s", {"at_least": least}) if least else ("seconds", {})
    call = ("timed", scenario, timed_inputs(scenario, arguments.timed)) if scenario in JOBS else (scenario, arguments)
    found = {kind: measure(kind, arguments.directory, *call) for kind in kinds}
    for kind, value in found.items():
        figures.add(scenario, f"{unit}, {kind.name}", value)
    figures.add(scenario, f"{unit}: Millrace / Kafka Streams", found[Ours] / found[Theirs], **target)


def main() -> None:
    parser = BenchParser(__doc__, ("cost", "rate", "takeover", "field", "timers", *JOBS, "backlog", "workers"))
    parser.add_argument("--cost-millions", type=positive, default=3, help="of events for the costs; default: 3")
    parser.add_argument("--millions", type=positive, default=20, help="of events for the rates; default: 20")
    parser.add_argument(
        "--seconds", type=positive, default=20, help="of work in the backlog, for each worker; default: 20"
    )
    parser.add_argument(
        "--timed", type=positive, default=4_000_000, help="events to join, or in sessions; default: 4,000,000"
    )
    parser.add_argument("--keys", type=positive, default=10_000_000, help="for the takeover; default: 10,000,000")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for number, scenario in itertools.product(range(arguments.rounds), arguments.scenarios):
        if alone := {"cost": costs, "timers": timers, "backlog": backlog, "workers": workers}.get(scenario):
            alone(arguments, figures)
        else:
            compare(scenario, rotated((Ours, Theirs), number), arguments, figures)
    figures.summary()


if __name__ == "__main__":
    main()
