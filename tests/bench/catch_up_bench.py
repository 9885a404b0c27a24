#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""catch_up_bench.py DIRECTORY: reads GIGABYTES of cold data from one stream while another takes 50 MB/s.

Each round starts a server (MILLRACE names the executable) on the same data, with a cold page cache. The writer runs
alone for some seconds, and then beside the C++ reader. The report compares the reader with a direct sequential read,
and the writer's p99 with its earlier value:
the median over the seconds of each, in an open loop. Needs three times GIGABYTES on disk.
"""

import os
import tempfile

from bench_server import BenchServer, limits, measured
from figures import BenchParser, Figures
from process import drop_from_page_cache
from steady_writer import SteadyWriter, p99

EVENT_BYTES = 10_000
WRITES_PER_SECOND = 50_000


def one_round(server, directory, arguments, figures):
    server.start()
    drop_from_page_cache(server.directory)
    disk = limits(directory)["direct_read_mb_s"]
    writer = SteadyWriter(server, WRITES_PER_SECOND)
    try:
        # Skip the first second, in which the writer opens its connections.
        alone = 1 + arguments.alone_seconds
        writer.wait_for_seconds(alone)
        read = measured("bench", "read", "bench/old", controller=server.controller)
        # If the reader took less than a second, use the second in which it began.
        until = len(writer.seconds)
        writer.wait_for_seconds(alone + 1)
        before, during = writer.seconds[1:alone], writer.seconds[alone : max(until, alone + 1)]
    finally:
        writer.end()
    rate = read["bytes_per_second"] / 1e6
    figures.add("B9", "catch-up MB/s of a direct sequential read", rate / disk)
    figures.add("B9", "catch-up MB/s", rate)
    figures.add(
        "B9", "us of client CPU per KB read", read["client_cpu_seconds"] / (read["events"] * EVENT_BYTES / 1e3) * 1e6
    )
    figures.add("B9", "write p99 while reading to before", p99(during) / p99(before), at_most=2)
    figures.add("B9", "write p99 before, us", p99(before))
    server.terminate()


def main():
    parser = BenchParser(__doc__)
    parser.add_argument("--gigabytes", type=float, default=8)
    parser.add_argument("--alone-seconds", type=int, default=10)
    arguments = parser.parse()
    figures = Figures(arguments.json)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        server = BenchServer(os.path.join(directory, "data"), "--journal-total-bytes-max", "2GiB").start()
        try:
            print(f"writing {arguments.gigabytes} GB", flush=True)
            measured(
                "bench",
                "write",
                server.stream("old", 1),
                "--events",
                str(int(arguments.gigabytes * 1e9 / EVENT_BYTES)),
                "--size",
                str(EVENT_BYTES),
                controller=server.controller,
            )
            server.terminate()
            for number in range(1, arguments.rounds + 1):
                print(f"round {number}", flush=True)
                one_round(server, directory, arguments, figures)
        finally:
            server.close()
    figures.summary()


if __name__ == "__main__":
    main()
