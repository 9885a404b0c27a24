# SPDX-License-Identifier: Apache-2.0
"""Streams that the server truncates automatically."""

import json
import os
import unittest
from datetime import UTC, datetime, timedelta

from lib.harness import SystemTest, bytes_below, run, store_plain, wait_for

KIB = 1024
OPTIONS = ("--retention-period-seconds", "1s", "--tiering-window-bytes", "64KiB", "--tiering-age-max-seconds", "1s")


class RetentionTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.at = self.server(*OPTIONS, "--compaction-grace-seconds", "0")
        self.cli("scope", "create", "s")

    def cli(self, *arguments, stdin=b""):
        return self.done(run(*arguments, controller=self.at.controller, stdin=stdin))

    def write(self, stream, numbers):
        self.cli("write", stream, stdin=b"".join(b"%06d %s\n" % (number, b"x" * 1000) for number in numbers))

    def numbers(self, *arguments):
        """A truncation that overtakes `read` makes it fail, as documented. So this reads until none does."""

        def whole_read():
            result = run("read", *arguments, controller=self.at.controller)
            is_overtaken = result.code == 1 and "deleted before this command read them" in result.err
            return None if is_overtaken else self.done(result)

        lines = wait_for(whole_read, "a read between two truncations").out.splitlines()
        return sorted(int(line.split()[0]) for line in lines)

    def left(self, stream):
        """Bytes between head and tail."""
        segments = json.loads(self.cli("stream", "describe", stream, "--output", "json").out)["segments"]
        return sum(segment["length"] - segment["start_offset"] for segment in segments)

    def metric(self, name):
        return self.at.metrics()[f"millrace_controller_retention_{name}"]

    def test_by_size(self):
        for stream in ("s/kept", "s/whole"):
            self.cli("stream", "create", stream, "--segments", "2")
            self.write(stream, range(8000))
        storage = os.path.join(self.at.directory, "storage")
        wait_for(lambda: bytes_below(storage) > 15_000 * KIB, "everything to be in long-term storage")
        everything = bytes_below(storage)
        self.cli("read", "s/kept", "--count", "10", "--save-position", self.path("early"))
        self.cli("stream", "update", "s/kept", "--retention", "size", "--keep-at-least", "256KiB")
        wait_for(lambda: self.left("s/kept") < 265 * KIB, "events that are older than the policy to go")
        self.assertGreaterEqual(self.left("s/kept"), 256 * KIB)

        self.write("s/kept", range(8000, 8400))
        wait_for(lambda: self.left("s/kept") < 265 * KIB, "the head to move")
        self.assertGreaterEqual(self.left("s/kept"), 256 * KIB)
        wait_for(lambda: bytes_below(storage) < everything - 6000 * KIB, "the space to be given back")
        # Read from the head, and from a truncated position. Another truncation may happen in between.
        there = self.numbers("s/kept")
        self.assertEqual(there[-1], 8399)
        self.assertGreaterEqual(len(there), 256)
        self.assertLess(len(there), 500)
        result = run("read", "s/kept", "--from", "@" + self.path("early"), controller=self.at.controller)
        self.refused(result, 1, "continuing at the oldest remaining event")
        early = {int(line.split()[0]) for line in result.out.splitlines()}
        self.assertGreaterEqual(len(early), 256)
        self.assertLessEqual(early, set(there))
        # This stream has no retention policy.
        self.assertEqual(self.numbers("s/whole"), list(range(8000)))
        self.assertEqual(self.metric("failures_total"), 0)

        # Truncated events stay gone after a kill, and retention continues.
        self.at.kill()
        self.at.start()
        self.assertLessEqual(set(self.numbers("s/kept")), set(there))
        written = 8400

        def moved_on():
            nonlocal written
            self.write("s/kept", range(written, written + 100))
            written += 100
            return self.numbers("s/kept")[0] > there[-1]

        wait_for(moved_on, "the head to move on")
        self.assertEqual(self.numbers("s/kept")[-1], written - 1)
        self.assertEqual(self.numbers("s/whole"), list(range(8000)))

    def test_a_burst_loses_only_its_oldest_events(self):
        self.cli("stream", "create", "s/size", "--retention", "size", "--keep-at-most", "10KB")
        wait_for(lambda: self.metric("cuts_total") >= 1, "a cut before the events")
        self.cli("write", "s/size", stdin=b"".join(b"%d\n" % number for number in range(1, 1001)))
        wait_for(lambda: self.left("s/size") <= 10_000, "the truncation")
        kept = self.numbers("s/size")
        self.assertEqual(kept, list(range(kept[0], 1001)))
        self.assertGreater(len(kept), 890)

    def test_a_release_frees_its_events(self):
        self.cli("stream", "create", "s/queue", "--retention", "size", "--keep-at-least", "10")
        self.cli("group", "create", "s/g", "queue", "--subscriber", "--checkpoint-interval", "0")
        self.write("s/queue", range(1000))
        read = 0
        for count, first in ((500, 500), (490, 990), (10, 999)):
            self.assertEqual(self.numbers("s/queue", "--group", "g", "--count", str(count))[0], read)
            read += count
            wait_for(lambda first=first: self.left("s/queue") == (1000 - first) * 1015, "the head to follow")

    def test_by_time(self):
        self.cli("stream", "create", "s/kept", "--retention", "time", "--keep-at-least", "2s")
        self.write("s/kept", range(100))
        wait_for(lambda: self.left("s/kept") == 0, "all of it to be too old")
        self.cli("stream", "update", "s/kept", "--keep-at-least", "1h")
        self.write("s/kept", range(100, 110))
        # Wait until another stream with this stream's former policy has lost its events.
        self.cli("stream", "create", "s/short", "--retention", "time", "--keep-at-least", "2s")
        self.write("s/short", range(10))
        wait_for(lambda: self.left("s/short") == 0, "the other stream's to be too old")
        self.assertEqual(self.numbers("s/kept"), list(range(100, 110)), "they are younger than that")

    @unittest.skipUnless(os.environ.get("SHIFTED_CLOCK"), "SHIFTED_CLOCK names no library that makes clocks wrong")
    def test_a_wall_clock_that_is_wrong_for_a_moment(self):
        def shift(seconds):
            with open(self.path("new"), "w") as file:
                file.write(str(seconds))
            os.replace(self.path("new"), self.path("shift"))

        eight_days = 8 * 86400
        self.at.kill()
        self.at.environment = {"LD_PRELOAD": os.environ["SHIFTED_CLOCK"], "WALL_SHIFT": self.path("shift")}
        self.at.start()
        self.cli("stream", "create", "s/week", "--retention", "time", "--keep-at-least", "7d")
        self.write("s/week", range(10))
        wait_for(lambda: self.metric("cuts_total") >= 1, "a place behind them")
        self.cli("stream", "create", "s/short", "--retention", "time", "--keep-at-least", "2s")
        shift(eight_days)
        wait_for(lambda: f"the wall clock jumped by_seconds={eight_days}" in self.at.log_tail(), "the server to notice")
        self.write("s/short", range(10))
        self.at.kill()
        self.at.start()
        shift(0)  # the server may or may not have read the clock by now
        self.write("s/short", range(10, 20))
        wait_for(lambda: self.left("s/short") == 0, "the short one's to be too old")
        self.assertEqual(self.numbers("s/week"), list(range(10)), "they are younger than a week")

    @unittest.skipUnless(os.environ.get("SHIFTED_CLOCK"), "SHIFTED_CLOCK names no library that makes clocks wrong")
    def test_a_truncation_by_time_spares_the_events_of_a_slow_clock(self):
        def truncate():
            before = (datetime.now(UTC) - timedelta(minutes=10)).isoformat()
            said = self.cli("stream", "truncate", "s/t", "--at", before).err
            self.assertEqual(self.numbers("s/t"), list(range(10)))
            self.assertIn("behind", said)

        with open(self.path("shift"), "w") as file:
            file.write("-3600")
        self.at.kill()
        self.at.environment = {"LD_PRELOAD": os.environ["SHIFTED_CLOCK"], "WALL_SHIFT": self.path("shift")}
        self.at.start()
        self.cli("stream", "create", "s/t")
        self.write("s/t", range(10))
        truncate()
        os.remove(self.path("shift"))
        truncate()
        wait_for(lambda: "jumped by_seconds=3600" in self.at.log_tail(), "the server to notice")
        # This write to the metadata follows that of the jump.
        self.cli("scope", "create", "later")
        self.at.kill()
        self.at.start()
        truncate()


if __name__ == "__main__":
    store_plain()
    unittest.main()
