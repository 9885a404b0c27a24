#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Transactions of 1 and 10 events of 100 bytes over 10 segments, against PostgreSQL and fdatasync on the same disk.

It also compares the CPU time of a transaction on 1,000 segments with that on one.
PostgreSQL runs BEGIN, one prepared INSERT per event into a table with a primary key, and COMMIT, over a Unix socket and
with its default durability. Needs Debian's package postgresql, and the targets millrace and millrace_transaction_bench.
If you are root, user postgres must be able to enter the directory.
"""

import contextlib
import glob
import json
import os
import re
import shutil
import subprocess
import tempfile

from bench_server import BenchServer, limits, load_program
from figures import BenchParser, Figures
from process import cpu_seconds

LOAD = load_program("transaction")
IN_FLIGHT = 32
SCENARIO = "B11"
PGBENCH = "/usr/lib/postgresql/*/bin/pgbench"


def obstacle(directory):
    """Returns why the benchmark cannot run in this directory, or None."""
    if not glob.glob(PGBENCH):
        return "PostgreSQL is not installed: apt-get install postgresql"
    if os.geteuid() == 0 and subprocess.run(["test", "-x", directory], user="postgres", check=False).returncode != 0:
        return f"user postgres cannot enter '{directory}'"
    return None


class Postgres:
    """A server of its own in an empty directory."""

    def __init__(self, directory):
        self.programs = os.path.dirname(max(glob.glob(PGBENCH)))
        self.directory = os.path.abspath(directory)
        # PostgreSQL refuses to run as root.
        self.user = "postgres" if os.geteuid() == 0 else None
        if self.user:
            shutil.chown(directory, self.user)
        self.run("initdb", "--no-sync")
        self.run("pg_ctl", "start", "--log", "log", "-o", f"-h '' -k '{self.directory}'")

    def run(self, program, *arguments, script=None):
        environment = {"PGDATA": self.directory + "/data", "PGHOST": self.directory, "PGDATABASE": "postgres"}
        command = [os.path.join(self.programs, program), *arguments]
        done = subprocess.run(
            command, input=script, capture_output=True, text=True, user=self.user, cwd=self.directory, env=environment
        )
        if done.returncode != 0:
            raise SystemExit(f"{program} failed: {done.stderr}")
        return done.stdout

    def commits_per_second(self, events, seconds):
        self.run(
            "psql", "-c", "DROP TABLE IF EXISTS events; CREATE TABLE events (id bigserial PRIMARY KEY, payload text)"
        )
        script = "BEGIN;\n" + f"INSERT INTO events (payload) VALUES ('{'x' * 100}');\n" * events + "COMMIT;\n"
        said = self.run(
            "pgbench", "-n", "-M", "prepared", "-c", str(IN_FLIGHT), "-T", str(seconds), "-f", "-", script=script
        )
        # Otherwise its dirty pages would reach the disk during the next measurement.
        self.run("psql", "-c", "CHECKPOINT")
        return float(re.search(r"tps = ([\d.]+)", said).group(1))

    def close(self):
        self.run("pg_ctl", "stop", "--mode", "immediate")


def load(server: BenchServer, stream: str, events: int, in_flight: int, seconds: float) -> dict[str, float]:
    command = [LOAD, server.controller, stream, str(events), str(in_flight), str(seconds)]
    return json.loads(subprocess.check_output(command))


def rate(result: dict[str, float]) -> float:
    return result["commits"] / result["seconds"]


def measure_width(server: BenchServer, figures: Figures, seconds: int) -> None:
    """The CPU time of a transaction of one event, in the server and in the client together."""

    def cpu_us(stream: str, in_flight: int) -> float:
        def used() -> float:
            times = os.times()
            return cpu_seconds(server.process.pid) + times.children_user + times.children_system

        before = used()
        commits = load(server, stream, 1, in_flight, seconds)["commits"]
        return (used() - before) / commits * 1e6

    streams = [server.stream(f"width-{segments}", segments) for segments in (1, 1000)]
    for in_flight in (IN_FLIGHT, 1):
        narrow, wide = (cpu_us(stream, in_flight) for stream in streams)
        figures.add(SCENARIO, f"CPU in us on 1 segment, {in_flight} in flight", narrow)
        figures.add(SCENARIO, f"CPU on 1,000 segments / on 1, {in_flight} in flight", wide / narrow, at_most=2)


def measure(server, postgres, figures, sync_us, events, seconds):
    def add(name, value, **target):
        figures.add(SCENARIO, f"{events} events: {name}", value, **target)

    theirs = postgres.commits_per_second(events, seconds)
    busy = load(server, server.stream("transactions", 10), events, IN_FLIGHT, seconds)
    lone = load(server, server.stream("transactions", 10), events, 1, seconds / 3)
    ours = rate(busy)
    add("commits/s", ours)
    add("commits/s of PostgreSQL", theirs)
    add("commits/s / PostgreSQL's", ours / theirs, **({"at_least": 1} if events == 10 else {}))
    for in_flight, result in ((IN_FLIGHT, busy), (1, lone)):
        add(f"commit p50 / fdatasync p50, {in_flight} in flight", result["commit_p50_us"] / sync_us)
        add(f"begin to commit p50 in ms, {in_flight} in flight", result["whole_p50_us"] / 1000)


def main():
    parser = BenchParser(__doc__, rounds=3)
    parser.add_argument("--seconds", type=int, default=3)
    arguments = parser.parse()
    if reason := obstacle(arguments.directory):
        parser.error(reason)
    figures = Figures(arguments.json)
    with contextlib.ExitStack() as stack:
        ours, theirs = (stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.directory)) for _ in range(2))
        sync_us = limits(ours)["fdatasync_4k_p50_us"]
        figures.add(SCENARIO, "fdatasync p50 in ms", sync_us / 1000)
        postgres = stack.enter_context(contextlib.closing(Postgres(theirs)))
        server = stack.enter_context(contextlib.closing(BenchServer(os.path.join(ours, "data")))).start()
        for events in (1, 10) * arguments.rounds:
            measure(server, postgres, figures, sync_us, events, arguments.seconds)
        for _ in range(arguments.rounds):
            measure_width(server, figures, arguments.seconds)
    figures.summary()


if __name__ == "__main__":
    main()
