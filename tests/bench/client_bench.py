#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""client_bench.py DIRECTORY [SCENARIO...]: measures the C++ client, as ratios between runs of the same round.

Runs `millrace bench` and `millrace write` (MILLRACE names the executable) against a standalone server with its data
below DIRECTORY and against a null server that has a controller. Prints each round, then median and spread. Scenarios,
default all:

    rate      one writer, one segment, events of 100 B as fast as it goes, against the null server
    lone      a thread that waits for each event of 100 B, against a ping-pong whose far end syncs
    closed    500 writers with one event of 100 B under way each, against the null server
    bulk      events of 10 KB and 1 MB to 16 segments, with tiering on the same disk, against half of a direct write
    tail      how much later than its acknowledgement an event is read, one at a time
    read      events of 1 KB, from the store's memory and from its disk
    fan_out   32 readers at the tail of one segment, against loopback TCP
    lines     `millrace write` of a file of short lines
    start     the start of a new server, and of one that was killed with --log-mib of events in its journal
    idle      the memory of a new, idle segment store

Needs some 8 GB of disk, and --bulk-gb beside its journal of 2 GiB.
"""

import contextlib
import os
import shutil
import statistics
import tempfile
import time

from bench_server import BenchServer, NullServer, Server, limits, measured
from compare_bench import ClientLoads
from figures import BenchParser, Figures, rotated
from process import cpu_seconds, status

from lib.harness import SegmentStore

LONE_EVENTS = 3000
LONE_TURNS = 3
CLOSED_WRITERS = 500
BULK_SEGMENTS = 16
BULK_JOURNAL = 2 * 1024**3
MIB = 1024**2
# These options keep all events in the journal.
UNTIERED = ("--tiering-window-bytes", "1GiB", "--tiering-age-max-seconds", "86400")


class ClientBench:
    def __init__(self, arguments, directory, figures):
        self.events = arguments.events
        self.closed_events = arguments.closed_events
        self.bulk_bytes = arguments.bulk_gb * 1e9
        self.lines_mb = arguments.lines_mb
        self.old_events = arguments.old_events
        self.fan_out_scale = arguments.fan_out_scale
        self.log_mib = arguments.log_mib
        self.directory = directory
        self.figures = figures
        self.server = BenchServer(os.path.join(directory, "data")).start()
        self.bulk_server = BenchServer(os.path.join(directory, "bulk"), "--journal-total-bytes-max", str(BULK_JOURNAL))
        self.null = NullServer()
        self.lines_path = os.path.join(directory, "lines")

    def close(self):
        self.null.close()
        self.server.close()
        self.bulk_server.close()

    def turns(self, number):
        """The order rotates, so that no contender always runs on a machine that the others have warmed up."""
        return (self.server, self.null) if number % 2 else (self.null, self.server)

    def rate(self, number):
        done = {}
        for server in self.turns(number):
            stream = server.stream("rate", 1)
            before = cpu_seconds(server.process.pid)
            report = measured(
                "bench", "write", stream, "--events", str(self.events), "--size", "100", controller=server.controller
            )
            report["server_cpu_seconds"] = cpu_seconds(server.process.pid) - before
            done[server] = report
        of_store, of_null = done[self.server], done[self.null]
        add = self.figures.add
        add("B1", "million e/s, C++ client", of_store["events_per_second"] / 1e6)
        add("B1", "million e/s of the null server, C++ client", of_null["events_per_second"] / 1e6)
        add(
            "B1",
            "e/s of the null server's, C++ client",
            of_store["events_per_second"] / of_null["events_per_second"],
        )
        add("B1", "us of server CPU per event, C++ client", of_store["server_cpu_seconds"] / self.events * 1e6)
        add("B1", "us of client CPU per event, C++ client", of_store["client_cpu_seconds"] / self.events * 1e6)

    def prepare_lone(self):
        """A new server commits on a disk thread until it knows that the disk is fast."""
        self.server.stream("lone", 1)
        self.lone_turn()

    def lone_turn(self, *options):
        options += ("--events", str(LONE_EVENTS), "--size", "100")
        return measured("bench", "latency", "bench/lone", *options, controller=self.server.controller)["latency_us"]

    def lone(self, number):
        """The baseline takes turns with the writers, because the speed of a disk changes within seconds.

        The full `bench limits` must not run here. It moves gigabytes, which slows a virtual machine down afterwards.
        """
        turns = {
            "bounds": lambda: measured("bench", "limits", "--latency", "--dir", self.directory),
            "blocking": lambda: self.lone_turn("--blocking"),
            "callback": self.lone_turn,
        }
        done = {name: [] for name in turns}
        for turn in range(LONE_TURNS):
            for name in rotated(list(turns), number + turn):
                os.sync()
                done[name].append(turns[name]())
        bounds, blocking, callback = (
            {key: statistics.median(one[key] for one in results) for key in results[0]} for results in done.values()
        )
        p50, p99 = bounds["synced_ping_pong_p50_us"], bounds["synced_ping_pong_p99_us"]
        add = self.figures.adder("B2", ", C++ client")
        add("append p50 of sync and ping-pong", blocking["p50"] / p50, at_most=1.3)
        add("append p99 of sync and ping-pong", blocking["p99"] / p99)
        add("append p50, us", blocking["p50"])
        add("append p99, us", blocking["p99"])
        add("append p50 from a callback, of sync and ping-pong", callback["p50"] / p50)
        add("append p50 from a callback, us", callback["p50"])
        add("sync and ping-pong p50, us", p50)
        add(
            "sync p50 plus ping-pong p50, measured apart, us",
            bounds["fdatasync_4k_p50_us"] + bounds["ping_pong_p50_us"],
        )

    def closed(self, number):
        done = {}
        for server in self.turns(number):
            stream = server.stream("closed", 1)
            before = cpu_seconds(server.process.pid)
            done[server] = measured(
                "bench",
                "latency",
                stream,
                "--writers",
                str(CLOSED_WRITERS),
                "--events",
                str(self.closed_events),
                "--size",
                "100",
                controller=server.controller,
            )
            done[server]["server_us"] = (cpu_seconds(server.process.pid) - before) / self.closed_events * 1e6
        of_store, of_null = done[self.server], done[self.null]
        add = self.figures.add
        add("B3", "thousand e/s, C++ client", of_store["events_per_second"] / 1e3)
        add(
            "B3",
            "e/s of the null server's, C++ client",
            of_store["events_per_second"] / of_null["events_per_second"],
        )
        add(
            "B3",
            "append p50, times the null server's, C++ client",
            of_store["latency_us"]["p50"] / of_null["latency_us"]["p50"],
        )
        add("B3", "append p50, us, C++ client", of_store["latency_us"]["p50"])
        add("B3", "append p99, us, C++ client", of_store["latency_us"]["p99"])
        add("B3", "us of server CPU per event, C++ client", of_store["server_us"])
        add("B3", "us of client CPU per event, C++ client", of_store["client_cpu_seconds"] / self.closed_events * 1e6)

    def bulk(self, _):
        for size, name in ((10_000, "10 KB"), (1_000_000, "1 MB")):
            disk = limits(self.directory)["direct_write_mb_s"]
            server = self.bulk_server.start()
            stream = server.stream("bulk", BULK_SEGMENTS)
            # Fill all journal files once, so that the server creates none during the measurement.
            self.written(server, stream, BULK_JOURNAL, size)
            before = cpu_seconds(server.process.pid)
            report = self.written(server, stream, self.bulk_bytes, size)
            cpu = cpu_seconds(server.process.pid) - before
            server.terminate()
            shutil.rmtree(server.directory)
            megabytes = report["bytes_per_second"] * report["seconds"] / 1e6
            add = self.figures.add
            add(
                "B4",
                f"MB/s of half the disk's, events of {name}, C++ client",
                report["bytes_per_second"] / 1e6 / (disk / 2),
                **({"at_least": 0.8} if name == "1 MB" else {}),
            )
            add("B4", f"MB/s, events of {name}, C++ client", report["bytes_per_second"] / 1e6)
            add("B4", f"ms of server CPU per MB, events of {name}, C++ client", cpu * 1e3 / megabytes)
            add(
                "B4",
                f"ms of client CPU per MB, events of {name}, C++ client",
                report["client_cpu_seconds"] * 1e3 / megabytes,
            )

    @staticmethod
    def written(server, stream, amount, size, *options):
        return measured(
            "bench",
            "write",
            stream,
            "--events",
            str(max(1, int(amount / size))),
            "--size",
            str(size),
            *options,
            controller=server.controller,
        )

    def tail(self, _):
        bounds = limits(self.directory)
        stream = self.server.stream("tail", 1)
        times = measured(
            "bench",
            "latency",
            stream,
            "--end-to-end",
            "--events",
            "3000",
            "--size",
            "100",
            controller=self.server.controller,
        )
        later = times["end_to_end_us"]["p50"] - times["latency_us"]["p50"]
        self.figures.add("B8", "end to end p50 less acknowledgement p50, us, C++ client", later)
        self.figures.add(
            "B8",
            "end to end p50 less acknowledgement p50, in ping-pongs, C++ client",
            later / bounds["ping_pong_p50_us"],
        )

    def prepare_read(self):
        measured(
            "bench",
            "write",
            self.server.stream("old", 1),
            "--events",
            str(self.old_events + self.old_events // 2),
            "--size",
            "1000",
            controller=self.server.controller,
        )
        # Restart the server, so that it must read the events from disk.
        self.server.terminate()
        self.server.start()

    def read(self, _):
        measured(
            "bench",
            "write",
            self.server.stream("fresh", 1),
            "--events",
            "150000",
            "--size",
            "1000",
            controller=self.server.controller,
        )
        fresh = measured("bench", "read", "bench/fresh", controller=self.server.controller)
        self.figures.add("reads", "MB/s from memory", fresh["bytes_per_second"] / 1e6)
        old = measured(
            "bench", "read", "bench/old", "--events", str(self.old_events), controller=self.server.controller
        )
        bounds = limits(self.directory)
        self.figures.add("reads", "MB/s from disk", old["bytes_per_second"] / 1e6)
        self.figures.add(
            "reads",
            "MB/s from disk, of a direct sequential read",
            old["bytes_per_second"] / 1e6 / bounds["direct_read_mb_s"],
            at_least=0.7,
        )

    @contextlib.contextmanager
    def new_server(self, kind, *options):
        with (
            tempfile.TemporaryDirectory(dir=self.directory) as directory,
            contextlib.closing(kind(os.path.join(directory, "data"), *options)) as server,
        ):
            yield server

    def fan_out(self, _):
        loopback = limits(self.directory)["loopback_mb_s"]
        with self.new_server(Server) as server:
            rate, _cpu = ClientLoads(server.start(), self.fan_out_scale).fan_out()
        self.figures.add("reads", "MB/s to 32 readers", rate)
        self.figures.add("reads", "MB/s to 32 readers, of loopback's", rate / loopback)

    def start(self, _):
        add, disk = self.figures.adder("start"), limits(self.directory)["direct_read_mb_s"]
        with self.new_server(BenchServer, *UNTIERED) as server:
            begin = time.monotonic()
            server.launch()
            server.wait_until_ready()
            add("s until a new directory is ready", time.monotonic() - begin)
            measured("scope", "create", "bench", controller=server.controller)
            stream = server.stream("start", BULK_SEGMENTS)
            self.written(server, stream, self.log_mib * MIB, 10_000)
            server.kill()
            begin = time.monotonic()
            # These events have random keys, so they reach every segment.
            self.written(server.start(), stream, 20_000, 100)
            took = time.monotonic() - begin
        add("s from kill -9 to acknowledged events", took, at_most=2.5 * max(1, self.log_mib / 1024))
        add("that time, of a direct read of the journal", took / (self.log_mib * MIB / 1e6 / disk))

    def idle(self, _):
        with self.new_server(SegmentStore, "--log-level", "warn") as server:
            server.start()
            # Let deferred startup work finish, such as preparing the next journal file.
            time.sleep(2)
            self.figures.add("idle", "resident MiB", status(server.process.pid)["resident_bytes"] / MIB, at_most=60)

    def prepare_lines(self):
        block = "".join(f"{i % 1000} the quick brown fox jumps over {i}\n" for i in range(100_000))
        with open(self.lines_path, "w", encoding="ascii") as file:
            while file.tell() < self.lines_mb * 1_000_000:
                file.write(block)

    def lines(self, _):
        self.server.stream("lines", 4)
        for options in ([], ["--key-field", "1", "--number"]):
            done = measured("write", "bench/lines", self.lines_path, *options, controller=self.server.controller)
            self.figures.add(
                "lines",
                "MB/s of a file of short lines" + (", keyed and numbered" if options else ""),
                done["bytes"] / done["seconds"] / 1e6,
            )


def main():
    scenarios = ("rate", "lone", "closed", "bulk", "tail", "read", "fan_out", "lines", "start", "idle")
    parser = BenchParser(__doc__, scenarios)
    parser.add_argument("--events", type=int, default=6_000_000, help="of rate")
    parser.add_argument("--closed-events", type=int, default=300_000)
    parser.add_argument("--bulk-gb", type=float, default=8)
    parser.add_argument("--old-events", type=int, default=1_000_000, help="of 1 KB, that read finds on disk")
    parser.add_argument("--lines-mb", type=int, default=1000)
    parser.add_argument("--fan-out-scale", type=float, default=3, help="times 100 MB for each reader")
    parser.add_argument("--log-mib", type=int, default=1024, help="that start replays")
    arguments = parser.parse()
    wanted = [name for name in scenarios if name in arguments.scenarios]
    figures = Figures(arguments.json)
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        bench = ClientBench(arguments, directory, figures)
        try:
            for name in wanted:
                getattr(bench, "prepare_" + name, lambda: None)()
            for number in range(1, arguments.rounds + 1):
                print(f"round {number}", flush=True)
                for name in wanted:
                    getattr(bench, name)(number)
        finally:
            bench.close()
    figures.summary()


if __name__ == "__main__":
    main()
