# SPDX-License-Identifier: Apache-2.0
"""Topics in the real executable: truncated and replaced records leave every file, and Pravega's client copes."""

import re
import shutil
import struct
import subprocess
import time
import unittest

from lib.erasure import files_with
from lib.harness import connect, run, wait_for
from lib.java_cases import JavaCases
from lib.kafka import KafkaCase, kcat
from lib.kafka_wire import GZIP

SMALL = ("--containers", "3", "--journal-file-bytes", "8MiB")
SECRETS = [b"secret-truncated", b"secret-replaced", b"secret-deleted"]


class ErasureTest(KafkaCase):
    def produce(self, topic, lines):
        """The lines become one batch, and an empty value a tombstone."""
        kcat(self.brokers, "-P", "-t", topic, "-K:", "-Z", "-X", "linger.ms=500", stdin=lines)

    def consume(self, topic):
        return kcat(self.brokers, "-C", "-t", topic, "-e", "-Z", "-f", r"%o %k %s\n")

    def traces(self):
        return files_with(SECRETS, self.running.directory)

    def delete(self):
        self.running = self.kafka_server(*SMALL)
        self.create_topic("cut", 1)
        self.create_topic("keyed", 1, "--set", "cleanup.policy=compact")
        self.produce("cut", b"a:secret-truncated\nb:kept\n")
        self.produce("keyed", b"ann:secret-replaced\nbob:secret-deleted\neve:kept\n")
        self.cli("storage", "flush")
        for secret in SECRETS:
            self.assertTrue(files_with([secret], self.running.directory), "the search would not find this secret")
        self.cli("read", "kafka/cut", "--count", "1", "--save-position", self.path("position"))
        self.cli("stream", "truncate", "kafka/cut", "--at", "@" + self.path("position"))
        self.produce("keyed", b"ann:new\nbob:\n")
        self.assertEqual(self.consume("cut"), b"1 b kept\n")

    def check_kept(self):
        self.assertEqual(self.consume("cut"), b"1 b kept\n")
        self.assertEqual(self.cli("read", "kafka/cut"), b"kept\n")
        self.assertEqual(self.consume("keyed"), b"2 eve kept\n3 ann new\n4 bob NULL\n")

    def test_the_command_cleans_and_erases(self):
        self.delete()
        self.assertIn(b"erased", self.cli("storage", "erase"))
        self.assertEqual(self.traces(), set())
        self.running.kill()
        self.done(run("admin", "verify", self.running.directory))
        self.running.start()
        self.check_kept()
        self.produce("keyed", b"eve:in the tail\n")
        self.assertEqual(self.cli("read", "kafka/keyed"), b"kept\nnew\n\nin the tail\n")

    def test_a_truncation_that_misses_cleaned_records_says_so(self):
        self.kafka_server(*SMALL)
        self.create_topic("keyed", 1, "--set", "cleanup.policy=compact,delete")
        self.produce("keyed", b"ann:old\nann:new\n")
        self.cli("storage", "erase")
        truncate = ("stream", "truncate", "kafka/keyed", "--at")
        self.cli("read", "kafka/keyed", "--save-position", self.path("position"))
        done = self.done(run(*truncate, "@" + self.path("position"), controller=self.controller))
        self.assertIn("DeleteRecords", done.err)
        self.cli(*truncate, "1h")
        self.assertEqual(self.consume("keyed"), b"1 ann new\n")
        self.produce("keyed", b"bob:in the tail\n")
        for _ in range(2):
            self.cli(*truncate, "tail")
        self.assertEqual(self.consume("keyed"), b"")

    def test_a_time_among_the_cleaned_records_of_a_later_segment_leaves_them_to_all(self):
        def next_time():
            """The time index counts whole seconds."""
            second = int(time.time()) + 2
            wait_for(lambda: time.time() > second, "the next second")
            return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))

        def produce(lines):
            kcat(self.brokers, "-P", "-t", "keyed", "-p", 0, "-K:", stdin=lines)

        def expect(values):
            self.assertEqual(kcat(self.brokers, "-C", "-t", "keyed", "-e"), values)
            self.assertEqual(self.cli("read", "kafka/keyed"), values)

        self.kafka_server(*SMALL)
        self.create_topic("keyed", 1)
        produce(b"ann:first\n")
        self.cli("stream", "update", "kafka/keyed", "--partitions", "2")
        self.cli("stream", "update", "kafka/keyed", "--set", "cleanup.policy=compact,delete")
        produce(b"bob:old\n")
        between = next_time()
        produce(b"eve:new\n")
        self.cli("storage", "erase")
        truncate = ("stream", "truncate", "kafka/keyed", "--at")
        self.assertIn("DeleteRecords", self.done(run(*truncate, between, controller=self.controller)).err)
        expect(b"old\nnew\n")
        behind = next_time()
        produce(b"joe:newest\n")
        self.cli(*truncate, behind)
        expect(b"newest\n")

    def test_a_truncation_leaves_the_cleaned_records_of_each_parallel_segment_to_all(self):
        self.kafka_server(*SMALL)
        self.create_topic("keyed", 1)
        # With this record, the new segments begin above offset 0.
        self.produce("keyed", b"early:truncated\n")
        self.cli("stream", "truncate", "kafka/keyed", "--at", "tail")
        self.cli("stream", "scale", "kafka/keyed", "--segments", "3")
        self.produce("keyed", b"".join(b"%d:%d\n" % (key, key) for key in range(30)))
        self.cli("read", "kafka/keyed", "--save-position", self.path("position"))
        self.cli("stream", "update", "kafka/keyed", "--scaling", "fixed", "--min-segments", "1")
        self.cli("stream", "update", "kafka/keyed", "--set", "cleanup.policy=compact,delete")
        self.cli("storage", "erase")
        truncate = ("stream", "truncate", "kafka/keyed", "--at", "@" + self.path("position"))
        self.assertIn("DeleteRecords", self.done(run(*truncate, controller=self.controller)).err)
        for values in (kcat(self.brokers, "-C", "-t", "keyed", "-e"), self.cli("read", "kafka/keyed")):
            self.assertCountEqual(map(int, values.split()), range(30))

    def test_cleaned_records_do_not_expire_in_a_sealed_topic(self):
        # Retention begins only with the restart, so that a slow seal still finds the record.
        server = self.kafka_server(*SMALL, "--retention-period-seconds", "86400")
        for topic in ("sealed", "open"):
            self.create_topic(topic, 1, "--set", "cleanup.policy=compact,delete", "--set", "retention.ms=1000")
            self.produce(topic, b"ann:kept\n")
            if topic == "sealed":
                self.cli("stream", "seal", "kafka/sealed")
            self.cli("storage", "erase")
        server.kill()
        server.options = (*server.options[:-1], "1")
        server.start()
        wait_for(lambda: self.cli("storage", "erase") and not self.consume("open"), "the younger record to expire")
        self.cli("storage", "erase")
        self.assertEqual(self.consume("sealed"), b"0 ann kept\n")

    def test_the_advice_for_compacting_a_scaled_topic_works(self):
        self.kafka_server(*SMALL)
        self.create_topic("keyed", 1)
        self.cli("stream", "scale", "kafka/keyed", "--segments", 2)
        refusal = run("stream", "update", "kafka/keyed", "--set", "cleanup.policy=compact", controller=self.controller)
        (advice,) = re.findall(r"'millrace (stream update .*?)'", refusal.err)
        self.cli(*advice.split(), "kafka/keyed")
        self.assertEqual(len(self.cli_json("stream", "describe", "kafka/keyed")["segments"]), 1)

    def compression_at(self, topic, offset):
        """Returns the number of the compression that the fetched batch has."""
        limit, name = 1 << 20, topic.encode()
        frame = struct.pack(">hhihiiiibih", 1, 4, 0, -1, -1, 30_000, 1, limit, 0, 1, len(name)) + name
        frame += struct.pack(">iiqi", 1, 0, offset, limit)
        with connect(self.brokers) as peer, peer.makefile("rb") as replies:
            peer.sendall(struct.pack(">i", len(frame)) + frame)
            batch = replies.read(struct.unpack(">i", replies.read(4))[0])[48 + len(name) :]
        self.assertEqual(struct.unpack_from(">q", batch)[0], offset)
        return batch[22] & 7

    # KafkaJS, for one, reads only gzip.
    def test_the_rest_of_a_batch_keeps_its_compression(self):
        self.kafka_server(*SMALL)
        self.create_topic("cut", 1)
        self.create_topic("keyed", 1, "--set", "cleanup.policy=compact")
        lines = b"".join(b"%s:%s\n" % (key, b"v" * 500) for key in (b"a", b"b", b"a"))
        for topic in ("cut", "keyed"):
            kcat(self.brokers, "-P", "-t", topic, "-K:", "-z", "gzip", "-X", "linger.ms=500", stdin=lines)
        self.cli("read", "kafka/cut", "--count", "1", "--save-position", self.path("position"))
        self.cli("stream", "truncate", "kafka/cut", "--at", "@" + self.path("position"))
        found = [self.compression_at("cut", 1)]
        self.cli("storage", "erase")
        found += [self.compression_at(topic, 1) for topic in ("cut", "keyed")]
        self.assertEqual(found, [GZIP] * 3)

    def test_records_go_by_themselves_even_across_a_restart(self):
        self.delete()
        self.running.kill()
        self.running.options += ("--erase-after-seconds", "4")
        self.running.start()
        wait_for(lambda: not self.traces(), "the files to be erased", pause_s=0.5)
        self.check_kept()


@unittest.skipUnless(shutil.which("mvn") and shutil.which("java"), "needs Java and Maven")
class PravegaTest(JavaCases, KafkaCase):
    def controller_uri(self):
        return f"tcp://{self.controller}"

    def test_reads_writes_and_fails_a_refused_event(self):
        self.kafka_server("--kafka-scope", "java-topics")
        self.variables = {"KAFKA": self.brokers}
        self.assert_done(self.launch("topics", events=1000, stdin=subprocess.DEVNULL), "topics")


if __name__ == "__main__":
    unittest.main()
