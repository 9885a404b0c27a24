# SPDX-License-Identifier: Apache-2.0
"""The second HTTP port. Each test has a loopback address of its own, so its servers can use the default ports."""

import socket
import ssl
import unittest
import urllib.error
import urllib.request

from lib.bookies import listens, new_address
from lib.harness import (
    PATIENCE_S,
    ControllerNode,
    Node,
    SegmentStore,
    Server,
    StoreNode,
    SystemTest,
    reserve_port,
    wait_for,
)

BLOCKED = "browsers block the only HTTP port; choose another with --http-port +port="


class HttpPortsTest(SystemTest):
    def setUp(self):
        super().setUp()
        self.host = new_address()

    def launch(self, *options, kind=Server, ports=(9090, 12345, None)):
        server = kind(self.path(kind.__name__), "--bind", self.host, *options, ports=ports)
        self.addCleanup(server.close)
        server.launch()
        return server

    def status_of(self, url, context=None):
        try:
            with urllib.request.urlopen(url, timeout=PATIENCE_S, context=context) as reply:
                return reply.status
        except urllib.error.HTTPError as refused:
            with refused:
                return refused.code

    def test_both_ports_serve_the_same_pages(self):
        server = self.launch().wait_until_ready()
        self.assertEqual((server.http, server.console()), (f"{self.host}:10080", f"http://{self.host}:10090/"))
        for port in (10080, 10090):
            for path in ("/health", "/metrics", "/v1/scopes"):
                self.assertEqual(self.status_of(f"http://{self.host}:{port}{path}"), 200)
        self.assertEqual(server.terminate(), 0)
        self.assertNotIn("HTTP port", server.log_tail())

    def test_the_second_port_demands_tls_and_a_user(self):
        server = self.launch("--security", "on").wait_until_ready()
        self.assertEqual(server.console(), f"https://{self.host}:10090/")
        tls = ssl.create_default_context(cafile=f"{server.directory}/secrets/ca.pem")
        for path, status in (("health", 200), ("metrics", 401), ("v1/scopes", 401)):
            self.assertEqual(self.status_of(server.console() + path, tls), status)

    def test_a_server_without_a_console_offers_none(self):
        for kind, options in ((SegmentStore, ()), (Server, ("--http-api", "off"))):
            server = self.launch(*options, kind=kind).wait_until_ready()
            self.assertEqual(self.status_of(server.logged(r"second HTTP port is ready +url=(\S+)\s")[1]), 200)
            self.assertEqual(server.terminate(), 0)
            self.assertNotIn("console", server.log_tail())

    def test_each_role_of_a_cluster_has_it(self):
        # The ports open before ZooKeeper answers.
        cluster = ("--zookeeper", f"127.0.0.1:{reserve_port()}/m", "--storage", f"file:{self.path('storage')}")
        for kind in (Node, ControllerNode, StoreNode):
            server = self.launch(*cluster, kind=kind)
            wait_for(lambda: listens(self.host, 10090), f"the second port of {kind.COMMAND}")
            self.assertEqual(self.status_of(f"http://{self.host}:10090/metrics"), 200)
            self.assertEqual(server.terminate(), 0)

    def test_a_given_port_is_the_only_one(self):
        for port in (10080, 6000, 10081):
            server = self.launch(ports=(9090, 12345, port)).wait_until_ready()
            self.assertFalse(listens(self.host, 10090))
            server.logged(f"url=http://{self.host}:{port}/" if port == 10081 else f"{BLOCKED}{port}")
            server.kill()

    def test_a_busy_second_port_is_a_warning(self):
        with socket.create_server((self.host, 10090)):
            server = self.launch().wait_until_ready()
        server.logged("second HTTP port stays closed.*10090")
        server.logged(f"{BLOCKED}10080")
        self.assertEqual(server.get("/health")[0], 200)

    def test_another_setting_may_name_its_number(self):
        server = self.launch(ports=(10090, 12345, None)).wait_until_ready()
        self.assertEqual(server.controller, f"{self.host}:10090")
        server.logged(f"{BLOCKED}10080")


if __name__ == "__main__":
    unittest.main()
