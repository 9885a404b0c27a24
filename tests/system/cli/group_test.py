# SPDX-License-Identifier: Apache-2.0
"""millrace group and millrace read --group."""

import json
import select
import signal
import subprocess
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S, wait_for
from lib.shell_user import ShellTest

READ = ("read", "s/t", "--group", "g")


class GroupTest(ShellTest):
    def member(self, name, *options):
        """All members append to one file, which therefore shows the order of delivery."""
        with open(self.path("out"), "ab") as out, open(self.path(name + ".err"), "wb") as err:
            return self.start(*READ, "--reader", name, *options, stdout=out, stderr=err)

    def printed(self):
        return Path(self.path("out")).read_text().splitlines()

    def wait_until_printed(self, events):
        wait_for(lambda: set(events) <= set(self.printed()), "all events", pause_s=0.05)

    def describe(self):
        return self.json("group", "describe", "s/g")

    def wait_for_shares(self, **shares):
        def current():
            return {reader["name"]: len(reader["segments"]) for reader in self.describe()["readers"]}

        wait_for(lambda: current() == shares, f"the shares {shares}", pause_s=0.1)

    def assert_keys_in_order(self, lines, events):
        def by_key(some):
            return sorted(some, key=lambda line: line.split()[0])

        self.assertTrue(by_key(lines) == by_key(events), f"{len(lines)} lines, {len(events)} events")

    def test_three_shells_survive_kills_of_a_reader_and_the_server(self):
        a, b = (self.member(name, "--follow", "--takeover-timeout", "120") for name in "ab")
        c = self.member("c", "--follow", "--takeover-timeout", "3")
        events = self.write(3000)
        self.wait_until_printed(events)
        self.wait_for_shares(a=2, b=2, c=2)
        c.kill()
        events += self.write(3000)
        self.wait_for_shares(a=3, b=3)
        self.rescale("0-0.4,0.4-1")
        events += self.write(3000)
        self.crash_server()
        events += self.write(3000)
        self.wait_until_printed(events)
        b.send_signal(signal.SIGINT)
        self.assertEqual(b.wait(PATIENCE_S), 0)
        events += self.write(3000)
        self.lines("stream", "seal", "s/t")
        self.assertEqual(a.wait(PATIENCE_S), 0)
        self.assert_keys_in_order(dict.fromkeys(self.printed()), events)
        self.assertEqual(self.describe()["unread_bytes"], 0)

    def test_each_run_continues_where_the_last_one_stopped(self):
        events = self.write(1000)
        self.rescale("0-0.4,0.4-1")
        events += self.write(1000)
        lines = self.lines(*READ, "--count", "1") + self.lines(*READ, "--count", "1200")
        self.assertEqual(len(lines), 1201)
        self.assertEqual(self.describe()["unread_bytes"], sum(8 + len(line) for line in set(events) - set(lines)))
        self.crash_server()
        for member in [self.member(name, "--takeover-timeout", "120") for name in "abc"]:
            self.assertEqual(member.wait(PATIENCE_S), 0)
        self.assert_keys_in_order(lines + self.printed(), events)
        again = self.done(self.cli(*READ, "--from", "head"))
        self.assertEqual(again.out, b"")
        self.assertIn("only to a new group", again.err)

    def stuck_member(self, *options):
        """A member whose pipe holds events that no program takes."""
        process = self.start(*READ, *options, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.assertTrue(select.select([process.stdout], [], [], PATIENCE_S)[0])
        return process

    def test_events_that_nobody_took_stay_unread(self):
        events = self.write(100)  # they fit into a pipe
        self.refused(self.cli(*READ, redirections=">/dev/full"), 1, "No space left")
        closed = self.stuck_member()
        closed.stdout.close()
        self.assertEqual(closed.wait(PATIENCE_S), 1)
        events += self.write(20_000)  # they do not
        interrupted = self.stuck_member()
        interrupted.send_signal(signal.SIGINT)
        self.assertEqual(interrupted.wait(PATIENCE_S), 1)
        self.stuck_member("--takeover-timeout", "1").kill()
        self.assert_keys_in_order(self.lines(*READ, "--takeover-timeout", "120"), events)

    def test_a_stuck_member_does_not_keep_others_from_ending(self):
        events = self.write(20_000)
        stuck = self.stuck_member("--reader", "slow", "--takeover-timeout", "120")
        other = self.done(self.cli(*READ, "--takeover-timeout", "1"))
        self.assertIn("belong to other readers: slow", other.err)
        output = other.out + stuck.communicate(timeout=PATIENCE_S)[0]
        self.assertEqual(set(output.decode().splitlines()), set(events))

    def test_checkpoints_and_resets_of_two_streams(self):
        self.lines("stream", "create", "s/u")
        self.lines("group", "create", "s/g", "t", "s/u", "--checkpoint-interval", "0")
        old = self.write(50) + self.write(50, "s/u")
        self.assertEqual({json.loads(line)["stream"] for line in self.lines(*READ, "--output", "json")}, {"s/t", "s/u"})
        saved = self.path("checkpoint")
        positions = self.json("group", "checkpoint", "s/g", "--save", saved)["positions"]
        new_t, new_u = self.write(50), self.write(50, "s/u")
        self.assertCountEqual(self.lines(*READ), new_t + new_u)
        for target, expected in (
            (("--to", "checkpoint"), new_t + new_u),
            (("--to", "head"), old + new_t + new_u),
            (("--checkpoint", saved), new_t + new_u),
            (("--to", positions[1]), new_u),
        ):
            self.lines("group", "reset", "s/g", *target)
            self.assertCountEqual(self.lines(*READ), expected, target)
        self.write(50)
        self.lines("group", "reset", "s/g", "--to", "tail")
        self.assertIn("0 readers, 0 unread bytes", self.lines("group", "describe", "s/g")[0])

        self.lines("group", "create", "s/other", "t")
        self.refused(self.cli("group", "reset", "s/other", "--checkpoint", saved), 1, "s/u")
        self.refused(self.cli("group", "reset", "s/other", "--to", positions[1]), 2, "does not read")
        self.refused(self.cli("read", "s/u", "--group", "other"), 1, "does not read s/u")
        self.assertEqual(self.json("group", "list", "s"), {"scope": "s", "groups": ["g", "other"]})

    def test_a_running_reader_follows_a_reset_and_ends_with_its_group(self):
        events = self.write(100)
        reader = self.member("a", "--follow")
        self.wait_until_printed(events)
        self.lines("group", "checkpoint", "s/g", "--timeout", str(PATIENCE_S))
        self.lines("group", "reset", "s/g", "--to", "head")
        wait_for(lambda: len(self.printed()) >= 200, "the events again")
        self.lines("group", "delete", "s/g")
        self.assertEqual(reader.wait(PATIENCE_S), 1)
        self.assertIn("s/g", Path(self.path("a.err")).read_text())
        self.assertEqual(self.lines("group", "list", "s"), [])

    def test_a_recreated_stream_needs_a_reset(self):
        self.assertCountEqual(self.write(10), self.lines(*READ))
        for command in ("seal", "delete", "create"):
            self.lines("stream", command, "s/t")
        events = self.write(10)
        self.refused(self.cli(*READ), 1, "s/t", "deleted")
        self.lines("group", "reset", "s/g", "--to", "head")
        self.assertEqual(self.lines(*READ), events)

    def test_a_stream_that_was_read_to_its_end_and_replaced(self):
        self.write(10)
        self.lines("stream", "seal", "s/t")
        self.assertEqual(len(self.lines(*READ)), 10)
        for command in ("delete", "create"):
            self.lines("stream", command, "s/t")
        events = self.write(10)
        for follow in ((), ("--follow",)):
            self.refused(self.cli(*READ, *follow), 1, "s/t was deleted and created again", "reset s/g --to current")
        self.assertRegex("\n".join(self.lines("top", "--count", "1")), r"s/g +unknown")
        (shown,) = self.json("top", "--count", "1")["groups"]
        self.assertEqual((shown["unread_bytes"], shown["lag_unknown"]), (0, True))
        self.lines("group", "reset", "s/g", "--to", "current")
        self.assertIs(self.json("top", "--count", "1")["groups"][0]["lag_unknown"], False)
        self.assertEqual(self.lines(*READ), events)

    def test_a_group_of_several_streams_outlives_one(self):
        for stream in ("s/read", "s/unread"):
            self.lines("stream", "create", stream)
        self.lines("group", "create", "s/g", "t", "read", "unread")
        self.lines("stream", "seal", "s/read")
        self.assertCountEqual(self.write(10), self.lines(*READ))
        wait_for(lambda: self.lines(*READ) or "s/read" not in str(self.describe()["unassigned"]), "the end of s/read")
        self.lines("stream", "delete", "s/read")
        self.assertCountEqual(self.write(10), self.lines(*READ))

        for command in ("seal", "delete"):
            self.lines("stream", command, "s/unread")
        self.refused(self.cli(*READ), 1, "s/unread", "--to current")
        self.assertEqual(len(self.json("group", "checkpoint", "s/g")["positions"]), 1)
        events = self.write(10)
        self.assertIn("no longer reads s/unread", self.done(self.cli("group", "reset", "s/g", "--to", "current")).err)
        self.assertCountEqual(events, self.lines(*READ))

        self.lines("stream", "create", "s/unread")
        events = self.write(5, "s/unread") + self.write(5)
        self.lines("group", "reset", "s/g", "--to", "current", "--stream", "t", "--stream", "unread")
        self.assertCountEqual(events, self.lines(*READ))

    def test_retention_deletes_only_what_a_subscriber_has_read(self):
        self.lines("group", "create", "s/g", "t", "--subscriber", "--checkpoint-interval", "0")
        self.lines("stream", "update", "s/t", "--retention", "size", "--keep-at-least", "1", "--keep-at-most", "1GiB")
        events, lines = self.write(100), []

        def truncated():
            lines.extend(self.lines(*READ))
            events.extend(self.write(100))
            return any(segment["start_offset"] for segment in self.json("stream", "describe", "s/t")["segments"])

        # Without automatic checkpoints, only the end of a run can release its events.
        wait_for(truncated, "a truncation", pause_s=0.3)
        self.assertCountEqual(lines + self.lines(*READ), events)

    def test_bad_input(self):
        self.refused(self.cli("read", "s/none", "--group", "g"), 1, "s/none does not exist")
        self.refused(self.cli("read", "s/t", "--group", ""), 2, "group")
        self.refused(self.cli(*READ, "--until", "1h"), 2, "--until")
        self.refused(self.cli("group", "describe", "g"), 2, "SCOPE/GROUP")
        for command in ("describe", "checkpoint", "delete"):
            self.refused(self.cli("group", command, "s/g"), 1, "s/g does not exist")
        self.lines("group", "create", "s/g", "t")
        self.refused(self.cli("group", "create", "s/g", "t"), 1, "exists already")
        self.assertFalse(self.json("group", "create", "s/g", "t", "--if-not-exists")["created"])
        self.refused(self.cli("group", "reset", "s/g"), 2, "--to")
        self.refused(self.cli("group", "reset", "s/g", "--checkpoint", __file__), 1, "not a checkpoint")
        self.refused(self.cli("group", "remove-reader", "s/g", "nobody"), 1, "nobody")


if __name__ == "__main__":
    unittest.main()
