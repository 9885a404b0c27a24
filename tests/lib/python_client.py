# SPDX-License-Identifier: Apache-2.0
"""Runs the cases of Pravega's Python client, and holds the steps that their programs share."""

import asyncio
import subprocess
import unittest

from lib import ROOT
from lib.crashes import serve_crashes
from lib.harness import PATIENCE_S

PYTHON = ROOT / "build/pravega-client/bin/python"
SERVER_OPTIONS = ("--retention-period-seconds", "1s")
needs_python_client = unittest.skipUnless(PYTHON.exists(), "needs the Python client: run scripts/install-tests.sh")
CASE_S = 240


def run_python_case(test, case, controller, crash):
    """Runs a case of python_cases.py."""
    command = [PYTHON, "-B", ROOT / "tests/system/clients/python_cases.py", controller, case]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    test.addCleanup(process.wait)
    test.addCleanup(process.kill)
    serve_crashes(process, crash)
    test.assertEqual(process.wait(PATIENCE_S), 0, f"{case} failed; its traceback is above")


async def read_slice(reader):
    """Returns no events if none arrive within a second."""
    piece = await reader.get_segment_slice_async()
    # The client's I/O thread still needs the GIL. A blocking call that gets in first is correct, but takes 30 s.
    await asyncio.sleep(0.01)
    events = [event.data() for event in piece]
    reader.release_segment(piece)
    return events


async def read(reader, count):
    events = []
    while len(events) < count:
        events += await read_slice(reader)
    return events
