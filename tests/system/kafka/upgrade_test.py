# SPDX-License-Identifier: Apache-2.0
"""A cluster rolls from the release in OLDER_MILLRACE to this version under Kafka's clients, while its topics scale.

An idempotent producer writes orders, a group's member copies them in transactions, and a consumer follows the copies.
Workers of a queue use nodes of both versions.
"""

import os
import signal
import sys
import time
import unittest

from lib.harness import MILLRACE, PATIENCE_S, run
from lib.kafka import Program
from lib.kafka_programs import SOURCES
from lib.kafka_storms import StormCase
from lib.nodes import NUMBERS, Nodes
from lib.queues import QueueCase
from lib.rest_client import Rest

OLDER = os.environ.get("OLDER_MILLRACE")


@unittest.skipUnless(OLDER, "needs OLDER_MILLRACE")
class RollingUpgradeTest(StormCase):
    EXITS = (-signal.SIGALRM,)

    def kafka_cluster(self, *options: str) -> Nodes:
        # On a busy machine, a short session would end now and then and cause failovers.
        return super().kafka_cluster(*options, "--containers", "6", executable=OLDER, session_s=20)

    def launch(self, name: str) -> Program:
        return self.program(name, [sys.executable, SOURCES / "confluent_copier.py", self.brokers, self.GROUP, name])

    def replace_node(self, number: int, executable: str) -> None:
        self.supervise(self.is_exposed, "an open transaction")
        self.assertEqual(self.nodes[number].terminate(), 0)
        self.nodes[number].executable = executable
        self.nodes.start(number)
        self.cli("cluster", "wait-healthy", "--timeout-seconds", PATIENCE_S)
        # The other version must read this one's snapshots too, and not only its logs.
        self.cli("storage", "flush")

    def raise_level(self) -> None:
        self.freeze_instance()
        self.cli("cluster", "finish-upgrade")
        self.instance.process.send_signal(signal.SIGCONT)

    def test_each_record_is_copied_once(self) -> None:
        self.start_storm()
        self.struck_at = time.monotonic()
        self.catch_up()
        level = self.nodes.status()["level"]
        # Until the upgrade is finished, a node can go back.
        for number, executable in ((1, MILLRACE), (1, OLDER), *((number, MILLRACE) for number in NUMBERS)):
            self.strike(self.replace_node, number, executable)
        self.assertEqual(self.nodes.status()["level"], level)
        self.strike(self.raise_level)
        status = self.nodes.status()
        self.assertEqual({node["level"] for node in status["nodes"]}, {status["level"]})
        self.strike(self.kill_node, 2)
        self.end_storm()
        self.check_outputs()
        self.assertCountEqual(self.read("orders"), self.orders.acknowledged)


@unittest.skipUnless(OLDER, "needs OLDER_MILLRACE")
class MixedQueueTest(QueueCase):
    def test_each_node_takes_and_settles_for_each_other(self) -> None:
        self.nodes = self.kafka_cluster("--containers", "6", executable=OLDER, session_s=20)
        self.assertEqual(self.nodes[1].terminate(), 0)
        self.nodes[1].executable = MILLRACE
        self.nodes.start(1)
        self.cli("cluster", "wait-healthy", "--timeout-seconds", PATIENCE_S)
        self.create_topic("jobs", 12)
        self.produce(120, keys=60)
        for number in (1, 2):
            self.create_queue(f"http{number}", "--order", "none")
            rest, queue, left = Rest(self.nodes[number].http), {"scope": "kafka", "id": f"http{number}"}, 120
            while left > 0:
                receipts = [one["receipt"] for one in rest("takeRecords", **queue, limit=100, wait=60)["records"]]
                self.assertTrue(receipts)
                self.assertEqual(rest("settleRecords", {"accept": receipts}, **queue)["done"], receipts)
                left -= len(receipts)
            self.wait_for_queue(f"http{number}", waiting=0, locked=0, dead=0)
        for number, executable in ((1, OLDER), (2, MILLRACE)):
            self.create_queue(f"work{number}", "--order", "key")
            words = ("work", f"kafka/work{number}", "--until-idle", "0", "--parallel", "4", "--", "echo")
            done = run(*words, controller=self.nodes[number].controller, executable=executable)
            self.assertEqual((done.code, done.out), (0, b"\n" * 120), done.err)


if __name__ == "__main__":
    unittest.main()
