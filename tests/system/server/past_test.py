# SPDX-License-Identifier: Apache-2.0
"""A real server whose past writers and time marks lie in long-term storage, under a wrong clock and in an outage."""

import json
import os
import subprocess
import time
import unittest
import uuid
from datetime import UTC, datetime
from pathlib import Path

from lib.harness import MILLRACE, PATIENCE_S, Server, SystemTest, run, wait_for
from lib.http_events import Stream
from lib.python_client import PYTHON
from lib.raw_frames import Connection, Refused
from lib.rest_client import Rest

SHIFTED_CLOCK = os.environ.get("SHIFTED_CLOCK", "")
# An older executable may write the runs.
FIRST_EXECUTABLE = os.environ.get("PAST_WRITTEN_BY", MILLRACE)
SEGMENT = "s/t/0.#epoch.0"
DAY_S = 86_400
PYTHON_WRITER = """
import sys, pravega_client
manager = pravega_client.StreamManager("tcp://" + sys.argv[1])
writer = manager.create_writer("s", "t")
writer.write_event("python")
writer.flush()
"""


class PastTest(SystemTest):
    def setUp(self):
        super().setUp()
        options = "--containers", "1", "--tiering-age-max-seconds", "1s", "--storage-dir", self.path("storage")
        self.running = Server(self.path("data"), *options)
        self.addCleanup(self.running.close)
        if SHIFTED_CLOCK:
            self.running.environment = {"LD_PRELOAD": SHIFTED_CLOCK, "WALL_SHIFT": self.path("shift")}
        self.running.executable = FIRST_EXECUTABLE
        self.running.start()
        self.lines("scope", "create", "s")
        self.lines("stream", "create", "s/t")

    def cli(self, *arguments, **options):
        return run(*arguments, controller=self.running.controller, **options)

    def lines(self, *arguments, **options):
        return self.done(self.cli(*arguments, **options)).out.decode().splitlines()

    def restart(self):
        self.running.kill()
        self.running.executable = MILLRACE
        self.running.start()

    def shift_clock(self, seconds):
        Path(self.path("shift.new")).write_text(str(seconds))
        os.replace(self.path("shift.new"), self.path("shift"))

    def next_second(self):
        second = int(time.time()) + 1
        wait_for(lambda: time.time() > second, "the next second")
        return datetime.fromtimestamp(second, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

    def retire_writers(self, text, segment=SEGMENT):
        """Lets 60 new writers append `text`, if there is one. Returns them once they have left memory."""
        writers = [uuid.uuid4().bytes for _ in range(60)]
        connection = Connection(self.running.segmentstore)
        for writer in writers:
            connection.set_up(segment, writer)
            if text:
                connection.append(writer, 1, text.encode())
            else:
                connection.set_attribute(segment, writer, 1, connection.attribute(segment, writer))
        connection.close()

        def have_left():
            self.lines("storage", "flush")
            listing = "admin", "segments", self.running.directory, "--storage-dir", self.path("storage")
            found = run(*listing, "--match", segment, "--output", "json")
            return found.code == 0 and json.loads(found.out)[0]["attributes"] < 20

        wait_for(have_left, "the writers to leave memory", pause_s=0.2)
        return writers

    @unittest.skipUnless(SHIFTED_CLOCK, "needs the library that shifts the clock")
    def test_a_clock_that_was_behind_makes_no_position_late(self):
        self.lines("write", "s/t", stdin=b"old\n")
        border = self.next_second()
        self.shift_clock(-DAY_S)
        self.retire_writers("new")
        self.next_second()
        self.retire_writers("new")
        self.restart()
        self.assertEqual(self.lines("read", "s/t", "--since", border), 120 * ["new"], "the clock is still behind")
        self.shift_clock(0)
        self.lines("write", "s/t", stdin=b"new\n")
        self.assert_position(border, 121 * ["new"])

    @unittest.skipUnless(SHIFTED_CLOCK, "needs the library that shifts the clock")
    def test_a_clock_that_was_ahead_spoils_no_later_position(self):
        self.shift_clock(365 * DAY_S)
        self.retire_writers("old")
        self.next_second()
        self.retire_writers("old")
        self.shift_clock(0)
        self.retire_writers("old")
        border = self.next_second()
        self.lines("write", "s/t", stdin=b"new\n")
        self.restart()
        self.assert_position(border, ["new"])

    def assert_position(self, border, newer):
        self.assertEqual(self.lines("read", "s/t", "--since", border), newer)
        border_ms = int(datetime.fromisoformat(border).timestamp()) * 1000
        self.assertEqual(Stream(Rest(self.running.http), "t", scope="s").texts(border_ms), newer)
        self.lines("read", "s/t", "--group", "g")
        self.lines("group", "reset", "s/g", "--to", border)
        self.assertEqual(self.lines("read", "s/t", "--group", "g"), newer)
        before = self.lines("read", "s/t")
        said = self.done(run("stream", "truncate", "s/t", "--at", border, controller=self.running.controller)).err
        # A server that has seen its clock jump a day forward cannot prove that any of these events is older.
        self.assertEqual(self.lines("read", "s/t"), before if "to spare newer events" in said else newer)

    def test_new_writers_work_while_the_storage_is_away(self):
        past = self.retire_writers("old")
        self.assertEqual(len(self.lines("read", "s/t", "--group", "g")), 60)
        self.retire_writers("", "s/_RGg/0.#epoch.0")
        self.restart()
        # The group's state and the stream's last events must be in the cache, because a reader needs their bytes.
        self.assertEqual(self.lines("read", "s/t", "--group", "g"), [])
        os.rename(self.path("storage"), self.path("away"))

        written = ["plain", "atomic", 9_000_000 * "l", "http", "numbered"]
        self.lines("write", "s/t", "--timeout", "20", stdin=b"plain\n")
        self.lines("write", "s/t", "--atomic", "-", stdin=b"atomic\n")
        self.lines("write", "s/t", stdin=written[2].encode() + b"\n")
        stream = Stream(Rest(self.running.http), "t", scope="s")
        stream.append(b"http")
        stream.append(b"numbered", writer=stream.writer(), sequence=1)
        if PYTHON.exists():
            subprocess.run([PYTHON, "-c", PYTHON_WRITER, self.running.controller], check=True, timeout=PATIENCE_S)
            written.append("python")
        read = self.lines("read", "s/t", "--group", "g", "-f", "-n", str(len(written)))
        self.assertCountEqual([(line[:9], len(line)) for line in read], [(line[:9], len(line)) for line in written])

        connection = Connection(self.running.segmentstore)
        self.addCleanup(connection.close)
        with self.assertRaises(Refused) as refusal:
            connection.set_up(SEGMENT, past[0])
        self.assertIn(b"long-term storage does not answer", refusal.exception.payload)
        self.running.logged("a returning writer or a seek waits for long-term storage")
        self.assertNotRegex(Path(self.running.log_path).read_text(), "cannot be read|data is lost")
        os.rename(self.path("away"), self.path("storage"))
        self.assertEqual(connection.set_up(SEGMENT, past[0]), 1)


if __name__ == "__main__":
    unittest.main()
