# SPDX-License-Identifier: Apache-2.0
"""Stream clients get the same records as Kafka's: through cleanings, deletions, transactions and new partitions."""

import json
import subprocess
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import NewPartitions

from lib.harness import MILLRACE, PATIENCE_S, run, wait_for
from lib.http_events import Stream, json_lines
from lib.kafka import kcat
from lib.kafka_clients import ClientCase
from lib.rest_client import Rest

Pairs = list[tuple[str, str]]


def as_input(pairs: Pairs) -> bytes:
    return "".join(json.dumps({"key": key, "payload": value}) + "\n" for key, value in pairs).encode()


class WholeTopicsTest(ClientCase):
    def setUp(self) -> None:
        super().setUp()
        self.running = self.kafka_server("--containers", "2", "--journal-file-bytes", "8MiB")
        self.http = Stream(Rest(self.running.http), "t", scope="kafka")

    def send(self, pairs: Pairs) -> None:
        lines = "".join(f"{key}:{value}\n" for key, value in pairs).encode()
        kcat(self.brokers, "-P", "-Z", "-K:", "-X", "partitioner=murmur2", "-t", "t", stdin=lines)

    def consumed(self, pattern: str = "%s") -> list[str]:
        options = ("-C", "-e", "-q", "-X", "fetch.wait.max.ms=10", "-t", "t", "-f", pattern + r"\n")
        return list(kcat(self.brokers, *options).decode().splitlines())

    def read(self, *options: str) -> list[str]:
        return list(self.cli("read", "kafka/t", *options).decode().splitlines())

    def backwards(self, **query: str) -> list[Any]:
        events: list[Any] = []
        before = ""
        while before is not None:
            page = self.http("getOlderEvents", before=before, limit=100, **query)
            self.assertEqual(page["skipped_segments"], 0)
            events, before = events + page["events"], page["before"]
        return events[::-1]

    def check_readers(self, values: list[str]) -> None:
        self.assertCountEqual(self.consumed(), values)
        for options in ((), ("--since", "1h"), ("--group", "g")):
            self.assertEqual(self.read(*options), values, options)
        events = self.http.events(limit=370)
        self.assertEqual([one["text"] for one in events], values)
        self.assertEqual([one["offset"] for one in self.backwards()], [one["offset"] for one in events])

    def transactor(self, name: str) -> Producer:
        producer = Producer({"bootstrap.servers": self.brokers, "transactional.id": name, "linger.ms": 0})
        producer.list_topics("t", PATIENCE_S)
        producer.init_transactions(PATIENCE_S)
        return producer

    def test_every_reader_gets_the_cleaned_records_and_keeps_its_place(self) -> None:
        self.create_topic("t", 1, "--set", "cleanup.policy=compact")
        values = [f"{number:0200}" for number in range(1000)]
        self.send([pair for n, value in enumerate(values) for pair in (("k999", "x" * 900), (f"k{n}", value))])
        self.read("-n", "600", "--save-position", self.path("here"))
        self.cli("storage", "erase")
        self.send([("last", "last")])
        self.check_readers([*values, "last"])
        self.cli("storage", "erase")
        self.running.kill()
        self.running.start()
        self.assertEqual(self.read("--from", "@" + self.path("here")), [*values[300:], "last"])
        self.assertEqual(self.read("--until", "@" + self.path("here")), values[:300])
        self.assertEqual(self.http.texts(key="k5"), [values[5]])
        self.assertEqual(self.read("--key", "k5"), [values[5]])
        for number in range(0, 1000, 111):
            self.assertEqual(len(self.backwards(key=f"k{number}")), 1, number)
        (found,) = self.backwards(key="k5")
        self.assertEqual(self.http("getEvent", segment=found["segment"], offset=found["offset"]), values[5])

    def test_all_writers_follow_kafkas_hash_also_to_new_partitions(self) -> None:
        self.create_topic("t", 2, "--hash", "kafka", "--set", "cleanup.policy=compact")
        keys = [f"k{number}" + "é" * (number % 3) for number in range(100)]
        writer = self.program(
            "writer", [MILLRACE, "write", "kafka/t", "--framing=json", "--controller", self.controller]
        )
        ticket = self.http.writer()
        for sequence, partitions in enumerate((2, 5), 1):
            if partitions > 2:
                admin = self.admin()
                admin.create_partitions([NewPartitions("t", partitions)])["t"].result(PATIENCE_S)
            pairs = [(key, str(partitions)) for key in keys]
            writer.process.stdin.write(as_input(pairs))
            writer.process.stdin.flush()
            self.cli("write", "kafka/t", "--framing=json", "--atomic", "-", stdin=as_input(pairs))
            self.http.append(json_lines(pairs), format="json-lines")
            self.http.append(json_lines(pairs), format="json-lines", writer=ticket, sequence=sequence)
            self.send(pairs)
            wait_for(lambda: len(self.read()) == 500 * sequence, "all records")
            self.assertEqual(len(set(self.consumed("%k %s %p"))), 100 * sequence)
        places = set(self.consumed("%k %p"))
        self.cli("storage", "erase")
        self.assertCountEqual(self.consumed("%k %p"), places)
        self.assertCountEqual(self.read(), self.consumed())
        self.assertNotIn("ignores the topic's hash", Path(self.running.log_path).read_text())

    def test_an_http_writer_learns_that_it_needs_a_key_and_can_go_on(self) -> None:
        self.create_topic("t", 1, "--set", "cleanup.policy=compact")
        numbered = {"writer": self.http.writer(), "sequence": 1}
        for _ in range(2):
            message = self.http.append(b"keyless", 400, **numbered)["message"]
            self.assertIn("needs a key", message)
            self.assertNotIn("retry", message)
        self.http.append(b"keyed", key="k", **numbered)
        self.assertEqual(self.read(), ["keyed"])

    def test_only_a_reader_that_has_missed_deleted_cleaned_records_is_told(self) -> None:
        self.create_topic("t", 1, "--set", "cleanup.policy=compact,delete")
        values = [str(number) for number in range(9000)]
        self.send([(value, value) for value in values])
        for count in (4999, 5000):
            self.read("-n", str(count), "--save-position", self.path(str(count)))
        self.cli("storage", "erase")
        admin = self.admin()
        for result in admin.delete_records([TopicPartition("t", 0, 5000)]).values():
            result.result(PATIENCE_S)
        for _ in range(2):
            for start, is_told in (("head", False), ("@" + self.path("5000"), False), ("@" + self.path("4999"), True)):
                command = [MILLRACE, "read", "kafka/t", "--from", start, "--controller", self.controller]
                done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
                self.assertEqual(done.stdout.split(), values[5000:])
                self.assertEqual(("truncated" in done.stderr, done.returncode), (is_told, int(is_told)), done.stderr)
            self.cli("storage", "erase")
        self.check_readers(values[5000:])

    def test_a_key_that_stays_in_its_partition_keeps_its_order(self) -> None:
        self.create_topic("t", 1, "--hash", "kafka")
        self.cli("stream", "scale", "kafka/t", "--segments", 4)
        writer = self.program(
            "writer", [MILLRACE, "write", "kafka/t", "--framing=json", "--controller", self.controller]
        )
        count = 0
        with ThreadPoolExecutor() as pool:
            growth = pool.submit(self.cli, "stream", "update", "kafka/t", "--partitions", 2)
            while not growth.done() and count < 200_000:
                writer.process.stdin.write(as_input([(f"k{n % 50}", str(n)) for n in range(count, count + 500)]))
                count += 500
            growth.result()
        writer.finish()
        numbers = list(map(int, self.read()))
        self.assertEqual(sorted(numbers, key=lambda n: n % 50), sorted(range(count), key=lambda n: n % 50))

    def test_deleted_records_of_interleaved_transactions_reach_no_reader(self) -> None:
        self.create_topic("t", 1)
        slow = self.transactor("slow")
        slow.begin_transaction()
        for value in ("deleted", "kept"):
            slow.produce("t", key="k", value=value)
            slow.flush(PATIENCE_S)
            self.send([("k", f"after {value}")])
        admin = self.admin()
        for result in admin.delete_records([TopicPartition("t", 0, 1)]).values():
            result.result(PATIENCE_S)
        slow.commit_transaction(PATIENCE_S)
        self.check_readers(["after deleted", "after kept", "kept"])

    def test_an_open_transaction_holds_up_only_the_scale(self) -> None:
        self.create_topic("t", 1)
        slow, quick = self.transactor("slow"), self.transactor("quick")
        slow.begin_transaction()
        slow.produce("t", key="other", value="slow")
        slow.flush(PATIENCE_S)
        self.program("scale", [MILLRACE, "stream", "scale", "kafka/t", "--segments=2", "--controller", self.controller])
        self.cli("stream", "update", "kafka/t", "--set", "retention.ms=3600000")
        quick.begin_transaction()
        quick.produce("t", key="k", value="first")
        quick.commit_transaction(PATIENCE_S)
        self.send([("k", "second")])
        self.assertEqual(self.read(), ["first", "second"])
        self.cli("stream", "update", "kafka/t", "--set", "retention.ms=7200000")
        truncation = run("stream", "truncate", "kafka/t", "--at", "tail", "--yes", controller=self.controller)
        self.refused(truncation, 1, "an open transaction of topic 't' keeps the records behind its first one")

    def test_a_topic_splits_and_grows_under_transactions_that_overlap(self) -> None:
        self.create_topic("t", 3, "--hash", "kafka")
        stop = threading.Event()

        def work(first: int) -> int:
            producer, count = self.transactor(f"p{first}"), 0
            while not stop.is_set():
                producer.begin_transaction()
                # Each producer takes the partitions one by one, in an order of its own.
                for step in range(3):
                    producer.produce("t", key=str(count), value=str(first), partition=(first + step) % 3)
                    producer.flush(PATIENCE_S)
                    count += 1
                producer.commit_transaction(PATIENCE_S)
            return count

        with ThreadPoolExecutor(3) as pool:
            counts = [pool.submit(work, first) for first in range(3)]
            try:
                wait_for(lambda: len(set(self.read())) == 3, "commits of all producers")
                self.cli("stream", "scale", "kafka/t", "--segments", 6)
                self.cli("stream", "update", "kafka/t", "--partitions", 4)
            finally:
                stop.set()
        self.assertEqual(len(self.read()), sum(one.result() for one in counts))

    def test_a_topic_splits_and_grows_under_long_overlaps(self) -> None:
        self.create_topic("t", 1)
        stop = threading.Event()

        def work(index: int) -> int:
            producer, count = self.transactor(f"p{index}"), 0
            stop.wait(7 * index)
            while not stop.is_set():
                producer.begin_transaction()
                producer.produce("t", key=str(count), value=str(index))
                stop.wait(14)
                producer.commit_transaction(PATIENCE_S)
                count += 1
            return count

        with ThreadPoolExecutor(2) as pool:
            counts = [pool.submit(work, index) for index in range(2)]
            try:
                wait_for(self.read, "a commit", pause_s=1)
                self.cli("stream", "scale", "kafka/t", "--segments", 2)
                self.cli("stream", "update", "kafka/t", "--partitions", 2)
            finally:
                stop.set()
        self.assertEqual(len(self.read()), sum(one.result() for one in counts))

    def test_a_commit_in_the_successors_waits_for_the_older_transaction(self) -> None:
        self.create_topic("t", 2)
        old, new = self.transactor("old"), self.transactor("new")

        def begin(producer: Producer, value: str) -> None:
            producer.begin_transaction()
            producer.produce("t", key="k", value=value, partition=0)
            producer.flush(PATIENCE_S)

        def statuses() -> list[str]:
            return [
                one["status"] for one in self.cli_json("transaction", "list", "--kafka", "kafka")["kafka_transactions"]
            ]

        begin(old, "usual")
        # This pause is input: it teaches the partition that a usual transaction lasts 40 s.
        time.sleep(40)
        old.commit_transaction(PATIENCE_S)
        begin(old, "old")
        with ThreadPoolExecutor(2) as pool:
            scale = pool.submit(self.cli, "stream", "scale", "kafka/t", "--segments", 4)
            wait_for(lambda: "the scale waits" in Path(self.running.log_path).read_text(), "the diversion")
            begin(new, "new")
            commit = pool.submit(new.commit_transaction, PATIENCE_S)
            wait_for(lambda: "committing" in statuses(), "the decision", pause_s=0.5)
            self.cli("write", "kafka/t", "--atomic", "-", stdin=b"ours\n")
            self.assertCountEqual(self.read(), ["usual", "ours"])
            self.assertFalse(commit.done())
            old.commit_transaction(PATIENCE_S)
            commit.result()
            self.assertEqual([one for one in self.read() if one != "ours"], ["usual", "old", "new"])
            scale.result()
        self.assertCountEqual(self.consumed(), self.read())


if __name__ == "__main__":
    unittest.main()
