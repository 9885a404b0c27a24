# SPDX-License-Identifier: Apache-2.0
"""An operator moves a serving cluster from Apache's bookies to the built-in ones, and back."""

import base64
import os
import re
import socket
import unittest

from lib.harness import wait_for
from lib.nodes import LEDGER_PORT, NUMBERS, ClusterCase, needs_apache_bookies


def is_listening(host):
    with socket.socket() as probe:
        return probe.connect_ex((host, LEDGER_PORT)) == 0


@needs_apache_bookies
class ChangeOfLogTest(ClusterCase):
    def change(self, nodes, load, log, left_on):
        """Returns when no log has a ledger on the old bookies."""

        def logs_left():
            return sum(node.get(left_on, 0) for node in nodes.status()["nodes"])

        wait_for(logs_left, "logs on the old bookies")
        self.done(nodes.run("cluster", "set", "log", log))
        self.done(nodes.run("cluster", "wait-healthy"))
        self.assertEqual(logs_left(), 0)
        load.wait_for_every_key()

    def test_there_and_back_under_a_writer(self):
        nodes = self.cluster(log="bookkeeper").start()
        ensemble = nodes.ensemble
        load = self.load(nodes.controllers)
        self.assertFalse(is_listening(nodes.hosts[1]))
        self.assertFalse(os.path.exists(os.path.join(nodes[1].directory, "journal")))

        self.change(nodes, load, "built-in", left_on="logs_on_bookkeeper")
        for bookie in ensemble.bookies.values():
            bookie.stop()
        load.wait_for_every_key()
        # Each node reads its logs again without the old bookies. Its command line still says --log bookkeeper.
        for number in NUMBERS:
            nodes[number].kill()
        for number in NUMBERS:
            nodes[number].launch()
        for number in NUMBERS:
            nodes[number].wait_until_ready()
        load.wait_for_every_key()

        for bookie in ensemble.bookies.values():
            bookie.launch()
        for name in ensemble.bookies:
            ensemble.wait_for_bookie(name)
        self.change(nodes, load, "bookkeeper", left_on="logs_on_built_in")
        wait_for(lambda: nodes.metric(1, "millrace_bookie_ledgers_count") == 0, "an empty built-in bookie")
        self.assertEqual(nodes[1].terminate(), 0)
        nodes[1].start()
        self.assertFalse(is_listening(nodes.hosts[1]))
        # One node can serve alone only if no log needs a built-in bookie.
        nodes[1].kill()
        nodes[2].kill()
        load.wait_for_every_key()
        print(load.finish(nodes[3].controller))

        # BookKeeper's own tools must understand the ledgers. Stop the nodes first, so that no ledger vanishes while the
        # shell reads.
        nodes[3].kill()
        listed = ensemble.shell("listledgers", "-meta")
        ours = listed.count(f"application=base64:{base64.b64encode(b'millrace').decode()}")
        self.assertGreater(ours, 0)
        self.assertEqual(ours, len(re.findall(r"ListLedgersCommand .*\bledgerId=", listed)))


if __name__ == "__main__":
    unittest.main()
