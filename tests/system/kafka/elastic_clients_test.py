# SPDX-License-Identifier: Apache-2.0
"""Kafka's Java client and Pravega's clients, on topics that scale and on streams that become topics."""

import collections
import json
import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path
from unittest import mock

from lib import ROOT
from lib.harness import MILLRACE
from lib.java_cases import JavaCases
from lib.kafka import NO_DELAY, KafkaCase, java, leaders, output_of
from lib.kafka_clients import DRIVERS, ClientCase, feed, named, number_of, place_of, read_log, sample
from lib.kafka_programs import Feeder
from lib.nodes import NUMBERS, needs_zookeeper
from lib.python_client import needs_python_client, run_python_case
from lib.released_topics import FIRST_OFFSET, ReleasedTopics, archives, serve
from lib.releases import files_of_releases, unpack

QUICK_SCALES = ("--scaling-window-seconds", "1")


class ReleasedStreamsTest(KafkaCase):
    """A Java group commits inside the prelude, and a new member goes on after a restart of the servers."""

    def setUp(self):
        super().setUp()
        self.group = self.program("group", java(DRIVERS / "java/Shifts.java"))

    def read(self, topics, count):
        done = len(self.group.events())
        self.group.process.stdin.write(f"{topics.brokers} {','.join(topics.values)} {count}\n".encode())
        self.group.process.stdin.flush()
        return self.group.wait_for(lambda: self.group.events()[done:], f"{count} records")[0]["rows"]

    def check_two_shifts(self, stop, start):
        topics = ReleasedTopics(self)
        rows = self.read(topics, topics.count() // 3)
        self.assertLess(max(row[2] for row in rows if row[0] == "keyed"), FIRST_OFFSET - 1)
        # A new server has not handed out the committed offset, so it must search for the event.
        stop()
        start()
        topics.produce()
        topics.check(rows + self.read(topics, topics.count() - len(rows)))

    def test_the_streams_of_a_server(self):
        for archive in archives():
            with self.subTest(archive):
                server = serve(self, archive)
                self.check_two_shifts(server.kill, server.start)
                self.assertEqual(server.terminate(), 0)

    @needs_zookeeper
    def test_the_streams_of_a_cluster(self):
        environment = os.environ | {"MILLRACE": os.path.abspath(MILLRACE), "MILLRACE_KAFKA_SCOPE": "old"}
        for archive in files_of_releases("cluster.tar.xz"):
            directory = unpack(archive, self.directory)

            def script(command, *options):
                return output_of([ROOT / "scripts/cluster.sh", command, directory, *options], env=environment).decode()

            def start():
                self.controller, self.brokers = re.findall(r"=(\S+)", script("start", "--kafka"))
                self.cli("cluster", "wait-healthy", "--timeout-seconds", 100)

            with self.subTest(archive):
                try:
                    start()
                    self.cli("cluster", "finish-upgrade")
                    self.check_two_shifts(lambda: script("stop"), start)
                finally:
                    script("stop")


@unittest.skipUnless(shutil.which("mvn") and shutil.which("java"), "needs Java and Maven")
class PravegaJavaTest(JavaCases, KafkaCase):
    def controller_uri(self):
        return f"tcp://{self.controller}"

    def test_a_topic_that_scales_and_a_stream_that_becomes_one(self):
        server = self.kafka_server("--kafka-scope", "java-elastic-topics", *QUICK_SCALES)
        self.variables = {"KAFKA": self.brokers}
        self.assert_done(self.launch("elastic_topics", stdin=subprocess.DEVNULL), "elastic_topics")
        self.assertNotRegex(Path(server.log_path).read_text(), r"(?m)^\S+ error ")


@needs_python_client
class PravegaPythonTest(KafkaCase):
    def test_a_stream_that_becomes_a_topic_and_scales(self):
        server = self.kafka_server("--kafka-scope", "python-elastic-topic")
        with mock.patch.dict(os.environ, KAFKA=self.brokers):
            run_python_case(self, "elastic_topic", self.controller, crash=None)
        self.assertNotRegex(Path(server.log_path).read_text(), r"(?m)^\S+ error ")


@needs_zookeeper
class ClusterTest(ClientCase):
    BATCH = 8

    def setUp(self):
        super().setUp()
        self.nodes = self.kafka_cluster("--containers", "6", *NO_DELAY, *QUICK_SCALES)

    def start_producer(self, settings):
        self.writer = self.producer("java4", "clicks", {"compression.type": "lz4", **settings})
        self.feeder = Feeder(lambda step: feed(self.writer, range(step * self.BATCH, (step + 1) * self.BATCH)))
        self.addCleanup(self.feeder.stop)
        self.feeder.start()

    def finish_producer(self):
        """Returns the acknowledgements. Every record must have one."""
        self.feeder.stop()
        self.writer.finish()
        self.assertEqual(named(self.writer, "failed")[:3], [])
        acked = named(self.writer, "acked")
        self.assertEqual(sorted(map(number_of, acked)), list(range(self.feeder.count * self.BATCH)))
        return acked

    def wait_for_segments(self, condition, what):
        self.writer.wait_for(
            lambda: condition(len(self.cli_json("stream", "describe", "kafka/clicks")["segments"])), what
        )

    def check_each_key_in_order(self, events, count):
        self.assertEqual(sorted(map(number_of, events)), list(range(count)))
        numbers = collections.defaultdict(list)
        for event in events:
            numbers[sample(number_of(event))["key"]].append(number_of(event))
        # Records without a key have no order.
        del numbers[None]
        self.assertEqual([key for key, some in numbers.items() if some != sorted(some)], [])

    def test_java_clients_notice_neither_scales_nor_kills(self):
        self.create_topic("clicks", 1, "--target-rate", "60events/s")
        read = ("read", "kafka/clicks", "--framing", "json", "--from", "head")
        follower = self.program("follower", [MILLRACE, *read, "--follow", "--controller", self.controller])
        consumer = self.consumer("java4", "clicks", "billing", {"check.crcs": True})
        self.start_producer({"enable.idempotence": True})
        spared = set(NUMBERS)

        def lose(number):
            self.nodes.kill(number)
            spared.discard(number)
            wanted = (self.feeder.count + 1) * self.BATCH
            consumer.wait_for(lambda: len(named(consumer, "record")) >= wanted, f"records without node {number}")
            self.nodes.start(number)

        # The first kill of a round meets the splits, and the second one the merges.
        for _ in range(2):
            self.feeder.PAUSE_S = 0.025
            self.wait_for_segments(lambda count: count > 1, "a split")
            lose(leaders(self.brokers, "clicks")[0])
            self.wait_for_segments(lambda count: count >= 4, "four segments")
            self.feeder.PAUSE_S = 1
            self.wait_for_segments(lambda count: count < 4, "a merge")
            lose(min(spared) if spared else leaders(self.brokers, "clicks")[0])
            self.wait_for_segments(lambda count: count == 1, "one segment")

        acked = self.finish_producer()
        consumer.wait_for(lambda: len(named(consumer, "record")) >= len(acked), "every record")
        consumer.finish()
        self.check_records(named(consumer, "record"), acked)
        follower.wait_for(lambda: len(follower.events()) >= len(acked), "every event")
        # A late reader weaves the whole history, and not only the tail.
        self.check_records(self.consume("java3", "clicks", "late", len(acked)), acked)
        for events in (follower.events(), list(map(json.loads, self.cli(*read).splitlines()))):
            self.check_each_key_in_order(events, len(acked))
            self.assertGreater(len({event["segment"] for event in events}), 10)

    def test_kafkas_tool_adds_partitions_under_a_running_group(self):
        self.create_topic("clicks", 2)
        self.cli("stream", "scale", "kafka/clicks", "--segments", 5)
        # By default, clients look for new partitions only every five minutes.
        curious = {"metadata.max.age.ms": 1000}
        members = [self.consumer(client, "clicks", "billing", curious) for client in ("java4", "java3")]
        self.start_producer(curious)

        def seen():
            return [place_of(record) for member in members for record in named(member, "record")]

        def wait_until_shared(count):
            def is_shared():
                members[1].check_running()
                shares = [(named(member, "assigned") or [{"partitions": []}])[-1]["partitions"] for member in members]
                read = {partition for partition, _ in seen()}
                return all(shares) and sorted(shares[0] + shares[1]) == sorted(read) == list(range(count))

            members[0].wait_for(is_shared, f"records from {count} partitions")

        wait_until_shared(2)
        self.tool("TopicCommand", "--alter", "--topic", "clicks", "--partitions", 5)
        wait_until_shared(5)
        acked = self.finish_producer()
        log = read_log(self.brokers, "clicks")
        self.check_records([log[place] for place in sorted(log)], acked)
        members[0].wait_for(lambda: set(seen()) >= set(log), "every record")
        self.assertEqual(len(seen()), len(log))
        self.assertEqual(len(self.cli("read", "kafka/clicks", "--framing", "json").splitlines()), len(log))


if __name__ == "__main__":
    unittest.main()
