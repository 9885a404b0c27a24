#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""replay_bench.py DIRECTORY: replays from an S3 that takes 40 ms for a request, and gives 100 MB/s on a connection.

  replay  Our reader and kcat read a topic of 1, 16, 100 and 1,000 partitions after a restart, with each number of
          loops. With 100 they also read in 512 MiB, and with 1,000 a consumer searches by time.
  faults  Our reader reads 16 partitions while one GET stalls, and through a link of 25 MB/s, compressed and plain.
  beside  Ten readers replay at full speed beside a writer.
  drain   One container moves a backlog that has grown while the storage held its requests.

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
from functools import partial
from types import SimpleNamespace
from typing import cast

from bench_server import BenchServer, new_stream
from figures import BenchParser, Figures, positive
from steady_writer import SteadyWriter, p99

from lib.harness import wait_for
from lib.memory_s3 import MemoryS3
from lib.replays import ColdCluster, ColdServer
from lib.storage_servers import BUCKET
from lib.stored_bytes import WITHOUT_WAITS, settled_stored_bytes

GET_BYTES = 1 << 20
GETS_AT_ONCE = 48
LINK_BYTES_PER_S = 25e6
SMALL = ("--memory-bytes", "512MiB")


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
def cold_server(arguments: argparse.Namespace, *options: str) -> Iterator[ColdServer]:
    kind = ColdCluster if arguments.cluster else ColdServer
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory, contextlib.closing(kind(directory)) as cold:
        cold.options = options
        cold.restart()
        yield cold


def compress_all(cold: ColdServer) -> None:
    """Lets the compactor finish, because its reads would count in a replay."""
    cold.restart(*WITHOUT_WAITS)
    with cold.without_delay():
        settled_stored_bytes(cold.servers())


@contextlib.contextmanager
def old_topic(arguments: argparse.Namespace, partitions: int, *options: str) -> Iterator[ColdServer]:
    with cold_server(arguments, *options) as cold:
        cold.fill("old", "partitions", partitions, arguments.megabytes)
        compress_all(cold)
        yield cold


def replay(arguments: argparse.Namespace, figures: Figures) -> None:
    all_costs, usual_rates = [], []
    for partitions in arguments.partitions:
        with old_topic(arguments, partitions) as cold:
            figures.add("replay", "MB/s of plain GETs", plain_mb_per_s(cold.s3, arguments.megabytes))
            for loops in arguments.loops:
                for memory in ((), SMALL) if partitions == 100 else ((),):
                    case = f", {partitions} partitions, {loops} loops{', 512 MiB' if memory else ''}"
                    for client, read in (("reader", cold.reader), ("kcat", cold.consumer)):
                        cold.restart("--event-loops", str(loops), *memory)
                        costs = cold.measure(read, "old")
                        add = figures.adder("replay", f", {client}{case}")
                        add("MB/s", costs.mb_per_s)
                        add("fetched to delivered", costs.fetched_per_delivered)
                        add("GETs per MB", costs.gets_per_mb)
                        all_costs.append(costs)
                        if partitions <= 100 and not memory:
                            usual_rates.append(costs.mb_per_s)
                if partitions > 100:
                    cold.restart("--event-loops", str(loops))
                    began = time.monotonic()
                    cold.offsets_for_time("old", partitions, 1)
                    figures.add("replay", f"s of a search by time{case}", time.monotonic() - began)
    add = figures.adder("replay")
    if usual_rates:
        add("lowest MB/s with up to 100 partitions", min(usual_rates), at_least=200)
    add("most bytes fetched / delivered", max(one.fetched_per_delivered for one in all_costs), at_most=0.33)
    add("most GETs per MB", max(one.gets_per_mb for one in all_costs))


