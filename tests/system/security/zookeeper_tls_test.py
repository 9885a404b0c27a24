# SPDX-License-Identifier: Apache-2.0
"""The manual's tunnel to ZooKeeper's TLS port, with a real ZooKeeper that has no other port."""

import contextlib
import os
import shutil
import ssl
import subprocess
import unittest
from pathlib import Path

from lib.harness import MILLRACE, SystemTest, connect, reserve_port, run, wait_for
from lib.machines import SMALL_JAVA, install_zookeeper
from lib.nodes import needs_apache_bookies
from lib.pages import blocks_of, run_commands
from lib.secure import write_private

from local_cluster import apache


@needs_apache_bookies
@unittest.skipUnless(shutil.which("stunnel4"), "needs Debian's package stunnel4")
class TunnelTest(SystemTest):
    def launch(self, name: str, command: list[str], port: int) -> None:
        log = Path(self.path(f"{name}.log"))
        with log.open("wb") as out:
            process = subprocess.Popen(command, cwd=self.directory, stdout=out, stderr=out)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        wait_for(lambda: process.poll() is not None or apache.listens("127.0.0.1", port), name, pause_s=0.2)
        self.assertIsNone(process.poll(), log.read_text()[-2000:])

    def test_a_cluster_serves_through_it_and_a_stranger_stays_out(self) -> None:
        secure, local = reserve_port(), reserve_port()
        ours = {
            "=2281": f"={secure}",
            "zk1.example.org:2281": f"127.0.0.1:{secure}",
            "127.0.0.1:2181": f"127.0.0.1:{local}",
            "/etc/zookeeper/tls": self.path("zk1"),
            "/etc/stunnel/tls": self.path("node1"),
        }
        commands, server, tunnel = blocks_of("security.md", "Encrypt ZooKeeper's traffic")
        for theirs, here in ours.items():
            self.assertIn(theirs, server + tunnel)
            server, tunnel = server.replace(theirs, here), tunnel.replace(theirs, here)
        run_commands(f"cd {self.directory}\n{commands}", {})
        server += "secureClientPortAddress=127.0.0.1\n"
        write_private(self.path("server.cfg"), server)
        program = install_zookeeper(self.path("package"))
        self.launch("zookeeper", ["env", SMALL_JAVA, program, "--dir", self.directory, "serve"], secure)
        self.launch(
            "tunnel",
            ["stunnel4", write_private(self.path("tunnel.conf"), f"foreground = yes\nsyslog = no\n{tunnel}")],
            local,
        )

        shared = ["--zookeeper", f"127.0.0.1:{local}/millrace", "--storage", f"file:{self.path('storage')}"]
        shared += ["--zookeeper-password-file", write_private(self.path("password"), "a password")]
        for number in ("1", "2"):
            controller = reserve_port()
            node = [os.path.abspath(MILLRACE), "node", *shared, "--node-id", number, "--data-dir", f"data{number}"]
            node += ["--copies", "2", "--bind", "127.0.0.1", "--controller-port", str(controller)]
            for port in ("segmentstore", "http", "ledger"):
                node += [f"--{port}-port", str(reserve_port())]
            self.launch(f"node{number}", node, controller)
        for command in ("scope create s", "stream create s/t", "write s/t", "read s/t"):
            done = self.done(run(*command.split(), controller=f"127.0.0.1:{controller}", stdin=b"one\n"))
        self.assertEqual(done.out, b"one\n")

        stranger = ssl.create_default_context(cafile=self.path("node1/ca.pem"))

        # With TLS 1.3, only the first read shows that the server has refused the client.
        def version() -> bytes:
            with (
                contextlib.suppress(ssl.SSLError, ConnectionError),
                connect(f"127.0.0.1:{secure}", stranger, "zk1.example.org") as link,
            ):
                link.sendall(b"srvr")
                return link.recv(100)
            return b""

        self.assertEqual(version(), b"")
        stranger.load_cert_chain(self.path("node1/node.pem"), self.path("node1/node.key"))
        self.assertIn(b"Zookeeper version", version())


if __name__ == "__main__":
    unittest.main()
