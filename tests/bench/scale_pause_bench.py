#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""scale_pause_bench.py DIRECTORY: the slowest event of the C++ writer while its stream scales, against fdatasync.

Runs `millrace bench write` (MILLRACE names the executable) against a new standalone server with its data below
DIRECTORY. Events have 1 KB and follow a fixed schedule; an event's latency counts from its scheduled time. The stream
splits from 1 segment to 8 and merges back. A similar period without a scale shows the machine's noise.
"""

import argparse
import contextlib
import json
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from bench_server import MILLRACE, BenchServer, limits
from figures import BenchParser, Figures
from scale_calls import Scaler

SPLIT_INTO = 8
PAUSE_RATE = 5_000
INTERVAL_MS = 10
REST_INTERVALS = 10


def write_command(stream: str, rate: int, seconds: float) -> list[str]:
    events = str(int(rate * seconds))
    return ["bench", "write", stream, "--size", "1000", "--keys", "200000", "--rate", str(rate), "--events", events]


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
        figures.add("B10", f"longest pause, us, {kind}, median", statistics.median(times))
        figures.add("B10", f"longest pause in syncs, {kind}, median", statistics.median(times) / sync_us)
        figures.add("B10", f"longest pause in syncs, {kind}, worst", max(times) / sync_us)


def main() -> None:
    parser = BenchParser(__doc__)
    parser.add_argument("--scales", type=int, default=20, help="splits, and as many merges")
    parser.add_argument("--storage", metavar="DIRECTORY", help="keep long-term storage there, on another disk")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for number in range(1, arguments.rounds + 1):
        print(f"round {number}", flush=True)
        with (
            tempfile.TemporaryDirectory(dir=arguments.directory) as directory,
            tempfile.TemporaryDirectory(dir=arguments.storage or directory) as storage,
            contextlib.closing(BenchServer(str(Path(directory, "data")), "--storage-dir", storage)) as server,
        ):
            pause(server.start(), arguments, figures)
    figures.summary()


if __name__ == "__main__":
    main()
