# SPDX-License-Identifier: Apache-2.0
"""A base for tests that cause a fault, type the remedy from its page, and count the acknowledged events."""

import collections
import itertools
import json
import os
import re
import subprocess
import time
import urllib.error

from lib.harness import PATIENCE_S, SystemTest, run, spawn, wait_for
from lib.loads import STREAM, Feeder, by_key
from lib.pages import words_of

# REMEDY_ON=topic makes the tests' stream a topic.
DIVISION = "--partitions" if os.environ.get("REMEDY_ON") == "topic" else "--segments"


def health(server):
    try:
        return json.loads(server.get("/health")[1])
    except urllib.error.HTTPError as refused:
        with refused:
            return json.loads(refused.read())


def reasons(server):
    return "; ".join(health(server).get("reasons", []))


class RemedyCase(SystemTest):
    """Commands go to `controller`. `acknowledged` has the lines that each stream must return."""

    def setUp(self):
        super().setUp()
        self.controller = None
        self.environment = {}
        self.began_us = time.time_ns() // 1000
        self.acknowledged = collections.defaultdict(list)
        self.numbers = itertools.count()
        self.writer_numbers = itertools.count()

    def attempt(self, *arguments, **options):
        return run(*arguments, controller=self.controller, environment=self.environment, **options)

    def cli(self, *arguments, **options):
        return self.done(self.attempt(*arguments, **options)).out

    def json(self, *arguments):
        return json.loads(self.cli(*arguments, "--output", "json"))

    def type(self, page, heading, start, replacements=None):
        """Runs the section's command that begins with `start`, and returns its output."""
        # The timeout exceeds that of the commands that wait, whose own message says more.
        return self.cli(*words_of(page, heading, start, replacements)[1:], timeout=3 * PATIENCE_S)

    def spawn(self, *arguments, **options):
        process = self.enterContext(spawn(*arguments, controller=self.controller, **options))
        self.addCleanup(process.kill)
        return process

    def begin(self, controller, segments=8):
        """Creates the stream, and writes its first events."""
        self.controller = controller
        self.cli("scope", "create", "s")
        self.cli("stream", "create", STREAM, DIVISION, str(segments))
        return self.write()

    def new_lines(self, count=200, size=20):
        return [(b"k%d %d " % (n % 40, n)).ljust(size, b".") for n in itertools.islice(self.numbers, count)]

    def write(self, count=200, size=20, stream=STREAM):
        lines = self.new_lines(count, size)
        self.cli("write", stream, "--key-field", "1", stdin=b"\n".join(lines))
        self.acknowledged[stream] += lines
        return lines

    def begin_transaction(self):
        """Returns a writer whose transaction stays open until its input ends, and the transaction's id."""
        pipes = {"stdin": subprocess.PIPE, "stderr": subprocess.PIPE}
        writer = self.spawn("write", STREAM, "--atomic", "-", "--lease", "10m", **pipes)
        return writer, re.search(r"transaction ([0-9a-f-]{32,})", writer.stderr.readline().decode())[1]

    def start_writer(self):
        """Returns a writer that runs until finish_writer(). It has connected to every segment."""
        writer = Feeder(next(self.writer_numbers), self.controller, self.directory, pause_s=0.2)
        self.addCleanup(writer.log.close)
        self.addCleanup(writer.process.wait)
        self.addCleanup(writer.process.kill)
        writer.start()
        self.wait_for_writer(writer)
        return writer

    def wait_for_writer(self, writer):
        """Waits until the stream has a batch, with every key, that the writer got after this call."""
        batch = {writer.payload(writer.lines + line).encode() for line in range(1, writer.BATCH + 1)}
        wait_for(lambda: batch <= set(self.cli("read", STREAM).splitlines()), "the writer's events", pause_s=0.3)

    def finish_writer(self, writer):
        self.acknowledged[STREAM] += [writer.payload(line).encode() for line in range(1, writer.finish() + 1)]

    def expect(self, output, lines):
        """Checks that `output` has exactly these lines, and each key's lines in order."""
        found, wanted = by_key(output), by_key(b"\n".join(lines))
        lost, others = len(set(wanted) - set(found)), len(set(found) - set(wanted))
        self.assertTrue(found == wanted, f"read {len(found)} of {len(wanted)} events: {lost} lost, {others} others")

    def count(self, stream=STREAM):
        """Checks that the stream has exactly the acknowledged events."""
        self.expect(self.cli("read", stream), self.acknowledged[stream])

    def expect_gaps(self, topic, records, gaps=(1,)):
        """Checks that the partitions have had one of these numbers of gaps, and under 1,000 `records` since."""
        ends = [int(one["end_offset"]) for one in self.json("stream", "describe", topic)["topic"]["partitions"]]
        for end in ends:
            earlier = (end - self.began_us) // 2**32
            self.assertIn(earlier + 1, gaps, ends)
            # A gap ends at a whole millisecond.
            records -= (end - earlier * 2**32) % 1000
        self.assertEqual(records, 0, ends)

    def wait_for_reason(self, server, words):
        try:
            wait_for(lambda: words in reasons(server), f"'{words}' in /health", pause_s=0.1)
        except AssertionError as error:
            error.add_note(f"/health says: {reasons(server)}")
            raise

    def wait_until_well(self, server):
        wait_for(lambda: not reasons(server), "/health to have no reasons", pause_s=0.1)

    def expect_refusal(self, server, *parts):
        server.launch()
        self.assertEqual(server.wait(), 1, server.log_tail())
        server.process = None
        for part in parts:
            self.assertIn(part, server.log_tail())

    def mount(self, name, *arguments):
        """Mounts a file system until the test ends, and returns its path."""
        path = self.path(name)
        os.mkdir(path)
        done = subprocess.run(["mount", *arguments, path], capture_output=True, text=True)
        if done.returncode != 0:
            self.skipTest(f"no file system can be mounted here: {done.stderr.strip()}")
        self.addCleanup(subprocess.run, ["umount", "-l", path], check=True)
        return path
