# SPDX-License-Identifier: Apache-2.0
"""Pravega's unmodified Python client, and the Rust client inside it, against a server that crashes."""

import re
import subprocess
import unittest
from pathlib import Path

from lib import ROOT
from lib.harness import PATIENCE_S, SystemTest
from lib.python_client import PYTHON, SERVER_OPTIONS, needs_python_client, run_python_case


@needs_python_client
class PythonTest(SystemTest):
    def case(self, name):
        server = self.server(*SERVER_OPTIONS)

        def crash():
            server.kill()
            server.start()

        run_python_case(self, name, server.controller, crash)
        self.assertEqual(server.terminate(), 0)
        self.assertNotRegex(Path(server.log_path).read_text(), r"(?m)^\S+ error ")

    def test_scopes_streams_tags_and_retention(self):
        self.case("streams")

    def test_two_readers_share_a_group(self):
        self.case("two_readers")

    def test_a_group_keeps_its_position(self):
        self.case("positions")

    def test_transactions(self):
        self.case("transactions")

    def test_a_byte_stream(self):
        self.case("byte_stream")

    def test_large_events(self):
        self.case("large_event")

    def test_a_topic_refuses_a_large_event(self):
        self.case("large_event_of_a_topic")

    def test_a_writer_fails_on_a_topic_with_kafkas_hash_or_compaction(self):
        self.case("refusing_topics")

    def test_the_program_of_the_page(self):
        page = (ROOT / "docs/use/python.md").read_text().split("\n## Pravega's client\n")[1]
        program = "".join(re.findall(r"^```python\n(.*?)^```$", page, re.MULTILINE | re.DOTALL))
        # As in python_cases.py, skip the interpreter's shutdown.
        program += "import os; sys.stdout.flush(); os._exit(0)"
        server = self.server()
        printed = subprocess.check_output([PYTHON, "-c", program, server.controller], text=True, timeout=PATIENCE_S)
        self.assertEqual(printed, "order 1\norder 2\nany bytes\n")


if __name__ == "__main__":
    unittest.main()