def faults(arguments: argparse.Namespace, figures: Figures) -> None:
    def seconds(cold: ColdServer) -> float:
        cold.restart()
        return arguments.megabytes / cold.measure(cold.reader, "old").mb_per_s

    with old_topic(arguments, 16) as cold:
        cold.s3.reads = 0
        usual_s = seconds(cold)
        # One GET of the next replay stalls.
        cold.s3.reads, cold.s3.stall_every = 0, cold.s3.reads * 2 // 3 + 1
        figures.add("faults", "s that a stalled GET adds", seconds(cold) - usual_s)
        cold.s3.stall_every, cold.s3.link_bytes_per_s = 0, LINK_BYTES_PER_S
        compressed_s = seconds(cold)
    with old_topic(arguments, 16, "--storage-compression", "off") as cold:
        cold.s3.link_bytes_per_s = LINK_BYTES_PER_S
        plain_s = seconds(cold)
    figures.add("faults", "MB/s through a slow link: compressed / plain", plain_s / compressed_s)


def beside(arguments: argparse.Namespace, figures: Figures) -> None:
    names = [f"old{number}" for number in range(10)]
    with cold_server(arguments) as cold:
        for name in names:
            cold.fill(name, "segments", 4, arguments.megabytes // 4)
        compress_all(cold)
        cold.restart()
        cold.command("scope", "create", "bench")
        controller = cold.server.controller
        server = SimpleNamespace(controller=controller, stream=partial(new_stream, controller))
        writer = SteadyWriter(cast(BenchServer, server), 2000)
        try:
            writer.wait_for_seconds(4)
            with ThreadPoolExecutor(len(names)) as pool:
                cold.events["all"] = sum(cold.events.values())
                costs = cold.measure(lambda _: sum(pool.map(cold.reader, names)), "all")
            until = max(len(writer.seconds), 5)
            writer.wait_for_seconds(until)
        finally:
            writer.end()
    add = figures.adder("beside")
    add("MB/s of ten replays", costs.mb_per_s)
    add("fetched to delivered", costs.fetched_per_delivered)
    add("write p99 before, us", p99(writer.seconds[1:4]))
    add("write p99 meanwhile to before", p99(writer.seconds[4:until]) / p99(writer.seconds[1:4]), at_most=2)


def drain(arguments: argparse.Namespace, figures: Figures) -> None:
    for loops in arguments.loops:
        for memory in ((), SMALL):
            with cold_server(arguments, "--event-loops", str(loops), *memory) as cold:
                cold.command("stream", "create", "kafka/new")
                cold.s3.add_fault("hang", "PUT")
                cold.write("new", arguments.backlog)
                cold.s3.clear()
                began = time.monotonic()
                with ThreadPoolExecutor(1) as pool:
                    flush = pool.submit(cold.command, "storage", "flush")
                    wait_for(lambda: cold.metric("store_untiered_bytes") < 1e6, "the backlog's end", pause_s=0.1)
                    drained = time.monotonic()
                    flush.result()
                flushed = time.monotonic()
            add = figures.adder("drain", f", {loops} loops{', 512 MiB' if memory else ''}")
            target = {"at_least": 150} if loops == 15 and not memory else {}
            add("MB/s", arguments.backlog / (drained - began), **target)
            # A flush also takes snapshots, checks the objects and copies the metadata, whatever the backlog's size.
            add("MB/s until a flush ends", arguments.backlog / (flushed - began))


def main() -> None:
    scenarios = {"replay": replay, "faults": faults, "beside": beside, "drain": drain}
    parser = BenchParser(__doc__, scenarios)
    parser.add_argument("--megabytes", type=positive, default=400, help="of each topic; default: 400")
    parser.add_argument("--backlog", type=positive, default=1000, help="in MB; default: 1000")
    parser.add_argument("--partitions", type=positive, nargs="+", default=[1, 16, 100, 1000])
    parser.add_argument("--loops", type=positive, nargs="+", default=[1, 15])
    parser.add_argument("--cluster", action="store_true", help="use three nodes; a backlog must fit into 512 MiB")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for _ in range(arguments.rounds):
        for name in arguments.scenarios:
            scenarios[name](arguments, figures)
    figures.summary()


if __name__ == "__main__":
    main()
