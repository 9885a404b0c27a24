# SPDX-License-Identifier: Apache-2.0
"""Many containers on nodes with three event loops each."""

import unittest

from lib import SCALE
from lib.harness import THREE_LOOPS
from lib.nodes import ClusterCase

CONTAINERS = min(128 * SCALE, 1024)


class ManyContainersTest(ClusterCase):
    def test_no_event_is_lost_in_a_hand_over_or_a_crash(self):
        # On a busy machine, a short session would end now and then and cause failovers.
        nodes = self.cluster(*THREE_LOOPS, "--containers", str(CONTAINERS), session_s=20).start()
        load = self.load(nodes.controllers)
        self.assertEqual(nodes[1].terminate(), 0, nodes[1].log_tail())
        places = nodes.status()["places"]
        self.assertEqual({place["node"] for place in places}, {2, 3}, "the node hands all over before it ends")
        load.wait_for_every_key()
        nodes.kill(2)
        nodes.restart(2)
        load.wait_for_every_key()
        nodes.wait_until_shared_by(2, 3)
        load.finish()


if __name__ == "__main__":
    unittest.main()
