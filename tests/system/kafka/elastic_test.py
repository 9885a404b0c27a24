# SPDX-License-Identifier: Apache-2.0
"""Topics that scale under Kafka's clients, and streams that become topics. Needs confluent-kafka."""

import itertools
import os
import pty
import shutil
import subprocess
import threading
import time
import unittest
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions

from lib.harness import MILLRACE, PATIENCE_S, run, wait_for
from lib.http_events import Stream
from lib.kafka import KafkaCase, kcat
from lib.nodes import needs_zookeeper
from lib.raw_frames import Connection, Refused
from lib.releases import files_of_releases, split_events, unpack
from lib.rest_client import Rest
from lib.secure import Secrets, owner_of

FIRST_OFFSET = 10**15
RECORD_BYTES_MAX = 8 << 20
TIER_SOON = ("--containers", "4", "--tiering-age-max-seconds", "1")


def keyed_lines(begin, end):
    return b"".join(b"key%d %d\n" % (number % 23, number) for number in range(begin, end))


class ElasticCase(KafkaCase):
    def consume(self, topic, offset=OFFSET_BEGINNING, until=None):
        """Returns the messages of partition 0: up to its end, or until their list satisfies `until`."""
        settings = {"bootstrap.servers": self.brokers, "group.id": "unused", "enable.partition.eof": True}
        consumer = Consumer(settings | {"enable.auto.commit": False, "check.crcs": True, "fetch.wait.max.ms": 50})
        consumer.assign([TopicPartition(topic, 0, offset)])
        messages, deadline = [], time.monotonic() + 2 * PATIENCE_S
        try:
            while not (until and until(messages)):
                self.assertLess(time.monotonic(), deadline, f"{len(messages)} messages of {topic}")
                for message in consumer.consume(10_000, 0.05):
                    if not message.error():
                        messages.append(message)
                    elif message.error().code() != KafkaError._PARTITION_EOF:
                        self.fail(message.error())
                    elif not until:
                        return messages
            return messages
        finally:
            consumer.close()

    def assert_each_key_in_order(self, lines, count):
        pairs = [line.split() for line in lines]
        self.assertEqual(sorted(int(number) for _, number in pairs), list(range(count)))
        last = {}
        for key, number in pairs:
            self.assertGreater(int(number), last.get(key, -1), key)
            last[key] = int(number)

    def in_background(self, work):
        """Returns a function that waits for the work, and returns its result."""
        results = []
        thread = threading.Thread(target=lambda: results.append(work()), daemon=True)
        thread.start()
        return lambda: thread.join(2 * PATIENCE_S) or results[0]


