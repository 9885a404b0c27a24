# SPDX-License-Identifier: Apache-2.0
"""A position covers all keys and names its history, or it is refused."""

import json
import re
import shutil
import signal
import subprocess
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S, SystemTest, run, spawn, wait_for
from lib.rest_client import Rest

LOST = "beyond the end of the stream's earlier history"


class PositionCase(SystemTest):
    def begin(self, segments):
        self.standalone = self.server("--containers", "2")
        self.at = self.standalone.controller
        self.lines("scope", "create", "s")
        self.lines("stream", "create", "s/t", "--segments", str(segments))

    def cli(self, *arguments, stdin=b""):
        return run(*arguments, controller=self.at, stdin=stdin)

    def lines(self, *arguments, stdin=b""):
        return self.done(self.cli(*arguments, stdin=stdin)).out.decode().splitlines()

    def write(self, *lines):
        self.lines("write", "s/t", "--key-field", "1", stdin="\n".join(lines).encode())

    def tail(self):
        self.lines("read", "s/t", "--from", "tail", "--save-position", self.path("tail"))
        return Path(self.path("tail")).read_text().strip()

    def page(self, start):
        reply = Rest(self.standalone.http).send("GET", f"/api/v1/streams/s/t/page?from={start}")
        return reply.status, json.loads(reply.body)

    def refused_everywhere(self, position, why, status):
        """Returns the last error."""
        answer = self.page(position)
        self.assertEqual(answer[0], status, answer)
        self.assertIn(why, answer[1]["message"])
        self.lines("group", "create", "s/any", "t")
        for command in (
            ("group", "create", "s/new", "t", "--from"),
            ("group", "reset", "s/any", "--to"),
            ("read", "s/t", "--from"),
            ("read", "s/t", "--until"),
            ("stream", "truncate", "s/t", "--at"),
        ):
            result = self.cli(*command, position)
            self.refused(result, 1, why)
        self.lines("group", "delete", "s/any")
        return result.err


class CompletenessTest(PositionCase):
    def test_an_incomplete_position_is_refused_with_the_text_that_works(self):
        self.begin(2)
        keys = [f"k{number}" for number in range(100)]
        self.write(*keys)
        for change in ((), ("scale", "s/t", "--segments", "1"), ("seal", "s/t")):
            if change:
                self.lines("stream", *change)
            error = self.refused_everywhere("s/t:0.0@0", "does not cover all keys", 400)
            self.assertEqual(len(self.lines("read", "s/t", "--from", re.search(r"use (s/t:\S+)", error)[1])), 59)
        self.assertCountEqual(self.lines("read", "s/t"), keys)


