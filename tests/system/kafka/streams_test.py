# SPDX-License-Identifier: Apache-2.0
"""Everything that a stream can do works on a topic that Kafka's producers write too."""

import itertools
import shutil
import unittest
from datetime import UTC, datetime
from pathlib import Path

from lib import ROOT, maven
from lib.erasure import files_with
from lib.harness import run, wait_for
from lib.http_events import Stream
from lib.kafka import JAVA, NO_DELAY, KafkaCase, kcat, output_of
from lib.nodes import needs_zookeeper
from lib.pages import commands_of, run_commands
from lib.rest_client import Rest

ORDERS = "kafka/orders"
TIER_SOON = ("--containers", "4", "--tiering-age-max-seconds", "1")


class StreamsTest(KafkaCase):
    """The values are "KEY NUMBER FILLER", with rising numbers."""

    def setUp(self):
        super().setUp()
        self.numbers = itertools.count()
        self.compressions = itertools.cycle(("none", "gzip", "snappy", "lz4", "zstd"))

    def values(self, count):
        return [b"k%d %d %s" % (number % 17, number, b"x" * 80) for number in itertools.islice(self.numbers, count)]

    def produce(self, count, topic="orders", compression=None):
        values = self.values(count)
        options = ("-z", compression or next(self.compressions), "-H", "h=v", "-X", "enable.idempotence=true")
        lines = b"".join(b"%s:%s\n" % (value.split()[0], value) for value in values)
        kcat(self.brokers, "-P", "-t", topic, "-K:", *options, stdin=lines)
        return values

    def write(self, count, *options):
        values = self.values(count)
        self.cli("write", ORDERS, "--key-field", 1, *options, stdin=b"\n".join(values))
        return values

    def mix(self):
        """Writes batches in each compression, with events and a transaction between them."""
        values = self.produce(300) + self.write(20) + self.produce(300) + self.write(20, "--atomic", "-")
        return values + self.produce(300) + self.produce(300) + self.produce(300)

    def read(self, *options):
        return self.cli("read", ORDERS, *options).splitlines()

    def records(self, topic="orders"):
        """Returns the value at each partition and offset."""
        rows = kcat(self.brokers, "-C", "-t", topic, "-e", "-X", "fetch.wait.max.ms=10", "-f", "%p %o %s\n")
        return {(int(p), int(o)): value for p, o, value in (row.split(b" ", 2) for row in rows.splitlines())}

    def check(self, values):
        """Both kinds of reader get exactly these values, in the same order within each partition."""
        records = self.records()
        self.assertTrue(sorted(records.values()) == sorted(values), f"{len(records)} records, not {len(values)}")
        events = self.read()
        self.assertTrue(sorted(events) == sorted(values), f"{len(events)} events, not {len(values)}")
        places = {value: place for place, value in records.items()}
        self.assertTrue(sorted(map(places.get, events), key=lambda place: place[0]) == sorted(records), "out of order")
        return records

    def start(self, *options):
        server = self.kafka_server(*NO_DELAY, *options)
        self.create_topic("orders", 3)
        return server

    def test_positions_groups_and_http_work_inside_batches(self):
        server = self.start()
        values = self.mix()
        self.check(values)
        here = self.path("here")
        first = self.read("--count", 155, "--save-position", here)
        self.assertCountEqual(first + self.read("--from", f"@{here}"), values)
        self.assertCountEqual(self.read("--until", f"@{here}"), first)
        self.assertEqual(len(set(self.read("--last", 7)) & set(values)), 7)
        shares = [self.read("--group", "g", "--count", count) for count in (411, len(values) - 411)]
        self.assertCountEqual(shares[0] + shares[1], values)

        stream = Stream(Rest(server.http), "orders", scope="kafka")
        values += [b"k1 over HTTP"]
        stream.append(values[-1], key="k1")
        self.assertCountEqual([text.encode() for text in stream.texts(limit=97)], values)
        follower = stream.follow(**{"from": "tail"})
        self.addCleanup(follower.close)
        values += self.produce(1)
        self.assertEqual(follower.event()["text"].encode(), values[-1])

        before = self.check(values)
        self.cli("stream", "truncate", ORDERS, "--at", f"@{here}")
        server.kill()
        server.start()
        self.assertLessEqual(self.check(set(values) - set(first)).items(), before.items())

    def test_a_seek_by_time_and_retention_count_the_servers_time(self):
        self.start("--retention-period-seconds", "1")
        old = self.mix()

        def time_after_all_events():
            now = datetime.now(UTC).isoformat()
            return not self.read("--from", now) and now

        between = wait_for(time_after_all_events, "a time after the last event", pause_s=0.3)
        new = self.produce(100)
        self.assertCountEqual(self.read("--from", between), new)
        self.check(old + new)
        self.cli("stream", "update", ORDERS, "--set", "retention.ms=1000")

        def is_empty():
            """A read would fail if the truncation overtook it."""
            described = self.cli_json("stream", "describe", ORDERS)
            has_events = any(one["start_offset"] < one["length"] for one in described["segments"])
            has_records = any(one["start_offset"] < one["end_offset"] for one in described["topic"]["partitions"])
            return not has_events and not has_records

        wait_for(is_empty, "retention", pause_s=0.3)
        self.assertEqual(self.read(), [])
        self.cli("stream", "update", ORDERS, "--unset", "retention.ms")
        self.assertEqual(self.records(), {})
        self.assertGreater(min(offset for _, offset in self.check(self.produce(30))), 100)

    def test_tiered_records_verify_and_return_and_deleted_ones_leave_all_files(self):
        server = self.start(*TIER_SOON)
        self.create_topic("dropped", 1)
        secrets = self.produce(30, "dropped", "none") + self.produce(90, compression="none")
        self.cli("storage", "flush")
        # The cut lies inside a batch.
        cut = self.read("--count", 10, "--save-position", self.path("cut"))
        kept = [value for value in secrets[30:] if value not in cut] + self.mix()
        gone = secrets[:30] + cut
        self.assertTrue(files_with(cut, server.directory))
        self.cli("stream", "truncate", ORDERS, "--at", "@" + self.path("cut"))
        self.cli("stream", "delete", "kafka/dropped", "--seal")
        self.cli("storage", "erase")
        self.assertEqual(files_with(gone, server.directory), set())
        records = self.check(kept)
        self.cli("storage", "flush")
        self.assertEqual(server.terminate(), 0)
        self.assertIn(b"no damage", self.done(run("admin", "verify", server.directory)).out)
        server.start()
        self.assertEqual(self.check(kept), records)

    def test_a_backup_keeps_the_offsets(self):
        server = self.start(*TIER_SOON)
        values = self.mix()
        records = self.records()
        first = self.consume_in_group(500)
        places = {"data": server.directory, "backup": self.path("backup")}
        server.take_snapshot(places["backup"])
        self.produce(10)
        self.assertEqual(server.terminate(), 0)
        restore = commands_of("backup.md", "Restore a snapshot").splitlines()[:-1]
        self.assertIn("no damage", run_commands("\n".join(restore), places))
        server.start()
        self.assertEqual(self.check(values), records)
        self.assertCountEqual(first + self.consume_in_group(len(values) - 500), values)
        self.check(values + self.mix())

    def consume_in_group(self, count):
        return kcat(self.brokers, "-X", "auto.offset.reset=earliest", "-c", count, "-G", "g", "orders").splitlines()

    @needs_zookeeper
    def test_a_lost_cluster_comes_back_with_its_offsets(self):
        lost = self.kafka_cluster(*TIER_SOON, count=2, name="lost")
        self.create_topic("orders", 3)
        cut = self.produce(300)
        self.cli("stream", "truncate", ORDERS, "--at", "tail")
        values = self.mix()
        first = self.consume_in_group(500)
        self.assertFalse(set(first) & set(cut))
        self.done(run("cluster", "save-metadata", "--zookeeper", lost.zookeeper, "--storage", lost.storage))
        # The copy of the metadata does not know this topic.
        self.produce(50, "late_topic")
        records, late = self.records(), self.records("late_topic")
        self.cli("storage", "flush")
        lost.kill(1)
        lost.kill(2)
        shutil.rmtree(lost[1].directory)
        shutil.rmtree(lost[2].directory)

        zookeeper = lost.zookeeper.replace("/lost", "/second")
        self.done(run("admin", "recover", "--storage", lost.storage, "--zookeeper", zookeeper))
        self.kafka_cluster(*TIER_SOON, count=2, name="second", storage=lost.storage, ensemble=lost.ensemble)
        self.assertEqual(self.check(values), records)
        self.assertEqual(self.records("late_topic"), late)
        self.assertCountEqual(first + self.consume_in_group(len(values) - 500), values)
        self.assertLessEqual(records.items(), self.check(values + self.mix()).items())

    # cleaner_test.py has the same for Pravega's client.
    def test_our_java_client_writes_commits_aborts_and_reads_in_a_group(self):
        jars = maven.build(ROOT / "client/java", ROOT / "build/java-client")
        self.start()
        values, own = self.mix(), self.values(50)
        source, total = Path(__file__).with_name("java") / "MillraceOnTopic.java", len(values) + len(own) + 1
        printed = output_of([*JAVA, "-cp", jars, source, self.controller, str(total)], b"\n".join(own)).splitlines()
        self.assertCountEqual(printed, [*values, *own, b"committed"])
        self.check(printed)


if __name__ == "__main__":
    unittest.main()
