# SPDX-License-Identifier: Apache-2.0
"""The commands of docs/use/from-pravega.md against a real Pravega, in a network of its own."""

import re
import subprocess
import sys
import unittest

from lib import ROOT, namespaces
from lib.harness import PATIENCE_S, run, wait_for
from lib.mirrors import ORDERS, MirrorCase

sys.path.append(str(ROOT / "tests/bench"))
from peers_servers import Pravega, jars


class PravegaTest(MirrorCase):
    @classmethod
    def setUpClass(cls):
        jars("pravega")

    @namespaces.in_own_network
    def test_a_position_and_a_group_go_on_in_the_copy(self):
        pravega = Pravega(self.path("pravega"))
        self.addCleanup(pravega.close)
        pravega.start()
        source, target = pravega.controller, self.server().controller
        self.move_as_from_pravega(source, target)
        self.check_pravegas_client(pravega, target)

        self.cli(source, "stream", "create", "shop/short")
        self.cli(source, "write", "shop/short", stdin=b"a\n")
        self.cli(source, "stream", "seal", "shop/short")
        self.cli(target, "mirror", "--from", source, "--streams", "shop/short", "--finish")
        self.assertEqual(self.cli(target, "read", "shop/short", "--follow"), b"a\n")

        self.cli(target, "stream", "delete", ORDERS, "--seal")
        follow = ("mirror", "--from", source, "--streams", ORDERS)
        mirror = self.start_mirror(target, follow)
        self.written = self.cli(source, "read", ORDERS)
        self.wait_for_copy(target)
        mirror.kill()
        self.cli(source, "stream", "delete", ORDERS, "--seal")
        self.refused(run(*follow, controller=target), 1, "the source has deleted the stream")
        self.cli(source, "stream", "create", ORDERS)
        self.refused(run(*follow, controller=target), 1, "made it anew")

    def check_pravegas_client(self, pravega, target):
        def user(side, action):
            command = [*pravega.java, "-XX:TieredStopAtLevel=1", ROOT / "tests/system/mirror/PravegaUser.java"]
            return subprocess.check_output([*command, side, action], text=True, timeout=2 * PATIENCE_S)

        source = pravega.controller
        self.cli(source, "scope", "create", "java")
        self.cli(source, "stream", "create", "java/t")
        self.cli(source, "write", "java/t", stdin=b"a\nb\nc\n")
        self.assertEqual(re.findall(r"(?m)^event (.)", user(source, "2")), ["a", "b"])
        follow = ("mirror", "--from", source, "--streams", "java/*")
        self.start_mirror(target, follow)
        wait_for(lambda: run("read", "java/t", controller=target).out, "the copy", pause_s=0.2)
        self.assertIn("is a mirror stream or topic", user(target, "write"))
        self.cli(target, *follow, "--finish")
        self.assertEqual(re.findall(r"(?m)^event (.)", user(target, "1")), ["c"])


if __name__ == "__main__":
    unittest.main()
