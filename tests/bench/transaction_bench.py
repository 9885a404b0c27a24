#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Transactions of 1 and 10 events of 100 bytes over 10 segments, against PostgreSQL and fdatasync on the same disk.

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


def measure(server, postgres, figures, sync_us, events, seconds):
    def load(in_flight, duration):
        command = [
            LOAD,
            server.controller,
            server.stream("transactions", 10),
            str(events),
            str(in_flight),
            str(duration),
        ]
        return json.loads(subprocess.check_output(command))

    def add(name, value, **target):
        figures.add(SCENARIO, f"{events} events: {name}", value, **target)

    theirs = postgres.commits_per_second(events, seconds)
    busy, lone = load(IN_FLIGHT, seconds), load(1, seconds / 3)
    ours = busy["commits"] / busy["seconds"]
    add("commits/s", ours)
    add("commits/s of PostgreSQL", theirs)
    add("commits/s / PostgreSQL's", ours / theirs, at_least=1)
    for in_flight, result in ((IN_FLIGHT, busy), (1, lone)):
        add(f"commit p50 / fdatasync p50, {in_flight} in flight", result["commit_p50_us"] / sync_us, at_most=4)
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
    figures.summary()


if __name__ == "__main__":
    main()