class HistoryTest(PositionCase):
    def setUp(self):
        super().setUp()
        self.begin(1)
        self.write("kept")

    def back_up(self):
        self.standalone.terminate()
        shutil.copytree(self.standalone.directory, self.path("backup"))
        self.standalone.start()

    def restore(self):
        self.standalone.kill()
        shutil.rmtree(self.standalone.directory)
        shutil.copytree(self.path("backup"), self.standalone.directory)
        Path(self.standalone.directory, "restored").touch()
        self.standalone.start()

    def test_a_position_behind_lost_events_never_fits_again(self):
        early = self.tail()
        self.lines("group", "create", "s/g", "t")
        self.back_up()
        self.write("old1", "old2")
        late, ticket = self.tail(), self.page("tail")[1]["position"]
        self.lines("read", "s/t", "--group", "g")
        self.lines("group", "checkpoint", "s/g", "--save", self.path("checkpoint"))
        self.restore()
        new = ["new1", "new2", "new3"]
        self.write(*new)
        self.standalone.terminate()
        self.standalone.start()

        error = self.refused_everywhere(late, LOST, 412)
        self.assertIn(LOST, self.page(ticket)[1]["message"])
        self.refused(self.cli("group", "reset", "s/g", "--checkpoint", self.path("checkpoint")), 1, LOST)
        for start in (("--from", early), ("--from", re.search(r"begin at (s/t:\S+)", error)[1])):
            self.assertEqual(self.lines("read", "s/t", *start), new)
        self.assertEqual(self.lines("read", "s/t", "--group", "g"), ["kept", *new])
        self.assertEqual(self.lines("read", "s/t", "--from", late.partition("~")[0]), ["new3"])

        between = self.tail()
        self.restore()
        self.write(*new)
        self.refused(self.cli("read", "s/t", "--from", between), 1, "does not know")

    def test_a_running_reader_goes_on_unless_it_has_got_lost_events(self):
        def follower(name, *start):
            arguments = ("read", "s/t", "--follow", "--count", "2", "--save-position", self.path(name), *start)
            process = spawn(*arguments, controller=self.at, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            self.addCleanup(process.kill)
            return process, process.stdout.readline()

        kept = self.tail()
        self.back_up()
        behind, _ = follower("behind")
        behind.send_signal(signal.SIGSTOP)
        # This ends its connection, so that no lost event waits for it.
        self.standalone.terminate()
        self.standalone.start()
        self.write("old1")
        ahead, line = follower("ahead", "--from", kept)
        self.assertEqual(line, b"old1\n")
        ahead.send_signal(signal.SIGSTOP)
        self.restore()
        self.write("new1", "new2")
        for process in (ahead, behind):
            process.send_signal(signal.SIGCONT)

        out, err = ahead.communicate(timeout=PATIENCE_S)
        self.assertEqual((ahead.returncode, out), (1, b""), err)
        self.assertIn(LOST, err.decode())
        self.refused(self.cli("read", "s/t", "--from", "@" + self.path("ahead")), 1, LOST, "--from head")
        self.assertEqual(behind.communicate(timeout=PATIENCE_S)[0], b"new1\n")
        self.assertEqual(self.lines("read", "s/t", "--from", "@" + self.path("behind")), ["new2"])

    def test_a_transaction_from_before_a_restore_does_not_commit(self):
        def begin():
            pipes = {"stdin": subprocess.PIPE, "stderr": subprocess.PIPE}
            writer = spawn("write", "s/t", "--atomic", "-", "--lease", "10m", controller=self.at, **pipes)
            self.addCleanup(writer.kill)
            return writer, re.search(r"transaction ([0-9a-f-]{32,})", writer.stderr.readline().decode())[1]

        def status(transaction):
            return self.cli("transaction", "status", "s/t", transaction)

        early, _ = begin()
        self.back_up()
        late, lost = begin()
        late.kill()
        late.communicate()
        self.restore()
        early.communicate(b"early\n", timeout=PATIENCE_S)
        self.assertEqual(early.returncode, 1)
        fresh, known = begin()
        self.assertIn(b"open", status(known).out)
        self.refused(status(lost), 1, "has no transaction")
        fresh.communicate(b"fresh\n", timeout=PATIENCE_S)
        wait_for(lambda: self.lines("read", "s/t") == ["kept", "fresh"], "the commit", pause_s=0.1)

    def test_a_mirror_notices_a_restored_source_whose_last_bytes_are_the_same(self):
        second = self.server("--containers", "2", name="second").controller
        mirror = ("mirror", "--from", self.at, "--streams", "s/t")

        def copy_until(last):
            with spawn(*mirror, controller=second, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
                self.addCleanup(process.kill)
                wait_for(lambda: run("read", "s/t", controller=second).out.endswith(last), "the copy", pause_s=0.1)
                process.terminate()

        self.back_up()
        copy_until(b"kept\n")
        # The copy has no event that this restore loses.
        self.restore()
        same = "x" * 5000
        self.write("old1")
        self.write(same)
        copy_until(b"x\n")
        self.restore()
        for line in ("new1", same, "more"):
            self.write(line)
        self.refused(run(*mirror, "--finish", controller=second), 1, "it lacks events that the mirror stream has")


if __name__ == "__main__":
    unittest.main()
