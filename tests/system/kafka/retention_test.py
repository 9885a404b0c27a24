# SPDX-License-Identifier: Apache-2.0
"""The retention of a topic takes the same records from Kafka's consumers and from stream clients."""

import time
import unittest

from lib.harness import PATIENCE_S, run, wait_for
from lib.nodes import needs_zookeeper
from lib.topic_mirror import Side
from lib.topic_retention import (
    EACH_SECOND,
    LIMIT,
    RetentionCase,
    abort,
    begin,
    consumed,
    overlap,
    send,
    send_settings_back,
    shrunk,
    values,
    write,
)

SIZED = {"retention.bytes": str(LIMIT)}
HOUR_MS = 3_600_000


class SizeTest(RetentionCase):
    def test_each_partition_counts_its_own_stored_bytes(self) -> None:
        self.side.create("t", 3, SIZED)
        write(self.side, "t", values(range(10), 10), 0)
        write(self.side, "t", values(range(2000)), 1, compression="zstd", batch=500)
        write(self.side, "t", values(range(1000)), 2)
        # A round before the last batch leaves few enough records, but the next one would cut between the reads.
        self.pass_rounds()
        self.assert_newest(shrunk(self.side, "t", 215, 2), 1000, 196)
        kept = [consumed(self.side, "t", partition) for partition in range(3)]
        self.assertEqual([len(one) for one in kept[:2]], [10, 2000])
        self.assertCountEqual(self.events("t"), kept[0] + kept[1] + kept[2])

    def test_transactions_scales_cleanings_and_preludes_keep_the_limit(self) -> None:
        side = self.side
        side.create("overlapping", 1, SIZED)
        overlap(side, "overlapping")
        side.create("scaled", 1, SIZED)
        for step, segments in enumerate((4, 2, 3)):
            self.cli("stream", "scale", "shop/scaled", "--segments", segments)
            write(side, "scaled", values(range(150 * step, 150 * step + 150)))
        side.create("cleaned", 1, {"cleanup.policy": "compact,delete"})
        write(side, "cleaned", values(range(450)))
        self.cli("storage", "erase")
        self.make_prelude("converted", values(range(400)))
        write(side, "converted", values(range(400, 450)))
        for topic in ("cleaned", "converted"):
            side.change(topic, "retention.bytes", str(LIMIT))
        # The head must rest while both kinds of client read.
        self.pass_rounds()
        for topic, written in {"overlapping": 240, "scaled": 450, "cleaned": 450, "converted": 450}.items():
            with self.subTest(topic):
                kept = shrunk(side, topic, 215)
                self.assert_newest(kept, written, 190)
                if topic in ("scaled", "converted"):
                    self.assertCountEqual(self.events(topic), kept)
        self.cli("storage", "erase")
        self.assert_newest(consumed(side, "overlapping"), 240, 190)

    def test_a_size_for_the_whole_topic_reaches_cleaned_records(self) -> None:
        side = self.side
        for topic in ("least", "most", "replaced", "open"):
            side.create(topic, 3, {"cleanup.policy": "compact,delete"})
            write(side, topic, values(range(50)), 1)
        for topic in ("least", "most"):
            write(side, topic, values(range(450)))
        write(side, "replaced", values(range(50)) * 9)
        self.cli("storage", "erase")
        send(begin(side, "open"), "open", values(range(450)))
        for topic in ("least", "most", "replaced", "open"):
            self.cli(
                "stream", "update", f"shop/{topic}", "--retention" if topic == "least" else "--keep-at-most", "200KB"
            )
        for topic in ("least", "most"):
            self.assert_newest(shrunk(side, topic, 165), 450, 144)
        self.pass_rounds()
        for topic, least in (("least", 144), ("most", 144), ("replaced", 50), ("open", 0)):
            with self.subTest(topic):
                self.assertEqual(consumed(side, topic, 1), values(range(50)))
                self.assertGreaterEqual(len(self.events(topic)), 50 + least)

        # The front still stores the records that were cut, and they must not count.
        write(side, "most", values(range(1000, 1450)), 2)
        self.assert_newest(shrunk(side, "most", 90, 2), 1450, 70)
        self.cli("stream", "update", "shop/most", "--keep-at-most", "400KB")
        write(side, "most", values(range(1450, 1600)), 2)
        self.pass_rounds()
        self.assert_newest(consumed(side, "most", 2), 1600, 220)

    def test_released_records_cost_a_subscriber_no_unread_ones(self) -> None:
        topics = {"compacted": "compact,delete", "plain": "delete"}
        for topic, policy in topics.items():
            self.side.create(topic, 2, {"cleanup.policy": policy})
            self.cli("group", "create", f"shop/slow-{topic}", topic, "--subscriber")
            self.cli("stream", "update", f"shop/{topic}", "--retention", "1GB")
        for topic in topics:
            write(self.side, topic, values(range(250)))
            self.assertEqual(len(self.events(topic, "--group", f"slow-{topic}")), 250)
            write(self.side, topic, values(range(220)), 1)
        self.pass_rounds()
        for topic in topics:
            with self.subTest(topic):
                self.cli("stream", "update", f"shop/{topic}", "--retention", "200KB", "--keep-at-most", "300KB")
                self.assert_newest(shrunk(self.side, topic, 85), 250, 70)
                self.pass_rounds()
                self.assertEqual(consumed(self.side, topic, 1), values(range(220)))
                write(self.side, topic, values(range(220, 400)), 1)
                self.assert_newest(shrunk(self.side, topic, 310, 1), 400, 290)

    def test_a_size_reaches_the_cleaned_records_after_compaction_has_ended(self) -> None:
        topics = {"least": "--retention", "most": "--keep-at-most"}
        for topic in topics:
            self.side.create(topic, 4, {"cleanup.policy": "compact,delete"})
            write(self.side, topic, values(range(450)))
        self.cli("storage", "erase")
        for topic, option in topics.items():
            self.side.change(topic, "cleanup.policy", "delete")
            self.cli("stream", "update", f"shop/{topic}", option, "200KB")
            self.assert_newest(shrunk(self.side, topic, 215), 450, 190)

    def test_a_size_for_the_whole_topic_is_no_multiple_of_retention_bytes(self) -> None:
        side = self.side
        side.create("repeated", 4, {"retention.bytes": "50000"})
        self.cli("stream", "update", "shop/repeated", "--retention", "200KB")
        equal = ("--set", "retention.bytes=50000", "--retention", "200KB")
        self.cli("stream", "create", "shop/equal", "--partitions", 4, *equal)
        side.create("grown", 2, {})
        self.cli("stream", "update", "shop/grown", "--retention", "200KB")
        compacts = ("--set", "cleanup.policy=compact,delete")
        self.cli("stream", "create", "shop/created", "--partitions", 2, "--retention", "200KB", *compacts)
        for topic, setting in (("aged", f"retention.ms={HOUR_MS}"), ("paused", "cleanup.policy=compact")):
            self.cli("stream", "create", f"shop/{topic}", "--partitions", 2, "--retention", "200KB")
            self.cli("stream", "update", f"shop/{topic}", "--set", setting)
        for topic in ("grown", "created", "aged", "paused"):
            self.cli("stream", "update", f"shop/{topic}", "--partitions", 6)
        side.change("paused", "cleanup.policy", "delete")
        topics = ("repeated", "equal", "grown", "created", "aged", "paused")
        for topic in topics:
            write(side, topic, values(range(150)))
        self.cli("storage", "erase")
        self.pass_rounds()
        for topic in topics:
            with self.subTest(topic):
                self.assertEqual(len(consumed(side, topic)), 150)
                write(side, topic, values(range(150, 300)))
                self.assert_newest(shrunk(side, topic, 220), 300, 190)

    def test_each_limit_changes_alone_and_retention_names_what_it_removes(self) -> None:
        self.side.create("t", 4, {"retention.ms": str(HOUR_MS)})
        self.cli("stream", "update", "shop/t", "--set", "retention.bytes=100000")
        described = self.cli("stream", "update", "shop/t", "--keep-at-most", "1MB")
        self.assertIn(b"at least 1h or 100000B in each partition and at most 1000000B", described)
        replaced = self.done(run("stream", "update", "shop/t", "--retention", "400KB", controller=self.controller))
        self.assertRegex(replaced.err, r"removed .*retention.bytes=100000, retention.ms=3600000")
        wait_for(lambda: self.side.setting("t", "retention.bytes") == "-1", "the new settings")
        self.assertEqual(self.side.setting("t", "millrace.retention.topic.bytes"), "400000")
        self.assertIn(b"no retention", self.cli("stream", "update", "shop/t", "--set", "retention.bytes=-1"))

    def test_a_client_that_sends_the_settings_back_deletes_nothing(self) -> None:
        defaults = ("--kafka-topic-defaults", "retention.bytes=50000")
        self.kafka_server(*EACH_SECOND, "--kafka-scope", "shop", *defaults, name="defaults")
        self.cli("scope", "create", "shop")
        side = self.side = Side(self.brokers)
        topics = ("none", "7d", "400KB")
        for topic in topics:
            side.create(topic, 4, {})
            self.cli("stream", "update", f"shop/{topic}", "--retention", topic)
            wait_for(lambda topic=topic: side.setting(topic, "retention.bytes") != "50000", "the new settings")
            send_settings_back(side, topic)
            write(side, topic, values(range(300)))
        self.pass_rounds()
        self.assertEqual([len(consumed(side, topic)) for topic in topics], [300] * 3)

    def test_a_subscriber_and_an_open_transaction_keep_their_records(self) -> None:
        for topic in ("read", "open"):
            self.side.create(topic, 1, SIZED)
        self.cli("group", "create", "shop/slow", "read", "--subscriber")
        write(self.side, "read", values(range(400)))
        producer = begin(self.side, "open")
        send(producer, "open", values(range(400)))
        self.pass_rounds()
        for topic in ("read", "open"):
            self.assertEqual(len(consumed(self.side, topic)), 400)
        producer.commit_transaction(PATIENCE_S)
        self.cli("group", "reset", "shop/slow", "--to", "tail")
        for topic in ("read", "open"):
            self.assert_newest(shrunk(self.side, topic, 215), 400, 196)


