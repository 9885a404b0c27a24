# SPDX-License-Identifier: Apache-2.0
"""Kafka Streams loses each node, and then its own disk. It restores its store from a cleaned changelog."""

import unittest

from confluent_kafka import TopicPartition

from lib.harness import PATIENCE_S
from lib.kafka import JAVA
from lib.kafka_programs import PARTITIONS, SOURCES, ProgramCase, jars, newest

CHANGELOG = "seen-bits-changelog"
REPARTITIONED = "seen-digits-repartition"


def ids_in(records):
    """Returns the orders that the newest bits name."""
    bits = {int(digit): int(value, 16) for digit, value in newest(records).items()}
    return {at * 10 + digit for digit, word in bits.items() for at in range(word.bit_length()) if word >> at & 1}


class StreamsTest(ProgramCase):
    def start_streams(self, name):
        settings = {
            "bootstrap.servers": self.brokers,
            "application.id": "seen",
            "state.dir": self.path(f"{name}-state"),
            # These only shorten waits. A static member replaces its killed predecessor at once.
            "group.instance.id": "only",
            "commit.interval.ms": 1000,
            "repartition.purge.interval.ms": 1000,
        }
        java = [*JAVA, "-Xmx256m", f"-Djava.io.tmpdir={self.directory}", "-cp", f"{jars('streams')}/*"]
        file = self.properties(f"{name}.properties", settings)
        self.streams = self.program(name, [*java, SOURCES / "streams/SeenOrders.java", file])

    def catch_up(self, more=20):
        wanted = set(range(self.orders.count + more))
        self.streams.wait_for(lambda: wanted <= ids_in(self.seen.poll()), f"{len(wanted)} orders")

    def purged(self):
        partitions = [TopicPartition(REPARTITIONED, index) for index in range(PARTITIONS)]
        with self.consumer("unused") as consumer:
            return sum(consumer.get_watermark_offsets(partition, PATIENCE_S)[0] for partition in partitions)

    def test_a_restored_store_has_every_record(self):
        jars("streams")
        self.start_cluster()
        self.add_topic("seen", 3)
        self.orders, self.seen = self.start_orders(), self.tail("seen")
        self.start_streams("first")
        self.catch_up()
        self.lose_each_node(self.catch_up, first=self.coordinator("seen"))

        # Once the input is committed and purged, only the changelog has the state.
        self.orders.finish()
        self.catch_up(more=0)
        self.streams.wait_for(lambda: self.committed_orders("seen") == self.orders.count, "the last commit")
        self.streams.wait_for(lambda: self.purged() >= self.orders.count, "an empty repartition topic")
        self.streams.wait_for(lambda: len(self.read(CHANGELOG)) == 10, "a changelog with one record for each key")
        self.streams.close()

        self.orders.start()
        self.start_streams("second")
        self.catch_up()
        self.orders.finish()
        self.catch_up(more=0)
        self.assertEqual(sum(event["restored"] for event in self.streams.events()), 10)
        self.assertEqual(ids_in(self.read("seen")), set(range(self.orders.count)))


if __name__ == "__main__":
    unittest.main()
