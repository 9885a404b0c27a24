# SPDX-License-Identifier: Apache-2.0
"""A cluster rolls from the release in OLDER_MILLRACE to this version under Kafka's clients, while its topics scale.

An idempotent producer writes orders, a group's member copies them in transactions, and a consumer follows the copies.
"""

import os
import signal
import sys
import time
import unittest

from lib.harness import MILLRACE, PATIENCE_S
from lib.kafka import Program
from lib.kafka_programs import SOURCES
from lib.kafka_storms import StormCase
from lib.nodes import NUMBERS, Nodes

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


if __name__ == "__main__":
    unittest.main()
