# SPDX-License-Identifier: Apache-2.0
"""millrace stream heatmap, and the scaling policy that it shows."""

import contextlib
import os
import pty
import unittest
from unittest import mock
from xml.etree import ElementTree

from lib.harness import wait_for
from lib.shell_user import ShellTest

HEATMAP = ("stream", "heatmap", "s/t")


class HeatmapTest(ShellTest):
    SEGMENTS = 2

    def on_a_terminal(self, no_color):
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        with mock.patch.dict(os.environ, TERM="xterm", NO_COLOR=no_color):
            self.start(*HEATMAP, stdout=terminal)
        os.close(terminal)
        shown = b""
        with contextlib.suppress(OSError):  # a terminal ends with EIO
            while piece := os.read(screen, 65536):
                shown += piece
        self.assertIn(b"segment border", shown)
        return shown

    def test_one_hot_key_in_every_format(self):
        self.lines("stream", "update", "s/t", "--scaling", "kib", "--target-rate", "500000")

        def hot_bands():
            self.lines("write", "s/t", "--key", "hot", stdin=b"event\n" * 1000)
            bands = [band for column in self.json(*HEATMAP)["columns"] for band in column["bands"]]
            return {(band["min_key"], band["max_key"]) for band in bands if band["events_per_second"] > 0}

        hot = wait_for(hot_bands, "load in the heatmap", pause_s=0.3)
        segments = self.json("stream", "describe", "s/t")["segments"]
        self.assertEqual(hot, {(segment["min_key"], segment["max_key"]) for segment in segments if segment["length"]})

        text = "\n".join(self.lines(*HEATMAP, "--since", "1h", environment={"LC_ALL": "C"}))
        self.assertRegex(text, r"\A[ -~\n]*\Z")
        self.assertIn("0.5 +------", text)
        self.assertIn("target 500k KiB/s per segment", text)
        self.assertIn(b"\x1b[", self.on_a_terminal(no_color=""))
        self.assertNotIn(b"\x1b[", self.on_a_terminal(no_color="1"))

        self.lines(*HEATMAP, "--svg", self.path("t.svg"), "--per", "keys")
        self.assertIn("KiB/s per 1% of keys", ElementTree.parse(self.path("t.svg")).getroot().itertext())
        self.refused(self.cli(*HEATMAP, "--svg", self.path("missing/t.svg")), 1, "missing/t.svg")
        self.assertEqual(self.json(*HEATMAP, "--since", "2999-01-01")["columns"], [])
        self.refused(self.cli(*HEATMAP, "--since", "2999-01-01", "--svg", "-"), 1, "no load recorded")

    def test_no_load_and_bad_input(self):
        self.assertIn("no load recorded", self.lines(*HEATMAP)[0])
        self.refused(self.cli("stream", "heatmap", "s/none"), 1, "s/none does not exist")
        for rate in ("0", "-5", "1.5", "10k", "2147483648"):
            result = self.cli("stream", "create", "s/u", "--scaling", "events", "--target-rate", rate)
            self.refused(result, 2, "--target-rate", "whole number from 1")


if __name__ == "__main__":
    unittest.main()
