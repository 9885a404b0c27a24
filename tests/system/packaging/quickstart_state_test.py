# SPDX-License-Identifier: Apache-2.0
"""Runs the command of docs/use/telemetry.md."""

import os
import re
import subprocess
import unittest
from xml.etree import ElementTree

from lib import ROOT
from lib.harness import MILLRACE


class QuickstartStateTest(unittest.TestCase):
    def test_every_count_is_exact(self):
        (command,) = re.findall(r"(?m)^    (scripts/quickstart.sh .*)$", (ROOT / "docs/use/telemetry.md").read_text())
        plot = ROOT / "build/state.svg"
        plot.unlink(missing_ok=True)
        environment = {**os.environ, "MILLRACE": os.path.abspath(MILLRACE)}
        done = subprocess.run(command, shell=True, cwd=ROOT, env=environment, capture_output=True, text=True)
        print(done.stdout)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stdout, r"[1-9][\d,]+ readings of 100 machines: every count is exact")
        self.assertIn("a worker is killed", "".join(ElementTree.parse(plot).getroot().itertext()))


if __name__ == "__main__":
    unittest.main()
