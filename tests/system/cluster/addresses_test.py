# SPDX-License-Identifier: Apache-2.0
"""Addresses that lead to another node than the wanted one, and nodes that have two names."""

import ipaddress
import unittest
from functools import partial
from pathlib import Path

from lib import raw_zookeeper
from lib.bookies import new_address
from lib.harness import PATIENCE_S, run, spawn, wait_for, with_enough_time
from lib.nodes import ClusterCase

EVENTS = b"".join(b"%d\n" % number for number in range(100))


def findings(status):
    return [one["sentence"] for node in status["nodes"] for one in node["troubles"] if one["part"] == "addresses"]


class AddressesTest(ClusterCase):
    def write_and_read(self, controller, stream):
        self.done(run("stream", "create", stream, "--segments", "6", controller=controller))
        self.done(run("write", stream, stdin=EVENTS, controller=controller))
        self.assertCountEqual(self.done(run("read", stream, controller=controller)).out.split(), EVENTS.split())

    def test_a_node_of_another_cluster_is_recognised_on_every_port(self):
        nodes = self.cluster("--containers", "3", log="built-in")
        other = self.cluster("--containers", "1", name="other", count=0, log="built-in", ensemble=nodes.ensemble)
        for number in (3, 4):
            other.add(number).launch()
        nodes.start(1, 2)
        other[3].wait_until_ready()
        self.done(nodes.run("scope", "create", "s"))
        # Two nodes would evict the third before it is asked for a segment. One of two is no majority.
        nodes[2].terminate()
        # As with a name service that still has the address of another machine.
        nodes.add(3, "--advertise-inside", other.hosts[3]).launch()
        nodes.wait_until_shared_by(1, 3)
        waiting = spawn(
            "stream", "create", "s/waits", "--segments", "12", "--timeout", "2m", controller=f"{nodes.hosts[1]}:9090"
        )
        self.addCleanup(waiting.kill)

        def is_logged(port):
            return f"answers at {other.hosts[3]}:{port}, not " in Path(nodes[1].log_path).read_text()

        for port in (12345, 9090, 3181):
            wait_for(lambda port=port: is_logged(port), f"the stranger at port {port}", pause_s=0.2)
        nodes.wait_for_status(findings, "the cause in the status")
        for number in (3, 4):
            self.assertEqual(other.metric(number, "millrace_segmentstore_segments_count"), 0)

        nodes.kill(3)
        nodes.add(3).launch()
        nodes.wait_for_status(lambda status: not findings(status), "the cause to go")
        self.assertEqual(waiting.wait(PATIENCE_S), 0)
        self.write_and_read(nodes.controllers, "s/after")

    def test_a_client_that_calls_the_inside_name_gets_inside_addresses(self):
        # Nothing listens at the advertised addresses. An inside name spells the node's address as one number.
        nodes = self.cluster("--containers", "2", count=2, log="built-in")
        advertised = {number: new_address() for number in (1, 2)}
        inside = {number: str(int(ipaddress.ip_address(host))) for number, host in nodes.hosts.items()}
        for number in (1, 2):
            nodes.add(number, "--advertise", advertised[number], "--advertise-inside", inside[number])
        nodes.start()
        self.done(run("scope", "create", "s", controller=f"{inside[1]}:9090"))
        self.write_and_read(f"{inside[1]}:9090", "s/t")
        outside = with_enough_time(partial(nodes.run, "read", "s/t"), ":12345")
        self.assertTrue(any(f"{host}:12345" in outside.err for host in advertised.values()), outside)

    def test_a_node_exits_if_its_next_session_finds_another_cluster(self):
        nodes = self.cluster("--containers", "1", count=2, log="built-in").start()
        zookeeper, path = nodes.zookeeper.split("/")
        nodes.kill(2)
        nodes[1].freeze()
        wait_for(
            lambda: raw_zookeeper.ask(zookeeper, raw_zookeeper.GET_DATA, f"/{path}/cluster/nodes/1", b"\0")[0],
            "the session to end",
            pause_s=0.5,
        )
        # The last value of a protobuf field counts, and field 2 is the cluster's id.
        settings = raw_zookeeper.read(zookeeper, f"/{path}/cluster")
        raw_zookeeper.write(zookeeper, f"/{path}/cluster", settings + b"\x12\x10" + b"\xab" * 16)
        nodes[1].thaw()
        self.assertEqual(nodes[1].wait(), 1)
        self.assertIn("now holds cluster abab", nodes[1].log_tail())

    def test_two_nodes_swap_their_addresses(self):
        nodes = self.cluster("--containers", "3", log="built-in").start()
        self.done(nodes.run("scope", "create", "s"))
        self.write_and_read(nodes.controllers, "s/before")
        hosts = dict(nodes.hosts)
        for number in (1, 2):
            nodes.kill(number)
        for number in (1, 2):
            nodes.add(number, host=hosts[3 - number]).launch()
        self.done(nodes.run("cluster", "wait-healthy", "--timeout-seconds", "60"))
        self.assertCountEqual(self.done(nodes.run("read", "s/before")).out.split(), EVENTS.split())
        self.write_and_read(nodes.controllers, "s/after")


if __name__ == "__main__":
    unittest.main()
