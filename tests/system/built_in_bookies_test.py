# SPDX-License-Identifier: Apache-2.0
"""Real nodes with their built-in bookies: the port, a failed journal, and the change to Apache's bookies and back."""

import json
import os
import resource
import socket
import unittest

from harness import run, wait_for
from nodes import LEDGER_PORT, ClusterCase, needs_apache_bookies


def is_listening(host):
    with socket.socket() as probe:
        return probe.connect_ex((host, LEDGER_PORT)) == 0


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

    @needs_apache_bookies
    def test_change_from_apaches_bookies_and_back_under_load(self):
        nodes = self.cluster("--containers", "4", log="bookkeeper").start()
        load = self.load(nodes.controllers)
        self.assertFalse(is_listening(nodes.hosts[1]))
        self.assertFalse(os.path.exists(os.path.join(nodes[1].directory, "journal")))
        for log, new, old in (("built-in", "built_in", "bookkeeper"), ("bookkeeper", "bookkeeper", "built_in")):
            for command in (("set", "log", log), ("wait-healthy",)):
                done = nodes.run("cluster", *command)
                self.assertEqual(done.code, 0, done)
            counts = [
                sum(nodes.metric(number, f"millrace_cluster_logs_on_{kind}_count") for number in nodes.nodes)
                for kind in (new, old)
            ]
            self.assertEqual(counts, [4, 0], json.dumps(nodes.status()))
            load.wait_for_every_key()
        wait_for(lambda: nodes.metric(1, "millrace_bookie_ledgers_count") == 0, "an empty built-in bookie")
        self.assertEqual(nodes[1].terminate(), 0)
        nodes[1].start()
        self.assertFalse(is_listening(nodes.hosts[1]))
        load.finish(nodes.controllers)


if __name__ == "__main__":
    unittest.main()
