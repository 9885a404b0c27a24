# SPDX-License-Identifier: Apache-2.0
"""Mirrors of topics, and librdkafka's view of both sides."""

import contextlib
import signal
from collections import namedtuple
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from lib.harness import MILLRACE, PATIENCE_S, run, wait_for
from lib.kafka import NO_DELAY, KafkaCase
from lib.kafka_clients import topics_of

Stored = namedtuple("Stored", "offset timestamp key value headers")


def stored(message):
    return Stored(message.offset(), message.timestamp(), message.key(), message.value(), message.headers())


class Side:
    """The source or the target, as a Kafka client sees it."""

    def __init__(self, brokers, **settings):
        self.brokers = brokers
        self.settings = {"bootstrap.servers": brokers, "log_level": 0, "allow.auto.create.topics": False, **settings}
        self.admin = AdminClient(self.settings)

    def create(self, topic, partitions, settings=None):
        self.admin.create_topics([NewTopic(topic, partitions, config=settings or {})])[topic].result()
        wait_for(lambda: self.partitions(topic) == partitions, f"the topic {topic}")

    def delete(self, topic):
        self.admin.delete_topics([topic])[topic].result()
        wait_for(lambda: not self.partitions(topic), f"the end of {topic}")

    def truncate(self, topic, partition, offset):
        for done in self.admin.delete_records([TopicPartition(topic, partition, offset)]).values():
            done.result()

    def partitions(self, topic):
        found = topics_of(self.admin).get(topic)
        return len(found.partitions) if found else 0

    def setting(self, topic, name):
        (described,) = self.admin.describe_configs([ConfigResource("topic", topic)]).values()
        return described.result()[name].value

    def change(self, topic, name, value):
        entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", topic, incremental_configs=[entry])
        self.admin.incremental_alter_configs([resource])[resource].result()

    def producer(self, **settings):
        return Producer({**self.settings, "enable.idempotence": True, **settings})

    def write(self, topic, records, **settings):
        """Each record is a dict of the arguments of produce(). Returns the errors."""
        producer, errors = self.producer(**settings), []
        for record in records:
            producer.produce(topic, **record, on_delivery=lambda error, _: error and errors.append(error))
        assert producer.flush(PATIENCE_S) == 0
        return errors

    def consumer(self, group="unused", **settings):
        own = {"group.id": group, "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        return contextlib.closing(Consumer({**self.settings, **own, "auto.offset.reset": "error", **settings}))

    def bounds(self, topic):
        with self.consumer(**{"isolation.level": "read_uncommitted"}) as consumer:
            places = [TopicPartition(topic, index) for index in range(self.partitions(topic))]
            return [consumer.get_watermark_offsets(place, PATIENCE_S) for place in places]

    def read(self, topic):
        """Returns the committed records of each partition."""
        count = self.partitions(topic)
        with self.consumer() as consumer:
            consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(count)])
            return drain(consumer, count)

    def commit(self, group, topic, offsets):
        with self.consumer(group) as consumer:
            places = [TopicPartition(topic, index, offset, f"at {offset}") for index, offset in enumerate(offsets)]
            consumer.commit(offsets=places, asynchronous=False)

    def committed(self, group, topic):
        """Returns the offset and the metadata for each partition."""
        places = [TopicPartition(topic, index) for index in range(self.partitions(topic))]
        with self.consumer(group) as consumer:
            return [(one.offset, one.metadata) for one in consumer.committed(places, PATIENCE_S)] if places else []


def drain(consumer, count):
    """Reads until each of `count` partitions has ended."""
    records, unfinished = [[] for _ in range(count)], set(range(count))

    def poll():
        for message in consumer.consume(10_000, 0.02):
            if not message.error():
                records[message.partition()].append(stored(message))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard(message.partition())
            else:
                raise KafkaException(message.error())
        return not unfinished

    wait_for(poll, "the end of all partitions")
    return records


def numbered(numbers, partitions=1):
    return [{"partition": n % partitions, "key": f"key {n % 7}", "value": f"value {n}"} for n in numbers]


class TopicMirrorCase(KafkaCase):
    """The copies lie in the target's scope shop, which its Kafka port serves."""

    source_options = ()

    def start_source(self):
        self.source_server = self.kafka_server(*NO_DELAY, *self.source_options, name="source")
        self.source = Side(self.brokers)

    def start_target(self):
        self.target_server = self.kafka_server(*NO_DELAY, "--kafka-scope", "shop", name="target")
        self.target = Side(self.brokers)

    def arguments(self, *options, topics=".*"):
        return ("mirror", "--from", self.source.brokers, "--topics", topics, "--into", "shop", *options)

    def mirror(self, *options, name="mirror", **selection):
        return self.program(name, [MILLRACE, *self.arguments(*options, **selection), "--controller", self.controller])

    def run_mirror(self, *options, **selection):
        return run(*self.arguments(*options, **selection), controller=self.controller)

    def kafka_config(self, settings):
        """Returns the option for a private file with these settings."""
        path = self.properties("source.properties", settings)
        Path(path).chmod(0o600)
        return "--kafka-config", path

    def wait_for_copy(self, mirror, topic):
        mirror.wait_for(lambda: self.target.bounds(topic) == self.source.bounds(topic), f"the copy of {topic}")

    def assert_stops(self, mirror, *words):
        mirror.finish(codes=(1,))
        for word in words:
            self.assertIn(word, mirror.err.read_text())


class TwoSides(TopicMirrorCase):
    def setUp(self):
        super().setUp()
        self.start_source()
        self.start_target()

    def copy_orders(self, settings=None):
        self.source.create("orders", 1, settings)
        self.source.write("orders", numbered(range(10)))
        mirror = self.mirror()
        self.wait_for_copy(mirror, "orders")
        self.copied = self.target.read("orders")
        return mirror

    def assert_copy_stops(self, mirror, *words):
        self.assert_stops(mirror, *words)
        self.assertEqual(self.target.read("orders"), self.copied)

    def freeze(self, mirror):
        mirror.process.send_signal(signal.SIGSTOP)
        # The restart ends the request that waits at the source, which would fetch the next records.
        self.source_server.kill()
        self.source_server.start()
        # The old admin client would fail its first request.
        self.source = Side(self.source.brokers)
