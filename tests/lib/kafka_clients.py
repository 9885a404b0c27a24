# SPDX-License-Identifier: Apache-2.0
"""Kafka's clients behind one interface, records that try every field, and the checks of what the clients saw.

A *driver* in tests/system/kafka takes `produce` or `consume`, a topic, and settings as JSON. Its client keeps all other
defaults. It ends cleanly when its input ends, and prints lines of JSON with a `name`:

- `produce` reads records, and prints `acked` with the partition and the offset, or `failed` with the error.
- `consume` joins a group, and prints `assigned` with its partitions, and each `record`.
  Java, confluent-kafka and franz-go also print `added` and `revoked`, with the time in milliseconds as `at`.

Keys, values and the values of headers are hexadecimal or null. The timestamp identifies a record.
"""

import collections
import functools
import itertools
import json
import random
import sys
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient

from lib import ROOT
from lib.harness import PATIENCE_S, wait_for
from lib.kafka import JAVA, KafkaCase, class_path, installed, output_of

DRIVERS = ROOT / "tests/system/kafka"
COMPRESSIONS = ("gzip", "snappy", "lz4", "zstd")
FIELDS = ("timestamp", "key", "value", "headers")
# From this number on, some samples are large and have a header without a value, which KafkaJS cannot write.
RARE = 1_000_000
YESTERDAY_MS = int(time.time() - 86_400) * 1000


@functools.cache
def java_classes():
    """Compiles the driver for the older client. Its classes work with the newer one too."""
    source, classes = DRIVERS / "java/Driver.java", ROOT / "build/kafka-clients/classes"
    compiled = classes / "Driver.class"
    if not compiled.exists() or compiled.stat().st_mtime < source.stat().st_mtime:
        output_of(["javac", *(f"-J{flag}" for flag in JAVA[1:]), "-cp", class_path(3), "-d", classes, source])
    return classes


def topics_of(admin):
    """Returns librdkafka's metadata of each topic, by name."""

    def metadata():
        try:
            return admin.list_topics(timeout=PATIENCE_S)
        except KafkaException as failure:
            # After a server's restart, librdkafka may send this on the old connection, and does not repeat it.
            if failure.args[0].code() != KafkaError._TRANSPORT:
                raise
            return None

    return wait_for(metadata, "the metadata of the topics").topics


def command_of(client):
    if client in ("java3", "java4"):
        path = f"{java_classes()}:{class_path(int(client[-1]))}"
        return [*JAVA, "-Xmx256m", "-cp", path, "Driver"]
    if client == "confluent":
        return [sys.executable, "-B", DRIVERS / "confluent_driver.py"]
    if client in ("sarama", "franz-group"):
        return [installed(f"kafka-clients/{client}")]
    return ["env", f"NODE_PATH={installed('kafka-clients/node_modules')}", "node", DRIVERS / "kafkajs/driver.cjs"]


def sample(number):
    """Returns a record. Its parts cycle through null, empty, binary and text, and its timestamps are out of order."""
    noise = random.Random(number).randbytes
    text = b"order %d of a customer who orders the same again and again " % number
    keys = (None, b"", noise(9), *(b"customer %d" % (number % 101),) * 4)
    values = (None, b"", noise(30), text, text * 3)
    headers = ([], [["trace", noise(4).hex()]], [["twice", "01"], ["twice", "02"], ["ëmpty", ""]])
    value, headers = values[number % 5], headers[number % 3]
    if number >= RARE and number % 200 == 123:
        value, headers = text * 1500, [["null", None]]
    fields = (YESTERDAY_MS + (number ^ 5), to_hex(keys[number % 7]), to_hex(value), headers)
    return dict(zip(FIELDS, fields, strict=True))


def number_of(record):
    return (record["timestamp"] - YESTERDAY_MS) ^ 5


def to_hex(data):
    return None if data is None else data.hex()


def place_of(record):
    return record["partition"], record["offset"]


def record_of(message):
    """Converts a message of confluent-kafka."""
    headers = [[name, to_hex(value)] for name, value in message.headers() or ()]
    fields = (message.timestamp()[1], to_hex(message.key()), to_hex(message.value()), headers)
    return {"partition": message.partition(), "offset": message.offset(), **dict(zip(FIELDS, fields, strict=True))}


