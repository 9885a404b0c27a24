# SPDX-License-Identifier: Apache-2.0
"""Follows docs/operate/cluster.md and zookeeper.md, with the package's ZooKeeper, Debian's, and the default ports.

Each machine is a loopback address, and a directory that stands for its root.
"""

import json
import os
import re
import subprocess
import unittest
from pathlib import Path

from lib import raw_zookeeper
from lib.bookies import ZOOKEEPER_PORT, Java, apache, new_address
from lib.harness import MILLRACE, Node, Server, SystemTest, run, wait_for
from lib.machines import PackagedZooKeeper, install_zookeeper, mode_of
from lib.nodes import NUMBERS, needs_apache_bookies, needs_zookeeper
from lib.pages import blocks_of, run_commands
from lib.secure import Secrets

_, START_ZOOKEEPER, RUN_NODE = blocks_of("cluster.md", "Start it")
NODE_COMMAND = re.search(r"millrace (node .*)", RUN_NODE.replace("\\\n", ""))[1]
(REPLACE,) = blocks_of("zookeeper.md", "Replace Debian's ZooKeeper")
(PROTECT,) = blocks_of("zookeeper.md", "The password")
DATA = "/var/lib/millrace-zookeeper"
# Debian 12 and 13 have these versions.
FAULTY = [one for one in ("3.8.0", "3.9.3") if apache.ZOOKEEPER_JAR.with_name(f"zookeeper-{one}.jar").exists()]


