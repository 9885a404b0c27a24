# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL as a peer for transactions.

It runs BEGIN, one prepared INSERT per event into a table with a primary key, and COMMIT, over a Unix socket and with
its default durability. If you are root, user postgres must be able to enter the directory.
"""

import glob
import os
import re
import shutil
import subprocess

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

    def __init__(self, directory, clients):
        self.clients = clients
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
            "pgbench", "-n", "-M", "prepared", "-c", str(self.clients), "-T", str(seconds), "-f", "-", script=script
        )
        # Otherwise its dirty pages would reach the disk during the next measurement.
        self.run("psql", "-c", "CHECKPOINT")
        return float(re.search(r"tps = ([\d.]+)", said).group(1))

    def close(self):
        self.run("pg_ctl", "stop", "--mode", "immediate")
