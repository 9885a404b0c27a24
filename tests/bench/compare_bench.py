#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares two builds of millrace, or two sets of options, as standalone servers that take turns.

Each load runs against a fresh server of one side and then of the other; the order changes with every round. The result
is a Markdown table with the ratio new / old of each figure. Five rounds take three to four minutes.

    compare_bench.py DIRECTORY older/millrace build/release/bin/millrace
    compare_bench.py DIRECTORY millrace millrace --new-options='--containers 4' closed fan_out

Both sides get the same client, which MILLRACE names; the default is this tree's build.
"""

import argparse
import contextlib
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
import time

from bench_server import MILLRACE, Server, measured, version
from figures import Figures, number, spread, table
from process import cpu_seconds

from lib.harness import wait_for

# Smaller differences do not count as a change.
TOLERANCE = 0.03
ROUNDS_MIN = 3
# Tiering pauses for at most 0.1 s.
QUIET_S = 0.25
HIGHER, LOWER = 1, -1
WRITERS = 500
READERS = 32

# Each load has figures, and each figure is better in one direction.
FIGURES = {
    "rate": {"MB/s": HIGHER, "server CPU, ms per MB": LOWER},
    "lone": {"p50, us": LOWER, "p99, us": LOWER, "server CPU, us per event": LOWER},
    "closed": {"thousand events/s": HIGHER, "p99, us": LOWER, "server CPU, us per event": LOWER},
    "bulk": {
        "MB/s written": HIGHER,
        "server CPU, ms per MB written": LOWER,
        "MB/s read": HIGHER,
        "server CPU, ms per MB read": LOWER,
    },
    "fan_out": {"MB/s to all readers": HIGHER, "server CPU, ms per MB read": LOWER},
}


class ClientLoads:
    """The loads of the C++ client, against a fresh server. Each returns its values in the order of FIGURES."""

    def __init__(self, server, scale=1, client=MILLRACE, login=()):
        self.server, self.scale, self.client, self.login = server, scale, client, login
        self.ask("scope", "create", "bench")

    def ask(self, *arguments):
        return measured(*arguments, *self.login, controller=self.server.controller, executable=self.client)

    def bench(self, *arguments):
        """Returns the report of `millrace bench`, and the server's CPU seconds."""
        before = cpu_seconds(self.server.process.pid)
        report = self.ask("bench", *arguments)
        return report, cpu_seconds(self.server.process.pid) - before

    def throughput(self, *arguments):
        report, cpu = self.bench(*arguments)
        rate = report["bytes_per_second"] / 1e6
        return rate, cpu * 1e3 / (rate * report["seconds"])

    def events(self, count):
        return "--events", str(max(1, int(count * self.scale)))

    def wait_until_disk_is_quiet(self):
        def written():
            with open(f"/proc/{self.server.process.pid}/io", encoding="ascii") as counts:
                return next(line for line in counts if line.startswith("write_bytes"))

        before = None
        while before != (before := written()):
            time.sleep(QUIET_S)

    def rate(self):
        self.ask("stream", "create", "bench/rate")
        return self.throughput("write", "bench/rate", *self.events(2_000_000))

    def lone(self):
        self.ask("stream", "create", "bench/lone")
        report, cpu = self.bench("latency", "bench/lone", *self.events(3_000))
        return report["latency_us"]["p50"], report["latency_us"]["p99"], cpu * 1e6 / report["events"]

    def closed(self):
        self.ask("stream", "create", "bench/closed")
        report, cpu = self.bench("latency", "bench/closed", "--writers", str(WRITERS), *self.events(150_000))
        return report["events_per_second"] / 1e3, report["latency_us"]["p99"], cpu * 1e6 / report["events"]

    def fan_out(self):
        """Counts from the start of the writer until each reader has all events."""
        self.ask("stream", "create", "bench/fan")
        events, size = self.events(10_000), 10_000
        command = [self.client, "read", "bench/fan", "--follow", "--count", events[1], "--framing", "length"]
        command += ["--controller", self.server.controller, *self.login]
        with contextlib.ExitStack() as stack:
            readers = []
            for _ in range(READERS):
                readers.append(stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL)))
                stack.callback(readers[-1].kill)
            waiting = "millrace_segmentstore_waiting_reads_count"
            wait_for(lambda: self.server.metrics()[waiting] >= READERS, "the readers to reach the tail", pause_s=0.1)
            begin, before = time.monotonic(), cpu_seconds(self.server.process.pid)
            self.ask("bench", "write", "bench/fan", "--size", str(size), *events)
            if any(reader.wait() for reader in readers):
                raise SystemExit("a reader failed")
        megabytes = READERS * int(events[1]) * size / 1e6
        return megabytes / (time.monotonic() - begin), (cpu_seconds(self.server.process.pid) - before) * 1e3 / megabytes

    def bulk(self):
        self.ask("stream", "create", "bench/bulk", "--segments", "16")
        written = self.throughput("write", "bench/bulk", "--size", "10000", *self.events(30_000))
        # Otherwise the read would share the disk with whatever tiering has left to do, which differs from run to run.
        self.wait_until_disk_is_quiet()
        return *written, *self.throughput("read", "bench/bulk")


