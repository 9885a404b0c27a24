#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""segments_bench.py DIRECTORY [SCENARIO...]: what many segments and scaling cost the C++ writer, as ratios in one run.

Runs `millrace bench write` (MILLRACE names the executable) against a new standalone server with its data below
DIRECTORY. Events have 1 KB and follow a fixed schedule; an event's latency counts from its scheduled time.

    many    10,000 segments against 10, from the writer's first event on
    pause   the slowest event while the stream splits from 1 segment to 8 or merges back, against fdatasync.
            The slowest event of a similar period without a scale shows the machine's noise.
"""

import argparse
import contextlib
import json
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from bench_server import MILLRACE, BenchServer, limits, measured
from figures import BenchParser, Figures
from scale_calls import Scaler

FEW, MANY = 10, 10_000
SPLIT_INTO = 8
PAUSE_RATE = 5_000
INTERVAL_MS = 10
REST_INTERVALS = 10


def write_command(stream: str, rate: int, seconds: float) -> list[str]:
    events = str(int(rate * seconds))
    return ["bench", "write", stream, "--size", "1000", "--keys", "200000", "--rate", str(rate), "--events", events]


def many(server: BenchServer, arguments: argparse.Namespace, figures: Figures) -> None:
    reports = {}
    for segments in (FEW, MANY):
        command = write_command(server.stream(f"many{segments}", segments), arguments.rate, arguments.seconds)
        report = reports[segments] = measured(*command, controller=server.controller)
        for quantile in ("p50", "p99"):
            figures.add("B5", f"append {quantile}, us, {segments:,} segments", report["latency_us"][quantile])
    slower = reports[MANY]["latency_us"]["p99"] / reports[FEW]["latency_us"]["p99"]
    figures.add("B5", f"p99 over {MANY:,} segments, times that over {FEW}", slower, at_most=10)
    kept = reports[MANY]["events_per_second"] / reports[FEW]["events_per_second"]
    figures.add("B5", f"e/s over {MANY:,} segments, of those over {FEW}", kept, at_least=0.95)


def slowest_during_scale(scaler: Scaler, parts: int | None, writer: subprocess.Popen) -> float:
    """The highest latency in us from a scale's start until after its end. Without `parts`, nothing is scaled."""

    def interval() -> dict:
        line = writer.stdout.readline()
        if not line:
            raise SystemExit("the writer ended before the last scale")
        return json.loads(line)

    for _ in range(REST_INTERVALS):
        interval()
    begin = time.monotonic()
    if parts:
        scaler.start(parts)
    seen = [interval()]
    while not scaler.done():
        seen.append(interval())
    took_ms = (time.monotonic() - begin) * 1000
    seen.append(interval())
    while len(seen) * INTERVAL_MS < took_ms + INTERVAL_MS / 2 or seen[-1]["events"] == 0:
        seen.append(interval())
    return max(one["latency_us"]["max"] for one in seen)


def pause(server: BenchServer, arguments: argparse.Namespace, figures: Figures) -> None:
    sync_us = limits(str(Path(server.directory).parent))["fdatasync_4k_p50_us"]
    stream = server.stream("pause", 1)
    options = ["--every", f"{INTERVAL_MS}ms", "--output", "json", "--controller", server.controller]
    slowest = {"split": [], "merge": [], "no scale": []}
    command = [MILLRACE, *write_command(stream, PAUSE_RATE, 3600), *options]
    scaler = Scaler(server.controller, stream)
    with contextlib.closing(scaler), subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as writer:
        try:
            for _ in range(arguments.scales):
                for kind, parts in (("split", SPLIT_INTO), ("merge", 1), ("no scale", None)):
                    slowest[kind].append(slowest_during_scale(scaler, parts, writer))
        finally:
            writer.kill()
    figures.add("B10", "fdatasync p50, us", sync_us)
    for kind, times in slowest.items():
        target = {} if kind == "no scale" else {"at_most": 20}
        figures.add("B10", f"longest pause, us, {kind}, median", statistics.median(times))
        figures.add("B10", f"longest pause in syncs, {kind}, median", statistics.median(times) / sync_us, **target)
        figures.add("B10", f"longest pause in syncs, {kind}, worst", max(times) / sync_us, **target)


def main() -> None:
    scenarios = {"many": many, "pause": pause}
    parser = BenchParser(__doc__, scenarios)
    parser.add_argument("--rate", type=int, default=25_000, help="events a second, for many")
    parser.add_argument("--seconds", type=float, default=15, help="of each load, for many")
    parser.add_argument("--scales", type=int, default=20, help="splits, and as many merges, for pause")
    parser.add_argument("--storage", metavar="DIRECTORY", help="keep long-term storage there, on another disk")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for number in range(1, arguments.rounds + 1):
        print(f"round {number}", flush=True)
        for name in arguments.scenarios:
            with (
                tempfile.TemporaryDirectory(dir=arguments.directory) as directory,
                tempfile.TemporaryDirectory(dir=arguments.storage or directory) as storage,
            ):
                server = BenchServer(str(Path(directory, "data")), "--storage-dir", storage)
                try:
                    scenarios[name](server.start(), arguments, figures)
                finally:
                    server.close()
    figures.summary()


if __name__ == "__main__":
    main()
