# SPDX-License-Identifier: Apache-2.0
"""Each of Kafka's clients gets back exactly what each one wrote: keys, values, headers, timestamps and nulls."""

import base64
import json
import time
import unittest

from confluent_kafka import KafkaError, Producer

from lib.harness import PATIENCE_S
from lib.kafka import NO_DELAY, kcat
from lib.kafka_clients import COMPRESSIONS, RARE, ClientCase, feed, named, place_of, read_log

EACH = 200


def outline(record):
    sizes = (-1 if record[field] is None else len(record[field]) // 2 for field in ("key", "value"))
    return " ".join(map(str, (*place_of(record), record["timestamp"], *sizes)))


class RecordsTest(ClientCase):
    def exchange(self, writers, readers):
        """`writers` are pairs of a client and a compression. All write one topic, which each reader then reads."""
        server = self.kafka_server(*NO_DELAY)
        self.create_topic("orders", 3)
        acked, plain_bytes = [], None
        for client, compression in writers:
            before = server.metrics()["millrace_kafka_produced_bytes_total"]
            first = len(acked) + (0 if client == "kafkajs" else RARE)
            acked += self.produce(client, "orders", range(first, first + EACH), {"compression.type": compression})
            stored = server.metrics()["millrace_kafka_produced_bytes_total"] - before
            # Some clients silently give up a compression if the server lacks certain old versions of its calls.
            plain_bytes = plain_bytes or stored
            if compression != "none":
                self.assertLess(stored, plain_bytes / 2, (client, compression))
        server.kill()
        server.start()
        for client in readers:
            with self.subTest(client):
                self.check_records(self.consume(client, "orders", client, len(acked)), acked)

        log = read_log(self.brokers, "orders")
        listed = kcat(self.brokers, "-C", "-t", "orders", "-e", "-f", "%p %o %T %K %S\n").decode().splitlines()
        self.assertCountEqual(listed, map(outline, log.values()))
        events = map(json.loads, self.cli("read", "kafka/orders", "--output", "json").splitlines())
        values = [
            one["payload"].encode() if "payload" in one else base64.b64decode(one["payload_base64"]) for one in events
        ]
        self.assertCountEqual(values, [bytes.fromhex(one["value"] or "") for one in log.values()])

    def test_java_and_python(self):
        writers = [("confluent", name) for name in ("none", *COMPRESSIONS)]
        self.exchange([*writers, ("java4", "snappy")], ["java4", "confluent"])

    def test_every_client_in_every_compression(self):
        clients = ["java3", "java4", "sarama"]
        # KafkaJS reads only gzip, so it has a test of its own.
        writers = [(client, name) for client in clients for name in COMPRESSIONS]
        self.exchange([("sarama", "none"), *writers], [*clients, "confluent"])

    def test_a_topic_limits_the_timestamps_of_its_producers(self):
        self.kafka_server()
        hour_ms = 3_600_000
        limits = (f"--set=message.timestamp.{side}.max.ms={hour_ms}" for side in ("before", "after"))
        self.create_topic("orders", 1, *limits)
        producer, codes = Producer({"bootstrap.servers": self.brokers, "log_level": 0}), []
        for hours in (-2, -0.5, 0.5, 2):
            timestamp = int(time.time() * 1000 + hours * hour_ms)
            producer.produce(
                "orders", timestamp=timestamp, on_delivery=lambda error, _: codes.append(error and error.code())
            )
            producer.flush(PATIENCE_S)
        self.assertEqual(codes, [KafkaError.INVALID_TIMESTAMP, None, None, KafkaError.INVALID_TIMESTAMP])
        self.assertEqual(len(read_log(self.brokers, "orders")), 2)

    def outlive_a_topic(self, client, settings):
        """The new topic does not know the producer, whose sequence numbers go on."""
        self.kafka_server()
        self.create_topic("orders", 1)
        producer = self.producer(client, "orders", settings)

        def write(numbers):
            feed(producer, numbers)
            producer.wait_for(lambda: len(producer.events()) == numbers.stop, "all replies")
            self.assertEqual(named(producer, "failed")[:1], [])

        write(range(10))
        self.cli("stream", "delete", "kafka/orders", "--seal")
        self.create_topic("orders", 1)
        write(range(10, 20))
        self.check_records(list(read_log(self.brokers, "orders").values()), producer.events()[10:])

    def test_an_idempotent_python_producer_goes_on_in_a_recreated_topic(self):
        self.outlive_a_topic("confluent", {"enable.idempotence": True})

    def test_a_java_producer_goes_on_in_a_recreated_topic(self):
        self.outlive_a_topic("java4", {})

    def test_kafkajs(self):
        self.exchange([("kafkajs", "none"), ("kafkajs", "gzip"), ("confluent", "gzip")], ["kafkajs", "confluent"])


if __name__ == "__main__":
    unittest.main()
