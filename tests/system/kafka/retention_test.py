# SPDX-License-Identifier: Apache-2.0
"""Retention and truncations of topics take the same records from Kafka's consumers and from stream clients."""

import json
import os
import subprocess
import time
import unittest
import urllib.request
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Producer, TopicPartition

from lib import tiers
from lib.erasure import files_with
from lib.harness import MILLRACE, PATIENCE_S, run, spawn, wait_for
from lib.raw_frames import Connection, Refused
from lib.topic_mirror import Side, TopicMirrorCase, drain

LIMIT = 200_000
SIZED = {"retention.bytes": str(LIMIT)}
HOUR_MS = 3_600_000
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


class SizeTest(RetentionCase):
    def test_each_partition_counts_its_own_stored_bytes(self) -> None:
        self.side.create("t", 3, SIZED)
        write(self.side, "t", values(range(10), 10), 0)
        write(self.side, "t", values(range(2000)), 1, compression="zstd", batch=500)
        write(self.side, "t", values(range(1000)), 2)
        self.assert_newest(shrunk(self.side, "t", 215, 2), 1000, 196)
        kept = [consumed(self.side, "t", partition) for partition in range(3)]
        self.assertEqual([len(one) for one in kept[:2]], [10, 2000])
        self.assertCountEqual(self.events("t"), kept[0] + kept[1] + kept[2])

    @tiers.second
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
        for topic, written in {"overlapping": 240, "scaled": 450, "cleaned": 450, "converted": 450}.items():
            with self.subTest(topic):
                kept = shrunk(side, topic, 215)
                self.assert_newest(kept, written, 190)
                if topic in ("scaled", "converted"):
                    self.assertCountEqual(self.events(topic), kept)
        self.cli("storage", "erase")
        self.assert_newest(consumed(side, "overlapping"), 240, 190)

    @tiers.second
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

    @tiers.second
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

    @tiers.second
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

    @tiers.second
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

    @tiers.second
    def test_a_subscriber_at_the_end_of_a_sealed_segment_meets_no_truncation(self) -> None:
        self.side.create("t", 1, {"retention.ms": "1"})
        self.cli("group", "create", "shop/slow", "t", "--subscriber")
        write(self.side, "t", values(range(3)))
        self.assertEqual(self.events("t", "--group", "slow"), values(range(3)))
        for segments in (2, 1):
            self.cli("stream", "scale", "shop/t", "--segments", segments)
        write(self.side, "t", values(range(3, 5)))
        shrunk(self.side, "t", 2)
        self.pass_rounds()
        rest = self.done(run("read", "shop/t", "--group", "slow", controller=self.controller))
        self.assertEqual((rest.out.splitlines(), rest.err), (values(range(3, 5)), ""))
        shrunk(self.side, "t", 0)

    @tiers.second
    def test_cleaned_records_expire_under_a_limit_that_a_plain_stream_had(self) -> None:
        self.cli("stream", "create", "shop/t", "--retention", "4s")
        self.cli("stream", "update", "shop/t", "--partitions", 1, "--yes")
        self.side.change("t", "cleanup.policy", "compact,delete")
        write(self.side, "t", values(range(5)))
        self.cli("storage", "erase")
        shrunk(self.side, "t", 0)

    @tiers.second
    def test_cleaned_records_expire_under_an_old_limit_after_compaction_has_ended(self) -> None:
        self.cli("stream", "create", "shop/t", "--retention", "1s")
        self.cli("stream", "update", "shop/t", "--partitions", 1, "--yes")
        self.side.change("t", "cleanup.policy", "compact")
        write(self.side, "t", values(range(5)))
        self.cli("storage", "erase")
        self.side.change("t", "cleanup.policy", "delete")
        shrunk(self.side, "t", 0)

    @tiers.night
    def test_a_copy_of_a_millrace_ignores_timestamps_as_its_source_does(self) -> None:
        target = self.controller
        self.start_source()
        self.controller = target
        self.source.create("t", 1, {"retention.ms": str(HOUR_MS)})
        write(self.source, "t", values(range(5)), timestamp=1000)
        self.done(self.run_mirror("--finish"))
        self.pass_rounds()
        self.assert_holds("t", values(range(5)))

    @tiers.night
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
        self.done(self.run_mirror("--finish", "--accept", "retention", topics="finished|converted"))
        for topic in topics:
            self.assertEqual(shrunk(self.side, topic, 1), [b"new"], topic)

    @tiers.night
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


