#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""controller_bench.py DIRECTORY: a standalone server's controller under many concurrent gRPC callers.

The callers create many streams, ask for their segments, and scale, truncate, seal and delete them, one kind of call at
a time. Each round has a new server. Needs the target millrace_controller_bench.
"""

import contextlib
import json
import os
import subprocess
import tempfile

from bench_server import load_program
from figures import BenchParser, Figures, positive

from lib.harness import Server


def add_figures(figures, lines, streams):
    for done in map(json.loads, lines.splitlines()):
        add = figures.adder("controller", f", {done['call']}")
        add("calls/s", streams / done["seconds"])
        add("p50, ms", done["p50_ms"])
        add("p99, ms", done["p99_ms"])
        add("us of server CPU per call", 1e6 * done["server_cpu_seconds"] / streams)


def main():
    parser = BenchParser(__doc__, rounds=1)
    parser.add_argument("--streams", type=positive, default=5000)
    parser.add_argument("--callers", type=positive, default=64)
    parser.add_argument("--channels", type=positive, default=4, help="the connections that the callers share")
    arguments = parser.parse()
    figures = Figures(arguments.json)
    for _ in range(arguments.rounds):
        with (
            tempfile.TemporaryDirectory(dir=arguments.directory) as directory,
            contextlib.closing(Server(os.path.join(directory, "data"))) as server,
        ):
            server.start()
            load = (server.ports[0], server.process.pid, arguments.streams, arguments.callers, arguments.channels)
            lines = subprocess.check_output([load_program("controller"), *map(str, load)])
            add_figures(figures, lines, arguments.streams)
    figures.summary()


if __name__ == "__main__":
    main()
