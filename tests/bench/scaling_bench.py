#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""scaling_bench.py DIRECTORY [--day FILE]: how fast a stream follows its load, with the server's default settings.

Feeds `millrace write` (MILLRACE names the executable) against a new standalone server with its data below DIRECTORY.
The load steps up eightfold, and down again. Afterwards the program checks the order of every key.
With --day, it plays a generated day in a few minutes instead, and saves the heatmap as SVG.
"""

import itertools
import json
import math
import os
import random
import subprocess
import tempfile
import time

from bench_server import MILLRACE, BenchServer
from figures import BenchParser, Figures

TARGET = 1000
BASE = 0.9
TICK_S = 0.1
DAY_S = 288


class Load:
    def __init__(self, server, key_weights):
        self.at = ("--controller", server.controller)
        self.stream = server.stream("load", 1, "--scaling", "events", "--target-rate", str(TARGET))
        command = [MILLRACE, "write", self.stream, "--key-field", "1", *self.at]
        self.writer = subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0)
        self.weights = list(itertools.accumulate(key_weights))
        self.random = random.Random(1)
        self.written = 0

    def play(self, seconds, load_at):
        """Writes load_at(second) times the target, and yields the seconds so far after each tick."""
        began = time.monotonic()
        for tick in range(round(seconds / TICK_S)):
            count = round(load_at(tick * TICK_S) * TARGET * TICK_S)
            keys = self.random.choices(range(len(self.weights)), cum_weights=self.weights, k=count)
            self.writer.stdin.write("".join(f"k{key} {n}\n" for n, key in enumerate(keys, self.written)).encode())
            self.written += count
            yield time.monotonic() - began
            time.sleep(max(0, began + (tick + 1) * TICK_S - time.monotonic()))

    def describe(self):
        return json.loads(
            subprocess.check_output([MILLRACE, "stream", "describe", self.stream, "--output=json", *self.at])
        )

    def finish(self):
        self.writer.communicate()
        lines = subprocess.check_output([MILLRACE, "read", self.stream, *self.at]).splitlines()
        last = {}
        for key, number in map(bytes.split, lines):
            if int(number) <= last.get(key, -1):
                raise SystemExit(f"key {key} is out of order at event {number}")
            last[key] = int(number)
        if len(lines) != self.written:
            raise SystemExit(f"wrote {self.written} events, read {len(lines)}")


def steps(server, figures):
    load = Load(server, [1] * 100_000)
    # The step falls anywhere between two of the store's reports.
    list(load.play(3 + random.random(), lambda _: BASE))
    for name, level, seconds, goal in (("up", 8 * BASE, 12, 5), ("down", BASE, 25, 15)):
        first_seen = {}
        for second in load.play(seconds, lambda _, level=level: level):
            first_seen.setdefault(load.describe()["epoch"], second)
        figures.add("B10", f"seconds to the last scale, {name}", max(first_seen.values()), at_most=goal)
        figures.add("B10", f"scales, {name}", len(first_seen) - 1, at_most=1)
        figures.add("B10", f"segments afterwards, {name}", len(load.describe()["segments"]))
    load.finish()


def day(server, svg):
    def load_at(second):
        hour = 24 * second / DAY_S
        return 0.3 + 9 * math.exp(-(((hour - 11.5) / 2.8) ** 2)) + 6 * math.exp(-(((hour - 19.5) / 1.4) ** 2))

    load = Load(server, [1 / rank for rank in range(5, 2000)])
    list(load.play(DAY_S, load_at))
    subprocess.run([MILLRACE, "stream", "heatmap", load.stream, "--svg", svg, *load.at], check=True)
    print(f"{load.describe()['epoch']} scales")
    load.finish()


def main():
    parser = BenchParser(__doc__)
    parser.add_argument("--day", metavar="FILE")
    arguments = parser.parse()
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        server = BenchServer(os.path.join(directory, "data")).start()
        try:
            if arguments.day:
                day(server, arguments.day)
            else:
                figures = Figures(arguments.json)
                for _ in range(arguments.rounds):
                    steps(server, figures)
                figures.summary()
        finally:
            server.close()


if __name__ == "__main__":
    main()
