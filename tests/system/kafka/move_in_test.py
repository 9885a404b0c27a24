# SPDX-License-Identifier: Apache-2.0
"""A team moves from a real Kafka broker, with `millrace mirror` or with MirrorMaker 2."""

import os
import random
import re
import signal
import unittest
from pathlib import Path

from confluent_kafka import KafkaException
from confluent_kafka.admin import NewPartitions

from lib import ROOT
from lib.harness import PATIENCE_S, wait_for
from lib.kafka import JAVA, NO_DELAY, QUIET
from lib.kafka_programs import Feeder, jars, newest
from lib.nodes import needs_zookeeper
from lib.topic_mirror import Side, TopicMirrorCase, drain, numbered, stored

CLEANS_AT_ONCE = {"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01"}


class MoveInTest(TopicMirrorCase):
    def setUp(self):
        super().setUp()
        self.source = Side(self.real_broker({"log.cleaner.backoff.ms": 200}))

    @needs_zookeeper
    def test_under_load_and_kills_every_offset_stays_and_a_group_goes_on(self):
        nodes = self.kafka_cluster(*NO_DELAY, "--kafka-scope", "shop")
        source, target, dice = self.source, Side(self.brokers), random.Random(1)
        self.target = target
        source.create("orders", 3)
        source.create("accounts", 2, CLEANS_AT_ONCE)
        source.write("orders", numbered(range(300), 3))
        source.truncate("orders", 2, 70)
        producer = source.producer(**{"transactional.id": "shop", "compression.type": "zstd"})
        producer.init_transactions(PATIENCE_S)

        def transact(number):
            producer.begin_transaction()
            for one in numbered(range(50 * number, 50 * number + 50), 3):
                producer.produce("orders", **one, headers=[("round", str(number))])
                producer.produce(
                    "accounts", key=f"account {dice.randrange(200)}", value=dice.choice([None, one["value"]])
                )
            producer.flush(PATIENCE_S)
            (producer.commit_transaction if number % 3 else producer.abort_transaction)(PATIENCE_S)

        load = Feeder(transact)
        self.addCleanup(load.stop)
        load.start()
        wait_for(lambda: load.count > 10 and len(source.read("accounts")[0]) < 8 * load.count, "Kafka's cleaner")
        processed = [[], [], []]
        with source.consumer("billing", **{"auto.offset.reset": "earliest"}) as consumer:
            consumer.subscribe(["orders"])
            for kill in range(6):
                mirror = self.mirror()
                if kill % 2:
                    nodes.kill(kill // 2 + 1)
                goal = [end for _, end in source.bounds("orders")]
                mirror.wait_for(lambda goal=goal: self.has_reached("orders", goal), "the source's end", 2 * PATIENCE_S)
                mirror.close()
                if kill % 2:
                    nodes.start(kill // 2 + 1)
                for message in consumer.consume(200, PATIENCE_S):
                    if not message.error():
                        processed[message.partition()].append(stored(message))
                consumer.commit(asynchronous=False)
        load.stop()
        transact(3 * load.count)
        self.done(self.run_mirror("--finish"))

        orders = source.read("orders")
        self.assertEqual(target.read("orders"), orders)
        for topic in ("orders", "accounts"):
            self.assertEqual(target.bounds(topic), source.bounds(topic))
        for found, wanted in zip(target.read("accounts"), source.read("accounts"), strict=True):
            self.assertEqual(newest(found), newest(wanted))
            self.assertLessEqual({one.key: one for one in wanted}.items(), {one.key: one for one in found}.items())
        self.assertEqual(target.setting("orders", "retention.ms"), "604800000")
        with target.consumer("billing", **{"auto.offset.reset": "earliest"}) as consumer:
            consumer.subscribe(["orders"])
            rest = drain(consumer, 3)
        self.assertTrue(any(processed) and any(rest))
        self.assertEqual([before + after for before, after in zip(processed, rest, strict=True)], orders)

    def has_reached(self, topic, goal):
        try:
            ends = [end for _, end in self.target.bounds(topic)]
        except KafkaException:
            return False
        return len(ends) == len(goal) and all(end >= wanted for end, wanted in zip(ends, goal, strict=True))

    def test_causes_that_stop_a_copy(self):
        self.start_target()
        self.source.create("large", 1, {"max.message.bytes": "20000000"})
        self.source.create("anew", 1)
        large = [{"value": os.urandom(size)} for size in (8 * 2**20 - 100, 9_000_000)]
        self.assertEqual(self.source.write("large", large, **{"message.max.bytes": 20_000_000}), [])
        self.source.write("anew", numbered(range(3)))
        mirror = self.mirror()
        self.wait_for_copy(mirror, "anew")
        mirror.wait_for(lambda: "offset 1 has 9,000,000 bytes" in mirror.err.read_text(), "the large record")
        mirror.process.send_signal(signal.SIGSTOP)
        self.source.delete("anew")
        self.source.create("anew", 1)
        self.source.write("anew", numbered(range(9)))
        mirror.process.send_signal(signal.SIGCONT)
        self.assert_stops(mirror, "made anew")
        self.assertEqual(self.target.bounds("anew"), [(0, 3)])
        self.assertEqual([one.value for one in self.target.read("large")[0]], [large[0]["value"]])

    def test_mirror_maker_copies_in_both_directions(self):
        self.start_target()
        kafka, millrace = self.source, self.target
        kafka.create("orders", 2, {"retention.ms": "7200000"})
        millrace.create("replies", 2, {"retention.ms": "3600000"})
        routes = ((kafka, "orders", millrace, "kafka.orders"), (millrace, "replies", kafka, "millrace.replies"))
        for source, topic, _, _ in routes:
            source.write(topic, numbered(range(100), 2))
            source.commit("billing", topic, [50, 50])
        (settings,) = re.findall(
            r"```properties\n(clusters.*?)```", (ROOT / "docs/use/from-kafka.md").read_text(), re.DOTALL
        )
        settings = settings.replace("broker:9092", kafka.brokers).replace("localhost:9092", millrace.brokers)
        # The test's own settings suit a lone broker, and shorten waits.
        lone = (
            "",
            "checkpoints.topic.",
            "heartbeats.topic.",
            "offset-syncs.topic.",
            "offset.storage.",
            "status.storage.",
            "config.storage.",
        )
        waits = ("refresh.topics", "refresh.groups", "emit.checkpoints", "sync.group.offsets", "sync.topic.configs")
        own = [f"{name}replication.factor=1" for name in lone] + [f"{name}.interval.seconds=2" for name in waits]
        own += [
            "offset.lag.max=0",
            "plugin.discovery=service_load",
            "offset.storage.partitions=1",
            "status.storage.partitions=1",
        ]
        Path(self.path("mm2.properties")).write_text(settings + "\n".join(own))
        java = [*JAVA, "-Xmx512m", QUIET, "-cp", f"{jars('mirror_maker')}/*"]
        maker = self.program("maker", [*java, "org.apache.kafka.connect.mirror.MirrorMaker", "mm2.properties"])

        def contents(side, topic):
            return [[one[1:] for one in records] for records in side.read(topic)] if side.partitions(topic) else None

        def wait_until(condition, what):
            for route in routes:
                maker.wait_for(lambda route=route: condition(*route), f"{what} of {route[1]}", 4 * PATIENCE_S)

        wait_until(lambda source, topic, target, copy: contents(target, copy) == contents(source, topic), "the copy")
        wait_until(lambda _, __, target, copy: min(target.committed("billing", copy))[0] > 0, "the group")
        for source, topic, target, copy in routes:
            self.assertEqual(target.setting(copy, "retention.ms"), source.setting(topic, "retention.ms"))
            source.admin.create_partitions([NewPartitions(topic, 3)])[topic].result()
            wait_for(lambda source=source, topic=topic: source.partitions(topic) == 3, "the new partition")
            source.write(topic, numbered(range(100, 130), 3))

        def has_all(source, topic, target, copy):
            # MirrorMaker may repeat records when it restarts its tasks.
            copied = [list(dict.fromkeys(records)) for records in contents(target, copy)]
            return copied == contents(source, topic)

        wait_until(has_all, "the new partition")


if __name__ == "__main__":
    unittest.main()
