# SPDX-License-Identifier: Apache-2.0
"""The commands of docs/use/state.md, with the workers of ../state_worker.cc."""

import json
import re
import shlex
import unittest
from contextlib import closing
from pathlib import Path
from urllib.request import Request, urlopen

from lib import raw_frames, table_frames
from lib.harness import PATIENCE_S, run, wait_for
from lib.kafka import Program
from lib.shell_user import ShellTest
from lib.state_workers import WORKER
from lib.terminals import run_at_terminal


class StateTest(ShellTest):
    """Each event "KEY NUMBER" turns its key's state into 31 times itself plus the number."""

    SEGMENTS = 2

    def server(self, *_, **options):
        return super().server("--sample-period-seconds", "1s", **options)

    def setUp(self):
        super().setUp()
        self.lines("stream", "create", "s/results")
        self.lines("group", "create", "s/g", "t")

    def worker(self):
        worker = Program(self.path(f"worker{next(self.numbers)}"), [WORKER, self.running.controller, "65536"])
        self.addCleanup(worker.close)
        return worker

    def send(self, *events, stream="s/t"):
        self.lines("write", stream, "--key-field", "1", stdin=b"\n".join(events))

    def states(self, *options):
        rows = (
            line.split("\t")
            for line in self.cli("table", "list", "s/states", "--hex", *options).out.decode().splitlines()
        )
        return {bytes.fromhex(key): int(bytes.fromhex(state)) for key, state in rows}

    def reach(self, worker, states):
        worker.wait_for(lambda: self.states() == states, f"the states {states}")

    def test_only_the_group_changes_its_table(self):
        long = b"k" * 100
        states = {b"k": 1, b"k\0": 2, long: 3, b"#millrace-group": 4, b"z": 5}
        self.send(*(b"%s %d" % one for one in states.items()))
        worker = self.worker()
        self.reach(worker, states)
        self.assertEqual(self.states("--prefix", b"kk".hex()), {long: 3})
        self.assertEqual(self.states("--from", b"l".hex()), {b"z": 5})
        self.assertEqual(self.lines("table", "get", "s/states", long.decode()), ["3"])
        self.refused(self.cli("table", "get", "s/states", "--hex", "6b0000"), 1, "has no key")
        described = json.loads(self.running.get("/api/v1/tables/s/states")[1])
        self.assertEqual((described["group"], described["entries"]), ("s/g", len(states)))
        self.assertEqual(self.json("table", "describe", "s/states"), described)
        (entry,) = json.loads(self.running.get("/api/v1/tables/s/states/entries?prefix=kk")[1])["entries"]
        self.assertEqual(entry["data"], "Mw==")

        pid = str(worker.process.pid)
        self.assertRegex(
            "\n".join(self.lines("group", "describe", "s/g")), rf"(?s)in table s/states\n.*\n0-1 +{pid} +0\n"
        )
        series = f'millrace_groups_key_range_lag_bytes{{group="s/g",keys="0-1",table="s/states",worker="{pid}"}}'
        wait_for(lambda: self.running.metrics().get(series) == 0, "the metric", pause_s=0.2)

        for words in (("put", "s/states", "k", "9"), ("remove", "s/states", "k"), ("load", "s/states")):
            self.refused(self.cli("table", *words, stdin=b"k\t9\n"), 1, "millrace group erase-key s/g")
        for option in ("--yes", "--dry-run"):
            self.refused(self.cli("table", "delete", "s/states", option), 1, "holds the states of group s/g")
        with closing(raw_frames.Connection(f"127.0.0.1:{self.running.ports[1]}")) as connection:
            as_pravega = table_frames.Table(connection, "s/states_kvtable/1.#epoch.0")
            with self.assertRaises(raw_frames.Refused):
                as_pravega.put(b"k".ljust(64, b"\0"), b"9")
            # This is Java's exists().
            as_pravega.remove((b"none".ljust(64, b"\0"), -1))

        # The worker has this state in its cache.
        self.assertIn("1 byte", self.lines("group", "erase-key", "s/g", "k", "--dry-run")[0])
        self.assertEqual(self.states(), states)
        self.assertTrue(self.json("group", "erase-key", "s/g", "k")["erased"])
        self.send(b"k 7")
        self.reach(worker, states | {b"k": 7})
        worker.finish()
        self.assertEqual(
            [self.json("group", "erase-key", "s/g", "--hex", "6b00")["erased"] for _ in "12"], [True, False]
        )

        self.assertIn("frees table s/states", "\n".join(self.lines("group", "delete", "s/g", "--dry-run")))
        self.lines("group", "delete", "s/g")
        self.lines("table", "remove", "s/states", long.decode())
        self.assertEqual(self.states(), {b"k": 7, b"#millrace-group": 4, b"z": 5})
        # A new group would count on top of these states.
        self.lines("group", "create", "s/g", "t")
        self.follow_the_error()
        self.reach(self.worker(), states | {b"k": 38})

    def follow_the_error(self):
        """Runs the first command in the error that ends a new worker."""
        worker = self.worker()
        self.assertEqual(worker.process.wait(PATIENCE_S), 1)
        self.lines(*shlex.split(re.search("`millrace (.*?)`", worker.err.read_text())[1]))

    def test_a_reset_chooses_what_happens_to_the_states(self):
        def reset(to, choice, *options):
            return self.done(self.cli("group", "reset", "s/g", "--to", to, "--state", choice, *options))

        self.send(b"a 1", b"a 4")
        worker = self.worker()
        self.reach(worker, {b"a": 35})
        for options in ((), ("--dry-run",)):
            self.refused(self.cli("group", "reset", "s/g", "--to", "head", *options), 1, "--state keep")
        words = ("group", "reset", "s/g", "--to", "head", "--state", "keep")
        self.refused(run_at_terminal(*words, controller=self.running.controller, answer="n"), 1, "twice", "[y/N]")
        self.assertIn(b"deletes the 1 state in table s/states", reset("head", "clear", "--dry-run").out)
        self.assertIn(b"lack", reset("tail", "clear", "--dry-run").out)
        self.assertEqual(self.states(), {b"a": 35})

        self.assertNotIn("to undo", reset("tail", "clear").err)
        self.send(b"b 4")
        self.reach(worker, {b"b": 4})
        body = json.dumps({"to": "head", "state": "clear"}).encode()
        url = f"http://{self.running.http}/api/v1/groups/s/g/reset"
        urlopen(Request(url, body, {"Content-Type": "application/json"}), timeout=PATIENCE_S).close()
        self.reach(worker, {b"a": 35, b"b": 4})

        self.lines("stream", "create", "s/more")
        self.send(b"b 1", stream="s/more")
        file = Path(self.path("s.yaml"))
        file.write_text("scope: s\ngroups:\n  g:\n    streams: [t, more]\n")
        self.lines("apply", str(file))
        self.reach(worker, {b"a": 35, b"b": 125})
        worker.finish()

        for undo in re.findall("to undo.*: millrace (.*)", reset("head", "keep").err):
            self.lines(*shlex.split(undo))
        self.send(b"a 3")
        self.reach(self.worker(), {b"a": 1088, b"b": 125})

    def test_skips_checkpoints_mirrors_and_ordinary_readers_find_the_position(self):
        self.send(b"a 1", b"bad\x01 text", b"a 4")
        self.follow_the_error()
        reset = ("group", "reset", "s/g", "--to", "head", "--state")
        self.assertIn(b"forgets 1 pending skip", self.done(self.cli(*reset, "keep", "--dry-run")).out)
        for undo in re.findall("to (?:undo|skip).*: millrace (.*)", self.done(self.cli(*reset, "clear")).err):
            self.lines(*shlex.split(undo))
        worker = self.worker()
        self.reach(worker, {b"a": 35})
        worker.wait_for(lambda: self.json("group", "describe", "s/g")["unread_bytes"] == 0, "the skip")
        position = self.json("group", "describe", "s/g")["streams"][0]["position"]
        self.assertEqual(self.json("group", "checkpoint", "s/g")["positions"], [position])
        self.refused(self.cli("group", "unmark", "s/g"), 1)
        worker.finish()
        self.send(b"a 3")

        copy = self.server(name="copy").controller
        self.done(run("mirror", "--from", self.running.controller, "--streams", "s/t", "--finish", controller=copy))
        self.done(run("group", "unmark", "s/g", controller=copy))
        self.assertEqual(self.done(run("read", "s/t", "--group", "g", controller=copy)).out, b"a 3\n")

        self.lines("group", "unmark", "s/g")
        self.assertEqual(self.lines("read", "s/t", "--group", "g"), ["a 3"])
        self.refused(self.cli(*reset, "clear"), 1, "millrace table delete")
        self.lines("group", "reset", "s/g", "--to", "tail")
        self.lines("table", "delete", "s/states")
        self.send(b"a 2")
        self.reach(self.worker(), {b"a": 2})


if __name__ == "__main__":
    unittest.main()