def read_log(brokers, topic):
    """Returns all records of a topic by their partition and offset. The client verifies each batch's checksum."""
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
    consumer = Consumer({"bootstrap.servers": brokers, "fetch.wait.max.ms": 10, "log_level": 0, **settings})
    try:
        unread = set(consumer.list_topics(topic, PATIENCE_S).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unread])
        log = {}
        while unread:
            message = consumer.poll(PATIENCE_S)
            if message is None or (message.error() and message.error().code() != KafkaError._PARTITION_EOF):
                raise AssertionError(f"cannot read {topic}: {'no answer' if message is None else message.error()}")
            if message.error():
                unread.discard(message.partition())
            elif (place := (message.partition(), message.offset())) in log:
                raise AssertionError(f"{topic} has two records at {place}")
            else:
                log[place] = record_of(message)
        return log
    finally:
        consumer.close()


def named(program, name):
    return [event for event in program.events() if event["name"] == name]


def feed(producer, numbers):
    producer.process.stdin.write("".join(json.dumps(sample(number)) + "\n" for number in numbers).encode())
    producer.process.stdin.flush()


class Feeder(threading.Thread):
    """Gives a producer about 60 records a second, until stop()."""

    def __init__(self, producer, give=feed, first=0):
        super().__init__(daemon=True)
        self.producer, self.give, self.count, self.stops = producer, give, first, threading.Event()
        self.start()

    def run(self):
        while not self.stops.wait(0.05) and self.producer.process.poll() is None:
            self.give(self.producer, range(self.count, self.count + 3))
            self.count += 3

    def stop(self):
        self.stops.set()
        self.join(PATIENCE_S)


class ClientCase(KafkaCase):
    def setUp(self):
        super().setUp()
        self.drivers = itertools.count()

    def admin(self, settings=None):
        return self.enterContext(AdminClient({"bootstrap.servers": self.brokers, "log_level": 0, **(settings or {})}))

    def driver(self, client, mode, topic, settings):
        command = [*command_of(client), mode, topic, json.dumps({"bootstrap.servers": self.brokers, **settings})]
        # Java 4 reads a token only from a place that this property lists.
        if place := settings.get("sasl.oauthbearer.token.endpoint.url"):
            command.insert(1, f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={place}")
        return self.program(f"{client}-{mode}-{next(self.drivers)}", command)

    def producer(self, client, topic, settings=None):
        return self.driver(client, "produce", topic, settings or {})

    def consumer(self, client, topic, group, settings=None):
        return self.driver(
            client, "consume", topic, {"group.id": group, "auto.offset.reset": "earliest", **(settings or {})}
        )

    def produce(self, client, topic, numbers, settings=None):
        """Writes samples, which must all succeed. Returns the acknowledgements."""
        producer = self.producer(client, topic, settings)
        feed(producer, numbers)
        producer.finish()
        self.assertEqual(named(producer, "failed")[:3], [])
        self.assertEqual(sorted(map(number_of, named(producer, "acked"))), list(numbers))
        return named(producer, "acked")

    def consume(self, client, topic, group, count, settings=None):
        """Returns the records that a new member of the group gets."""
        consumer = self.consumer(client, topic, group, settings)
        consumer.wait_for(lambda: len(named(consumer, "record")) >= count, f"{count} records")
        consumer.finish()
        return named(consumer, "record")

    def check_records(self, records, acked, exactly_once=True):
        """Each record is a sample, offsets are dense, and each acknowledged record lies at its offset."""
        by_partition = collections.defaultdict(list)
        for record in records:
            self.assertEqual({field: record[field] for field in FIELDS}, sample(number_of(record)))
            by_partition[record["partition"]].append(record)
        for some in by_partition.values():
            self.assertTrue([record["offset"] for record in some] == list(range(len(some))), "offsets are not dense")
        found = {place_of(record): number_of(record) for record in records}
        self.assertEqual([ack for ack in acked if found.get(place_of(ack)) != number_of(ack)][:3], [])
        if exactly_once:
            self.assertEqual(len(records), len(acked))
            for some in by_partition.values():
                self.assertTrue(some == sorted(some, key=number_of), "records have changed their order")
