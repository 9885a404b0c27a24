#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""replay_bench.py DIRECTORY: replays from an S3 that takes 40 ms for a request, and gives 100 MB/s on a connection.

Our reader and kcat read a topic of 1, 16, 100 and 1,000 partitions after a restart.
Each rate includes the start of its client, and is compared with plain parallel GETs from the same storage.
That storage runs in this process, so it shares the processors. MILLRACE names the executable.
"""

import argparse
import contextlib
import http.client
import multiprocessing
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from figures import BenchParser, Figures, positive

from lib.memory_s3 import MemoryS3
from lib.replays import ColdServer
from lib.storage_servers import BUCKET
from lib.stored_bytes import WITHOUT_WAITS, settled_stored_bytes

GET_BYTES = 1 << 20
GETS_AT_ONCE = 48


def get_in_parallel(port: int, megabytes: int) -> float:
    each = max(1, megabytes // GETS_AT_ONCE)

    def get(_: int) -> None:
        buffer = bytearray(GET_BYTES)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as client:
            for _ in range(each):
                client.request("GET", f"/{BUCKET}/plain")
                assert client.getresponse().readinto(buffer) == GET_BYTES

    began = time.monotonic()
    with ThreadPoolExecutor(GETS_AT_ONCE) as pool:
        list(pool.map(get, range(GETS_AT_ONCE)))
    return GETS_AT_ONCE * each * GET_BYTES / 1e6 / (time.monotonic() - began)


def plain_mb_per_s(s3: MemoryS3, megabytes: int) -> float:
    s3.objects["plain"] = [bytes(GET_BYTES)], ""
    with multiprocessing.get_context("spawn").Pool(1) as process:
        return process.apply(get_in_parallel, (s3.server_port, megabytes))


@contextlib.contextmanager
def old_topic(arguments: argparse.Namespace, partitions: int) -> Iterator[ColdServer]:
    with (
        tempfile.TemporaryDirectory(dir=arguments.directory) as directory,
        contextlib.closing(ColdServer(directory)) as cold,
    ):
        # The default of the tests turns compression off.
        cold.options = ()
        cold.restart()
        cold.fill("old", "partitions", partitions, arguments.megabytes)
        # The compactor must finish, because its reads would count in a replay.
        cold.restart(*WITHOUT_WAITS)
        with cold.without_delay():
            settled_stored_bytes(cold.servers())
        yield cold


def replay(arguments: argparse.Namespace, figures: Figures) -> None:
    all_costs, usual_rates = [], []
    for partitions in arguments.partitions:
        with old_topic(arguments, partitions) as cold:
            figures.add("replay", "MB/s of plain GETs", plain_mb_per_s(cold.s3, arguments.megabytes))
            for loops in arguments.loops:
                for client, read in (("reader", cold.reader), ("kcat", cold.consumer)):
                    cold.restart("--event-loops", str(loops))
                    costs = cold.measure(read, "old")
                    figures.add("replay", f"MB/s, {client}, {partitions} partitions, {loops} loops", costs.mb_per_s)
                    all_costs.append(costs)
                    if partitions <= 100:
                        usual_rates.append(costs.mb_per_s)
    add = figures.adder("replay")
    if usual_rates:
        add("lowest MB/s with up to 100 partitions", min(usual_rates), at_least=200)
    add("most bytes fetched / delivered", max(one.fetched_per_delivered for one in all_costs), at_most=0.33)
    add("most GETs per MB", max(one.gets_per_mb for one in all_costs))


def main() -> None:
    parser = BenchParser(__doc__)
    parser.add_argument("--megabytes", type=positive, default=400, help="of each topic; default: 400")
    parser.add_argument("--partitions", type=positive, nargs="+", default=[1, 16, 100, 1000])
    parser.add_argument("--loops", type=positive, nargs="+", default=[1], help="the server's event loops; default: 1")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for _ in range(arguments.rounds):
        replay(arguments, figures)
    figures.summary()


if __name__ == "__main__":
    main()
