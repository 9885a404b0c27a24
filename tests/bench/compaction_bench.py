#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""compaction_bench.py DIRECTORY: the latency of a steady writer while compaction copies at its default pace.

Two wide streams are written side by side, so that they share every object. Deleting one of them makes the server copy
the other one, MEGABYTES in all. The writer's p99 is the median over the seconds before the deletion, and over the
seconds in which the server copied.
"""

import argparse
import os
import tempfile
from concurrent.futures import ThreadPoolExecutor

from bench_server import BenchServer, measured
from figures import BenchParser, Figures
from steady_writer import SteadyWriter, p99

EVENT_BYTES = 10_000
WRITES_PER_SECOND = 10_000
# Only segments with little data in a window share their objects.
SEGMENTS = 2_000
COPIED = "millrace_segmentstore_compacted_bytes_total"
PATIENCE_S = 60
# Compaction lets an object that has just shrunk rest for this time. The writer fills a window in about 7 s anyway.
OPTIONS = ("--containers", "1", "--tiering-age-max-seconds", "7")


def copied_bytes(server: BenchServer) -> float:
    return float(sum(value for series, value in server.metrics().items() if series.startswith(COPIED)))


def fill(server: BenchServer, megabytes: int) -> None:
    def write(stream: str) -> None:
        events = str(megabytes * 10**6 // EVENT_BYTES)
        measured("bench", "write", stream, "--events", events, "--size", str(EVENT_BYTES), controller=server.controller)

    streams = [server.stream(name, SEGMENTS) for name in ("kept", "deleted")]
    with ThreadPoolExecutor() as pool:
        list(pool.map(write, streams))
    measured("storage", "flush", controller=server.controller)


def wait_for_copies(server: BenchServer, writer: SteadyWriter, wanted: int) -> tuple[int, float]:
    """Returns the writer's second by which the server has copied `wanted` bytes, and the bytes that it has copied."""
    for second in range(len(writer.seconds) + 1, len(writer.seconds) + PATIENCE_S):
        writer.wait_for_seconds(second)
        if (copied := copied_bytes(server)) >= wanted:
            return second, copied
    raise SystemExit(f"the server did not copy {wanted} bytes within {PATIENCE_S} s")


def one_round(server: BenchServer, arguments: argparse.Namespace, figures: Figures) -> None:
    fill(server, arguments.megabytes)
    writer = SteadyWriter(server, WRITES_PER_SECOND)
    try:
        # Skip the first second, in which the writer opens its connections.
        writer.wait_for_seconds(1 + arguments.alone_seconds)
        before = writer.seconds[1:]
        measured("stream", "delete", "bench/deleted", "--seal", controller=server.controller)
        # The counter moves at the end of each job. Compaction ends before it has copied everything, because some dead
        # bytes may stay.
        start, start_bytes = wait_for_copies(server, writer, arguments.megabytes * 10**6 // 20)
        end, end_bytes = wait_for_copies(server, writer, arguments.megabytes * 10**6 * 7 // 10)
        during = writer.seconds[start:end]
    finally:
        writer.end()
    figures.add("compaction", "write p99 while copying to before", p99(during) / p99(before))
    figures.add("compaction", "write p99 before, us", p99(before))
    figures.add("compaction", "MB/s copied", (end_bytes - start_bytes) / 1e6 / len(during))
    figures.add("compaction", "seconds of copying", len(during))


def main() -> None:
    parser = BenchParser(__doc__)
    parser.add_argument("--megabytes", type=int, default=600)
    parser.add_argument("--alone-seconds", type=int, default=8)
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for number in range(1, arguments.rounds + 1):
        print(f"round {number}", flush=True)
        with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
            server = BenchServer(os.path.join(directory, "data"), *OPTIONS).start()
            try:
                one_round(server, arguments, figures)
            finally:
                server.close()
    figures.summary()


if __name__ == "__main__":
    main()
