# SPDX-License-Identifier: Apache-2.0
"""Pravega's unmodified Python client, and the Rust client inside it, against a server that crashes."""

import re
import subprocess
import unittest
from pathlib import Path

from crashes import serve_crashes
from harness import PATIENCE_S, SystemTest

ROOT = Path(__file__).resolve().parents[2]
PYTHON = ROOT / "build/python/bin/python"
SERVER_OPTIONS = ("--retention-period-seconds", "1s")
needs_python_client = unittest.skipUnless(PYTHON.exists(), "needs the Python client: run scripts/install-tests.sh")


def run_python_case(test, case, controller, crash):
    """Runs a case of python_cases.py."""
    command = [PYTHON, "-B", ROOT / "tests/system/python_cases.py", controller, case]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    test.addCleanup(process.wait)
    test.addCleanup(process.kill)
    serve_crashes(process, crash)
    test.assertEqual(process.wait(PATIENCE_S), 0, f"{case} failed; its traceback is above")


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

    def test_the_program_of_the_page(self):
        page = (ROOT / "docs/use/python.md").read_text()
        program = "".join(re.findall(r"^```python\n(.*?)^```$", page, re.MULTILINE | re.DOTALL))
        # As in python_cases.py, skip the interpreter's shutdown.
        program += "import os; sys.stdout.flush(); os._exit(0)"
        server = self.server()
        printed = subprocess.check_output([PYTHON, "-c", program, server.controller], text=True, timeout=PATIENCE_S)
        self.assertEqual(printed, "order 1\norder 2\nany bytes\n")


if __name__ == "__main__":
    unittest.main()
