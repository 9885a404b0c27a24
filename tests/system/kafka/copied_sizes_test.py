# SPDX-License-Identifier: Apache-2.0
"""A mirror copies topics that have a limit on their size, and the copies then apply it."""

import os
import re
from unittest import mock

from lib import tiers
from lib.harness import Server, run
from lib.memory_s3 import MemoryS3
from lib.storage_servers import KEYS, isolate_from_aws
from lib.topic_mirror import Side
from lib.topic_retention import EACH_SECOND, RetentionCase, consumed, send_settings_back, shrunk, values, write


class CopiedSizesTest(RetentionCase):
    def test_a_finished_copy_applies_a_size_as_its_source_does(self) -> None:
        topics, target = ("whole", "later", "grown", "each"), self.controller
        self.kafka_server("--retention-period-seconds", "24h", "--kafka-scope", "shop", name="source")
        self.source, source = Side(self.brokers), self.controller
        self.cli("scope", "create", "shop")
        for topic in topics:
            self.source.create(topic, 2 if topic == "grown" else 4, {"retention.bytes": "50000"})
            write(self.source, topic, values(range(40)))
        for topic in ("whole", "grown", "each"):
            self.cli("stream", "update", f"shop/{topic}", "--retention", "200KB")
        self.controller = target
        self.refused(self.run_mirror("--finish", "--groups", "nobody"), 1, "nothing was finished")
        self.assertEqual(self.side.partitions("grown"), 2)
        self.controller = source
        self.cli("stream", "update", "shop/later", "--retention", "200KB")
        self.cli("stream", "update", "shop/grown", "--partitions", 4)
        self.source.change("each", "retention.bytes", "50000")
        self.controller = target
        self.done(self.run_mirror("--finish"))
        for topic in topics:
            write(self.side, topic, values(range(40, 150)))
        self.assert_newest(shrunk(self.side, "each", 60), 150, 49)
        self.pass_rounds()
        for topic in topics[:3]:
            with self.subTest(topic):
                self.assertEqual(len(consumed(self.side, topic)), 150)

    def test_a_copy_follows_when_its_source_renews_a_size(self) -> None:
        target = self.controller
        self.kafka_server("--kafka-scope", "shop", name="source")
        self.source, source = Side(self.brokers), self.controller
        self.cli("scope", "create", "shop")
        self.cli("stream", "create", "shop/t", "--retention", "200KB")
        self.cli("stream", "update", "shop/t", "--partitions", 1, "--yes")
        self.controller = target
        self.refused(self.run_mirror("--finish", "--groups", "nobody"), 1, "nothing was finished")
        self.done(run("stream", "update", "shop/t", "--retention", "200KB", controller=source))
        self.done(self.run_mirror("--finish"))
        self.assertIn(b"retention.bytes=50000", self.cli("stream", "update", "shop/t", "--partitions", 4))

    def test_the_account_names_all_that_a_whole_size_takes_from_a_copy(self) -> None:
        target, counts = self.controller, (500, 500, 500, 1900)
        source = self.kafka_server("--retention-period-seconds", "24h", "--kafka-scope", "shop", name="source")
        self.source = Side(self.brokers)
        self.cli("scope", "create", "shop")
        for topic in ("over", "raised", "altered"):
            self.cli("stream", "create", f"shop/{topic}", "--partitions", 4, "--retention", "2MB")
        # The mirror makes large batches, and would compress other values.
        for partition, count in enumerate(counts):
            for topic in ("over", "raised"):
                write(self.source, topic, [os.urandom(1000) for _ in range(count)], partition)
        write(self.source, "altered", [os.urandom(1000) for _ in range(1500)])
        self.controller = target
        refusal = self.run_mirror("--finish")
        self.refused(refusal, 1, "nothing was finished")
        named = re.search(r"may delete the offsets 0 to (\d+) of partition 3 of over", refusal.err)
        self.assertIsNotNone(named, refusal)
        source.kill()
        send_settings_back(self.side, "altered")
        self.side.change("raised", "retention.bytes", "3000000")
        failover = self.done(self.run_mirror("--finish", "--source-lost")).out.decode()
        warned = re.search(named.re, failover)
        self.assertGreaterEqual(int(warned[1]), int(named[1]))
        self.assertNotIn("of raised", failover)
        shrunk(self.side, "over", 1899, 3)
        self.pass_rounds()
        self.assertGreaterEqual(len(consumed(self.side, "over", 3)), 1899 - int(named[1]))
        self.assertEqual(len(consumed(self.side, "raised", 3)), 1900)
        self.assertEqual(len(consumed(self.side, "altered")), 1500)

    def make_uneven_topics(self, *topics: str) -> Server:
        """Returns the source. Each topic is below its size, but its first partition has three times its share."""
        target = self.controller
        source = self.kafka_server(*EACH_SECOND, "--kafka-scope", "shop", name="source")
        self.source = Side(self.brokers)
        self.cli("scope", "create", "shop")
        for topic in topics:
            self.cli("stream", "create", f"shop/{topic}", "--partitions", 4, "--retention", "2MB")
            write(self.source, topic, [os.urandom(1000) for _ in range(1500)])
        self.controller = target
        return source

    def follow_advice(self, side: Side, topic: str, message: str) -> None:
        advice = re.search(rf"of {topic}, .* set its (.*) to (-?\d+)", message)
        self.assertIsNotNone(advice, message)
        for setting in advice[1].split(" and "):
            side.change(topic, setting, advice[2])

    def test_the_advice_against_a_cut_keeps_all_records(self) -> None:
        source = self.make_uneven_topics("planned", "sudden")
        self.follow_advice(self.source, "planned", self.run_mirror("--finish").err)
        self.assertNotIn("of planned", self.run_mirror("--finish").err)
        source.kill()
        self.follow_advice(self.side, "sudden", self.done(self.run_mirror("--finish", "--source-lost")).out.decode())
        self.pass_rounds()
        for topic in ("planned", "sudden"):
            self.assertEqual(len(consumed(self.side, topic)), 1500)

    def test_a_failover_ends_while_the_storage_of_the_target_hangs(self) -> None:
        isolate_from_aws()
        s3 = MemoryS3()
        self.addCleanup(s3.close)
        with mock.patch.dict(os.environ, KEYS, AWS_ENDPOINT_URL=s3.url):
            target = self.kafka_server("--storage", "s3://bucket/copies", "--kafka-scope", "shop", name="distant")
            side = Side(self.brokers)
            # The command finishes 16 copies at once.
            topics = [f"t{number}" for number in range(17)]
            source = self.make_uneven_topics(*topics)
            self.refused(self.run_mirror("--finish"), 1, "nothing was finished")
            source.kill()
            self.cli("storage", "flush")
            # The restart empties the cache.
            target.kill()
            target.start()
        for topic in topics:
            side.bounds(topic)
        s3.add_fault("hang", "GET range=")
        failover = self.done(self.run_mirror("--finish", "--source-lost")).out.decode()
        for topic in topics:
            self.assertIn(f"retention may delete records of {topic},", failover)
            self.assertIn(f"shop/{topic} is finished", failover)
        self.assertIn("long-term storage", failover)


if __name__ == "__main__":
    tiers.main()
