# SPDX-License-Identifier: Apache-2.0
"""Transactions of 1 and 10 events of 100 bytes over 10 segments, against PostgreSQL and fdatasync on the same disk.

PostgreSQL runs BEGIN, one prepared INSERT per event into a table with a primary key, and COMMIT, over a Unix socket and
with its default durability. Needs Debian's package postgresql, and the targets millrace and millrace_transaction_bench.
"""

import argparse
import contextlib
import glob
import json
import os
import re
import shutil
import subprocess
import tempfile

from bench_server import MILLRACE, BenchServer, limits
from figures import Figures

LOAD = os.path.join(os.path.dirname(os.path.abspath(MILLRACE)), "..", "tests", "bench", "millrace_transaction_bench")
IN_FLIGHT = 32
SCENARIO = "B11"


class Postgres:
    """A server of its own in an empty directory."""

    def __init__(self, directory):
        found = sorted(glob.glob("/usr/lib/postgresql/*/bin/pgbench"))
        if not found:
            raise SystemExit("PostgreSQL is not installed: apt-get install postgresql")
        self.programs = os.path.dirname(found[-1])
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
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "directory", help="on the disk to measure; if you are root, user postgres must be able to enter it"
    )
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--json", metavar="FILE")
    arguments = parser.parse_args()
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
