# SPDX-License-Identifier: Apache-2.0
"""A server that runs retention each second, and the records that its tests write and read."""

from collections.abc import Iterable
from datetime import UTC, datetime

from confluent_kafka import OFFSET_BEGINNING, Producer, TopicPartition
from confluent_kafka.admin import ConfigResource, ConfigSource

from lib.harness import PATIENCE_S, wait_for
from lib.topic_mirror import Side, TopicMirrorCase, drain

LIMIT = 200_000
OWN_SETTING = ConfigSource.DYNAMIC_TOPIC_CONFIG.value
EACH_SECOND = ("--retention-period-seconds", "1", "--containers", "3")


def values(numbers: Iterable[int], size: int = 1000) -> list[bytes]:
    return [(b"<%d>" % number).ljust(size, b".") for number in numbers]


def send(producer: Producer, topic: str, records: list[bytes], partition: int = 0, timestamp: int = 0) -> None:
    producer.list_topics(topic, PATIENCE_S)
    for value in records:
        producer.produce(topic, value, value[:8], partition, timestamp=timestamp)
    assert producer.flush(PATIENCE_S) == 0


def write(
    side: Side,
    topic: str,
    records: list[bytes],
    partition: int = 0,
    timestamp: int = 0,
    compression: str = "none",
    batch: int = 10,
) -> None:
    settings = {"enable.idempotence": False, "batch.num.messages": batch, "compression.type": compression}
    send(side.producer(**settings), topic, records, partition, timestamp)


def begin(side: Side, name: str) -> Producer:
    producer: Producer = side.producer(**{"transactional.id": name, "batch.num.messages": 10})
    producer.list_topics(timeout=PATIENCE_S)
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    return producer


def overlap(side: Side, topic: str) -> None:
    """Four transactions take turns with 240 records, and commit."""
    producers = [begin(side, f"{topic}-{number}") for number in range(4)]
    for turn in range(24):
        send(producers[turn % 4], topic, values(range(10 * turn, 10 * turn + 10)))
    for producer in producers:
        producer.commit_transaction(PATIENCE_S)


def abort(side: Side, topic: str, records: list[bytes]) -> None:
    producer = begin(side, topic)
    send(producer, topic, records)
    producer.abort_transaction(PATIENCE_S)


def consumed(side: Side, topic: str, partition: int = 0) -> list[bytes]:
    """Includes aborted records, as Java's default does."""
    count = side.partitions(topic)
    with side.consumer(**{"isolation.level": "read_uncommitted", "auto.offset.reset": "earliest"}) as consumer:
        consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(count)])
        return [one.value for one in drain(consumer, count)[partition]]


def shrunk(side: Side, topic: str, most: int, partition: int = 0) -> list[bytes]:
    wait_for(lambda: len(consumed(side, topic, partition)) <= most, f"the retention of {topic}", pause_s=0.3)
    return consumed(side, topic, partition)


def send_settings_back(side: Side, topic: str) -> None:
    """Changes one setting, as a client of AlterConfigs must: together with all that stay."""
    (described,) = side.admin.describe_configs([ConfigResource("topic", topic)]).values()
    own = {name: one.value for name, one in described.result(PATIENCE_S).items() if one.source == OWN_SETTING}
    resource = ConfigResource("topic", topic, {**own, "max.message.bytes": "2000000"})
    side.admin.alter_configs([resource])[resource].result(PATIENCE_S)


class RetentionCase(TopicMirrorCase):
    def setUp(self) -> None:
        super().setUp()
        self.running = self.kafka_server(*EACH_SECOND, "--kafka-scope", "shop")
        self.cli("scope", "create", "shop")
        self.side = Side(self.brokers)

    def events(self, topic: str, *options: object) -> list[bytes]:
        return list(self.cli("read", f"shop/{topic}", *options).splitlines())

    def assert_holds(self, topic: str, records: list[bytes]) -> None:
        self.assertEqual(consumed(self.side, topic), records)
        self.assertCountEqual(self.events(topic), records)

    def assert_newest(self, kept: list[bytes], written: int, least: int) -> None:
        self.assertGreaterEqual(len(kept), least)
        self.assertEqual(kept, values(range(written - len(kept), written)))

    def pass_rounds(self) -> None:
        """Returns after a whole round of retention has seen all earlier writes."""
        if not self.side.partitions("clock"):
            self.side.create("clock", 1, {"retention.bytes": "0"})
        for _ in range(2):
            write(self.side, "clock", values(range(2)), batch=1)
            shrunk(self.side, "clock", 1)

    def time_after_all(self, topic: str) -> str:
        def is_later() -> str:
            now = datetime.now(UTC).isoformat()
            return "" if self.events(topic, "--from", now) else now

        return str(wait_for(is_later, "a time after the last event", pause_s=0.3))

    def make_prelude(self, topic: str, records: list[bytes]) -> None:
        self.cli("stream", "create", f"shop/{topic}")
        self.cli("write", f"shop/{topic}", stdin=b"\n".join(records))
        self.cli("stream", "update", f"shop/{topic}", "--partitions", 1, "--yes")
