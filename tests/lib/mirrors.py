# SPDX-License-Identifier: Apache-2.0
"""A base for tests that mirror the scope `shop` from one server to another."""

import itertools
import json
import os
import shlex
import subprocess
from pathlib import Path

from lib.harness import PATIENCE_S, SystemTest, run, spawn, wait_for
from lib.loads import by_key
from lib.pages import blocks_of

ORDERS = "shop/orders"


def typed(page, heading, block=0, **places):
    """Returns the arguments of each `millrace` in a block of a page, with other values for its shell variables."""
    lines = [line for line in blocks_of(page, heading)[block].splitlines() if line.startswith("millrace ")]
    return [[places[word[1:]] if word[0] == "$" else word for word in shlex.split(line)[1:]] for line in lines]


class MirrorCase(SystemTest):
    def setUp(self):
        super().setUp()
        self.numbers = itertools.count()
        self.written = b""

    def cli(self, side, *arguments, **options):
        return self.done(run(*arguments, controller=side, **options)).out

    def json(self, side, *arguments):
        return json.loads(self.cli(side, *arguments, "--output", "json"))

    def new_lines(self, count):
        text = b"".join(b"k%d %d %s\n" % (n % 31, n, b"x" * (n % 200)) for n in itertools.islice(self.numbers, count))
        self.written += text
        return text

    def write(self, side, count):
        self.cli(side, "write", ORDERS, "--key-field", "1", stdin=self.new_lines(count))

    def scale(self, side, segments):
        current = ",".join(str(one["id"]) for one in self.json(side, "stream", "describe", ORDERS)["segments"])
        ranges = ",".join(f"{part / segments}-{(part + 1) / segments}" for part in range(segments))
        self.cli(side, "stream", "scale", ORDERS, "--seal", current, "--ranges", ranges)

    def start(self, side, *arguments, **options):
        process = self.enterContext(spawn(*arguments, controller=side, **options))
        self.addCleanup(process.kill)
        return process

    def start_mirror(self, target, arguments):
        with open(self.path("mirror.log"), "ab") as log:
            return self.start(target, *arguments, stdout=log, stderr=log)

    def mirror_log(self):
        return Path(self.path("mirror.log")).read_text()

    def wait_for_copy(self, target):
        def has_all():
            self.assertNotIn("has stopped", self.mirror_log())
            return len(run("read", ORDERS, controller=target).out) == len(self.written)

        wait_for(has_all, "the copy", pause_s=0.2)

    def roll(self, side):
        """Commits a transaction after a scale."""
        before = self.json(side, "stream", "describe", ORDERS)["epoch"]
        writer = self.start(
            side, "write", ORDERS, "--key-field", "1", "--atomic", "-", stdin=subprocess.PIPE, stderr=subprocess.DEVNULL
        )
        # This is more than a pipe holds, so the command has begun its transaction afterwards.
        writer.stdin.write(self.new_lines(20_000))
        self.scale(side, 2)
        writer.stdin.close()
        self.assertEqual(writer.wait(PATIENCE_S), 0)
        wait_for(lambda: self.json(side, "stream", "describe", ORDERS)["epoch"] == before + 3, "the roll", pause_s=0.2)

    def events(self, side):
        """Each event with its segment and its offset."""
        return sorted(self.cli(side, "read", ORDERS, "--output", "json").splitlines())

    def assert_once_and_in_order(self, text):
        self.assertTrue(by_key(text) == by_key(self.written), f"{len(text)} bytes of {len(self.written)}")

    def move_under_kills(self, source, target, follow, finish):
        """A saved position and a group begin in a truncated source that scales and rolls, and go on in its copy."""
        self.cli(source, "scope", "create", "shop")
        self.cli(source, "stream", "create", ORDERS, "--retention", "30d")
        for segments in (2, 3):
            self.write(source, 100)
            self.scale(source, segments)
        self.write(source, 100)
        self.cli(source, "stream", "truncate", ORDERS, "--at", "tail")
        self.written = b""
        self.cli(source, "group", "create", "shop/billing", "orders")
        for segments in (1, 4, 3):
            mirror = self.start_mirror(target, follow)
            self.write(source, 3000)
            self.scale(source, segments)
            self.write(source, 3000)
            mirror.kill()
        mirror = self.start_mirror(target, follow)
        self.roll(source)
        self.write(source, 500)
        position = self.path("position")
        before = self.cli(source, "read", ORDERS, "--count", "7000", "--save-position", position)
        of_group = self.cli(source, "read", ORDERS, "--group", "billing", "--count", "11000")
        self.wait_for_copy(target)
        self.refused(run("write", ORDERS, controller=target, stdin=b"x\n"), 1, "is a mirror stream or topic")

        self.cli(target, *finish)
        self.assertEqual(mirror.wait(PATIENCE_S), 0, self.mirror_log())
        self.assertTrue(self.events(target) == self.events(source))
        self.assertEqual(*(self.json(side, "stream", "describe", ORDERS)["retention"] for side in (source, target)))
        self.roll(target)
        self.write(target, 500)
        self.assert_once_and_in_order(before + self.cli(target, "read", ORDERS, "--from", f"@{position}"))
        self.assert_once_and_in_order(of_group + self.cli(target, "read", ORDERS, "--group", "billing"))

    def move_as_from_pravega(self, source, target):
        page = os.path.join("..", "use", "from-pravega.md")
        follow, finish = (typed(page, "Copy the events", block, pravega=source)[0] for block in (0, 1))
        self.move_under_kills(source, target, follow, finish)