class ConversionTest(ElasticCase):
    def test_the_streams_of_all_releases_become_topics(self):
        for archive in files_of_releases("streams.tar.xz") + files_of_releases("standalone.tar.xz"):
            with self.subTest(archive):
                settings = archive.replace(".tar.xz", ".conf")
                options = ("--config", settings) if Path(settings).exists() else ()
                server = self.kafka_server("--kafka-scope", "old", *options, name=unpack(archive, self.directory))
                streams = [name for name in self.cli("stream", "list", "old").decode().split() if name[0] != "_"]
                self.assertIn("keyed", streams)
                for stream in streams:
                    self.check_conversion(stream)
                self.assertEqual(server.terminate(), 0)

    def check_conversion(self, stream):
        events = split_events(self.cli("read", f"old/{stream}", "--framing", "length"))
        self.cli("stream", "update", f"old/{stream}", "--partitions", 1, "--yes")
        self.assertCountEqual(split_events(self.cli("read", f"old/{stream}", "--framing", "length")), events)
        messages = self.consume(stream)
        shown = [(b"", b"%d" % len(one)) if len(one) > RECORD_BYTES_MAX else (one, None) for one in events]
        read = [(one.value(), dict(one.headers() or ()).get("millrace.omitted")) for one in messages]
        self.assertCountEqual(read, shown, stream)
        self.assertEqual(messages[-1].offset(), FIRST_OFFSET - 1)
        listed = b"".join(b"%d %s\n" % (one.offset(), one.value()) for one in messages)
        self.assertTrue(kcat(self.brokers, "-C", "-t", stream, "-e", "-f", "%o %s\n") == listed, stream)
        middle = len(messages) // 2
        inside = self.consume(stream, messages[middle].offset() - 3)
        self.assertEqual([one.offset() for one in inside], [one.offset() for one in messages[middle:]])

    def check_conversion_under_a_writer(self):
        self.cli("scope", "create", "kafka")
        self.cli("stream", "create", "kafka/web", "--segments", 3)
        self.cli("write", "kafka/web", "--key-field", 1, stdin=keyed_lines(0, 500))
        self.cli("stream", "scale", "kafka/web", "--segments", 4)
        address = ("--controller", self.controller)
        writer = self.program("writer", [MILLRACE, "write", "kafka/web", "--key-field", "1", *address])
        reader = self.program("reader", [MILLRACE, "read", "kafka/web", "--follow", "--from", "head", *address])
        converted = self.in_background(lambda: self.cli("stream", "update", "kafka/web", "--partitions", 1, "--yes"))
        written = 500
        for is_last in iter(lambda: "topic" in self.cli_json("stream", "describe", "kafka/web"), None):
            writer.process.stdin.write(keyed_lines(written, written + 100))
            writer.process.stdin.flush()
            written += 100
            if is_last:
                break
        self.assertIn(b"topic web: 1 partition", converted())
        writer.finish()
        kcat(self.brokers, "-P", "-t", "web", "-K:", stdin=b"late:late %d\n" % written)
        reader.wait_for(lambda: reader.out.read_bytes().count(b"\n") > written, "all events")
        self.assert_each_key_in_order(reader.out.read_bytes().splitlines(), written + 1)
        self.assert_each_key_in_order(kcat(self.brokers, "-C", "-t", "web", "-e").splitlines(), written + 1)
        return written + 1

    def test_writers_and_readers_go_on(self):
        server = self.kafka_server()
        count = self.check_conversion_under_a_writer()
        server.kill()
        server.start()
        self.assert_each_key_in_order([one.value() for one in self.consume("web")], count)
        # A group's lag counts the bytes of the prelude, and a reset by time reaches it.
        partition = self.cli_json("stream", "describe", "kafka/web")["topic"]["partitions"][0]
        self.assertEqual(partition["start_offset"], FIRST_OFFSET - partition["prelude_bytes"])
        for to, first in (("head", partition["start_offset"]), ("2020-01-01", self.consume("web")[0].offset())):
            done = self.cli("group", "reset", "kafka/g", "--kafka", "--to", to, "--stream", "web")
            self.assertIn(f"is {partition['end_offset'] - first}".encode(), done.replace(b",", b""))

    @needs_zookeeper
    def test_a_lost_cluster_comes_back_with_its_preludes_and_later_scales(self):
        lost = self.kafka_cluster(*TIER_SOON, count=2, name="lost")
        self.cli("scope", "create", "kafka")
        for stream in ("early", "late", "sealed"):
            self.cli("stream", "create", f"kafka/{stream}", "--segments", 2)
            self.cli("write", f"kafka/{stream}", "--key-field", 1, stdin=keyed_lines(0, 200))
        self.cli("stream", "seal", "kafka/sealed")
        for stream in ("early", "sealed"):
            self.cli("stream", "update", f"kafka/{stream}", "--partitions", 1, "--yes")
        self.done(run("cluster", "save-metadata", "--zookeeper", lost.zookeeper, "--storage", lost.storage))
        self.cli("stream", "update", "kafka/late", "--partitions", 1, "--yes")

        def produce(begin):
            lines = b"".join(line.split()[0] + b":" + line for line in keyed_lines(begin, begin + 100).splitlines(True))
            for stream in ("early", "late"):
                kcat(self.brokers, "-P", "-t", stream, "-K:", stdin=lines)

        def records():
            topics = ("early", "late", "sealed")
            return [kcat(self.brokers, "-C", "-t", one, "-e", "-f", "%o %s\n").splitlines() for one in topics]

        produce(200)
        for stream in ("early", "late"):
            self.cli("stream", "scale", f"kafka/{stream}", "--segments", 3)
        produce(300)
        before = records()
        self.cli("storage", "flush")
        for node in (1, 2):
            lost.kill(node)
            shutil.rmtree(lost[node].directory)

        self.done(
            run("admin", "recover", "--storage", lost.storage, "--zookeeper", lost.zookeeper.replace("/lost", "/new"))
        )
        self.kafka_cluster(*TIER_SOON, count=2, name="new", storage=lost.storage, ensemble=lost.ensemble)
        self.assertEqual(records(), before)
        self.cli("stream", "scale", "kafka/early", "--segments", 1)
        produce(400)
        for stream in ("early", "late"):
            self.assert_each_key_in_order(kcat(self.brokers, "-C", "-t", stream, "-e").splitlines(), 500)
            self.assert_each_key_in_order(self.cli("read", f"kafka/{stream}").splitlines(), 500)

    @needs_zookeeper
    def test_a_cluster_reads_the_prelude_from_all_its_nodes(self):
        self.kafka_cluster()
        self.check_conversion_under_a_writer()

    def test_the_prelude_is_read_with_security_on(self):
        self.secrets = Secrets(self.path("secrets"))
        self.secrets.add_user("bob", owner_of("kafka"))
        self.kafka_server()
        self.cli("scope", "create", "kafka")
        self.cli("stream", "create", "kafka/web")
        self.cli("write", "kafka/web", stdin=b"old\n")
        self.cli("stream", "update", "kafka/web", "--partitions", 1, "--yes")
        certificate, key = self.secrets.issue("bob")
        settings = {"ssl.ca.location": self.secrets.pem, "ssl.certificate.location": certificate}
        login = ("-F", self.properties("kcat.conf", {"security.protocol": "ssl", "ssl.key.location": key, **settings}))
        self.assertEqual(kcat(self.brokers, *login, "-C", "-t", "web", "-e"), b"old\n")

    def test_the_command_says_what_will_change_and_asks(self):
        self.kafka_server()
        self.cli("scope", "create", "s")
        self.cli("stream", "create", "s/t", "--segments", 8)
        command = ("stream", "update", "s/t", "--partitions", "1")
        refusal = run(*command, controller=self.controller)
        self.assertEqual(refusal.code, 1)
        for words in ("cannot be undone", "above 8 MiB as an empty value", "UTF-8", "1 container instead of", "--yes"):
            self.assertIn(words, refusal.err)
        for answer, code in ((b"n\n", 1), (b"y\n", 0)):
            self.assertNotIn("topic", self.cli_json("stream", "describe", "s/t"))
            keyboard, terminal = pty.openpty()
            os.write(keyboard, answer)
            words = [MILLRACE, *command, "--controller", self.controller]
            self.assertEqual(subprocess.run(words, stdin=terminal, capture_output=True).returncode, code)
            os.close(keyboard)
            os.close(terminal)
        self.assertIn("keys change their partition", self.done(run(*command[:-1], "2", controller=self.controller)).err)
        self.cli("stream", "scale", "s/t", "--segments", 5)
        self.assertRegex(self.cli("stream", "describe", "s/t"), rb"\n0 +3 +%d +\d+\n1 +2 +0 +0\n" % FIRST_OFFSET)


