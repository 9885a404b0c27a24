# SPDX-License-Identifier: Apache-2.0
"""librdkafka's producer and consumer go on after a stale Metadata reply has left them at the wrong node."""

import contextlib
import itertools
import os
import re
import socket
import socketserver
import threading
import unittest
from pathlib import Path

from confluent_kafka import KafkaException
from confluent_kafka.admin import NewTopic

from lib.estate import PARTITIONS, Team, finish
from lib.harness import PATIENCE_S, wait_for
from lib.kafka import KAFKA_PORT
from lib.kafka_clients import ClientCase
from lib.nodes import NUMBERS, Nodes, needs_zookeeper

TOPICS = [f"topic-{number}" for number in range(10)]
# The clients do not use this topic, so only a reply with all topics has its name.
MARK = "unused"
LISTENER_PORT = 9094
# In a Metadata reply, the leader epoch -1 follows the leader.
LEADER = re.compile(rb"(?<=\0\0\0)[\1-\3](?=\xff{4})")


class Relay(socketserver.BaseRequestHandler):
    """Holds a list of all topics until a second one comes, and names other leaders in the first."""

    lock = threading.Lock()
    held = None

    def handle(self):
        with socket.create_connection((self.server.server_address[0], LISTENER_PORT)) as node:
            threading.Thread(target=self.pass_replies, args=(node,), daemon=True).start()
            with contextlib.suppress(OSError):
                while data := self.request.recv(65536):
                    node.sendall(data)

    def pass_replies(self, node):
        with contextlib.suppress(OSError), node.makefile("rb") as replies:
            while head := replies.read(4):
                reply = head + replies.read(int.from_bytes(head))
                with Relay.lock:
                    if MARK.encode() not in reply:
                        self.request.sendall(reply)
                    elif Relay.held is None:
                        Relay.held = self.request, LEADER.sub(lambda found: bytes([found[0][0] % 3 + 1]), reply)
                    else:
                        (client, stale), Relay.held = Relay.held, None
                        client.sendall(stale)
                        self.request.sendall(reply)


@needs_zookeeper
class StaleLeaderTest(ClientCase):
    def setUp(self):
        super().setUp()
        options = ("--kafka-port", str(KAFKA_PORT), "--containers", "3", "--rebalance-after-seconds", "1")
        self.nodes = self.enterContext(contextlib.closing(Nodes(self.path("cluster"), *options, session_s=20)))
        for number, host in self.nodes.hosts.items():
            relay = self.enterContext(socketserver.ThreadingTCPServer((host, 0), Relay))
            relay.daemon_threads = True
            threading.Thread(target=relay.serve_forever, daemon=True).start()
            self.addCleanup(relay.shutdown)
            self.brokers, relayed = f"{host}:{KAFKA_PORT}", f"{host}:{relay.server_address[1]}"
            self.nodes.add(number, "--kafka-listeners", f"relayed:{LISTENER_PORT}={relayed}")
        self.nodes.start()
        finish(self.admin().create_topics([NewTopic(name, PARTITIONS) for name in (*TOPICS, MARK)]).values())
        # On one core, the client often handles both replies before its other threads have moved a partition.
        cores = os.sched_getaffinity(0)
        os.sched_setaffinity(0, {min(cores)})
        self.team = Team(relayed, TOPICS)
        os.sched_setaffinity(0, cores)
        self.addCleanup(self.team.consumer.close)

    def pass_a_record_through_each_partition(self):
        for place in self.team.places:
            self.team.write(place)
        self.assertEqual(self.team.producer.flush(PATIENCE_S), 0)
        wait_for(lambda: self.team.check_records(0.1) or self.team.read == self.team.written, "all records")

    def confuse_until_a_node_helps(self, client):
        for attempt in itertools.count():
            self.pass_a_record_through_each_partition()
            if any("keeps asking a former leader" in Path(self.nodes[n].log_path).read_text() for n in NUMBERS):
                return
            self.assertLess(attempt, 100, "this librdkafka never stays at the wrong node")
            # The client still applies the held reply after this call has given up.
            self.assertRaises(KafkaException, client.list_topics, timeout=0.1)
            client.list_topics(timeout=PATIENCE_S)

    def test_a_producer(self):
        self.confuse_until_a_node_helps(self.team.producer)

    def test_a_consumer(self):
        self.confuse_until_a_node_helps(self.team.consumer)


if __name__ == "__main__":
    unittest.main()
