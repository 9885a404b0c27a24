# SPDX-License-Identifier: Apache-2.0
"""Kafka Streams and Connect run with the manual's permissions, which give them nothing on the scope."""

import json
import unittest
from pathlib import Path

from lib.harness import run
from lib.kafka import JAVA, NO_DELAY, KafkaCase
from lib.kafka_connect import Worker
from lib.kafka_programs import SOURCES, jars, order
from lib.pages import words_of
from lib.secure import Secrets


class PrefixesTest(KafkaCase):
    def start(self, user: str) -> dict[str, str]:
        """Starts a server with ten orders, and returns the user's settings for Java."""
        self.secrets = Secrets(self.path("secrets"))
        place = {"--data-dir": "--secrets-dir", "data": self.path("secrets")}
        _, *add = words_of("permissions.md", "Prefixes", f"millrace user add {user}", place)
        password = self.done(run(*add, "--generate", "--scram")).out.decode().strip()
        self.running = self.kafka_server(*NO_DELAY, "--audit-dir", self.path("audit"))
        for topic in ("orders", "counts"):
            self.create_topic(topic, 1)
        self.cli("write", "kafka/orders", stdin="".join(f"{order(number)[1]}\n" for number in range(10)).encode())
        module = "org.apache.kafka.common.security.scram.ScramLoginModule"
        return {
            "bootstrap.servers": self.brokers,
            "security.protocol": "SASL_SSL",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.secrets.pem,
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.jaas.config": f'{module} required username="{user}" password="{password}";',
        }

    def has_ten_records(self, topic: str) -> bool:
        return len(self.secrets.run(self.controller, "read", f"kafka/{topic}").out.splitlines()) == 10

    def assert_no_refusal(self) -> None:
        self.running.terminate()
        self.assertEqual(Path(self.path("audit/refusals.jsonl")).read_text(), "")

    def test_streams_counts_exactly_once(self) -> None:
        settings = self.start("tally") | {"application.id": "tally", "state.dir": self.path("state")}
        java = [*JAVA, "-Xmx256m", f"-Djava.io.tmpdir={self.directory}", "-cp", f"{jars('streams')}/*"]
        file = self.properties("streams.properties", settings)
        streams = self.program("streams", [*java, SOURCES / "streams/CountOrders.java", file])
        streams.wait_for(lambda: self.has_ten_records("counts"), "ten counts")
        self.assert_no_refusal()

    def test_connect_runs_a_source_exactly_once(self) -> None:
        login = self.start("connect")
        settings = {
            f"{client}{key}": value
            for client in ("", "producer.", "consumer.", "admin.")
            for key, value in login.items()
        }
        settings |= {
            f"{part}.converter": "org.apache.kafka.connect.converters.ByteArrayConverter" for part in ("key", "value")
        }
        worker = Worker(
            self, "worker", f"{jars('mirror_maker')}/*", settings | {"exactly.once.source.support": "enabled"}
        )
        config = {f"{side}.cluster.{key}": value for side in ("source", "target") for key, value in login.items()}
        config |= {
            "connector.class": "MirrorSourceConnector",
            "topics": "orders",
            "source.cluster.alias": "connect",
            "consumer.isolation.level": "read_committed",
            "emit.offset-syncs.enabled": "false",
            "sync.topic.acls.enabled": "false",
        }
        worker.wait_for("/connectors", json.dumps({"name": "copy", "config": config}).encode())
        worker.program.wait_for(lambda: self.has_ten_records("connect.orders"), "ten copies")
        self.assert_no_refusal()


if __name__ == "__main__":
    unittest.main()