class Side:
    def __init__(self, executable, options, arguments):
        self.executable = os.path.abspath(executable)
        self.options = shlex.split(options)
        self.scale = arguments.scale
        self.client = self.executable if arguments.own_clients else MILLRACE

    def __str__(self):
        return shlex.join([self.executable, *self.options]) + f" ({version(self.executable)})"

    def measure(self, load, parent):
        # The previous turn may have left data to write or to delete.
        os.sync()
        with (
            tempfile.TemporaryDirectory(dir=parent, prefix="compare-") as directory,
            contextlib.closing(Server(os.path.join(directory, "data"), *self.options)) as server,
        ):
            server.executable = self.executable
            return getattr(ClientLoads(server.start(), self.scale, self.client), load)()


def change(ratios, direction):
    """Says how the new side differs. A change is certain only if there are several rounds and all show it."""
    if not ratios:
        return "too short to measure"
    gains = [(ratio - 1) * direction for ratio in ratios]
    median = statistics.median(gains)
    if abs(median) <= TOLERANCE:
        return "same"
    word = "better" if median > 0 else "WORSE"
    certain = len(gains) >= ROUNDS_MIN and all(gain * median > 0 for gain in gains)
    return word if certain else f"unclear, perhaps {word.lower()}"


def rows_of(load, rounds):
    """`rounds` holds a pair for each round: the values of the old and of the new side."""
    for column, (figure, direction) in enumerate(FIGURES[load].items()):
        old, new = ([pair[side][column] for pair in rounds] for side in (0, 1))
        ratios = [after / before for before, after in zip(old, new, strict=True) if before and after]
        medians = (number(statistics.median(values)) for values in (old, new))
        yield [load, figure, *medians, spread(ratios), change(ratios, direction)]


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", metavar="DIRECTORY", help="on the disk to measure")
    parser.add_argument("old", metavar="OLD", help="an executable")
    parser.add_argument("new", metavar="NEW", help="an executable, which may be the same")
    parser.add_argument(
        "loads",
        nargs="*",
        metavar="LOAD",
        help="rate: one writer, 100 B; lone: one event at a time; closed: 500 writers with one event each; "
        "bulk: 10 KB to 16 segments, then read them; fan_out: 32 readers at the tail; default: all",
    )
    for side in ("old", "new"):
        parser.add_argument(f"--{side}-options", default="", metavar="OPTIONS", help=f"for the {side} server only")
    parser.add_argument("--own-clients", action="store_true", help="use each side's own C++ client")
    parser.add_argument("--rounds", type=int, default=5, help="default: 5")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the length of each load; default: 1")
    parser.add_argument("--json", metavar="FILE", help="append each round's values to this file")
    arguments = parser.parse_intermixed_args()
    arguments.loads = arguments.loads or list(FIGURES)
    if unknown := set(arguments.loads) - set(FIGURES):
        parser.error(f"no load '{unknown.pop()}'; there are {', '.join(FIGURES)}")
    if arguments.rounds < 1 or arguments.scale <= 0:
        parser.error("--rounds and --scale must be above 0")
    if not os.path.isdir(arguments.directory):
        parser.error(f"'{arguments.directory}' is not a directory")
    for program in (arguments.old, arguments.new, MILLRACE):
        if not os.path.isfile(program) or not os.access(program, os.X_OK):
            parser.error(f"there is no program {os.path.normpath(program)}")
    return arguments


def main():
    arguments = parse()
    sides = {
        "old": Side(arguments.old, arguments.old_options, arguments),
        "new": Side(arguments.new, arguments.new_options, arguments),
    }
    figures = Figures(arguments.json)
    rounds = {load: [] for load in arguments.loads}
    for index in range(arguments.rounds):
        print(f"round {index + 1}", flush=True)
        for load, pairs in rounds.items():
            values = {}
            for name in ("new", "old") if index % 2 else ("old", "new"):
                values[name] = sides[name].measure(load, arguments.directory)
                for figure, value in zip(FIGURES[load], values[name], strict=True):
                    figures.add(name, f"{load}: {figure}", value)
            pairs.append((values["old"], values["new"]))
    print(f"\nold: {sides['old']}\nnew: {sides['new']}\n")
    rows = [row for load, pairs in rounds.items() for row in rows_of(load, pairs)]
    print(table(["load", "figure", "old", "new", "new / old", "change"], rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
