#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks how scripts/tidy.py finds what has changed, and what it must check for it."""

import math
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "scripts"))
import changes
import tidy

BODY = "".join(f"int function_{number}();\n" for number in range(20))


class ChangedLines(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        changes.git(self.root, "init")

    def commit(self, hour, files):
        for name, text in files.items():
            (self.root / name).unlink() if text is None else (self.root / name).write_text(text)
        changes.git(self.root, "add", ".")
        environment = os.environ | {"GIT_COMMITTER_DATE": f"2020-01-01T{hour:02}:00:00Z"}
        identity = ["-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *identity, "commit", "-qm", "change"], cwd=self.root, env=environment, check=True)

    def recent(self):
        return changes.changed_since(self.root, changes.recent_base(self.root))

    def test_four_hours_before_the_newest_commit_count_and_so_does_the_working_tree(self):
        self.commit(1, {"old.cc": BODY, "edited.cc": "a\nb\nc\n", "shortened.h": "x\ny\n"})
        self.commit(7, {"edited.cc": "a\nB\n++ c\nc\n", "page.md": "text\n"})
        self.commit(10, {"shortened.h": "x\n"})
        (self.root / "new.cc").write_text("one\ntwo\n")
        self.assertEqual(self.recent(), {"edited.cc": [2, 3], "shortened.h": [], "new.cc": [1, 2]})

    def test_moves_includes_and_deletions_do_not_count(self):
        self.commit(1, {"a.cc": '#include "a.h"\n' + BODY, "gone.cc": "int gone;\n"})
        self.commit(9, {"a.cc": None, "b.cc": '#include "b.h"\n\n' + BODY, "gone.cc": None})
        self.assertEqual(self.recent(), {})

    def test_in_a_young_repository_everything_counts(self):
        self.commit(1, {"a.cc": "int a;\n"})
        self.assertEqual(self.recent(), {"a.cc": [1]})


class Deadline(unittest.TestCase):
    def test_a_command_reports_its_status_and_output(self):
        self.assertEqual(changes.run_until(math.inf, ["sh", "-c", "echo no >&2; exit 3"]), (3, "no\n"))

    def test_the_deadline_ends_a_command_and_starts_no_other(self):
        self.assertIsNone(changes.run_until(time.monotonic() + 0.1, ["tail", "-f", "/dev/null"]))
        self.assertIsNone(changes.run_until(time.monotonic(), ["no such program"]))


class Selection(unittest.TestCase):
    def test_tidy_takes_the_batches_of_changed_sources_and_one_for_each_other_header(self):
        def batch(source, *headers):
            return tidy.Batch(source, (), frozenset([source]), frozenset([source, *headers]))

        batches = [batch("a.cc", "a.h"), batch("b.cc", "a.h", "b.h"), batch("c.cc", "c.h"), batch("d.cc", "c.h")]
        chosen = tidy.choose(batches, {"b.cc", "a.h", "c.h", "unused.h"})
        self.assertEqual({one.file: names for one, names in chosen.items()}, {"b.cc": {"b.cc", "a.h"}, "c.cc": {"c.h"}})
        self.assertEqual(tidy.ranges([1, 2, 3, 7]), [[1, 3], [7, 7]])


if __name__ == "__main__":
    unittest.main()
