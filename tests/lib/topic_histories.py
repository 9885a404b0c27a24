# SPDX-License-Identifier: Apache-2.0
"""Takes a topic through the same seeded steps on several brokers.

A broker cleans, expires and writes markers in its own time, so each step waits until its effect is complete.
"""

import random
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import ConsumerGroupTopicPartitions, IsolationLevel, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import ConfigResource, ConfigSource, NewPartitions, OffsetSpec

from lib.harness import PATIENCE_S, wait_for
from lib.partition_readers import Reading, with_librdkafka
from lib.topic_mirror import Side

NEVER_MS = str(10**12)
# Kafka cleans only full files, and with these settings a later timestamp begins a new one.
HELD_CLEANER = {"segment.ms": "1", "min.cleanable.dirty.ratio": "0.0", "min.compaction.lag.ms": NEVER_MS}
POLICIES = ("delete", "compact", "compact,delete")
PARTITIONS_MAX = 3

Record = dict[str, Any]


def outcome(call: Callable[[], object]) -> object:
    try:
        return call()
    except KafkaException as failure:
        return failure.args[0].name()


class Subject:
    """The topic on one broker. Its group has the same name. `hurry` makes the broker clean now."""

    def __init__(self, side: Side, topic: str, hurry: Callable[[], object]) -> None:
        self.side, self.topic, self.hurry = side, topic, hurry
        self.transactions: dict[str, Producer] = {}
        self.count = 0

    def create(self, partitions: int, settings: dict[str, str]) -> None:
        self.side.create(self.topic, partitions, settings)
        self.wait_for_leaders(partitions)

    def wait_for_leaders(self, count: int) -> None:
        self.count = count
        wait_for(
            lambda: self.side.partitions(self.topic) == count and isinstance(outcome(self.ends), list), "the leaders"
        )

    def grow(self, count: int) -> None:
        self.side.admin.create_partitions([NewPartitions(self.topic, count)])[self.topic].result()
        self.wait_for_leaders(count)

    def change(self, name: str, value: str) -> None:
        self.side.change(self.topic, name, value)
        wait_for(lambda: self.side.setting(self.topic, name) == value, f"the new {name}")

    def producer(self, settings: dict[str, object]) -> Producer:
        # Only a flush ends a batch, so all brokers get the same ones.
        producer: Producer = self.side.producer(**settings, **{"linger.ms": 30_000, "retry.backoff.ms": 10})
        producer.list_topics(self.topic, PATIENCE_S)
        return producer

    def send(self, producer: Producer, records: list[Record]) -> list[tuple[int, int, str]]:
        acknowledged = []

        def note(error: Any, message: Any) -> None:
            acknowledged.append((message.partition(), -1 if error else message.offset(), error.name() if error else ""))

        for record in records:
            producer.produce(self.topic, **record, on_delivery=note)
        producer.list_topics(self.topic, PATIENCE_S)
        assert producer.flush(PATIENCE_S) == 0
        return sorted(acknowledged)

    def write(self, records: list[Record], idempotent: bool = False, compression: str = "none") -> object:
        return self.send(self.producer({"enable.idempotence": idempotent, "compression.type": compression}), records)

    def begin(self, name: str) -> Producer:
        producer = self.producer({"transactional.id": f"{self.topic}-{name}", "transaction.timeout.ms": 900_000})
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        return producer

    def transact(self, name: str, records: list[Record]) -> object:
        if name not in self.transactions:
            self.transactions[name] = self.begin(name)
        self.transactions[name].list_topics(self.topic, PATIENCE_S)
        return self.send(self.transactions[name], records)

    def end(self, name: str, how: str, markers: int) -> None:
        producer, before = self.transactions.pop(name), sum(self.ends())
        if how == "fence":
            self.begin(name)
        else:
            (producer.commit_transaction if how == "commit" else producer.abort_transaction)(PATIENCE_S)
        wait_for(lambda: sum(self.ends()) >= before + markers, "the markers")

    def truncate(self, partition: int, offset: int) -> object:
        (done,) = self.side.admin.delete_records([TopicPartition(self.topic, partition, offset)]).values()
        return done.result().low_watermark

    def commit(self, offsets: list[int]) -> None:
        self.side.commit(self.topic, self.topic, offsets)

    def delete_group(self) -> None:
        self.side.admin.delete_consumer_groups([self.topic])[self.topic].result()

    def expire(self) -> None:
        self.change("retention.ms", "1")
        wait_for(lambda: self.starts() == self.ends(), "the retention", pause_s=0.2)
        self.change("retention.ms", "-1")

    def clean(self, drops_tombstones: bool) -> None:
        def is_clean(partition: int, start: int) -> bool:
            committed, kept = (
                with_librdkafka(self.side, Reading(self.topic, partition, start, isolation))["records"]
                for isolation in ("committed", "uncommitted")
            )
            live = {one["key"] for one in committed if one["value"] is not None or not drops_tombstones}
            return len(live) == len(kept)

        def all_are_clean() -> bool:
            self.hurry()
            return all(is_clean(*one) for one in enumerate(self.starts()))

        self.change("min.compaction.lag.ms", "0")
        wait_for(all_are_clean, "the cleaner", pause_s=0.2)
        self.change("min.compaction.lag.ms", NEVER_MS)

    def offsets(self, which: OffsetSpec, isolation: IsolationLevel = IsolationLevel.READ_UNCOMMITTED) -> list[Any]:
        places = [TopicPartition(self.topic, index) for index in range(self.count)]
        found = self.side.admin.list_offsets(dict.fromkeys(places, which), isolation_level=isolation)
        return [found[place].result() for place in places]

    def starts(self) -> list[int]:
        return [one.offset for one in self.offsets(OffsetSpec.earliest())]

    def ends(self) -> list[int]:
        return [one.offset for one in self.offsets(OffsetSpec.latest())]

    def stable_ends(self) -> list[int]:
        return [one.offset for one in self.offsets(OffsetSpec.latest(), IsolationLevel.READ_COMMITTED)]

    def seek(self, time_ms: int) -> list[tuple[int, int]]:
        return [(one.offset, one.timestamp) for one in self.offsets(OffsetSpec.for_timestamp(time_ms))]

    def describe(self) -> dict[str, object]:
        """Returns what an administrator sees."""
        admin = self.side.admin
        (settings,) = admin.describe_configs([ConfigResource("topic", self.topic)]).values()
        (group,) = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(self.topic)]).values()
        own = ConfigSource.DYNAMIC_TOPIC_CONFIG.value
        return {
            "starts": self.starts(),
            "ends": self.ends(),
            "stable ends": self.stable_ends(),
            "settings": {name: one.value for name, one in settings.result().items() if one.source == own},
            "group": sorted((one.partition, one.offset, one.metadata) for one in group.result().topic_partitions),
        }


