# SPDX-License-Identifier: Apache-2.0
"""A cluster that loses its nodes under a program of Kafka's ecosystem."""

import contextlib
import json
import re
import threading
import warnings
from collections import namedtuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from lib import ROOT
from lib.harness import PATIENCE_S, wait_for
from lib.kafka import KafkaCase
from lib.kafka_clients import topics_of
from lib.nodes import needs_zookeeper

from local_cluster.maven import libraries

SOURCES = ROOT / "tests/system/kafka/programs"
INSTALLED = ROOT / "build/kafka-programs"
PAGE = ROOT / "docs/use/kafka-programs.md"
ACCOUNTS = 16
PARTITIONS = 6

Record = namedtuple("Record", "partition offset key value")


def jars(name):
    """Downloads what a program's POM names, once. Returns the directory."""
    return libraries(SOURCES / name, INSTALLED / name)


def recipe(language, replacements, section=None):
    """Returns the only block in this language of the page, or of one section. Each word to replace must occur."""
    text = PAGE.read_text()
    if section:
        text = text.partition(f"\n## {section}\n")[2].partition("\n## ")[0]
    (block,) = re.findall(rf"(?ms)^```{language}\n(.*?)^```$", text)
    for old, new in replacements.items():
        if old not in block:
            raise AssertionError(f"the {language} block of {PAGE} lacks {old}")
        block = block.replace(old, str(new))
    return block


def order(number):
    """Returns the key and the value of a record of the topic `orders`."""
    account = f"account-{number % ACCOUNTS}"
    return account, json.dumps({"id": number, "account": account})


def newest(records):
    """Returns the newest value of each key that is not deleted."""
    values = {record.key: record.value for record in records}
    return {key: value for key, value in values.items() if value is not None}


class Feeder:
    """Calls send(0), send(1) and so on in the background, so that each fault meets traffic."""

    PAUSE_S = 0.025

    def __init__(self, send):
        self.send, self.count, self.thread = send, 0, None
        self.stopping = threading.Event()

    def step(self):
        self.send(self.count)
        self.count += 1

    def start(self):
        def feed():
            while not self.stopping.wait(self.PAUSE_S):
                self.step()

        self.stopping.clear()
        self.thread = threading.Thread(target=feed)
        self.thread.start()

    def stop(self):
        self.stopping.set()
        if self.thread:
            self.thread.join()


class Orders(Feeder):
    """Writes order(0), order(1) and so on."""

    def __init__(self, settings):
        super().__init__(self.produce)
        self.producer = Producer({**settings, "enable.idempotence": True})
        self.acknowledged = []

    def produce(self, number):
        key, value = order(number)

        def note(error, message):
            if not error:
                self.acknowledged.append(Record(message.partition(), message.offset(), key, value))

        self.producer.produce("orders", key=key, value=value, on_delivery=note)
        self.producer.poll(0)

    def finish(self):
        """Stops, and waits until the cluster has acknowledged every record."""
        self.stop()
        self.producer.flush(PATIENCE_S)
        if len(self.acknowledged) != self.count:
            raise AssertionError(f"the cluster has acknowledged {len(self.acknowledged)} of {self.count} orders")


class Tail:
    """Reads a topic from its start, outside any group."""

    def __init__(self, settings, topic, partitions):
        own = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
        self.consumer = Consumer({**settings, **own, "auto.offset.reset": "error"})
        self.consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(partitions)])
        self.records, self.unfinished = [], set(range(partitions))

    def poll(self, seconds=0):
        """Returns all records that have arrived so far."""
        while messages := self.consumer.consume(10_000, seconds):
            for message in messages:
                if not message.error():
                    value = None if message.value() is None else message.value().decode()
                    self.records.append(Record(message.partition(), message.offset(), message.key().decode(), value))
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    self.unfinished.discard(message.partition())
                else:
                    raise KafkaException(message.error())
            seconds = 0
        return self.records


@needs_zookeeper
class ProgramCase(KafkaCase):
    def start_cluster(self, *options):
        self.nodes = self.kafka_cluster(*options)
        # librdkafka would log each connection that a killed node refuses.
        self.settings = {"bootstrap.servers": self.brokers, "log_level": 0, "reconnect.backoff.max.ms": 1000}
        self.admin = AdminClient(self.settings)

    def add_topic(self, name, partitions, settings=None):
        self.admin.create_topics([NewTopic(name, partitions, config=settings or {})])[name].result()

    def start_orders(self):
        self.add_topic("orders", PARTITIONS)
        orders = Orders(self.settings)
        self.addCleanup(orders.stop)
        orders.start()
        return orders

    def topics(self):
        return topics_of(self.admin)

    def tail(self, topic):
        tail = Tail(self.settings, topic, len(self.topics()[topic].partitions))
        self.addCleanup(tail.consumer.close)
        return tail

    def read(self, topic, settings=None):
        """Returns the records that a topic has now."""
        tail = Tail(self.settings | (settings or {}), topic, len(self.topics()[topic].partitions))
        try:
            wait_for(lambda: (tail.poll(0.1), not tail.unfinished)[1], f"the end of {topic}")
            return tail.records
        finally:
            tail.consumer.close()

    def coordinator(self, group):
        # The call is deprecated, but its successor refuses Connect's groups.
        with warnings.catch_warnings(action="ignore"):
            (found,) = self.admin.list_groups(group, timeout=PATIENCE_S)
        return found.broker.id

    def consumer(self, group):
        """Returns a consumer that only asks for offsets. librdkafka's admin client crashes on NOT_COORDINATOR."""
        return contextlib.closing(Consumer({**self.settings, "group.id": group, "enable.auto.commit": False}))

    def committed_orders(self, group):
        with self.consumer(group) as consumer:
            offsets = consumer.committed([TopicPartition("orders", index) for index in range(PARTITIONS)], PATIENCE_S)
        return sum(max(one.offset, 0) for one in offsets)

    def lose_each_node(self, catch_up, first=1):
        """Kills one node after the other, beginning with `first`, and starts each again.

        catch_up() must wait for output whose input came after the call. It runs while the node is down.
        """
        for number in sorted(self.nodes.running(), key=lambda number: number != first):
            self.nodes.kill(number)
            catch_up()
            self.nodes.start(number)
        catch_up()