@needs_zookeeper
@needs_apache_bookies
class FirstClusterTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.hosts = {number: new_address() for number in NUMBERS}
        self.program = install_zookeeper(self.path("usr"))
        os.mkdir(self.path("shared"))
        for number in NUMBERS:
            os.makedirs(self.on_machine(number, DATA))

    def on_machine(self, number, text):
        text = re.sub(r"zk(\d)", lambda name: self.hosts[int(name[1])], text)
        text = re.sub(r"0\.0\.0\.0|node1\.example\.org", self.hosts[number], text)
        text = re.sub(r"(--node-id|init) 1", rf"\1 {number}", text)
        text = re.sub(r"(?m)^millrace-zookeeper ", f"{self.program} --dir {DATA} ", text)
        text = re.sub(r"(?<![\w/])/var/lib/", self.path(f"machine{number}/var/lib/"), text)
        return text.replace("/mnt/millrace", self.path("shared"))

    def type(self, number, commands):
        """Runs a page's commands, except those for systemd."""
        commands = re.sub(r"(?m)^systemctl .*", "", self.on_machine(number, commands))
        return run_commands(f"cd {self.directory}\n{commands}", {})

    def launch(self, server):
        self.addCleanup(server.stop)
        server.launch()
        return server

    def start_packaged(self, number, commands):
        self.type(number, commands)
        return self.launch(PackagedZooKeeper(self, f"zookeeper{number}", self.program, self.on_machine(number, DATA)))

    def start_debians(self, number):
        data = Path(self.on_machine(number, "/var/lib/zookeeper"))
        data.mkdir()
        (data / "myid").write_text(f"{number}\n")
        members = "".join(f"server.{one}={host}:2888:3888\n" for one, host in self.hosts.items())
        settings = apache.zookeeper_settings(self.hosts[number], ZOOKEEPER_PORT)
        # No list keeps a server from answering srvr.
        (data / "zoo.cfg").write_text(f"{settings}{members}dataDir={data}\n4lw.commands.whitelist=ruok\n")
        main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        return self.launch(Java(self, f"debian{number}", apache.zookeeper_java(128), main, str(data / "zoo.cfg")))

    def wait_for_quorum(self, servers):
        for number, server in servers.items():
            server.wait_until_ready(lambda: mode_of(self.hosts[number]) in ("leader", "follower"))

    def node_command(self, number):
        return self.on_machine(number, NODE_COMMAND).split()

    def start_nodes(self, *security):
        nodes = [Node(self.path(f"node{number}")) for number in NUMBERS]
        for number, node in zip(NUMBERS, nodes, strict=True):
            self.addCleanup(node.close)
            command = " ".join(self.node_command(number))
            if security:
                command = command.replace("--security off", "")
            with open(node.log_path, "wb") as log:
                words = [MILLRACE, *command.split(), *security]
                node.process = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=log, text=True)
        self.controllers = ",".join(node.wait_until_ready().controller for node in nodes)
        return nodes

    def millrace(self, *command, stdin=b""):
        return self.done(run(*command, "--timeout", "100", controller=self.controllers, stdin=stdin)).out

    def write_one(self):
        self.millrace("scope", "create", "shop")
        self.millrace("stream", "create", "shop/orders")
        self.millrace("write", "shop/orders", stdin=b"one\n")

    def test_three_machines_serve_and_get_a_password_with_security(self):
        servers = {number: self.start_packaged(number, START_ZOOKEEPER) for number in NUMBERS}
        self.wait_for_quorum(servers)
        for server in servers.values():
            self.assertIn("maxSessionTimeout set to 40000", server.log())
            self.assertIn("Purge task started", server.log())
        nodes = self.start_nodes()
        for node, host in zip(nodes, self.hosts.values(), strict=True):
            self.assertEqual(node.console(), f"http://{host}:10090/")
        self.write_one()
        self.assertNotIn("ZooKeeper's", nodes[0].get("/health")[1])
        for number in NUMBERS:
            logs = Path(self.on_machine(number, f"{DATA}/zookeeper/version-2"))
            wait_for(lambda: list(logs.glob("log.*")), f"a transaction log in {logs}")

        secrets = Secrets(self.path("secrets"))
        first = f"{self.hosts[1]}:{ZOOKEEPER_PORT}"
        for is_protected in (False, True):
            for node in nodes:
                self.assertEqual(node.terminate(), 0)
            if is_protected:
                self.type(1, PROTECT)
            nodes = self.start_nodes(*secrets.options)
            self.assertEqual(self.done(secrets.run(self.controllers, "read", "shop/orders")).out, b"one\n")
            self.assertEqual("ZooKeeper's password" in secrets.get(nodes[0].http, "/health")[1], not is_protected)
            self.assertEqual(raw_zookeeper.read(first, "/millrace/cluster/nodes/1") is None, is_protected)
        save = (
            "cluster",
            "save-metadata",
            "--zookeeper",
            f"{first}/millrace",
            "--storage",
            f"file:{self.path('shared')}",
        )
        self.refused(run(*save), 1, "zookeeper.password in secrets-dir")
        self.done(run(*save, "--secrets-dir", str(secrets.directory)))

    @unittest.skipUnless(FAULTY, "needs a faulty version of Debian's ZooKeeper")
    def test_debians_ensemble_takes_only_a_recovery_and_is_replaced_in_service(self):
        servers = {number: self.start_debians(number) for number in NUMBERS}
        server = Server(self.path("standalone"), "--storage-dir", self.path("shared"), "--containers", "2")
        self.addCleanup(server.close)
        self.controllers = server.start().controller
        self.write_one()
        self.millrace("storage", "flush")
        self.assertEqual(server.terminate(), 0)
        self.wait_for_quorum(servers)

        node = self.node_command(1)
        place = [word for flag in ("--zookeeper", "--storage") for word in (flag, node[node.index(flag) + 1])]
        fault = f"{FAULTY[0]} at {self.hosts[3]}:{ZOOKEEPER_PORT}"
        self.refused(run(*node, controller=""), 1, "cannot create a cluster", fault)
        self.refused(run("cluster", "import", server.directory, *place), 1, "cannot create a cluster", fault)
        self.done(run("admin", "recover", *place))
        nodes = self.start_nodes()

        def warnings():
            return " ".join(json.loads(nodes[0].get("/health")[1]).get("warnings", []))

        wait_for(lambda: fault in warnings(), "/health to name the fault")
        for number in NUMBERS:
            servers[number].stop()
            servers[number] = self.start_packaged(number, REPLACE)
            self.wait_for_quorum(servers)
            self.millrace("stream", "create", f"shop/after{number}")
        self.assertEqual(self.millrace("read", "shop/orders"), b"one\n")

    def test_init_names_each_mistake(self):
        def init(*words):
            command = [self.program, "--dir", self.path("server"), "init", *words]
            return subprocess.run(command, capture_output=True, text=True)

        for words, cause in (
            (("4", "zk1", "zk2", "zk3"), "place in the list"),
            (("zk1", "zk2", "zk3"), "place in the list"),
            (("1", "zk1,zk2,zk3"), "with spaces"),
            (("1", "zk1:2181"), "give no ports"),
            (("1", "zk1", "zk2", "zk1"), "twice"),
        ):
            self.assertIn(cause, init(*words).stderr)
        self.assertEqual(init("2", "zk1", "[::1]", "zk3").returncode, 0)
        self.assertIn("has a server already", init("3", "zk1", "zk2", "zk3").stderr)
        self.assertEqual(Path(self.path("server/zookeeper/myid")).read_text(), "2\n")


if __name__ == "__main__":
    unittest.main()