class History:
    """Chooses each step by the seed and the state of the first subject. `compare` gets all subjects' outcomes."""

    def __init__(self, seed: int, subjects: list[Subject], compare: Callable[[str, list[Any]], None]) -> None:
        self.dice, self.subjects, self.compare = random.Random(seed), subjects, compare
        self.first = subjects[0]
        self.policy = POLICIES[seed % len(POLICIES)]
        self.drops_tombstones = self.dice.random() < 0.5
        self.oldest_ms = self.newest_ms = int(1000 * time.time()) - 3_600_000
        self.open: dict[str, set[int]] = {}  # the partitions of each open transaction
        self.cleaned: dict[int, int] = {}  # each partition's end at its last cleaning
        self.steps: list[str] = []

    def take(self, step: str, *arguments: object) -> None:
        shown = [
            [one["partition"] for one in part] if step in ("write", "transact") and isinstance(part, list) else part
            for part in arguments
        ]
        self.steps.append(f"{step} {shown}")
        self.compare(step, [outcome(lambda: getattr(one, step)(*arguments)) for one in self.subjects])

    def begin(self) -> None:
        settings = {"cleanup.policy": self.policy, "retention.ms": "-1", "max.message.bytes": "10000"}
        settings["delete.retention.ms"] = "0" if self.drops_tombstones else NEVER_MS
        self.take("create", self.dice.randint(1, 2), HELD_CLEANER | settings)

    def advance(self) -> None:
        weights = {self.write: 4, self.transact: 5, self.truncate: 2, self.administer: 3}
        weights[self.end_transaction] = 3 * len(self.open)
        weights[self.clean] = 3 * ("compact" in self.policy)
        weights[self.expire] = "delete" in self.policy
        self.dice.choices(list(weights), list(weights.values()))[0]()

    def records(self) -> list[Record]:
        dice = self.dice
        self.newest_ms += 100
        return [
            {
                "partition": dice.randrange(self.first.count),
                "key": b"key %d" % dice.randrange(6),
                "value": dice.choice([None, b"", dice.randbytes(5), b"again " * 40]),
                "headers": dice.choice([[], [("a", b"1"), ("a", b"")]]),
                "timestamp": self.newest_ms - dice.randrange(250),
            }
            for _ in range(dice.randint(1, 8))
        ]

    def write(self) -> None:
        # Debian's kafka-python needs further packages for the other compressions.
        self.take("write", self.records(), self.dice.random() < 0.5, self.dice.choice(["none", "gzip"]))

    def transact(self) -> None:
        name, records = self.dice.choice("ab"), self.records()
        self.open.setdefault(name, set()).update(one["partition"] for one in records)
        self.take("transact", name, records)

    def end_transaction(self) -> None:
        name = self.dice.choice(sorted(self.open))
        self.take("end", name, self.dice.choice(["commit", "commit", "abort", "fence"]), len(self.open.pop(name)))

    def end_transactions(self) -> None:
        while self.open:
            self.end_transaction()

    def truncate(self) -> None:
        partition = self.dice.randrange(self.first.count)
        self.take("truncate", partition, self.dice.randint(0, self.first.ends()[partition] + 1))

    def expire(self) -> None:
        self.end_transactions()
        self.take("expire")

    def clean(self) -> None:
        self.end_transactions()
        # Kafka dates a tombstone in one round, and drops it in a later one.
        for is_second in (False, True)[: 1 + self.drops_tombstones]:
            # This record fills Kafka's newest file, which it never cleans.
            last = {"key": b"last %d" % len(self.steps), "value": b"", "timestamp": int(1000 * time.time()) + 10}
            self.take("write", [last | {"partition": index} for index in range(self.first.count)])
            self.take("clean", is_second)
        self.cleaned = dict(enumerate(self.first.ends()))

    def administer(self) -> None:
        match self.dice.randrange(6):
            case 0 | 1:
                # Unlike Kafka, Millrace waits for open transactions here, and refuses with the cause after 20 s.
                self.end_transactions()
                self.take("grow", min(self.first.count + 1, PARTITIONS_MAX))
            case 2:
                self.policy = self.dice.choice(POLICIES)
                self.take("change", "cleanup.policy", self.policy)
            case 3:
                self.take("commit", [self.dice.randint(0, end) for end in self.first.ends()])
            case 4:
                self.take("delete_group")
            case _:
                flaw = {"key": None} if "compact" in self.policy else {"value": bytes(20_000)}
                self.take("write", [self.records()[0] | flaw])