class AgeTest(RetentionCase):
    def test_aborted_records_expire(self) -> None:
        self.side.create("t", 1, {"retention.ms": "500"})
        write(self.side, "t", values(range(5)))
        abort(self.side, "t", values(range(5, 10)))
        shrunk(self.side, "t", 0)

    def test_cleaned_records_wait_until_a_subscriber_has_read_them(self) -> None:
        self.side.create("t", 1, {"cleanup.policy": "compact,delete", "retention.ms": "1"})
        self.cli("group", "create", "shop/slow", "t", "--subscriber")
        write(self.side, "t", values(range(5)))
        for _ in range(2):
            self.cli("storage", "erase")
        self.assertEqual(self.events("t", "--group", "slow", "--count", 2), values(range(2)))
        self.pass_rounds()
        self.assertEqual(self.events("t", "--group", "slow"), values(range(2, 5)))
        shrunk(self.side, "t", 0)

    def test_a_subscriber_before_replaced_records_meets_no_truncation(self) -> None:
        topics = {"unread": 0, "begun": 1}
        settings = {"cleanup.policy": "compact,delete", "retention.ms": "1", "delete.retention.ms": "0"}
        for topic, count in topics.items():
            self.side.create(topic, 1, settings)
            self.cli("group", "create", f"shop/{topic}-slow", topic, "--subscriber")
            write(self.side, topic, values(range(3)))
            if count:
                self.assertEqual(self.events(topic, "--group", f"{topic}-slow", "--count", count), values(range(count)))
            self.side.write(topic, ({"key": value[:8]} for value in values(range(3))))
        for _ in range(2):
            self.cli("storage", "erase")
        for topic in topics:
            self.assertEqual(consumed(self.side, topic), [])
            write(self.side, topic, values(range(3, 5)))
        self.pass_rounds()
        for topic in topics:
            with self.subTest(topic):
                rest = self.done(run("read", f"shop/{topic}", "--group", f"{topic}-slow", controller=self.controller))
                self.assertEqual((rest.out.splitlines(), rest.err), (values(range(3, 5)), ""))
                shrunk(self.side, topic, 0)

    def test_a_subscriber_at_the_end_of_a_sealed_segment_meets_no_truncation(self) -> None:
        self.side.create("aged", 1, {"retention.ms": "1"})
        self.side.create("sized", 1, {})
        self.cli("stream", "update", "shop/sized", "--retention", "1B", "--keep-at-most", "1MB")
        for topic, left in (("aged", 0), ("sized", 1)):
            group = ("--group", f"slow-{topic}")
            self.cli("group", "create", f"shop/slow-{topic}", topic, "--subscriber")
            write(self.side, topic, values(range(3)))
            self.assertEqual(self.events(topic, *group), values(range(3)))
            for segments in (2, 1):
                self.cli("stream", "scale", f"shop/{topic}", "--segments", segments)
            write(self.side, topic, values(range(3, 5)), batch=1)
            shrunk(self.side, topic, 2)
            self.pass_rounds()
            rest = self.done(run("read", f"shop/{topic}", *group, controller=self.controller))
            self.assertEqual((rest.out.splitlines(), rest.err), (values(range(3, 5)), ""), topic)
            shrunk(self.side, topic, left)

    def test_cleaned_records_expire_under_a_limit_that_a_plain_stream_had(self) -> None:
        self.cli("stream", "create", "shop/t", "--retention", "4s")
        self.cli("stream", "update", "shop/t", "--partitions", 1, "--yes")
        self.side.change("t", "cleanup.policy", "compact,delete")
        write(self.side, "t", values(range(5)))
        self.cli("storage", "erase")
        shrunk(self.side, "t", 0)

    def test_cleaned_records_expire_under_an_old_limit_after_compaction_has_ended(self) -> None:
        self.cli("stream", "create", "shop/t", "--retention", "1s")
        self.cli("stream", "update", "shop/t", "--partitions", 1, "--yes")
        self.side.change("t", "cleanup.policy", "compact")
        write(self.side, "t", values(range(5)))
        self.cli("storage", "erase")
        self.side.change("t", "cleanup.policy", "delete")
        shrunk(self.side, "t", 0)

    def test_a_copy_of_a_millrace_ignores_timestamps_as_its_source_does(self) -> None:
        target = self.controller
        self.start_source()
        self.controller = target
        self.source.create("t", 1, {"retention.ms": str(HOUR_MS)})
        write(self.source, "t", values(range(5)), timestamp=1000)
        self.done(self.run_mirror("--finish"))
        self.pass_rounds()
        self.assert_holds("t", values(range(5)))

    def test_copied_records_keep_the_age_that_they_had_in_a_millrace(self) -> None:
        """An age that counted from the copy would take the old and the new records together."""
        limit_s, topics, target = 30, ("finished", "lost", "converted"), self.controller
        self.kafka_server("--retention-period-seconds", "24h", "--kafka-scope", "shop", name="source")
        self.source = Side(self.brokers)
        self.cli("scope", "create", "shop")
        for topic in topics[:2]:
            self.source.create(topic, 1)
            write(self.source, topic, values(range(5)))
        self.make_prelude("converted", values(range(5)))
        wait_for(lambda: not self.events("converted", "--since", "20s"), "the records to age", pause_s=1)
        for topic in topics:
            write(self.source, topic, [b"new"], timestamp=1000)
            self.source.change(topic, "retention.ms", str(1000 * limit_s))
        self.controller = target
        self.refused(self.run_mirror("--finish", "--groups", "nobody"), 1, "nothing was finished")
        self.done(self.run_mirror("--finish", "--source-lost", topics="lost"))
        self.cli("cluster", "resume-retention")
        self.done(self.run_mirror("--finish", "--accept", "retention", topics="finished|converted"))
        for topic in topics:
            self.assertEqual(shrunk(self.side, topic, 1), [b"new"], topic)

    def test_a_new_limit_reaches_the_older_records(self) -> None:
        """A limit that counted from its setting would take the old and the new records together."""
        limit_s, topics = 30, ("aborted", "cleaned", "converted")
        self.side.create("aborted", 1)
        self.side.create("cleaned", 1, {"cleanup.policy": "compact,delete"})
        for topic in topics[:2]:
            write(self.side, topic, values(range(5)))
        abort(self.side, "aborted", values(range(5, 10)))
        self.make_prelude("converted", values(range(5)))
        wait_for(lambda: not self.events("converted", "--since", f"{limit_s}s"), "the records to age", pause_s=2)
        self.cli("storage", "erase")
        for topic in topics:
            write(self.side, topic, [b"new"])
            self.side.change(topic, "retention.ms", str(1000 * limit_s))
            shrunk(self.side, topic, 1)
            self.assert_holds(topic, [b"new"])


