# SPDX-License-Identifier: Apache-2.0
"""millrace read --from, --since and --until with times, and the time settings of a stream."""

import subprocess
import unittest
from datetime import UTC, datetime, timedelta

from lib.shell_user import ShellTest


class SeekTest(ShellTest):
    def read(self, *options):
        return self.lines("read", "s/t", *options)

    def test_a_time_divides_the_stream_across_scaling_a_crash_and_truncation(self):
        old = self.write(300)
        self.rescale("0-0.3,0.3-1")
        old += self.write(300)
        moment = self.time_after_all_events()
        border = moment.isoformat()
        new = self.write(300)
        busy = datetime.now(UTC).isoformat()
        before_busy = self.read("--until", busy)
        self.rescale("0-1")
        new += self.write(300)
        self.assertCountEqual(before_busy + self.read("--from", busy), old + new)
        self.crash_server()
        self.assertCountEqual(self.read("--until", border), old)
        self.assertCountEqual(self.read("--from", border), new)
        self.assertEqual(self.read("--from", border, "--until", border), [])

        in_india = (moment + timedelta(hours=5, minutes=30)).strftime("%Y-%m-%d %H:%M:%S.%f")
        local = self.done(self.cli("read", "s/t", "--since", in_india, environment={"TZ": "IST-5:30"}))
        self.assertCountEqual(local.out.decode().splitlines(), new)
        self.assertIn("(IST, UTC+05:30)", local.err)

        self.assertCountEqual(self.read("--group", "g", "--from", border), new)
        self.lines("group", "reset", "s/g", "--to", border)
        self.assertCountEqual(self.read("--group", "g"), new)

        self.read("--until", border, "--save-position", self.path("border"))
        self.lines("stream", "truncate", "s/t", "--at", "@" + self.path("border"))
        self.lines("stream", "seal", "s/t")
        self.assertCountEqual(self.read("--since", "2h"), new)
        self.assertEqual(self.read("--until", "2h"), [])

    def test_the_last_events_are_the_newest_and_exactly_as_many_as_asked(self):
        self.assertEqual(self.read("--last", "5"), [])
        old = self.write(200)
        border = self.time_after_all_events().isoformat()
        self.rescale("0-0.3,0.3-1")
        new = self.write(20)
        self.assertCountEqual(self.read("--last", "20"), new)
        self.assertCountEqual(self.read("--last", "1000"), old + new)
        self.assertEqual(len(set(self.read("--last", "1")) & set(new)), 1)
        some = self.read("--last", "130")
        self.assertEqual(len(set(some)), 130)
        self.assertCountEqual(some[110:], new)
        for key in {line.split()[0] for line in some}:
            shown, written = ([line for line in lines if line.split()[0] == key] for lines in (some, old + new))
            self.assertEqual(shown, written[-len(shown) :])
        self.assertEqual(len(set(self.read("--last", "7", "--until", border)) & set(old)), 7)

        follower = self.start("read", "s/t", "--last", "20", "-f", "-n", "21", stdout=subprocess.PIPE, text=True)
        self.assertCountEqual([follower.stdout.readline().strip() for _ in new], new)
        later = self.write(1)
        self.assertEqual(follower.stdout.read().splitlines(), later)
        self.lines("stream", "seal", "s/t")
        self.assertCountEqual(self.read("--last", "21"), new + later)

    def test_times_outside_the_stream_and_bad_times(self):
        events = self.write(100)
        for early in ("0001-01-01", "1970-01-01T00:00Z", "yesterday"):
            self.assertCountEqual(self.read("--from", early), events)
        self.assertCountEqual(self.read("--until", "9999-12-31"), events)
        future = self.done(self.cli("read", "s/t", "--from", "2999-01-01T00:00Z"))
        self.assertEqual(future.out, b"")
        self.assertIn("in the future", future.err)
        self.refused(self.cli("read", "s/t", "--from", "2026-02-30"), 2, "--from", "no day 30")
        self.refused(self.cli("read", "s/t", "--since", ""), 2, "--since", "not a time")
        self.refused(self.cli("read", "s/t", "--since", "1h", "--until", "2h"), 2, "before the start")
        self.refused(self.cli("read", "s/none", "--since", "1h"), 1, "s/none does not exist")

    def test_the_writer_timeout_survives_other_updates(self):
        self.lines("stream", "create", "s/u", "--writer-timeout", "1.5m")
        self.assertEqual(self.json("stream", "update", "s/u", "--min-segments", "2")["writer_timeout_ms"], 90_000)
        self.assertEqual(self.json("stream", "update", "s/u", "--writer-timeout", "0")["writer_timeout_ms"], 0)
        self.refused(self.cli("stream", "update", "s/u", "--writer-timeout", "soon"), 2, "--writer-timeout")


if __name__ == "__main__":
    unittest.main()
