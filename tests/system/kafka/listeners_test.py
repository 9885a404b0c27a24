# SPDX-License-Identifier: Apache-2.0
"""Further listeners of the Kafka port, and Kafka's clients on a wrong port."""

import json
import os
import struct
import unittest

from lib.harness import MILLRACE, THREE_LOOPS, Server, connect, reserve_port, run, wait_for
from lib.kafka import KAFKA_PORT, KafkaCase, kcat, leaders
from lib.nodes import Nodes, needs_zookeeper
from lib.secure import Secrets

ADVICE = "a Kafka client uses the wrong port or protocol"


def request(key: int, body: bytes = b"") -> bytes:
    return struct.pack(">ihhih", 10 + len(body), key, 0, 1, -1) + body


def brokers_of(address: str) -> dict[int, str]:
    return {one["id"]: one["name"] for one in json.loads(kcat(address, "-L", "-J"))["brokers"]}


def advice_at(server: Server, address: str, secrets: Secrets | None = None) -> str:
    """Sends ApiVersions, and returns the rest of the log's line for that connection."""
    with connect(address, secrets.tls() if secrets else None) as peer:
        peer.sendall(request(18))
        return server.logged(rf"{ADVICE}.*peer=\S+:{peer.getsockname()[1]}\b(.*)\n")[1]


class StandaloneTest(KafkaCase):
    def test_each_reply_has_the_address_of_its_listener(self) -> None:
        near, far = reserve_port(), reserve_port()
        self.kafka_server(*THREE_LOOPS, "--kafka-listeners", f"near:{near}=near.test,far:{far}=[::1]:7")
        # The replies for so many partitions come from a cache.
        self.create_topic("wide", 420)
        metadata, find_coordinator, describe_cluster = (
            request(3, bytes(4)),
            request(10, b"\0\1g"),
            request(60, bytes(3)),
        )
        first = int(self.brokers.split(":")[1])
        for port, host, told in ((first, b"127.0.0.1", first), (near, b"near.test", near), (far, b"::1", 7)):
            with connect(f"127.0.0.1:{port}") as peer, peer.makefile("rb") as replies:
                for frame in (metadata, find_coordinator, describe_cluster):
                    peer.sendall(frame)
                    reply = replies.read(struct.unpack(">i", replies.read(4))[0])
                    self.assertIn(host + struct.pack(">i", told), reply[:200])

    def test_wrong_listeners_are_named(self) -> None:
        for text, why in (
            *((text, "NAME:PORT=HOST") for text in ("A://h:1", "a:1", "1=h", "a:0=h", "a:1=:2", "a:1=h:70000")),
            ("a:1=0.0.0.0", "can connect to"),
            ("a:1=h,A:2=h", "a name of its own"),
            ("a:1=h,b:1=h", "a port of its own"),
            ("a:9092=h", "a port of its own"),
            ("a:9090=h", "controller-port = 9090"),
        ):
            refusal = run("standalone", "--print-settings", "--kafka-port", "9092", "--kafka-listeners", text)
            self.refused(refusal, 2, "--kafka-listeners", why)
        self.refused(run("standalone", "--print-settings", "--kafka-listeners", "a:1=h"), 2, "needs --kafka-port")
        free = [f"--{name}-port=0" for name in ("controller", "segmentstore", "http", "kafka")]
        taken = f"--kafka-listeners=a:{self.kafka_server().ports[0]}=h"
        self.refused(run("standalone", "--data-dir", self.path("other"), *free, taken), 1, "--kafka-listeners chooses")

    def test_the_other_ports_name_the_kafka_port(self) -> None:
        server = self.kafka_server()
        for address in (server.controller, server.segmentstore, server.http):
            self.assertIn(f"{self.brokers}, with security.protocol=PLAINTEXT", advice_at(server, address))

    def test_a_server_without_the_port_names_its_setting(self) -> None:
        server = self.server()
        self.program("kcat", ["kcat", "-L", "-b", server.controller])
        server.logged(f"{ADVICE}.*--kafka-port")

    def test_a_listener_has_the_security_of_the_first(self) -> None:
        self.secrets = secrets = Secrets(self.path("secrets"))
        port = reserve_port()
        server = self.kafka_server("--kafka-listeners", f"far:{port}=far.test")
        with connect(f"127.0.0.1:{port}", secrets.tls()) as peer:
            self.assertIn(("DNS", "far.test"), peer.getpeercert()["subjectAltName"])
            peer.sendall(request(3, bytes(4)))
            self.assertEqual(peer.recv(1), b"")
        right = f"or far.test:{port} (far), with security.protocol=SASL_SSL"
        self.assertIn(right, advice_at(server, self.brokers))
        for address in (server.controller, server.segmentstore, server.http):
            self.assertIn(right, advice_at(server, address))
            self.assertIn(right, advice_at(server, address, secrets))


@needs_zookeeper
class ClusterTest(KafkaCase):
    def test_nodes_gain_a_listener_one_by_one(self) -> None:
        """With OLDER_MILLRACE, the last node begins with that release."""
        options = ("--kafka-port", str(KAFKA_PORT), "--containers", "3", "--rebalance-after-seconds", "1")
        nodes = Nodes(self.path("cluster"), *options, session_s=20)
        self.addCleanup(nodes.close)
        self.controller = nodes.controllers
        first, second = ({n: f"{host}:{port}" for n, host in nodes.hosts.items()} for port in (KAFKA_PORT, 9094))

        def with_listener(number: int) -> None:
            nodes.add(number, "--kafka-listeners", f"second:9094={nodes.hosts[number]}")

        # Node 3 creates the cluster, at its own level.
        nodes.add(3, executable=os.environ.get("OLDER_MILLRACE", MILLRACE)).launch()
        nodes[3].logged("joined the cluster")
        with_listener(1)
        with_listener(2)
        nodes.start(1, 2)
        self.create_topic("t", 12)
        wait_for(lambda: brokers_of(first[1]) == brokers_of(first[3]) == first, "all nodes on the first listener")
        self.assertEqual(brokers_of(second[1]), {1: second[1], 2: second[2]})
        self.assertNotIn(3, leaders(second[1], "t"))
        nodes[1].logged("a node lacks a Kafka listener.* node=3 listener=second")
        self.assertIn(second[1], advice_at(nodes[1], f"{nodes.hosts[1]}:3181"))

        self.assertEqual(nodes[3].terminate(), 0)
        with_listener(3)
        nodes.start(3)
        wait_for(lambda: brokers_of(second[1]) == second, "all nodes on the second listener")
        lines = [b"%d:x" % number for number in range(100)]
        kcat(second[3], "-P", "-t", "t", "-K:", "-X", "enable.idempotence=true", stdin=b"\n".join(lines))
        self.assertCountEqual(kcat(first[1], "-C", "-t", "t", "-K:", "-e").split(), lines)


if __name__ == "__main__":
    unittest.main()
