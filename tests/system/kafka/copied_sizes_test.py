# SPDX-License-Identifier: Apache-2.0
"""A mirror copies topics that have a limit on their size, and the copies then apply it."""

import os
import unittest

from lib.harness import run
from lib.topic_mirror import Side
from lib.topic_retention import RetentionCase, consumed, send_settings_back, shrunk, values, write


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
        for size in ("-1", "50000"):
            self.source.change("each", "retention.bytes", size)
        self.controller = target
        self.done(self.run_mirror("--finish"))
        for topic in topics:
            write(self.side, topic, values(range(40, 150)))
        self.assert_newest(shrunk(self.side, "each", 60), 150, 49)
        self.pass_rounds()
        for topic in topics[:3]:
            with self.subTest(topic):
                self.assertEqual(len(consumed(self.side, topic)), 150)

    def test_the_account_names_what_a_whole_size_takes_and_a_failover_can_keep_it(self) -> None:
        target = self.controller
        source = self.kafka_server("--retention-period-seconds", "24h", "--kafka-scope", "shop", name="source")
        self.source = Side(self.brokers)
        self.cli("scope", "create", "shop")
        for topic, count in (("over", 300), ("kept", 300), ("uneven", 150)):
            self.cli("stream", "create", f"shop/{topic}", "--partitions", 4, "--retention", "200KB")
            # The mirror makes large batches, and would compress other values.
            write(self.source, topic, [os.urandom(1000) for _ in range(count)])
        for _ in range(9):
            write(self.source, "over", [os.urandom(1000) for _ in range(100)], 1)
        self.controller = target
        refusal = self.run_mirror("--finish")
        self.refused(refusal, 1, "nothing was finished")
        self.assertRegex(refusal.err, r"would delete the offsets 0 to \d+ of partition 1 of over")
        self.assertNotIn("of uneven", refusal.err)
        source.kill()
        self.refused(
            run("stream", "update", "shop/kept", "--retention", "none", controller=target), 1, "is a mirror topic"
        )
        send_settings_back(self.side, "uneven")
        self.assertIn(b"resume-retention", self.done(self.run_mirror("--finish", "--source-lost")).out)
        self.pass_rounds()
        self.assertEqual(len(consumed(self.side, "over", 1)), 900)
        self.cli("stream", "update", "shop/kept", "--retention", "none")
        self.cli("cluster", "resume-retention")
        shrunk(self.side, "over", 899, 1)
        self.pass_rounds()
        self.assertEqual([len(consumed(self.side, topic)) for topic in ("kept", "uneven")], [300, 150])


if __name__ == "__main__":
    unittest.main()
