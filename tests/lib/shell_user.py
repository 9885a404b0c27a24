# SPDX-License-Identifier: Apache-2.0
"""A base for tests that use one server as a person at a shell does."""

import itertools
import json
from datetime import UTC, datetime

from lib.harness import SystemTest, run, spawn, wait_for


class ShellTest(SystemTest):
    """Starts a server with the stream s/t."""

    SEGMENTS = 6

    def setUp(self):
        super().setUp()
        self.running = self.server("--retention-period-seconds", "1")
        self.numbers = itertools.count()
        self.lines("scope", "create", "s")
        self.lines("stream", "create", "s/t", "--segments", str(self.SEGMENTS))

    def cli(self, *arguments, **options):
        return run(*arguments, controller=self.running.controller, **options)

    def lines(self, *arguments, **options):
        return self.done(self.cli(*arguments, **options)).out.decode().splitlines()

    def json(self, *arguments):
        return json.loads(self.done(self.cli(*arguments, "--output", "json")).out)

    def adopt(self, process):
        """Ends the process, and closes its pipes, after the test."""
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def start(self, *arguments, **options):
        return self.adopt(spawn(*arguments, controller=self.running.controller, **options))

    def write(self, count, stream="s/t"):
        """Writes and returns lines "KEY NUMBER" with rising numbers."""
        lines = [f"key{n % 97} {n}" for n in itertools.islice(self.numbers, count)]
        self.lines("write", stream, "--key-field", "1", stdin="\n".join(lines).encode())
        return lines

    def rescale(self, ranges):
        self.lines("stream", "update", "s/t", "--min-segments", "1")
        current = ",".join(str(segment["id"]) for segment in self.json("stream", "describe", "s/t")["segments"])
        self.lines("stream", "scale", "s/t", "--seal", current, "--ranges", ranges)

    def crash_server(self):
        self.running.kill()
        self.running.start()

    def time_after_all_events(self):
        """Waits until the server's index separates the present from the events so far."""

        def probe():
            now = datetime.now(UTC)
            return None if self.done(self.cli("read", "s/t", "--from", now.isoformat())).out else now

        return wait_for(probe, "a time after the last event", pause_s=0.3)