class DeletionTest(RetentionCase):
    def test_the_tail_takes_cleaned_and_aborted_records(self) -> None:
        for topic in ("cli", "rest"):
            self.side.create(topic, 1, {"cleanup.policy": "compact,delete"})
            write(self.side, topic, [b"secret-cleaned"])
        self.cli("storage", "erase")
        abort(self.side, "cli", [b"secret-aborted"])
        self.cli("stream", "truncate", "shop/cli", "--at", "tail")
        url = f"http://{self.running.http}/api/v1/streams/shop/rest/truncate"
        request = urllib.request.Request(url, json.dumps({"at": "tail"}).encode(), {"Content-Type": "application/json"})
        urllib.request.urlopen(request, timeout=PATIENCE_S).close()
        for topic in ("cli", "rest"):
            self.assert_holds(topic, [])
        self.cli("storage", "erase")
        self.assertEqual(files_with([b"secret-"], self.running.directory), set())

    @tiers.second
    def test_a_deletion_reaches_the_records_that_retention_leaves_to_pravegas_readers(self) -> None:
        self.side.create("t", 1)
        overlap(self.side, "t")
        self.side.change("t", "retention.bytes", str(LIMIT))
        start = 240 - len(shrunk(self.side, "t", 215))
        port = Connection(self.running.segmentstore)
        self.addCleanup(port.close)
        segment = "shop/t/0.#epoch.0"
        _, end, head = port.info(segment)
        self.assertIn(b"<10>", port.read_all(segment, end - head, head))
        self.side.truncate("t", 0, start)
        with self.assertRaisesRegex(Refused, "are deleted"):
            port.read_all(segment, end - head, head)
        self.assert_holds("t", values(range(start, 240)))

    def test_a_cut_inside_a_transaction_is_exact_for_all_readers(self) -> None:
        self.side.create("t", 1)
        producer = begin(self.side, "t")
        send(producer, "t", values(range(100)))
        producer.commit_transaction(PATIENCE_S)
        self.events("t", "--count", 15, "--save-position", self.path("here"))
        self.cli("stream", "truncate", "shop/t", "--at", "@" + self.path("here"))
        self.assert_holds("t", values(range(15, 100)))
        for offset in (55, 100):
            self.side.truncate("t", 0, offset)
            self.assert_holds("t", values(range(offset, 100)))
            self.cli("storage", "erase")
            self.assertEqual(self.side.bounds("t"), [(offset, 101)])
            self.assertEqual(files_with(values([offset - 1], 8), self.running.directory), set())
        self.running.kill()
        self.done(run("admin", "verify", self.running.directory))

    def test_a_reader_from_the_head_reports_only_later_deletions(self) -> None:
        # These exceed the read-ahead of 16 MiB, so a full pipe holds the reader in the first segment.
        old, new = values(range(40), 500_000), values(range(40, 50))
        self.side.create("t", 1)
        write(self.side, "t", old, batch=1)
        self.cli("stream", "update", "shop/t", "--partitions", 2)
        self.assertEqual(self.side.partitions("t"), 2)  # refreshes the admin client's metadata
        write(self.side, "t", new, 1)
        self.side.truncate("t", 1, 3)
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "bufsize": 0}
        early = self.enterContext(spawn("read", "shop/t", controller=self.controller, **pipes))
        self.addCleanup(early.kill)
        first = early.stdout.read(1)
        self.side.truncate("t", 1, 6)
        rest, warnings = early.communicate(timeout=PATIENCE_S)
        self.assertEqual((early.returncode, warnings.count(b"truncated away")), (0, 1), warnings)
        late = self.done(run("read", "shop/t", controller=self.controller))
        self.assertEqual(late.err, "")
        for out in (first + rest, late.out):
            self.assertEqual([line[:8] for line in out.splitlines()], [value[:8] for value in old + new[6:]])

    def test_the_command_asks_before_consumers_lose_more(self) -> None:
        self.side.create("t", 1)
        self.cli("stream", "scale", "shop/t", "--segments", 4)
        write(self.side, "t", values(range(1000), 10))
        self.events("t", "--count", 300, "--save-position", self.path("here"))
        truncate = ("stream", "truncate", "shop/t", "--at", "@" + self.path("here"))
        refusal = run(*truncate, controller=self.controller)
        self.assertEqual(refusal.code, 1)
        self.assertRegex(refusal.err, r"(?s)up to \d+ in partition 0.*--yes")
        self.assert_holds("t", values(range(1000), 10))
        self.cli(*truncate, "--yes")
        self.assertEqual(len(self.events("t")), 700)

    @tiers.second
    def test_a_time_takes_cleaned_records_only_if_all_are_older(self) -> None:
        self.side.create("t", 1, {"cleanup.policy": "compact,delete"})
        times = []
        for value in (b"old", b"new"):
            write(self.side, "t", [value])
            times.append(self.time_after_all("t"))
        self.cli("storage", "erase")
        write(self.side, "t", [b"newest"])
        for _ in range(2):
            self.refused(run("stream", "truncate", "shop/t", "--at", times[0], controller=self.controller), 1, "remain")
        self.assertEqual(consumed(self.side, "t"), [b"old", b"new", b"newest"])
        self.cli("stream", "truncate", "shop/t", "--at", times[1])
        self.assert_holds("t", [b"newest"])

    @tiers.second
    def test_a_cut_warns_that_a_cleaning_takes_a_later_commit_from_stream_clients(self) -> None:
        self.side.create("t", 1, {"cleanup.policy": "compact,delete"})
        producer = begin(self.side, "late")
        send(producer, "t", values([0]))
        write(self.side, "t", values([1, 2]))
        producer.commit_transaction(PATIENCE_S)
        self.events("t", "--count", 1, "--save-position", self.path("here"))
        truncate = ("stream", "truncate", "shop/t", "--at", "@" + self.path("here"))
        self.refused(run(*truncate, controller=self.controller), 1, "from stream readers too")
        self.cli(*truncate, "--yes")
        self.cli("storage", "erase")
        self.assert_holds("t", values([2]))
        self.running.logged("stream readers may lose a transaction's records")

    def clean_records_below_the_start(self) -> tuple[str, list[bytes]]:
        """Empties one of two segments, which has the newest record. Returns that cut, and the other's records."""
        self.side.create("t", 1)
        self.cli("stream", "scale", "shop/t", "--segments", 2)
        write(self.side, "t", values(range(12)))
        self.events("t", "--save-position", self.path("tail"))
        first, second = Path(self.path("tail")).read_text().strip().split(",")
        cut = f"{first},{second.partition('@')[0]}@0"
        self.cli("stream", "truncate", "shop/t", "--at", cut, "--yes")
        kept = self.events("t")
        self.assertEqual(consumed(self.side, "t"), [])
        self.assertGreater(len(kept), 1)
        self.cli("stream", "update", "shop/t", "--scaling", "fixed", "--min-segments", 1)
        self.side.change("t", "cleanup.policy", "compact,delete")
        self.cli("storage", "erase")
        return cut, kept

    @tiers.second
    def test_a_cut_spares_the_cleaned_records_that_only_stream_clients_get(self) -> None:
        cut, kept = self.clean_records_below_the_start()
        behind_first = cut.removesuffix("@0") + f"@{8 + len(kept[0])}"
        truncated = run("stream", "truncate", "shop/t", "--at", behind_first, "--yes", controller=self.controller)
        self.assertEqual(self.events("t"), kept)
        self.refused(truncated, 1, "DeleteRecords")
        self.cli("stream", "truncate", "shop/t", "--at", "tail")
        self.assertEqual(self.events("t"), [])

    @tiers.second
    def test_a_subscriber_holds_the_cleaned_records_that_only_stream_clients_get(self) -> None:
        _, kept = self.clean_records_below_the_start()
        self.cli("group", "create", "shop/slow", "t", "--subscriber")
        self.side.change("t", "retention.ms", "1")
        self.pass_rounds()
        self.assertEqual(self.events("t", "--group", "slow"), kept)
        wait_for(lambda: not self.events("t"), "the retention of t", pause_s=0.3)

    @tiers.night
    def test_delete_records_is_exact_in_a_prelude_that_has_scaled(self) -> None:
        self.cli("stream", "create", "shop/t", "--segments", 2)
        scales = (
            ("0.0", "0-0.25,0.25-0.5"),
            ("0.1", "0.5-0.75,0.75-1"),
            ("1.3,2.4", "0.25-0.75"),
            ("1.2,3.6", "0-0.1,0.1-0.75"),
        )
        for step, (seal, ranges) in enumerate(scales):
            self.cli("stream", "scale", "shop/t", "--seal", seal, "--ranges", ranges)
            lines = b"\n".join(values(range(30 * step, 30 * step + 30), 8))
            self.cli("write", "shop/t", "--key-field", 1, stdin=lines)
        self.cli("stream", "update", "shop/t", "--partitions", 1, "--yes")
        (records,) = self.side.read("t")
        for first in range(10, 120, 25):
            self.side.truncate("t", 0, records[first].offset)
            self.assert_holds("t", [one.value for one in records[first:]])


