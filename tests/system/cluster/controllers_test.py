# SPDX-License-Identifier: Apache-2.0
"""The unmodified Java client changes streams while three controllers are killed in turn."""

import itertools
import subprocess
import unittest

from lib import SCALE
from lib.crashes import serve_crashes
from lib.harness import ControllerNode, StoreNode
from lib.java_cases import JavaCases
from lib.nodes import ClusterCase

KILLS = 3 * SCALE
STORES = (1, 2)
CONTROLLERS = (3, 4, 5)


class ControllersTest(ClusterCase, JavaCases):
    def controller_uri(self):
        return f"tcp://{self.nodes.controllers}"

    def test_the_java_client_works_while_controllers_are_killed_in_turn(self):
        self.nodes = self.cluster(count=0)
        for number in STORES + CONTROLLERS:
            self.nodes.add(number, kind=StoreNode if number in STORES else ControllerNode)
        self.nodes.start()
        turns = itertools.cycle(CONTROLLERS)
        dead = []

        def kill_the_next():
            # Each one stays down for a whole round, so the others must finish its workflows.
            if dead:
                self.nodes.restart(dead.pop())
            dead.append(next(turns))
            self.nodes.kill(dead[0])

        process = self.launch("administration", KILLS, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        kills = serve_crashes(process, kill_the_next)
        self.assert_done(process, "administration")
        self.assertEqual(kills, KILLS)


if __name__ == "__main__":
    unittest.main()
