# SPDX-License-Identifier: Apache-2.0
"""Follows "Start it" of docs/operate/cluster.md, with Debian's ZooKeeper and the default ports.

Each machine is a loopback address, and a directory that stands for its root.
"""

import contextlib
import os
import re
import subprocess
import textwrap
import types
import unittest
from pathlib import Path

from lib import ROOT
from lib.bookies import ZOOKEEPER_PORT, Java, apache, new_address
from lib.harness import MILLRACE, Node, SystemTest, connect, run, wait_for
from lib.nodes import NUMBERS, needs_zookeeper

STEPS = (ROOT / "docs/operate/cluster.md").read_text().split("\n## Start it\n")[1].split("\n## ")[0]
ZOO_CFG = textwrap.dedent(re.search(r"```ini\n(.*?) *```", STEPS, re.DOTALL)[1])
SETTINGS = dict(line.split("=") for line in ZOO_CFG.splitlines() if not line.startswith("#"))
(MYID,) = re.findall(r"echo 1 > (\S+)", STEPS)
NODE_COMMAND = re.search(r"millrace (node .*)", STEPS.replace("\\\n", ""))[1]
# The main class that Debian's service starts.
QUORUM_PEER = "org.apache.zookeeper.server.quorum.QuorumPeerMain"


@needs_zookeeper
class FirstClusterTest(SystemTest):
    def setUp(self):
        super().setUp()
        # Check this before a server starts, because it would listen on all addresses.
        self.assertEqual(SETTINGS["admin.enableServer"], "false")
        self.hosts = {number: new_address() for number in NUMBERS}

    def on_machine(self, number, text):
        text = re.sub(r"zk(\d)", lambda name: self.hosts[int(name[1])], text)
        text = re.sub(r"0\.0\.0\.0|node1\.example\.org", self.hosts[number], text)
        text = re.sub(r"/(etc|var)/", lambda folder: self.path(f"machine{number}{folder[0]}"), text)
        return text.replace("/mnt/millrace", self.path("shared")).replace("--node-id 1", f"--node-id {number}")

    def start_zookeeper(self, number):
        # The package makes this link, so it decides where a server finds its number.
        link, myid = (Path(self.on_machine(number, path)) for path in ("/var/lib/zookeeper/myid", MYID))
        for file in (link, myid):
            file.parent.mkdir(parents=True)
        link.symlink_to(self.on_machine(number, "/etc/zookeeper/conf/myid"))
        myid.write_text(f"{number}\n")
        config = myid.with_name("zoo.cfg")
        config.write_text(self.on_machine(number, ZOO_CFG) + f"clientPortAddress={self.hosts[number]}\n")
        place = types.SimpleNamespace(directory=self.directory)
        server = Java(place, f"zookeeper{number}", apache.zookeeper_java(128), QUORUM_PEER, str(config))
        self.addCleanup(server.stop)
        server.launch()
        return server

    def mode_of(self, number):
        with contextlib.suppress(OSError), connect(f"{self.hosts[number]}:{ZOOKEEPER_PORT}") as server:
            server.sendall(b"srvr\n")
            with server.makefile() as answer:
                return "".join(re.findall(r"Mode: (\w+)", answer.read()))

    def start_node(self, number):
        node = Node(self.path(f"node{number}"))
        self.addCleanup(node.close)
        with open(node.log_path, "wb") as log:
            command = [MILLRACE, *self.on_machine(number, NODE_COMMAND).split()]
            node.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
        return node

    def test_three_machines_serve_and_keep_their_metadata_in_var_lib(self):
        os.mkdir(self.path("shared"))
        servers = {number: self.start_zookeeper(number) for number in NUMBERS}
        for number, server in servers.items():
            server.wait_until_ready(lambda: self.mode_of(number) in ("leader", "follower"))
            self.assertIn("maxSessionTimeout set to 40000", server.log())
            self.assertIn("Purge task started", server.log())
        nodes = [self.start_node(number) for number in NUMBERS]
        for node, host in zip(nodes, self.hosts.values(), strict=True):
            self.assertEqual(node.wait_until_ready().console(), f"http://{host}:10090/")
        # Debian 12 has this version.
        if apache.ZOOKEEPER_JAR.with_name("zookeeper-3.8.0.jar").exists():
            for host in self.hosts.values():
                nodes[0].logged(rf"can lose a committed write.* server={host}:{ZOOKEEPER_PORT} version=3\.8\.0\s")

        def millrace(*command, stdin=b""):
            controllers = ",".join(node.controller for node in nodes)
            return self.done(run(*command, "--timeout", "100", controller=controllers, stdin=stdin)).out

        millrace("scope", "create", "shop")
        millrace("stream", "create", "shop/orders")
        millrace("write", "shop/orders", stdin=b"one\n")
        self.assertEqual(millrace("read", "shop/orders"), b"one\n")
        for number in NUMBERS:
            logs = Path(self.on_machine(number, "/var/lib/zookeeper/version-2"))
            wait_for(lambda: list(logs.glob("log.*")), f"a transaction log in {logs}")


if __name__ == "__main__":
    unittest.main()
