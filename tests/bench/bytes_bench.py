#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""bytes_bench.py DIRECTORY [SCENARIO...]: what a byte of events costs in storage and in traffic.

docs/internals/benchmarks.md explains the method. The benchmark needs root, Java, Maven and kcat.

    storage  four kinds of data from a fast and a slow producer, on Millrace, and on Kafka with lz4 and zstd
    network  JSON between three nodes, from a writer and to a reader, with and without compression
"""

import argparse
import contextlib
import itertools
import json
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from bench_server import COMMAND_S, isolate, measured
from figures import BenchParser, Figures, positive
from peers_clusters import MillraceCluster
from peers_servers import HOST, Kafka, Millrace, jars
from process import cpu_seconds

from lib.kafka import kcat
from lib.nodes import LEDGER_PORT, PORTS
from lib.sample_events import CLICK_BYTES, KINDS
from lib.stored_bytes import WITHOUT_WAITS, settled_stored_bytes

OUR_BROKERS = f"{HOST}:9292"
# Events of any bytes need a delimiter that none of them contains.
DELIMITER = "<<<end>>>"
# A producer of one event a second fills this much of a window, which lasts five minutes.
SLOW_WINDOW_EVENTS = 300
ONE_AT_A_TIME = ("-Xbatch.num.messages=1", "-Xlinger.ms=0")

Events = list[bytes]


def events_of(kind: str, megabytes: float) -> Events:
    events, size = [], 0
    for event in KINDS[kind]():
        events.append(event)
        if (size := size + len(event)) >= megabytes * 1e6:
            break
    return events


class Storage:
    """A standalone server and one Kafka broker. Each load gets a new stream or topic with one partition."""

    def __init__(self, directory: str, stack: contextlib.ExitStack) -> None:
        options = ("--kafka-port", OUR_BROKERS.split(":")[1], *WITHOUT_WAITS)
        self.ours = stack.enter_context(contextlib.closing(Millrace(f"{directory}/millrace", *options)))
        self.kafka = stack.enter_context(contextlib.closing(Kafka(f"{directory}/kafka")))
        self.ours.start()
        self.kafka.start()
        self.command("scope", "create", "kafka")
        self.file = Path(directory, "events")
        self.names = (f"load{number}" for number in itertools.count())
        self.stored = 0.0

    def command(self, *words: str) -> None:
        measured(*words, controller=self.ours.controller)

    def produce(self, brokers: str, options: tuple[str, ...], topic: str, events: Events) -> None:
        self.file.write_bytes(DELIMITER.encode().join([*events, b""]))
        command = ["kcat", "-P", "-b", brokers, "-t", topic, "-D", DELIMITER, *options, "-l", str(self.file)]
        subprocess.run(command, check=True, timeout=COMMAND_S)

    def write(self, stream: str, events: Events) -> None:
        self.file.write_bytes(b"".join(len(event).to_bytes(4, "big") + event for event in events))
        self.command("write", f"kafka/{stream}", str(self.file), "--framing", "length")

    def on_millrace(self, send: Callable[[str, Events], None], shape: str, events: Events, window: int) -> float:
        name, before = next(self.names), self.stored
        self.command("stream", "create", f"kafka/{name}", shape, "1")
        for first in range(0, len(events), window):
            send(name, events[first : first + window])
            self.command("storage", "flush")
        self.stored = settled_stored_bytes([self.ours])
        return self.stored - before

    def on_kafka(self, options: tuple[str, ...], events: Events) -> float:
        name = next(self.names)
        kcat(self.kafka.address, "-L", "-t", name)  # creates the topic
        self.produce(self.kafka.address, options, name, events)
        return sum(file.stat().st_size for file in (self.kafka.directory / "topics" / f"{name}-0").glob("*.log"))

    def compare(self, events: Events, is_slow: bool) -> dict[str, float]:
        """Returns the bytes that each system stores for a byte of events."""
        pace, window = (ONE_AT_A_TIME, SLOW_WINDOW_EVENTS) if is_slow else ((), len(events))
        sizes = {"Millrace": self.on_millrace(partial(self.produce, OUR_BROKERS, pace), "--partitions", events, window)}
        if not is_slow:
            sizes["Millrace, our writer"] = self.on_millrace(self.write, "--segments", events, window)
        for codec in ("lz4", "zstd"):
            sizes[f"Kafka with {codec}"] = self.on_kafka((*pace, "-z", codec), events)
        return {system: size / sum(map(len, events)) for system, size in sizes.items()}


def storage(arguments: argparse.Namespace, figures: Figures, directory: str) -> None:
    add = figures.adder("storage")
    with contextlib.ExitStack() as stack:
        servers = Storage(directory, stack)
        for kind in KINDS:
            events = events_of(kind, arguments.megabytes)
            for pace, some in (("fast", events), ("slow", events[: arguments.windows * SLOW_WINDOW_EVENTS])):
                shares = servers.compare(some, pace == "slow")
                for system, share in shares.items():
                    target = {"at_most": 0.3} if (kind, pace, system) == ("JSON", "slow", "Millrace") else {}
                    add(f"stored / written bytes, {kind}, {pace} producer, {system}", share, **target)
                if (kind, pace) == ("JSON", "fast"):
                    worse = max(shares["Millrace"], shares["Millrace, our writer"])
                    add("stored / written bytes, JSON, the worse fast producer", worse, at_most=0.22)
                if (kind, pace) == ("JSON", "slow"):
                    share = shares["Millrace"] / shares["Kafka with zstd"]
                    add("stored bytes / Kafka's with zstd, JSON, slow producer", share, at_most=0.5)


@contextlib.contextmanager
def cluster(directory: str, *options: str) -> Iterator[MillraceCluster]:
    with tempfile.TemporaryDirectory(dir=directory) as own, contextlib.closing(MillraceCluster(own, *options)) as nodes:
        nodes.start()
        measured("stream", "create", "bench/clicks", "--segments", "12", controller=nodes.controllers)
        yield nodes


def write_clicks(nodes: MillraceCluster, megabytes: int, *options: str) -> int:
    """Returns the bytes of the events."""
    events = megabytes * 1_000_000 // CLICK_BYTES
    load = ("--events", str(events), "--size", str(CLICK_BYTES), *options)
    measured("bench", "write", "bench/clicks", *load, controller=nodes.controllers)
    return events * CLICK_BYTES


@contextlib.contextmanager
def traffic_of(*ports: int) -> Iterator[dict[int, int]]:
    """At its end, the result has the bytes of all packets to and from each port, with their headers."""
    rules = "".join(f"tcp {end} {port} counter\n" for port in ports for end in ("dport", "sport"))
    script = f"flush ruleset\ntable ip traffic {{\nchain input {{ type filter hook input priority 0\n{rules}}}\n}}\n"
    subprocess.run(["nft", "-f", "-"], input=script, text=True, check=True)
    traffic = dict.fromkeys(ports, 0)
    yield traffic
    for entry in json.loads(subprocess.check_output(["nft", "-j", "list", "ruleset"]))["nftables"]:
        if "rule" in entry:
            match, counter = entry["rule"]["expr"]
            traffic[match["match"]["right"]] += counter["counter"]["bytes"]


def network(arguments: argparse.Namespace, figures: Figures, directory: str) -> None:
    data_port = PORTS[1]
    for setting, option in (("off", ()), ("on", ("--compress",))):
        with cluster(directory, "--log-compression", setting) as nodes:
            before = sum(map(cpu_seconds, nodes.pids()))
            with traffic_of(data_port, LEDGER_PORT) as writing:
                size = write_clicks(nodes, arguments.megabytes, *option)
            write_s = sum(map(cpu_seconds, nodes.pids())) - before
            with traffic_of(data_port) as reading:
                measured("bench", "read", "bench/clicks", *option, controller=nodes.controllers)
        add = figures.adder("network", f", compression {setting}")
        add("bytes between nodes / written bytes", writing[LEDGER_PORT] / size, **({"at_most": 0.75} if option else {}))
        add("bytes from a writer / written bytes", writing[data_port] / size)
        add("bytes to a reader / written bytes", reading[data_port] / size)
        if option:
            worse = max(writing[data_port], reading[data_port])
            add("bytes of the worse of writer and reader / written bytes", worse / size, at_most=0.4)
        add("ms of the nodes' CPU per written MB", write_s * 1e9 / size)


def main() -> None:
    scenarios = {"storage": storage, "network": network}
    parser = BenchParser(__doc__, scenarios, rounds=1)
    parser.add_argument("--megabytes", type=positive, default=200, help="of each fast load; default: 200")
    parser.add_argument("--windows", type=positive, default=10, help="of each slow load; default: 10")
    arguments = parser.parse()
    isolate(lambda: jars("kafka"))
    figures = Figures(arguments.json)
    for _, name in itertools.product(range(arguments.rounds), arguments.scenarios):
        with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
            scenarios[name](arguments, figures, directory)
    figures.summary()


if __name__ == "__main__":
    main()