class ScalingTest(ElasticCase):
    def test_a_topic_follows_the_load_of_an_idempotent_producer(self):
        server = self.kafka_server("--scaling-window-seconds", "1")
        self.create_topic("clicks", 1, "--target-rate", "200events/s")
        settings = {"enable.idempotence": True, "compression.type": "lz4", "linger.ms": 20}
        producer = Producer({"bootstrap.servers": self.brokers, "reconnect.backoff.max.ms": 200, **settings})
        offsets, numbers, total = [], itertools.count(), []
        consumed = self.in_background(lambda: self.consume("clicks", until=lambda all: total == [len(all)]))
        words = [MILLRACE, "read", "kafka/clicks", "--follow", "--from", "head", "--controller", self.controller]
        reader = self.program("reader", words)

        def segments_after(count):
            for number in itertools.islice(numbers, count):
                key = b"key%d" % (number % 211)
                note = lambda error, message: offsets.append(error or message.offset())  # noqa: E731
                producer.produce("clicks", b"%s %d" % (key, number), key, on_delivery=note)
            producer.poll(0)
            # On a slow machine, the start of a command would keep the load below the target.
            return len(Rest(server.http)("describeStream", scope="kafka", stream="clicks")["segments"])

        wait_for(lambda: segments_after(200) >= 3, "splits", pause_s=0.1)
        segments_after(500)
        server.kill()
        server.start()
        wait_for(lambda: segments_after(2) == 1, "merges", pause_s=0.2)
        self.assertEqual(producer.flush(PATIENCE_S), 0)
        total.append(next(numbers))

        self.assertEqual(offsets, list(range(total[0])))
        self.assertEqual([(one.offset(), int(one.value().split()[1])) for one in consumed()], list(enumerate(offsets)))
        reader.wait_for(lambda: reader.out.read_bytes().count(b"\n") >= total[0], "all events")
        self.assert_each_key_in_order(reader.out.read_bytes().splitlines(), total[0])

        admin = AdminClient({"bootstrap.servers": self.brokers})
        cut = TopicPartition("clicks", 0, total[0] // 2)
        self.assertEqual(admin.delete_records([cut])[cut].result().low_watermark, cut.offset)
        self.assertEqual([one.offset() for one in self.consume("clicks")], offsets[cut.offset :])
        admin.create_partitions([NewPartitions("clicks", 3)])["clicks"].result()
        kcat(self.brokers, "-P", "-t", "clicks", "-p", 2, stdin=b"third\n")
        self.assertEqual(kcat(self.brokers, "-C", "-t", "clicks", "-p", 2, "-e", "-f", "%o %s"), b"0 third")

    def test_a_partition_ages_while_another_has_its_records_deleted(self):
        self.kafka_server("--retention-period-seconds", "1")
        self.create_topic("mixed", 2, "--set", "retention.ms=3000")
        kcat(self.brokers, "-P", "-t", "mixed", "-p", 1, stdin=b"old\n")
        self.cli("stream", "scale", "kafka/mixed", "--segments", 4)
        address = {"bootstrap.servers": self.brokers}
        producer, admin, end = Producer(address), AdminClient(address), TopicPartition("mixed", 0, OFFSET_END)

        def has_aged():
            producer.produce("mixed", b"new", partition=0)
            self.assertEqual(producer.flush(PATIENCE_S), 0)
            admin.delete_records([end])[end].result()
            return self.cli_json("stream", "describe", "kafka/mixed")["topic"]["partitions"][1]["start_offset"] == 1

        wait_for(has_aged, "the retention of partition 1", pause_s=0.3)


class KeyOrderTest(ElasticCase):
    def write(self, begin, end):
        self.cli("write", "kafka/jobs", "--key-field", 1, stdin=keyed_lines(begin, end))

    def test_readers_and_a_queue_get_old_records_first(self):
        server = self.kafka_server()
        self.create_topic("jobs", 1)
        self.cli("group", "create", "kafka/workers", "--stream", "jobs", "--share", "--order", "key")
        for step, partitions in enumerate((2, 3, 3)):
            self.write(46 * step, 46 * step + 46)
            self.cli("stream", "update", "kafka/jobs", "--partitions", partitions)
        for options in ((), ("--group", "readers")):
            self.assert_each_key_in_order(self.cli("read", "kafka/jobs", "-n", 138, *options).splitlines(), 138)
        self.assert_each_key_in_order(Stream(Rest(server.http), "jobs", scope="kafka").texts(limit=7), 138)
        log = Path(self.path("worked"))
        log.touch()
        words = ["work", "kafka/workers", "--controller", self.controller, "--parallel", "4"]
        work = self.program("work", [MILLRACE, *words, "--", "sh", "-c", 'echo "$(cat)" >>"$0"', log])
        work.wait_for(lambda: log.read_bytes().count(b"\n") >= 138, "all records")
        self.assert_each_key_in_order(log.read_bytes().splitlines(), 138)

    def test_a_new_topic_has_kafkas_hash_and_refuses_a_writer_that_ignores_it(self):
        server = self.kafka_server()
        self.create_topic("jobs", 4)
        self.write(0, 23)
        lines = b"".join(line.split()[0] + b":x\n" for line in keyed_lines(0, 23).splitlines())
        kcat(self.brokers, "-P", "-t", "jobs", "-K:", "-X", "partitioner=murmur2_random", stdin=lines)
        places = kcat(self.brokers, "-C", "-t", "jobs", "-e", "-f", "%k %p\n").splitlines()
        self.assertEqual((len(places), len(set(places))), (46, 23))

        segment = f"kafka/jobs/{self.cli_json('stream', 'describe', 'kafka/jobs')['segments'][0]['id']}.#epoch.0"
        first, second, writer = Connection(server.segmentstore), Connection(server.segmentstore), b"\x11" * 16
        for connection in (first, second):
            self.addCleanup(connection.close)
        first.set_up(segment, writer)
        # Pravega's writers connect again after the first refusal, and show only the second.
        for attempt in (lambda: first.append(writer, 1, b"plain"), lambda: second.set_up(segment, writer)):
            with self.assertRaises(Refused) as refusal:
                attempt()
            self.assertIn(b"--hash millrace", refusal.exception.payload)

        self.create_topic("cli", 2, "--hash", "millrace")
        rest = Rest(server.http)
        rest("createTopic", {"name": "usual", "partitions": 2}, scope="kafka")
        rest("createTopic", {"name": "rest", "partitions": 2, "hash": "millrace"}, scope="kafka")
        self.assertEqual(rest.send("POST", "/api/v1/topics/kafka", b'{"name":"x","partitions":1,"hash":1}').status, 400)
        for name, wanted in (("cli", "millrace"), ("usual", "kafka"), ("rest", "millrace")):
            self.assertEqual(self.cli_json("stream", "describe", f"kafka/{name}")["topic"]["hash"], wanted)


if __name__ == "__main__":
    unittest.main()
