# SPDX-License-Identifier: Apache-2.0
"""Real nodes with their built-in bookies: wrong settings, a taken port, and a failed journal."""

import resource
import socket
import unittest

from lib.harness import run
from lib.nodes import LEDGER_PORT, ClusterCase


class BuiltInBookies(ClusterCase):
    def test_wrong_settings_and_a_taken_port_get_a_message(self):
        nodes = self.cluster(count=1, log="built-in")
        common = ("node", "--zookeeper", nodes.zookeeper, "--storage", nodes.storage, "--data-dir", self.path("wrong"))
        for options, sentence in (
            (("--log", "mine"), "built-in"),
            (("--ledger-port", "9090"), "the ports should differ"),
            (("--journal-file-bytes", "4MiB"), "at least 8 MiB"),
            (("--journal-total-bytes-max", "512MiB"), "at least 1 GiB"),
        ):
            refused = run(*common, *options)
            self.assertEqual(refused.code, 2, refused)
            self.assertIn(sentence, refused.err)
        with socket.create_server((nodes.hosts[1], LEDGER_PORT)):
            nodes[1].launch()
            self.assertEqual(nodes[1].wait(), 1)
        self.assertIn("--ledger-port chooses another", nodes[1].log_tail())

    def test_a_failed_journal_ends_its_node_and_loses_nothing(self):
        nodes = self.cluster("--containers", "4", "--ledger-port", "0", log="built-in")
        nodes[2].prefix = ("env", "--ignore-signal=XFSZ")
        nodes.start()
        load = self.load(nodes.controllers)
        # From now on, every write of the process beyond a file's first block fails.
        resource.prlimit(nodes[2].process.pid, resource.RLIMIT_FSIZE, (4096, 4096))
        self.assertEqual(nodes[2].wait(), 74)
        load.wait_for_every_key()
        nodes[2].start()
        nodes.kill(1)
        load.wait_for_every_key()
        load.finish(nodes.controllers)


if __name__ == "__main__":
    unittest.main()
