#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""many_segments_bench.py DIRECTORY SCENARIO: what up to a million segments cost a standalone server and the C++ writer.

MILLRACE names the executable, and the servers keep their data below DIRECTORY. A stream has at most 10,000 segments, so
larger counts use several streams.

    curve     the same load over 10, 1,000, 10,000 and 100,000 segments: events of 1 KB with random keys, on a fixed
              schedule. Each count has its own server for the whole run, so later rounds include tiering and snapshots.
              The counts take turns. Five minutes and 6 GB of disk.
    capacity  the highest rate of such events over the same counts, each time on a new server. The load is several times
              the size of the cache, so tiering has to keep up. Five minutes and 3 GB of disk.
    idle      the memory of 1,000,000 idle segments, and the time to open them. Two minutes.
"""

import argparse
import contextlib
import json
import subprocess
import tempfile
import time
from pathlib import Path

import process
from bench_server import BenchServer, measured
from figures import BenchParser, Figures, rotated

from lib.harness import spawn, wait_for

STREAM_SEGMENTS_MAX = 10_000
# With this many random events for each segment, the writer has met 99 % of the segments before the measurement.
WARM_UP_EVENTS_PER_SEGMENT = 5
WARM_UP_EVENTS_MIN = 5_000
# An empty event is only its header.
EMPTY_EVENT_BYTES = 8
EVENT_BYTES = 1000
KEYS = 200_000
COUNTS = (10, 1_000, 10_000, 100_000)
# No metric shows when the snapshots that follow the last windows are done.
SNAPSHOTS_S = 4


def create_segments(server: BenchServer, segments: int) -> list[str]:
    """Creates as few streams as possible, and returns their names."""
    firsts = range(0, segments, STREAM_SEGMENTS_MAX)
    return [server.stream(f"from{first}", min(STREAM_SEGMENTS_MAX, segments - first)) for first in firsts]


def metric_sum(server: BenchServer, name: str) -> float:
    return sum(
        value for series, value in server.metrics().items() if series.startswith(f"millrace_segmentstore_{name}")
    )


def warm_up_events(segments: int, arguments: argparse.Namespace) -> int:
    return 0 if arguments.cold else max(WARM_UP_EVENTS_MIN, WARM_UP_EVENTS_PER_SEGMENT * segments)


def load_options(events: int, rate: int, warm_up: int) -> list[str]:
    load = {"size": EVENT_BYTES, "keys": KEYS, "rate": rate, "events": events, "warm-up": warm_up}
    return [word for name, value in load.items() for word in (f"--{name}", str(value))]


def write(server: BenchServer, streams: list[str], segments: int, rate: int, arguments: argparse.Namespace) -> dict:
    options = load_options(int(rate * arguments.seconds), rate, warm_up_events(segments, arguments))
    report = measured("bench", "write", *streams, *options, controller=server.controller)
    latency_us = report["latency_us"]
    return {"e/s": report["events_per_second"], "p50, ms": latency_us["p50"] / 1e3, "p99, ms": latency_us["p99"] / 1e3}


def figure_name(what: str, rate: int, segments: int) -> str:
    return f"{what}, {rate:,} e/s over {segments:,} segments"


def curve(directory: Path, arguments: argparse.Namespace, figures: Figures) -> None:
    counts = sorted(set(arguments.segments or COUNTS))
    few, many = counts[0], counts[-1]
    with contextlib.ExitStack() as stack:
        servers = {n: stack.enter_context(contextlib.closing(BenchServer(str(directory / str(n))))) for n in counts}
        streams = {n: create_segments(server.start(), n) for n, server in servers.items()}
        for number in range(1, arguments.rounds + 1):
            print(f"round {number}", flush=True)
            for rate in arguments.rates:
                results = {n: write(servers[n], streams[n], n, rate, arguments) for n in counts}
                for n, result in results.items():
                    for what, value in result.items():
                        figures.add("B5", figure_name(what, rate, n), value)
                for what in ("e/s", "p50, ms", "p99, ms"):
                    name = f"{what.removesuffix(', ms')} over {many:,} segments, times that over {few:,}, {rate:,} e/s"
                    figures.add("B5", name, results[many][what] / results[few][what])
        for n, server in servers.items():
            figures.add(
                "B5", f"MB moved to long-term storage, {n:,} segments", metric_sum(server, "tiered_bytes") / 1e6
            )


def highest_rate(directory: Path, segments: int, arguments: argparse.Namespace, figures: Figures) -> float:
    events, warm_up = int(arguments.gigabytes * 1e9 / EVENT_BYTES), warm_up_events(segments, arguments)
    with tempfile.TemporaryDirectory(dir=directory) as own, contextlib.closing(BenchServer(f"{own}/data")) as server:
        streams = create_segments(server.start(), segments)
        command = ["bench", "write", *streams, *load_options(events, 0, warm_up), "--output", "json"]
        with spawn(*command, controller=server.controller, stdout=subprocess.PIPE) as writer:

            def is_warm() -> bool:
                return writer.poll() is not None or metric_sum(server, "appended_bytes") >= warm_up * EMPTY_EVENT_BYTES

            try:
                wait_for(is_warm, "the writer's warm-up", pause_s=0.05)
                cpu_before = process.cpu_seconds(server.process.pid)
                output = writer.communicate()[0]
            finally:
                writer.kill()
        if writer.returncode != 0:
            raise SystemExit(f"the writer over {segments:,} segments ended with {writer.returncode}")
        server_cpu = process.cpu_seconds(server.process.pid) - cpu_before
    report = json.loads(output)
    rate: float = report["events_per_second"]
    figures.add("B20", f"highest e/s of 1 KB over {segments:,} segments", rate)
    for who, seconds in (("server", server_cpu), ("client", report["client_cpu_seconds"])):
        figures.add("B20", f"us of {who} CPU per event, {segments:,} segments", seconds / events * 1e6)
    return rate


def capacity(directory: Path, arguments: argparse.Namespace, figures: Figures) -> None:
    counts = sorted(set(arguments.segments or COUNTS))
    few, many = counts[0], counts[-1]
    for number in range(arguments.rounds):
        print(f"round {number + 1}", flush=True)
        rates = {n: highest_rate(directory, n, arguments, figures) for n in rotated(counts, number)}
        name = f"highest e/s over {many:,} segments, times that over {few:,}"
        figures.add("B20", name, rates[many] / rates[few], at_least=0.5)


def idle(directory: Path, arguments: argparse.Namespace, figures: Figures) -> None:
    segments = max(arguments.segments or (1_000_000,))
    with contextlib.closing(BenchServer(str(directory / "data"))) as server:

        def bytes_per_segment() -> float:
            return (process.status(server.process.pid)["resident_bytes"] - empty) / segments

        empty = process.status(server.start().process.pid)["resident_bytes"]
        streams = create_segments(server, segments)
        figures.add("B6", "resident bytes per idle segment, after creating them", bytes_per_segment())

        def restart() -> float:
            server.kill()
            begin = time.monotonic()
            server.start()
            # These events have random keys, so every container must be open to acknowledge them.
            measured("bench", "write", streams[-1], "--events", "200", controller=server.controller)
            return time.monotonic() - begin

        # With this setting, the server takes in seconds the snapshots that it would take after five idle minutes.
        server.options = ("--tiering-age-max-seconds", "1")
        figures.add("B6", "s from the start to acknowledged events, right after creating the segments", restart())
        wait_for(lambda: metric_sum(server, "untiered_bytes") == 0, "tiering", pause_s=0.2)
        time.sleep(SNAPSHOTS_S)
        server.options = ()
        for _ in range(arguments.rounds):
            figures.add("B6", f"s from the start to acknowledged events, {segments:,} segments", restart())
            figures.add("B6", "resident bytes per idle segment, after a start", bytes_per_segment())


def main() -> None:
    scenarios = {"curve": curve, "capacity": capacity, "idle": idle}
    parser = BenchParser(__doc__)
    parser.add_argument("scenario", choices=scenarios)
    parser.add_argument("--segments", type=int, nargs="+", metavar="N", help="other numbers of segments")
    parser.add_argument("--rates", type=int, nargs="+", default=[10_000, 25_000], help="events a second, for curve")
    parser.add_argument("--seconds", type=float, default=5, help="of each load, for curve")
    parser.add_argument("--gigabytes", type=float, default=1.5, help="of each load, for capacity")
    parser.add_argument("--cold", action="store_true", help="also measure the writer's set-up on each segment")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        scenarios[arguments.scenario](Path(directory), arguments, figures)
    figures.summary()


if __name__ == "__main__":
    main()
