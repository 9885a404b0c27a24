#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""client_bench.py DIRECTORY [SCENARIO...]: the C++ client against a standalone server. Each scenario has a new one.

    lone    a thread that waits for each event of 100 B, against a ping-pong whose far end syncs
    rate    one writer, one segment, events of 100 B as fast as it goes
    closed  500 writers with one event of 100 B in flight each
    tail    how much later than its acknowledgement an event is read, one at a time
    read    events of 1 KB, from the store's memory and from its disk
    bulk    events of 10 KB to 16 segments, with long-term storage on the same disk

It needs about 10 GB of disk. MILLRACE names the executable.
"""

import contextlib
import os
import statistics
import tempfile
from collections.abc import Callable
from typing import Any

from bench_server import BenchServer, limits, measured
from figures import BenchParser, Figures, rotated
from process import cpu_seconds

LONE_EVENTS = 3000
LONE_TURNS = 3
BULK_JOURNAL = 2 * 1024**3


class ClientBench:
    """A method runs one round of its scenario, and prepares the server in the round 0."""

    def __init__(self, server: BenchServer, directory: str, scale: float, add: Callable[..., None]) -> None:
        self.server, self.directory, self.scale, self.add = server, directory, scale, add

    def bench(self, command: str, stream: str, events: int, *options: str) -> dict[str, Any]:
        """Returns the report of `millrace bench`, with the CPU time of each side for an event."""
        before = cpu_seconds(self.server.process.pid)
        count = str(max(1, int(events * self.scale)))
        report = measured("bench", command, stream, "--events", count, *options, controller=self.server.controller)
        seconds = {"server": cpu_seconds(self.server.process.pid) - before, "client": report["client_cpu_seconds"]}
        return report | {"cpu_us": {side: cpu / report["events"] * 1e6 for side, cpu in seconds.items()}}

    def add_costs(self, report: dict[str, Any]) -> None:
        for side, cost in report["cpu_us"].items():
            self.add(f"us of {side} CPU per event", cost)

    def lone(self, number: int) -> None:
        """The baseline takes turns with the writer, because the speed of a disk changes within seconds.

        The full `bench limits` must not run before. It moves gigabytes, which slows a virtual machine down afterwards.
        """
        turns = {
            "bounds": lambda: measured("bench", "limits", "--latency", "--dir", self.directory),
            "writer": lambda: self.bench("latency", "bench/lone", LONE_EVENTS, "--blocking")["latency_us"],
        }
        if number == 0:
            # A new server commits on a disk thread until it knows that the disk is fast.
            self.server.stream("lone", 1)
            turns["writer"]()
        done: dict[str, list] = {name: [] for name in turns}
        for turn in range(LONE_TURNS):
            for name in rotated(list(turns), number + turn):
                os.sync()
                done[name].append(turns[name]())
        for share, target in (("p50", {"at_most": 1.3}), ("p99", {})):
            ours = statistics.median(one[share] for one in done["writer"])
            bound = statistics.median(one[f"synced_ping_pong_{share}_us"] for one in done["bounds"])
            self.add(f"append {share}, us", ours)
            self.add(f"append {share} / (a sync + a round trip)", ours / bound, **target)

    def rate(self, _: int) -> None:
        report = self.bench("write", self.server.stream("rate", 1), 6_000_000)
        self.add("million events/s", report["events_per_second"] / 1e6)
        self.add_costs(report)

    def closed(self, _: int) -> None:
        report = self.bench("latency", self.server.stream("closed", 1), 150_000, "--writers", "500")
        self.add("thousand events/s", report["events_per_second"] / 1e3)
        self.add_costs(report)

    def tail(self, _: int) -> None:
        report = self.bench("latency", self.server.stream("tail", 1), LONE_EVENTS, "--end-to-end")
        later = report["end_to_end_us"]["p50"] - report["latency_us"]["p50"]
        self.add("end to end p50 less acknowledgement p50, us", later)

    def read(self, number: int) -> None:
        if number == 0:
            self.bench("write", self.server.stream("old", 1), 1_500_000, "--size", "1000")
            # After a restart, the server must read the events from disk.
            self.server.terminate()
            self.server.start()
        self.bench("write", self.server.stream("fresh", 1), 150_000, "--size", "1000")
        self.add("MB/s from memory", self.bench("read", "bench/fresh", 150_000)["bytes_per_second"] / 1e6)
        rate = self.bench("read", "bench/old", 1_000_000)["bytes_per_second"] / 1e6
        self.add("MB/s from disk", rate)
        disk = limits(self.directory)["direct_read_mb_s"]
        self.add("MB/s from disk / a direct sequential read", rate / disk, at_least=0.7)

    def bulk(self, number: int) -> None:
        if number == 0:
            # This fills all journal files once, so that the server creates none during a measurement.
            self.bench("write", self.server.stream("bulk", 16), BULK_JOURNAL // 10_000, "--size", "10000")
        report = self.bench("write", self.server.stream("bulk", 16), 800_000, "--size", "10000")
        self.add("MB/s", report["bytes_per_second"] / 1e6)


def main() -> None:
    parser = BenchParser(__doc__, ("lone", "rate", "closed", "tail", "read", "bulk"))
    parser.add_argument("--scale", type=float, default=1, help="multiplies the length of each load; default: 1")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for name in arguments.scenarios:
        options = ("--journal-total-bytes-max", str(BULK_JOURNAL)) if name == "bulk" else ()
        with (
            tempfile.TemporaryDirectory(dir=arguments.directory) as directory,
            contextlib.closing(BenchServer(os.path.join(directory, "data"), *options)) as server,
        ):
            bench = ClientBench(server.start(), directory, arguments.scale, figures.adder(name))
            for number in range(arguments.rounds):
                getattr(bench, name)(number)
    figures.summary()


if __name__ == "__main__":
    main()
