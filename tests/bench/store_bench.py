#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""store_bench.py DIRECTORY [SCENARIO...]: a segment store under the raw client, against three baselines.

The baselines are a server that stores nothing (millrace bench null-server), Redis syncing every append, and the raw
disk and loopback (millrace bench limits). The servers take turns with the same client, millrace_store_bench.
Scenarios, by default all:

    rate         one writer, one segment, 100 B events in flight, in blocks of several sizes and unbatched
    lone         one event of 100 B in flight: its latency compared with a sync and a ping-pong
    closed       500 writers, each with its own segment and one event of 100 B in flight
    bulk         events of 10 KB and of 1 MB to 16 segments, while long-term storage writes to the same disk
    connections  25 MB/s of 1 KB over 1, 10, 100 and 500 connections, open loop, a segment for each
    fan_out      1 and 100 readers at the tail of one segment, at the pace of the slowest reader
    cost         at half the rate of blocks: CPU per event of 100 B and per MB of 1 KB, bytes written per byte sent
    idle         memory of a new store with 16 containers
    ready        from the start of the process to its ready line: new, and after kill -9 with a log to replay
    loops        --loops event loops against one: fan-out, 500 writers, cold reads beside writes, a lone event

`bulk` and `cost` keep 8 GiB, and need 12 GiB plus the journal in DIRECTORY.
"""

import contextlib
import functools
import json
import os
import shutil
import subprocess
import tempfile
import time
from types import SimpleNamespace

import process
from bench_server import STORE_BENCH, NullServer, limits, redis_server
from figures import BenchParser, Figures, positive, rotated

from lib.harness import SegmentStore

SCENARIOS = ("rate", "lone", "closed", "bulk", "connections", "fan_out", "cost", "idle", "ready", "loops")
MIB = 1024 * 1024
RATE_SHAPES = {
    "blocks of 8 KiB": {"block_bytes": 8 * 1024},
    "blocks of 64 KiB": {"block_bytes": 64 * 1024},
    "blocks of 1 MiB": {"block_bytes": MIB},
    "one event a block": {"block_bytes": 1},
    "conditional appends": {"block_bytes": 1, "conditional": True},
}
CLOSED_LOOP = {"writers": 500, "block_bytes": 100, "window_bytes": 100}
# Each lone append takes a block of the journal, so this many fill one of its files.
APPENDS_PER_FILE = 16 * 1024
BYTES_TO_REUSE_FILES = 300 * MIB
# These options keep all data in the log.
UNTIERED = ("--tiering-window-bytes", "1GiB", "--tiering-age-max-seconds", "86400")


def raw(server, load, **numbers):
    """Runs a load of the raw client, and returns its samples. store_bench.cc describes the loads."""
    command = [STORE_BENCH, server.segmentstore.rsplit(":", 1)[1], str(server.process.pid), load]
    command += [f"{name}={float(value)}" for name, value in numbers.items()]
    return json.loads(subprocess.check_output(command), object_hook=lambda samples: SimpleNamespace(**samples))


def closed_loop(server, seconds, redis=False):
    return raw(server, "append", **CLOSED_LOOP, latencies=True, ms=1000 * seconds, redis=redis)


def tail_readers(server, readers, seconds):
    done = raw(server, "tail", readers=readers, lone_events=1000, warm_up_ms=500, ms=1000 * seconds)
    done.server_ms_per_mb = done.server_cpu_seconds * 1e3 / (done.mb_per_second * seconds)
    return done


def ms_per_mb(us_per_event, event_bytes):
    return us_per_event / event_bytes * 1e3


def counted(count, noun):
    return f"{count} {noun}{'s' if count > 1 else ''}"


# The loads of `loops` return their result, and the part of the time in which the server's main loop was busy.
def many_readers(server, ms, drop_data=False):
    done = raw(server, "tail", readers=100, drop_data=drop_data, warm_up_ms=300, ms=ms)
    return done.mb_per_second, done.main_loop_share


def many_writers(server, ms):
    done = raw(server, "append", **CLOSED_LOOP, main_loop_cpu=True, warm_up_ms=300, ms=ms)
    return done.events_per_second / 1e3, done.server_us * done.events_per_second / 1e6


def cold_readers(server, ms):
    done = raw(server, "cold_reads", warm_up_ms=300, ms=ms)
    return done.mb_per_second, done.main_loop_share


def lone_writer(server, _ms):
    return raw(server, "lone", events=3000).p50_us, 0


PUBLISHED_LOOPS_SHAPES = ("fan-out", "500 writers", "lone event")
# Each shape has a unit, a load, and the server's options.
LOOPS_SHAPES = {
    "fan-out": ("MB/s", many_readers),
    "fan-out to cheap readers": ("MB/s", functools.partial(many_readers, drop_data=True)),
    "500 writers": ("thousand e/s", many_writers),
    "cold reads beside writes": ("MB/s", cold_readers, "--cache-bytes", "64MiB", "--tiering-window-bytes", "8MiB"),
    "lone event": ("p50 in us", lone_writer),
    "lone event across threads": (
        "p50 in us",
        lone_writer,
        "--main-loop-connections",
        "0",
        "--main-loop-load-percent",
        "0",
    ),
}


class StoreBench:
    def __init__(self, arguments, directory, figures):
        self.arguments = arguments
        self.directory = directory
        self.figures = figures
        self.rounds = range(arguments.rounds)
        self.ms = 1000 * arguments.seconds
        self.data = os.path.join(directory, "store")

    def clear(self):
        shutil.rmtree(self.data, ignore_errors=True)

    def limits(self):
        """Measures the machine, after deleting the store's data."""
        self.clear()
        return SimpleNamespace(**limits(self.directory))

    @contextlib.contextmanager
    def store(self, *options, keep_data=False):
        if not keep_data:
            self.clear()
        with contextlib.closing(SegmentStore(self.data, "--log-level", "warn", *options)) as server:
            begin = time.monotonic()
            server.start()
            server.began_at, server.ready_at = begin, time.monotonic()
            yield server
            server.terminate()

    def server(self, kind, keep_data=False):
        if kind == "null":
            return contextlib.closing(NullServer(controller=False))
        return redis_server(self.directory) if kind == "redis" else self.store(keep_data=keep_data)

    def in_turns(self, number, measure):
        """Returns what `measure` gives for the store, the null server and Redis. The last is None without Redis."""
        kinds = ("store", "null", "redis")
        done = {
            kind: measure(kind) for kind in rotated(kinds, number) if kind != "redis" or shutil.which("redis-server")
        }
        return [done.get(kind) for kind in kinds]

    def one_writer(self, kind, segment, **load):
        with self.server(kind, keep_data=True) as server:
            return raw(server, "append", segment=segment, redis=kind == "redis", clean_up=True, ms=self.ms, **load)

    def bulk_load(self, **load):
        # Beyond the journal's limit the store throttles writers, so long-term storage must keep up with the load.
        journal_mib = self.arguments.journal_mib
        with self.store("--journal-total-bytes-max", f"{journal_mib}MiB") as server:
            return raw(server, "bulk", journal_mib=journal_mib, ms=1000 * self.arguments.bulk_seconds, **load)

    def rate(self):
        for shape, load in RATE_SHAPES.items():
            if self.arguments.shape not in shape:
                continue
            add = self.figures.adder("B1", f", {shape}")
            for number in self.rounds:
                store, null, redis = self.in_turns(number, lambda kind: self.one_writer(kind, number, **load))
                add("million e/s", store.events_per_second / 1e6, at_least=1)
                add("million e/s of the null server", null.events_per_second / 1e6)
                add("e/s of the null server's", store.events_per_second / null.events_per_second, at_least=0.6)
                add("us of server CPU per event", store.server_us)
                add("us of client CPU per event", store.client_us)
                add("server CPU per event, times the null server's", store.server_us / null.server_us)
                if redis:
                    add("million e/s of Redis", redis.events_per_second / 1e6)
                    add("e/s of Redis'", store.events_per_second / redis.events_per_second, at_least=4)
                    add("us of Redis' CPU per event", redis.server_us)

    def lone(self):
        add = self.figures.adder("B2")
        for _ in self.rounds:
            machine = self.limits()
            with self.store() as server:
                lone = functools.partial(raw, server, "lone", warm_up_events=1000, clean_up=True)
                new = lone(segment=1, events=5000)
                growing = lone(segment=3, events=APPENDS_PER_FILE)
                # A new journal fills its next file with zeros while it takes appends. After this load it reuses its
                # files instead, as a server does that has run for a while.
                raw(
                    server, "append", event_bytes=1000, events=BYTES_TO_REUSE_FILES // 1000, warm_up_ms=0, clean_up=True
                )
                reused = lone(segment=2, events=5000)
            p50 = machine.fdatasync_4k_p50_us + machine.ping_pong_p50_us
            p99 = machine.fdatasync_4k_p99_us + machine.ping_pong_p50_us
            add(
                "append p99 of sync and ping-pong, while the journal grows by a file", growing.p99_us / p99, at_most=1.5
            )
            add("append p99, us, journal files reused", reused.p99_us)
            add("append p50, us", new.p50_us)
            add("append p99, us", new.p99_us)
            add("append p50 of sync and ping-pong", new.p50_us / p50, at_most=1.25)
            add("append p99 of sync and ping-pong", new.p99_us / p99, at_most=1.5)
            add("append p99 of sync and ping-pong, journal files reused", reused.p99_us / p99, at_most=1.5)

    def closed(self):
        def measure(kind):
            with self.server(kind) as server:
                return closed_loop(server, self.arguments.seconds, redis=kind == "redis")

        add = self.figures.adder("B3")
        for number in self.rounds:
            store, null, redis = self.in_turns(number, measure)
            add("thousand e/s", store.events_per_second / 1e3)
            add("e/s of the null server's", store.events_per_second / null.events_per_second, at_least=0.8)
            add("append p50, us", store.p50_us)
            add("append p99, us", store.p99_us)
            add("append p50, times the null server's", store.p50_us / null.p50_us, at_most=1.7)
            add("us of server CPU per event", store.server_us)
            add("us of client CPU per event", store.client_us)
            if redis:
                add("e/s of Redis'", store.events_per_second / redis.events_per_second, at_least=1)
                # No store can exceed this ratio with the same client.
                add("the null server's e/s of Redis'", null.events_per_second / redis.events_per_second)
                add("us of Redis' CPU per event", redis.server_us)

    def bulk(self):
        for size, event_bytes in (("10 KB", 10_000), ("1 MB", 1_000_000)):
            add = self.figures.adder("B4", f", events of {size}")
            for _ in self.rounds:
                disk = self.limits().direct_write_mb_s
                done = self.bulk_load(event_bytes=event_bytes, warm_up_ms=500)
                add("MB/s", done.mb_per_second)
                add("MB/s of half the disk's", done.mb_per_second / (disk / 2), at_least=0.8)
                add("ms of server CPU per MB", ms_per_mb(done.server_us, event_bytes))
                add("ms of client CPU per MB", ms_per_mb(done.client_us, event_bytes))

    def connections(self):
        load = {"event_bytes": 1000, "events_per_second": 25_000, "pace_us": 0, "latencies": True, "ms": self.ms}

        def at_store(count, label="", *options):
            with self.store(*options) as server:
                done = raw(server, "append", writers=count, **load)
            add = self.figures.adder("B7", f"{label}, {counted(count, 'connection')}")
            add("append p50, us", done.p50_us)
            add("append p99, us", done.p99_us)
            add("ms of server CPU per MB", ms_per_mb(done.server_us, 1000))
            return done

        add = self.figures.adder("B7")
        for number in self.rounds:
            at = {count: at_store(count) for count in rotated((1, 10, 100, 500), number)}
            for count in () if self.arguments.published else (1, 500):
                at_store(count, ", one sync per ms", "--journal-sync-interval-seconds", "1ms")
            self.clear()
            with self.server("null") as server:
                null = raw(server, "append", writers=500, **load)
            # The load generator itself causes this latency on the same processors.
            add("append p99 at the null server, us, 500 connections", null.p99_us)
            # This is the kernel's cost of waking a server, and of receiving and acknowledging each event.
            add("ms of CPU per MB at the null server, 500 connections", ms_per_mb(null.server_us, 1000))
            add("append p99, 500 connections to 10", at[500].p99_us / at[10].p99_us, at_most=1.5)
            add("server CPU per MB, 500 connections to 10", at[500].server_us / at[10].server_us, at_most=1.3)

    def fan_out(self):
        for readers, target in ((1, {}), (100, {"at_least": 0.8})):
            add = self.figures.adder("B8", f", {counted(readers, 'reader')}")
            for _ in self.rounds:
                machine = self.limits()
                with self.store() as server:
                    done = tail_readers(server, readers, self.arguments.seconds)
                later = done.read.p50_us - done.acknowledged.p50_us
                add("end to end p50 less acknowledgement p50, us", later)
                add(
                    "end to end p50 less acknowledgement p50, in ping-pongs",
                    later / machine.ping_pong_p50_us,
                    at_most=2,
                )
                add("fan-out MB/s", done.mb_per_second)
                add("ms of server CPU per MB sent", done.server_ms_per_mb)
                add("fan-out MB/s of loopback's", done.mb_per_second / machine.loopback_mb_s, **target)

    def cost(self):
        add = self.figures.adder("B13")
        half = self.one_writer("store", 0).events_per_second / 2
        for number in self.rounds:
            store, null = (self.one_writer(kind, number, events_per_second=half) for kind in ("store", "null"))
            add("us of server CPU per event of 100 B", store.server_us, at_most=1)
            add("us of the null server's CPU per event of 100 B", null.server_us)
        for _ in self.rounds:
            done = self.bulk_load(event_bytes=1000, full_rate_ms=self.ms)
            add("MB/s at half load, events of 1 KB", done.mb_per_second)
            add("ms of server CPU per MB, events of 1 KB", ms_per_mb(done.server_us, 1000), at_most=3)
            # Windows tiered just before or after the load add an error of some tens of MB at each end.
            add("bytes written to disk per byte taken", done.written_mb_per_second / done.mb_per_second, at_most=2.05)

    def idle(self):
        for _ in self.rounds:
            with self.store() as server:
                # Let deferred startup work finish, such as preparing the next journal file.
                time.sleep(2)
                resident = process.status(server.process.pid)["resident_bytes"]
            self.figures.add("idle", "resident MiB", resident / MIB, at_most=60)

    def ready(self):
        add = self.figures.adder("B12")
        log_mib = self.arguments.log_mib
        with_log = f"kill -9 with {log_mib} MiB of log to"
        for _ in self.rounds:
            disk = self.limits().direct_read_mb_s
            with self.store(*UNTIERED) as server:
                add("new directory to ready, s", server.ready_at - server.began_at, at_most=0.7)
                raw(
                    server, "append", writers=16, event_bytes=10_000, events=log_mib * MIB // 16 // 10_000, warm_up_ms=0
                )
                server.kill()
                killed = time.monotonic()
                server.start()
                ready = time.monotonic() - killed
                # This time includes the start of the raw client, a few milliseconds.
                acknowledged = raw(server, "lone", segment=16, event_bytes=10_000).ended_at - killed
            add(f"{with_log} ready, s", ready)
            # The target is 2.5 s per GiB, but at least 2.5 s because startup has a fixed cost.
            add(f"{with_log} the first acknowledgement, s", acknowledged, at_most=2.5 * max(1, log_mib / 1024))
            reading = log_mib * MIB / 1e6 / disk
            add(f"{with_log} the first acknowledgement, of reading it", acknowledged / reading, at_most=1.5)

    def loops(self):
        """The main loop's CPU time shows what more cores would allow, even if client and server use up all cores."""
        add = self.figures.adder("B16")
        several = self.arguments.loops
        for shape, (unit, load, *options) in LOOPS_SHAPES.items():
            if self.arguments.shape not in shape or (self.arguments.published and shape not in PUBLISHED_LOOPS_SHAPES):
                continue
            for number in self.rounds:
                done = {}
                for turn, loops in rotated(((0, 1), (1, several)), number):
                    with self.store(*options, "--event-loops", str(loops)) as server:
                        done[turn] = load(server, self.ms)
                (one, one_busy), (more, more_busy) = done[0], done[1]
                add(f"{shape}, {unit}, 1 loop", one)
                add(f"{shape}, {unit}, {several} loops to 1", more / one)
                if one_busy:
                    add(f"{shape}, main loop's CPU per unit, {several} loops to 1", more_busy / one_busy / (more / one))


def parser():
    parser = BenchParser(__doc__, SCENARIOS)
    parser.add_argument("--seconds", type=positive, default=3, help="of each load")
    parser.add_argument("--bulk-seconds", type=positive, default=15, help="of bulk, and of cost with events of 1 KB")
    parser.add_argument("--log-mib", type=positive, default=512, help="that ready replays")
    parser.add_argument("--journal-mib", type=positive, default=2048, help="the journal's limit in bulk and cost")
    parser.add_argument("--loops", type=positive, default=2, help="that loops compares with one")
    parser.add_argument("--shape", default="", help="only the variants of rate and loops whose name contains this")
    parser.add_argument("--published", action="store_true", help="leave out the variants that no page shows")
    return parser


def main():
    arguments = parser().parse()
    if not shutil.which("redis-server"):
        print("redis-server is not on the path: the figures against it are left out")
    figures = Figures(arguments.json)
    os.makedirs(arguments.directory, exist_ok=True)
    for name in arguments.scenarios:
        with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
            getattr(StoreBench(arguments, directory, figures), name)()
    figures.summary()


if __name__ == "__main__":
    main()
