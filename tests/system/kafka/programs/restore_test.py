# SPDX-License-Identifier: Apache-2.0
"""Quix Streams and Faust restore their state from a changelog that was cleaned, and from one that was mirrored."""

import json
import subprocess
import sys
import unittest
from pathlib import Path

from lib.kafka import output_of
from lib.kafka_clients import topics_of
from lib.kafka_programs import INSTALLED, SOURCES
from lib.topic_mirror import Side, TwoSides

KEYS = [f"word-{number}" for number in range(20)]
REPEATS = 5


def install(package: str, python: str) -> Path:
    """Returns the Python of an environment that has only this package and its dependencies."""
    home = INSTALLED / package.replace("==", "-")
    if not (home / "done").exists():
        output_of([python, "-m", "venv", "--clear", home])
        subprocess.run([home / "bin/pip", "install", "--quiet", "--no-compile", package], check=True)
        (home / "done").touch()
    return home / "bin/python"


class RestoreTest(TwoSides):
    def count(self, script: str, side: Side, run: int) -> None:
        """Writes more words, and lets the program count them, with an empty state directory."""
        words = [{"key": key, "value": "1"} for key in KEYS * REPEATS] + [{"key": f"last-{run}", "value": "0"}]
        side.write("words", words)
        program = self.program(f"run-{run}", [self.python, SOURCES / script, side.brokers, self.path(f"state-{run}")])
        program.wait_for(lambda: len(side.read("counts")[0]) >= run * len(words), "all counts")
        program.wait_for(lambda: side.committed("counter", "words")[0][0] == run * len(words), "its commit")
        program.process.terminate()
        program.finish()
        totals = {one.key.decode(): json.loads(one.value) for one in side.read("counts")[0]}
        self.assertEqual([totals[key] for key in KEYS], [run * REPEATS] * len(KEYS))

    def check_restores(self, script: str, passes_gaps: bool) -> None:
        for topic in ("words", "counts"):
            self.source.create(topic, 1)
        self.count(script, self.source, 1)
        self.done(self.run_mirror("--finish"))
        self.count(script, self.target, 2)

        (changelog,) = (name for name in topics_of(self.target.admin) if "changelog" in name)
        self.cli("storage", "erase")
        self.assertLess(len(self.target.read(changelog)[0]), 2 * len(KEYS))
        self.count(script, self.target, 3)

        self.target.change(changelog, "delete.retention.ms", "0")
        for _ in range(2):
            self.cli("storage", "erase")
        (kept,) = self.target.read(changelog)
        self.assertLess(len(kept), 2 * len(KEYS))
        self.assertLess(kept[-1].offset + 1, self.target.bounds(changelog)[0][1], "the changelog must end in a gap")
        if not passes_gaps:
            self.assertTrue(self.target_server.logged("record at the end .* write another record"))
            self.target.write(changelog, [{"key": '"unused"', "value": None}])
        self.count(script, self.target, 4)

    def test_quix_streams(self) -> None:
        # It demands an older confluent-kafka, which has no wheel for the tests' Python.
        self.python = install("quixstreams==3.28.2", "/usr/bin/python3")
        self.check_restores("quix_counter.py", passes_gaps=True)

    def test_faust(self) -> None:
        self.python = install("faust-streaming==0.15.6", sys.executable)
        self.check_restores("faust_counter.py", passes_gaps=False)


if __name__ == "__main__":
    unittest.main()
