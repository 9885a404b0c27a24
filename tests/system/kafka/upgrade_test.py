# SPDX-License-Identifier: Apache-2.0
"""A cluster rolls from the release in OLDER_MILLRACE to this version under Kafka's clients, while its topics scale.

An idempotent producer writes orders, a group's member copies them in transactions, and a consumer follows the copies.
"""

import os
import signal
import sys
import time
import unittest

from lib.harness import MILLRACE, PATIENCE_S, wait_for
from lib.kafka import KafkaCase, Program
from lib.kafka_programs import SOURCES
from lib.kafka_storms import StormCase
from lib.nodes import NUMBERS, Nodes
from lib.secure import Secrets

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
class UsersFileTest(KafkaCase):
    def test_nodes_warn_of_append_until_the_upgrade_is_finished(self) -> None:
        secrets = Secrets(self.path("secrets"))
        self.secrets = secrets  # type: ignore[assignment]
        nodes = self.kafka_cluster("--containers", "3", executable=OLDER, session_s=20, log="built-in")
        for number in NUMBERS:
            self.assertEqual(nodes[number].terminate(), 0)
            nodes[number].executable = MILLRACE
            nodes.start(number)

        def warns() -> bool:
            return "users file with APPEND" in secrets.get(nodes[1].http, "/health", secrets.basic("admin"))[1]

        self.assertFalse(warns())
        secrets.add_user("producer", "prn::*,APPEND")
        wait_for(warns, "the warning", pause_s=0.5)
        self.cli("cluster", "finish-upgrade")
        wait_for(lambda: not warns(), "the warning's end", pause_s=0.5)


if __name__ == "__main__":
    unittest.main()
