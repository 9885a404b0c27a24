# SPDX-License-Identifier: Apache-2.0
"""Nine real nodes get three zones under load, and then lose the leader's zone with its disks.

The nodes have the default session, and ZooKeeper lies outside the lost zone.
"""

import shutil
import signal
import sys
import time
import unittest

from lib.harness import wait_for
from lib.nodes import ClusterCase, cluster_status

ALL = range(1, 10)
PAUSE_MAX_S = 10


def zone_of(number):
    return "abc"[number % 3]


class ZoneLossTest(ClusterCase):
    def lose_a_zone(self, nodes, load, signal_number):
        status = nodes.wait_for_status(lambda now: now["zones"] and not now["warnings"], "spread copies")
        self.assertEqual(sorted(zone["containers"] for zone in status["zones"]), [5, 5, 6])
        lost = [number for number in ALL if zone_of(number) == zone_of(status["leader"])]
        left = [number for number in ALL if number not in lost]
        load.take_longest_pause()

        began = time.monotonic()
        for number in lost:
            nodes[number].process.send_signal(signal_number)
        witness = nodes[left[0]].controller
        wait_for(
            lambda: all(place["node"] in left for place in cluster_status(witness)["places"]), "a failover", pause_s=0.2
        )
        served_s = time.monotonic() - began
        pause_s = load.take_longest_pause()
        for number in lost:
            nodes[number].kill()
            shutil.rmtree(nodes[number].directory)

        status = nodes.wait_for_status(lambda now: now["under_replicated"] == 0, "three copies in two zones")
        self.assertEqual(status["unspread"], status["containers"])
        self.assertIn("in 2 zones", status["warnings"][0])
        outcome = load.finish(",".join(nodes[number].controller for number in left))
        print(f"\n{outcome}; all served within {served_s:.1f} s; longest pause {pause_s:.1f} s", file=sys.stderr)
        self.assertLess(max(served_s, pause_s), PAUSE_MAX_S)

    def test_a_zone_goes_silent(self):
        nodes = self.cluster(count=0, session_s=10)
        for number in ALL:
            nodes.add(number, "--zone", zone_of(number))
        nodes.start()
        self.lose_a_zone(nodes, self.load(nodes.controllers), signal.SIGSTOP)

    def test_a_running_cluster_gets_zones_and_one_is_killed(self):
        nodes = self.cluster(count=len(ALL), session_s=10).start()
        load = self.load(nodes.controllers)
        for number in ALL:
            self.assertEqual(nodes[number].terminate(), 0)
            nodes.add(number, "--zone", zone_of(number))
            nodes.start(number)
        self.lose_a_zone(nodes, load, signal.SIGKILL)


if __name__ == "__main__":
    unittest.main()