@unittest.skipUnless(os.environ.get("OLDER_MILLRACE"), "needs version 0.5.0 in OLDER_MILLRACE")
@tiers.night
class UpgradeTest(RetentionCase):
    def restart(self, executable: str) -> None:
        self.running.kill()
        self.running.executable = executable
        self.running.start()
        self.side = Side(self.brokers)

    def test_an_old_limit_keeps_what_either_rule_keeps(self) -> None:
        self.running.directory = self.path("older")
        self.restart(os.environ["OLDER_MILLRACE"])
        for topic in ("skewed", "keys"):
            self.side.create(topic, 2, SIZED)
        self.side.create("aged", 1, {"retention.ms": "1"})
        self.side.create("cleaned", 1, {"cleanup.policy": "compact,delete"})
        write(self.side, "cleaned", values(range(450)))
        self.cli("storage", "erase")
        self.side.change("cleaned", "retention.bytes", str(LIMIT))
        self.restart(MILLRACE)
        write(self.side, "skewed", values(range(10)), 1)
        self.pass_rounds()
        write(self.side, "skewed", values(range(1000)))
        self.side.write(
            "keys",
            [{"partition": 0, "key": key, "value": b"v"} for key in values(range(1000))],
            **{"batch.num.messages": 10},
        )
        write(self.side, "aged", values(range(5)))
        abort(self.side, "aged", values(range(5, 10)))
        shrunk(self.side, "skewed", 420)
        self.pass_rounds()
        self.assert_newest(consumed(self.side, "skewed"), 1000, 396)
        self.assertEqual(len(consumed(self.side, "keys")), 1000)
        self.assertEqual(len(consumed(self.side, "cleaned")), 450)
        self.assertEqual(shrunk(self.side, "aged", 5), values(range(5, 10)))

        self.side.change("aged", "retention.ms", "1")
        shrunk(self.side, "aged", 0)
        for topic in ("skewed", "keys"):
            self.side.change(topic, "retention.bytes", str(LIMIT))
            self.assertGreaterEqual(len(shrunk(self.side, topic, 215)), 196)
        self.assertEqual(consumed(self.side, "skewed", 1), values(range(10)))


@tiers.night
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
            side.create("aged", 1, {"retention.ms": "1000"})
            abort(side, "aged", values(range(100)))
        for side, slack in ((kafka, file_bytes), (self.side, limit // 16)):
            for partition in (2, 3):
                self.assertGreaterEqual(len(shrunk(side, "sized", (limit + slack) // 1000, partition)), limit // 1025)
            self.assertEqual([len(consumed(side, "sized", partition)) for partition in (0, 1)], [240, 10_000])
            shrunk(side, "aged", 0)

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
        self.assertEqual(shrunk(self.side, "moved", 1), [b"young"])
        write(self.side, "expiring", [b"written here"], timestamp=1000)
        shrunk(kafka, "expiring", 0)
        # A change of the settings wakes retention before its next due time.
        self.side.change("expiring", "segment.ms", "5000")
        self.assertEqual(shrunk(self.side, "expiring", 1), [b"written here"])


if __name__ == "__main__":
    tiers.main()
