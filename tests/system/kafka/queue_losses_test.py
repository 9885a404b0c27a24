# SPDX-License-Identifier: Apache-2.0
"""A queue skips no record after a recovery, follows cleanings, and has a dead letter for a record of any size."""

import os
import re
import shutil
import signal
import struct
import unittest
from pathlib import Path

from lib.harness import connect, run, wait_for
from lib.kafka import kcat
from lib.kafka_wire import crc32c
from lib.nodes import needs_zookeeper
from lib.queues import QueueCase, keyed_lines
from lib.rest_client import Rest

CONTAINERS = 2
# Each container has one of these groups, and one container has both queues.
GROUPS = {crc32c(b"kafka/g%d" % number) * CONTAINERS >> 32: f"g{number}" for number in range(16)}


class LossesTest(QueueCase):
    def start(self, name: str = "data") -> None:
        self.node = self.kafka_server("--containers", str(CONTAINERS), name=name)
        self.rest = Rest(self.node.http)

    def finish_one(self, group: str, verdict: str = "accept") -> int:
        (record,) = self.rest("takeRecords", scope="kafka", id=group, wait=60)["records"]
        self.assertTrue(self.rest("settleRecords", {verdict: [record["receipt"]]}, scope="kafka", id=group)["done"])
        return record["offset"]

    def send_request(self, request: bytes) -> None:
        with connect(self.brokers) as peer:
            peer.sendall(struct.pack(">i", len(request)) + request)
            self.assertTrue(peer.recv(1))

    def check_refusal(self, group: str) -> None:
        workers = self.workers("confluent", group, 1, 0, 0)
        wait_for(lambda: "may have taken this share group" in self.node.log_tail(), "the refusal")
        workers.close()

    def test_no_consumer_begins_a_group_again_after_an_accepted_loss(self) -> None:
        self.start()
        self.create_topic("jobs", 1)
        self.produce(3, 1)
        self.cli("storage", "flush")
        self.create_queue("g", "--order", "key")
        self.cli("storage", "flush")
        self.node.lose_first_object("#internal kafka-groups")
        found = run("storage", "verify", controller=self.controller)
        self.cli("storage", "accept-loss", "--confirm", re.findall(r"--confirm (\w+)", found.err)[0])
        self.check_refusal("g")

    def test_a_queue_outlasts_the_loss_of_its_group(self) -> None:
        self.start()
        self.create_topic("jobs", 1)
        self.produce(3, 1)
        # A container without any object would count as missing.
        self.cli("stream", "create", "kafka/other", "--segments", 16)
        self.cli("storage", "flush")
        storage, old = Path(self.path("data/storage")), Path(self.path("old/storage"))
        self.assertEqual(self.node.terminate(), 0)
        shutil.copytree(storage.parent, old.parent)
        self.node.start()
        for group in GROUPS.values():
            self.create_queue(group, "--order", "key")
            self.assertEqual(self.finish_one(group), 0)
        self.cli("storage", "flush")
        self.assertEqual(self.node.terminate(), 0)

        folders = {number: next(old.rglob(f"{number:08x}")) for number in GROUPS}
        (lost,) = (
            number
            for number, folder in folders.items()
            if not any(b"kafka/jobs/" in path.read_bytes() for path in folder.glob("*/*"))
        )
        backup = shutil.copytree(storage, Path(self.path("new/storage")))
        shutil.rmtree(backup / folders[lost].relative_to(old))
        shutil.copytree(folders[lost], backup / folders[lost].relative_to(old))
        directories = ("--node-dir", self.path("old"), "--data-dir", self.path("new"))
        self.done(run("admin", "recover", "--storage", f"file:{backup}", *directories))
        self.start("new")
        self.check_refusal(GROUPS[lost])
        self.create_queue(GROUPS[lost], "--order", "key", "--from", "tail")
        self.produce(1, 1)
        for group in GROUPS.values():
            self.wait_for_queue(group, waiting=3)
            self.assertEqual([self.finish_one(group), self.finish_one(group)], [1, 2])
            self.assertGreater(self.finish_one(group), 1 << 32)

    def test_a_cleaning_beyond_the_window_is_counted(self) -> None:
        self.start()
        self.create_topic("jobs", 1, "--set", "cleanup.policy=compact")
        self.create_queue("g", "--order", "key")
        self.produce(16_384, 16_384)
        kcat(self.brokers, "-P", "-t", "jobs", "-k", "late", stdin=b"old\nold\nnew\n")
        self.cli("storage", "erase")
        workers = self.workers("confluent", "g", 1, 0, 0)
        workers.wait_for(lambda: re.search(r"dropped unfinished.*deleted=2\b", self.node.log_tail()), "the warning")
        self.wait_for_queue("g", dead=2)

    def test_a_cleaning_of_the_last_record_is_logged(self) -> None:
        self.start()
        self.create_topic("jobs", 1)
        self.create_queue("g")
        self.produce(1, 1)
        kcat(self.brokers, "-P", "-t", "jobs", stdin=b"without a key\n")
        self.cli("stream", "update", "kafka/jobs", "--set", "cleanup.policy=compact")
        self.cli("storage", "erase")
        self.assertEqual(self.finish_one("g"), 0)
        self.await_drop("1")
        self.assertRegex(self.node.log_tail(), "record at the end .* write another record")

    def test_no_worker_gets_a_record_that_was_cleaned_from_an_older_segment(self) -> None:
        self.start()
        self.create_topic("jobs", 1, "--set", "cleanup.policy=compact")
        self.create_queue("g", "--order", "key")
        self.produce(3, 1)
        # Only Kafka's CreatePartitions enlarges a compacted topic with records.
        self.send_request(struct.pack(">hhihih4siii?", 37, 0, 0, -1, 1, 4, b"jobs", 2, -1, 60_000, False))
        self.assertIn(b"2 partitions", self.cli("stream", "describe", "kafka/jobs"))
        self.assertEqual(self.finish_one("g"), 0)
        self.cli("storage", "erase")
        self.assertEqual(self.finish_one("g"), 2)

    def convert(self, events: int, *options: str) -> None:
        """Makes a queue of a stream's events."""
        self.start()
        self.cli("scope", "create", "kafka", "--if-not-exists")
        self.cli("stream", "create", "kafka/jobs")
        self.cli("write", "kafka/jobs", stdin=b"old\n" * events)
        self.cli("stream", "update", "kafka/jobs", "--partitions", 1, "--yes")
        self.create_queue("g", "--order", "key", *options)
        self.finish_one("g")

    def truncate(self) -> None:
        self.cli("stream", "truncate", "kafka/jobs", "--at", "tail", "--yes")

    def await_drop(self, records: str) -> None:
        def is_logged() -> bool:
            self.cli("group", "describe", "kafka/g", "--kafka")
            return bool(re.search(rf"dropped unfinished.*deleted={records}\b", self.node.log_tail()))

        wait_for(is_logged, "the warning", pause_s=0.2)

    def test_a_truncated_prelude_leaves_the_window(self) -> None:
        self.convert(3)
        self.truncate()
        self.assertEqual(self.rest("takeRecords", scope="kafka", id="g")["records"], [])
        self.await_drop("2")

    def test_a_lock_before_the_start_of_a_prelude_hides_no_truncation(self) -> None:
        self.convert(5, "--set", "share.record.lock.duration.ms=3600000")
        self.cli("group", "update", "kafka/g", "--order", "none")
        self.assertTrue(self.rest("takeRecords", scope="kafka", id="g", wait=60)["records"])
        # Each event takes 11 bytes, so this takes the locked one.
        self.cli("stream", "truncate", "kafka/jobs", "--at", "kafka/jobs:0.0@22", "--yes")
        self.node.kill()
        self.start()
        self.finish_one("g")
        self.truncate()
        self.assertEqual(self.rest("takeRecords", scope="kafka", id="g")["records"], [])

    def test_a_worker_that_will_not_wait_gets_a_prelude_after_a_change_of_its_topic(self) -> None:
        self.convert(3)
        self.cli("stream", "update", "kafka/jobs", "--set", "max.message.bytes=100000")
        self.assertTrue(self.rest("takeRecords", scope="kafka", id="g")["records"])

    def test_a_truncated_prelude_reaches_no_dead_letter(self) -> None:
        self.convert(3, "--dead-letters", "failed")
        (record,) = self.rest("takeRecords", scope="kafka", id="g", wait=60)["records"]
        self.truncate()
        self.rest("settleRecords", {"reject": [record["receipt"]]}, scope="kafka", id="g")
        self.wait_for_queue("g", dead=2, dying=0)
        self.assertNotIn(b"old", self.cli("read", "kafka/failed"))

    @needs_zookeeper
    def test_without_zookeeper_a_prelude_takes_verdicts_and_delivers_nothing(self) -> None:
        nodes = self.kafka_cluster("--containers", "3", session_s=30)
        self.rest = Rest(nodes[1].http)
        self.cli("scope", "create", "kafka", "--if-not-exists")
        self.cli("stream", "create", "kafka/jobs")
        self.cli("write", "kafka/jobs", stdin=b"old\n" * 10)
        self.cli("stream", "update", "kafka/jobs", "--partitions", 1, "--yes")
        self.create_queue("g", "--set", "share.record.lock.duration.ms=3600000")
        (record,) = self.rest("takeRecords", scope="kafka", id="g", wait=60)["records"]
        zookeeper = nodes.ensemble.zookeeper.process
        zookeeper.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, zookeeper.pid, os.WSTOPPED | os.WNOWAIT)

        def is_refused() -> bool:
            # The first request may use up its time while it looks for the topic.
            reply = self.rest.ask("takeRecords", scope="kafka", id="g")
            self.assertFalse(reply.body.get("records"))
            return reply.status == 503 and "conversion must wait" in reply.body["message"]

        wait_for(is_refused, "the refusal")
        self.assertTrue(self.rest("settleRecords", {"accept": [record["receipt"]]}, scope="kafka", id="g")["done"])
        zookeeper.send_signal(signal.SIGCONT)
        # Each event takes 11 bytes, so four remain.
        self.cli("stream", "truncate", "kafka/jobs", "--at", "kafka/jobs:0.0@66", "--yes")
        self.check_work("g", 4, self.workers("confluent", "g", 1, 0, 0), dead=5)

    def fill_two_segments(self) -> None:
        """Leaves a stream with one event in a first segment, and twenty in its two successors."""
        self.start()
        self.cli("scope", "create", "kafka", "--if-not-exists")
        self.cli("stream", "create", "kafka/jobs")
        self.cli("write", "kafka/jobs", stdin=b"old\n")
        self.cli("stream", "scale", "kafka/jobs", "--segments", 2)
        self.cli("write", "kafka/jobs", "--key-field", 1, stdin=keyed_lines(20, 20))

    def check_deletion_from_window(self, delete) -> None:
        """The workers must get exactly the records that a consumer still gets."""

        def offsets() -> list[int]:
            return sorted(map(int, kcat(self.brokers, "-C", "-e", "-t", "jobs", "-f", "%o ").split()))

        self.cli("stream", "update", "kafka/jobs", "--partitions", 1, "--yes")
        self.create_queue("g", "--order", "none", "--set", "millrace.share.retry.ms=0")
        before, receipts = offsets(), []
        for _ in before:
            receipts.append(self.rest("takeRecords", scope="kafka", id="g", wait=60)["records"][0]["receipt"])
        self.rest("settleRecords", {"release": receipts}, scope="kafka", id="g")
        delete()
        kept = offsets()
        self.assertTrue(0 < len(kept) < len(before))
        self.assertEqual(sorted(self.finish_one("g") for _ in kept), kept)
        self.assertEqual(self.rest("takeRecords", scope="kafka", id="g")["records"], [])

    def test_a_truncation_in_a_prelude_reaches_the_window(self) -> None:
        self.fill_two_segments()
        cut = "kafka/jobs:1.1@0,1.2@0"
        self.check_deletion_from_window(lambda: self.cli("stream", "truncate", "kafka/jobs", "--at", cut))

    def test_delete_records_in_a_prelude_reaches_the_window(self) -> None:
        def delete_records() -> None:
            self.send_request(struct.pack(">hhihih4siiqi", 21, 0, 0, -1, 1, 4, b"jobs", 1, 0, 10**15 - 1, 60_000))

        self.fill_two_segments()
        self.check_deletion_from_window(delete_records)

    def test_a_truncated_prelude_is_logged_by_the_next_owner(self) -> None:
        self.convert(3)
        self.node.kill()
        self.start()
        self.truncate()
        self.produce(1, 1)
        self.assertEqual(self.finish_one("g"), 10**15)
        # The count is exact only if a sweep has opened the queue in time.
        self.await_drop("[12]")

    def test_a_truncation_of_an_added_partition_is_logged(self) -> None:
        self.start()
        self.create_topic("jobs", 1)
        self.create_queue("g")
        self.cli("stream", "update", "kafka/jobs", "--partitions", 2, "--yes")
        kcat(self.brokers, "-P", "-t", "jobs", "-p", "1", stdin=b"job\n" * 5)
        self.truncate()
        self.await_drop("5")

    def test_other_topics_do_not_make_a_queue_read_its_prelude_again(self) -> None:
        self.convert(1000)

        def read_after_creating(topic: str) -> float:
            self.create_topic(topic, 1)
            kcat(self.brokers, "-L", "-t", topic)
            self.finish_one("g")
            return sum(n for name, n in self.node.metrics().items() if "segmentstore_read_bytes_total" in name)

        before = read_after_creating("first")
        # The prelude has 11,000 bytes, and a delivery counts too.
        self.assertLess(read_after_creating("second") - before, 5000)

    def test_a_truncation_between_a_reset_and_the_first_worker_is_logged(self) -> None:
        self.start()
        self.create_topic("jobs", 1)
        self.produce(2, 1)
        self.truncate()
        # AlterShareGroupOffsets makes the group at offset 0. Unlike the command, it opens no queue.
        request = struct.pack(">hhihx", 91, 0, 0, -1) + b"\2g\2\5jobs\2" + struct.pack(">iq3x", 0, 0)
        self.send_request(request)
        self.produce(5, 1)
        self.truncate()
        self.await_drop("5")

    def test_a_reset_and_a_deletion_log_what_they_drop(self) -> None:
        self.start()
        self.create_topic("jobs", 1)
        self.create_queue("g", "--order", "key")
        self.produce(3, 1)
        self.finish_one("g")
        self.rest("takeRecords", scope="kafka", id="g", wait=60)
        self.assertNotIn("dropped its progress", self.node.log_tail())
        self.cli("group", "reset", "kafka/g", "--to", "tail", "--force")
        self.node.logged("dropped its progress group=kafka/g .* cause=reset from=1 to=3 locks=1")
        self.produce(2, 1)
        self.cli("group", "delete", "kafka/g")
        self.node.logged("dropped its progress group=kafka/g .* cause=deletion from=3 to=5 locks=0")

    def test_the_largest_record_gets_a_letter_in_parts(self) -> None:
        self.start()
        self.create_topic("jobs", 1)
        self.create_queue("g", "--dead-letters", "failed")
        for size in (2_000_000, (8 << 20) - 100):
            self.cli("write", "kafka/jobs", "--framing", "length", stdin=size.to_bytes(4, "big") + b"v" * size)
            self.wait_for_queue("g", dead=self.finish_one("g", "reject") + 1)
        whole, *parts = kcat(self.brokers, "-C", "-e", "-t", "failed", "-f", "%S %h\n").splitlines()
        self.assertRegex(whole, rb"^2000000 __dlq.errors.topic=jobs,.*offset=0,.*group=g,.*count=1,.*rejected")
        self.assertEqual([re.search(rb"offset=1,.*part=(.*)", one)[1] for one in parts], [b"1/2", b"2/2"])
        batch = kcat(self.brokers, "-C", "-e", "-t", "failed", "-o", "1", "-f", "%s")
        self.assertEqual(struct.unpack(">qi4xbI", batch[:21]), (1, len(batch) - 12, 2, crc32c(batch[21:])))
        self.assertTrue(batch.endswith(b"v" * size + b"\0"))


if __name__ == "__main__":
    unittest.main()