@needs_zookeeper
class ClusterTest(RetentionCase):
    def test_the_facts_and_a_subscribing_queue_come_from_other_nodes(self) -> None:
        self.running.kill()
        nodes = self.kafka_cluster(*EACH_SECOND, "--kafka-scope", "shop", count=2)
        self.cli("scope", "create", "shop")
        self.side = Side(self.brokers)
        self.side.create("t", 2, {"retention.bytes": "20000"})
        self.cli("group", "create", "shop/jobs", "--stream", "t", "--share", "--subscriber")
        for partition in range(2):
            write(self.side, "t", values(range(100)), partition)
        self.pass_rounds()
        self.assertEqual([len(consumed(self.side, "t", partition)) for partition in range(2)], [100, 100])
        self.cli("group", "reset", "shop/jobs", "--to", "tail")
        for partition in range(2):
            self.assert_newest(shrunk(self.side, "t", 30, partition), 100, 19)

        def count(metric: str) -> float:
            found = [nodes.series(number, metric) for number in nodes.nodes]
            return sum(value for one in found for series, value in one.items() if "describePartitions" in series)

        self.assertGreater(count("millrace_rpc_calls_total"), count("millrace_rpc_errors_total"))


class RealKafkaTest(RetentionCase):
    def test_the_same_settings_keep_the_same_records(self) -> None:
        often = {"log.retention.check.interval.ms": 500, "log.initial.task.delay.ms": 0}
        kafka = self.source = Side(self.real_broker(often))
        # Kafka deletes whole files, and these are its smallest.
        file_bytes, limit = 1 << 20, 2 << 20
        for side in (kafka, self.side):
            side.create("sized", 4, {"retention.bytes": str(limit), "segment.bytes": str(file_bytes)})
            overlap(side, "sized")
            write(side, "sized", values(range(10_000)), 1, compression="zstd", batch=500)
            write(side, "sized", values(range(6000)), 2)
            side.write(
                "sized",
                [{"partition": 3, "key": key, "value": b"v"} for key in values(range(6000))],
                **{"batch.num.messages": 10},
            )
            # Raising one limit, or setting the other, must leave the records alone.
            side.create("raised", 4, {"retention.bytes": str(4 * limit), "segment.bytes": str(file_bytes)})
            write(side, "raised", values(range(6000)))
            side.change("raised", "retention.bytes", str(8 * limit))
            side.change("raised", "retention.ms", str(HOUR_MS))
            side.create("aged", 1, {"retention.ms": "1000"})
            abort(side, "aged", values(range(100)))
        for side, slack in ((kafka, file_bytes), (self.side, limit // 16)):
            for partition in (2, 3):
                self.assertGreaterEqual(len(shrunk(side, "sized", (limit + slack) // 1000, partition)), limit // 1025)
            self.assertEqual([len(consumed(side, "sized", partition)) for partition in (0, 1)], [240, 10_000])
            shrunk(side, "aged", 0)
            self.assertEqual(len(consumed(side, "raised")), 6000)
            self.assertEqual(side.setting("raised", "retention.bytes"), str(8 * limit))

        # The newer records keep Kafka's file, and with it the expired ones.
        kafka.create("moved", 1, {"retention.ms": "-1"})
        now_ms = int(1000 * time.time())
        write(kafka, "moved", [b"expired"], timestamp=now_ms - 2 * HOUR_MS)
        write(kafka, "moved", [b"young"], timestamp=now_ms)
        kafka.change("moved", "retention.ms", str(HOUR_MS))
        kafka.create("expiring", 1, {"retention.ms": str(HOUR_MS)})
        write(kafka, "expiring", [b"soon"], timestamp=now_ms - HOUR_MS + 20_000)
        kafka.change("moved", "retention.bytes", str(limit))
        own_id = self.kafka_config({"client.id": "move"})
        for how in ("--dry-run", "--finish"):
            refused = self.run_mirror(how, *own_id, topics="moved|expiring")
            self.refused(refused, 1, "retention would delete the offsets 0 to 0 of partition 0 of moved")
        self.done(self.run_mirror("--finish", "--accept", "records,retention", topics="expiring"))
        self.done(self.run_mirror("--finish", "--source-lost", topics="moved"))
        self.cli("cluster", "resume-retention")
        self.assertEqual(shrunk(self.side, "moved", 1), [b"young"])
        write(self.side, "expiring", [b"written here"], timestamp=1000)
        shrunk(kafka, "expiring", 0)
        # A change of the settings wakes retention before its next due time.
        self.side.change("expiring", "segment.ms", "5000")
        self.assertEqual(shrunk(self.side, "expiring", 1), [b"written here"])


if __name__ == "__main__":
    unittest.main()
