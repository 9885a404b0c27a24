# SPDX-License-Identifier: Apache-2.0
"""What security costs: the same loads against a standalone server with `security = on` and one without, in turns.

With --older, a third server shows whether this build is slower than another one while security is off.
"""

import argparse
import contextlib
import os
import tempfile

from bench_server import MILLRACE, Server, measured
from figures import Figures
from process import cpu_seconds

LOADS = {"100 B": (100, 10_000_000), "10 KB": (10_000, 150_000)}


def measure(name, directory, executable):
    """Returns the figures of one new server. The client is always this build."""
    with tempfile.TemporaryDirectory(dir=directory) as parent:
        data = os.path.join(parent, "data")
        secure = name == "on"
        login = ("--profile", os.path.join(data, "secrets", "admin.profile")) if secure else ()
        server = Server(data, *(("--security", "on") if secure else ()))
        server.executable = executable
        with contextlib.closing(server.start()):

            def ask(*arguments):
                return measured(*arguments, *login, controller=server.controller)

            ask("scope", "create", "bench")
            ask("stream", "create", "bench/lone")
            figures = {"lone event, median in us": ask("bench", "latency", "bench/lone")["latency_us"]["p50"]}
            for load, (size, events) in LOADS.items():
                stream = f"bench/size{size}"
                ask("stream", "create", stream)
                before = cpu_seconds(server.process.pid)
                written = ask("bench", "write", stream, "--events", str(events), "--size", str(size))
                seconds = cpu_seconds(server.process.pid) - before
                figures[f"{load}: MB/s written"] = written["bytes_per_second"] / 1e6
                figures[f"{load}: ms of server CPU per MB written"] = seconds * 1e9 / (size * events)
            figures["10 KB: MB/s read"] = ask("bench", "read", "bench/size10000")["bytes_per_second"] / 1e6
            return figures


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", help="on the disk to measure")
    parser.add_argument("--older", metavar="EXECUTABLE", help="another build of millrace")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--json", metavar="FILE")
    arguments = parser.parse_args()
    servers = [("off", MILLRACE), ("on", MILLRACE)] + ([("older", arguments.older)] if arguments.older else [])
    figures = Figures(arguments.json)
    for number in range(arguments.rounds):
        first = number % len(servers)
        done = {name: measure(name, arguments.directory, path) for name, path in servers[first:] + servers[:first]}
        for figure, off in done["off"].items():
            figures.add("off", figure, off)
            figures.add("on / off", figure, done["on"][figure] / off)
            if arguments.older:
                figures.add("off / older", figure, off / done["older"][figure])
    figures.summary()


if __name__ == "__main__":
    main()
