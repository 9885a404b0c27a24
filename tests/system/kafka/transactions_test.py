# SPDX-License-Identifier: Apache-2.0
"""confluent-kafka writes records and offsets in transactions while servers die, and an operator aborts one."""

import shutil
import unittest
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from lib.erasure import files_with
from lib.harness import PATIENCE_S, THREE_LOOPS, run, spawn, wait_for
from lib.kafka import NO_DELAY, KafkaCase, kcat
from lib.nodes import Nodes, needs_zookeeper
from lib.rest_client import KAFKA_TRANSACTION_OPERATIONS, Rest
from lib.secure import Secrets, owner_of

PARTITIONS = range(6)
# A restart must not make the clients back off for long.
EAGER = {"log_level": 0, "reconnect.backoff.max.ms": 200, "topic.metadata.refresh.interval.ms": 1000}
# Otherwise librdkafka 2.16 drops its brokers when all are down, and then sends a group's offsets to a dropped one.
EAGER["metadata.recovery.strategy"] = "none"


class TransactionCase(KafkaCase):
    def settings(self):
        return {"bootstrap.servers": self.brokers, **EAGER}

    def producer(self, name, **more):
        producer = Producer({**self.settings(), "transactional.id": name, "linger.ms": 0, **more})
        producer.list_topics("out", PATIENCE_S)
        producer.init_transactions(PATIENCE_S)
        return producer

    def consumer(self):
        settings = {"group.id": "g", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        return Consumer(self.settings() | settings | {"isolation.level": "read_committed"})

    def work(self, producer, number):
        """Writes the number to each partition, and makes it the offset of the group."""
        producer.begin_transaction()
        for partition in PARTITIONS:
            producer.produce("out", b"%d" % number, partition=partition)
        consumer = self.consumer()
        group = consumer.consumer_group_metadata()
        consumer.close()
        producer.send_offsets_to_transaction([TopicPartition("out", 0, number)], group, PATIENCE_S)
        self.assertEqual(producer.flush(PATIENCE_S), 0)

    def expect_committed(self, numbers):
        consumer = self.consumer()
        try:
            consumer.assign([TopicPartition("out", partition, OFFSET_BEGINNING) for partition in PARTITIONS])
            found, unread = {partition: [] for partition in PARTITIONS}, set(PARTITIONS)
            while unread:
                message = consumer.poll(PATIENCE_S)
                self.assertIsNotNone(message)
                if not message.error():
                    found[message.partition()].append(int(message.value()))
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    unread.discard(message.partition())
            self.assertEqual(found, dict.fromkeys(PARTITIONS, numbers))
            self.assertEqual(consumer.committed([TopicPartition("out", 0)], PATIENCE_S)[0].offset, numbers[-1])
        finally:
            consumer.close()

    def expect_fenced(self, producer):
        with self.assertRaises(KafkaException) as caught:
            producer.commit_transaction(PATIENCE_S)
        self.assertEqual(caught.exception.args[0].code(), KafkaError._FENCED)

    def open_ids(self):
        return [one["id"] for one in self.cli_json("transaction", "list", "--kafka", "kafka")["kafka_transactions"]]


class StandaloneTest(TransactionCase):
    def test_the_log_names_a_commit_whose_records_were_deleted(self):
        server = self.kafka_server(*NO_DELAY)
        self.create_topic("out", len(PARTITIONS))
        producer, admin = self.producer("copier"), AdminClient(self.settings())
        for delete, missing in (
            (lambda: admin.delete_records([TopicPartition("out", 0, 1)]), "its deleted records"),
            (lambda: admin.delete_topics(["out"]), "a deleted topic"),
        ):
            self.work(producer, 1)
            (deleted,) = delete().values()
            deleted.result(PATIENCE_S)
            producer.commit_transaction(PATIENCE_S)
            server.logged(f"commits without {missing}")

    def test_a_restored_snapshot_commits_no_part_of_a_transaction(self):
        server = self.kafka_server(*NO_DELAY)
        self.create_topic("out", len(PARTITIONS))
        old = self.producer("copier")
        self.work(old, 1)
        server.take_snapshot(self.path("snapshot"))
        old.produce("out", b"2", partition=0)
        self.assertEqual(old.flush(PATIENCE_S), 0)
        server.kill()
        shutil.rmtree(server.directory)
        shutil.move(self.path("snapshot"), server.directory)
        Path(server.directory, "restored").touch()
        server.start()
        self.expect_fenced(old)
        new = self.producer("copier")
        self.work(new, 3)
        server.kill()
        server.start()
        new.commit_transaction(PATIENCE_S)
        self.expect_committed([3])

    def test_readers_see_only_commits_through_a_kill_a_fence_and_a_timeout(self):
        server = self.kafka_server(*NO_DELAY, *THREE_LOOPS)
        self.create_topic("out", len(PARTITIONS))
        first = self.producer("copier")
        self.work(first, 1)
        first.commit_transaction(PATIENCE_S)
        self.work(first, 2)
        first.abort_transaction(PATIENCE_S)
        self.work(first, 3)
        server.kill()
        server.start()
        first.commit_transaction(PATIENCE_S)

        self.work(first, 4)
        second = self.producer("copier")
        self.expect_fenced(first)
        self.work(self.producer("abandoned", **{"transaction.timeout.ms": 3000}), 5)
        wait_for(lambda: not self.open_ids(), "the timeout", pause_s=0.3)
        self.work(second, 6)
        second.commit_transaction(PATIENCE_S)
        self.expect_committed([1, 3, 6])
        self.assertEqual(sorted(map(int, self.cli("read", "kafka/out").split())), sorted([1, 3, 6] * len(PARTITIONS)))
        self.assertEqual(server.terminate(), 0)
        self.done(run("admin", "verify", self.path("data")))

    def test_a_deleted_abort_is_erased_although_a_longer_transaction_surrounds_it(self):
        server = self.kafka_server("--containers", "1", "--journal-file-bytes", "8MiB")
        self.create_topic("out", 1)
        longer, aborted = self.producer("longer"), self.producer("aborted")
        for producer, value in ((longer, b"first"), (aborted, b"secret-aborted")):
            producer.begin_transaction()
            producer.produce("out", value)
            self.assertEqual(producer.flush(PATIENCE_S), 0)
        aborted.abort_transaction(PATIENCE_S)
        longer.produce("out", b"last")
        longer.commit_transaction(PATIENCE_S)
        self.assertTrue(files_with([b"secret-aborted"], server.directory), "the search would not find this secret")
        admin = AdminClient(self.settings())
        for deleted in admin.delete_records([TopicPartition("out", 0, 3)]).values():
            self.assertEqual(deleted.result(PATIENCE_S).low_watermark, 3)
        self.cli("storage", "erase")
        self.assertEqual(files_with([b"secret-aborted"], server.directory), set())
        server.kill()
        self.done(run("admin", "verify", server.directory))
        server.start()
        self.assertEqual(self.cli("read", "kafka/out"), b"last\n")
        self.assertEqual(kcat(self.brokers, "-C", "-t", "out", "-e", "-f", r"%o %s\n"), b"3 last\n")

    def test_rest_names_the_transaction_that_keeps_a_topic_from_growing(self):
        server = self.kafka_server(*NO_DELAY)
        self.create_topic("out", len(PARTITIONS))
        producer = self.producer("stuck", **{"transaction.timeout.ms": 600_000})
        self.work(producer, 1)
        refusal = Rest(server.http)("setPartitions", {"partitions": 7}, 412, scope="kafka", stream="out")
        self.assertIn("transaction", refusal["message"])

    def test_an_operator_lists_and_aborts(self):
        server = self.kafka_server(*NO_DELAY)
        self.create_topic("out", len(PARTITIONS))
        producers = [self.producer(name) for name in ("a/1", "b")]
        for producer in producers:
            self.work(producer, 1)
        self.assertRegex(self.cli("transaction", "list", "--kafka", "kafka"), rb"\na/1 +open +\d+ +60 +- +out-0,")
        self.cli("transaction", "abort", "--kafka", "kafka", "a/1")
        self.refused(run("transaction", "abort", "--kafka", "kafka", "c", controller=self.controller), 1, "not exist")
        rest = Rest(server.http)
        (listed,) = rest("listKafkaTransactions")["transactions"]
        self.assertEqual((listed["id"], listed["groups"]), ("b", ["g"]))
        rest("abortKafkaTransaction", {}, scope="kafka", id="b")
        self.assertEqual(rest.succeeded, KAFKA_TRANSACTION_OPERATIONS)
        self.assertEqual(self.open_ids(), [])
        self.expect_fenced(producers[0])
        producer = self.producer("b")
        self.work(producer, 2)
        producer.commit_transaction(PATIENCE_S)
        rest("abortKafkaTransaction", {}, status=412, scope="kafka", id="b")
        self.expect_committed([2])

    def test_a_seal_waits_for_a_transaction_and_a_deletion_does_not(self):
        self.kafka_server(*NO_DELAY)
        self.create_topic("out", len(PARTITIONS))
        self.create_topic("deleted", 2)
        producer = self.producer("copier", **{"transaction.timeout.ms": 3_600_000})
        self.work(producer, 1)
        producer.produce("deleted", b"1", partition=0)
        self.assertEqual(producer.flush(PATIENCE_S), 0)
        seal = self.enterContext(spawn("stream", "seal", "kafka/out", controller=self.controller))
        self.addCleanup(seal.kill)
        # The deletion goes on once the store has refused a seal for ten seconds.
        admin = AdminClient(self.settings())
        admin.delete_topics(["deleted"], operation_timeout=PATIENCE_S)["deleted"].result(PATIENCE_S)
        self.assertIsNone(seal.poll())
        self.assertEqual(self.open_ids(), ["copier"])
        producer.commit_transaction(PATIENCE_S)
        self.assertEqual(seal.wait(PATIENCE_S), 0)
        self.expect_committed([1])

    def test_the_deletion_of_a_scope_does_not_wait_for_a_transaction(self):
        server = self.kafka_server(*NO_DELAY)
        self.create_topic("out", len(PARTITIONS))
        self.work(self.producer("abandoned", **{"transaction.timeout.ms": 3_600_000}), 1)
        self.cli("scope", "delete", "kafka", "--recursive")
        self.assertEqual(server.terminate(), 0)
        self.done(run("admin", "verify", self.path("data")))


@needs_zookeeper
class ClusterTest(TransactionCase):
    def settings(self):
        if not self.secrets:
            return super().settings()
        login = {"sasl.mechanism": "PLAIN", "sasl.username": "ann", "sasl.password": self.secrets.passwords["ann"]}
        return super().settings() | login | {"security.protocol": "sasl_ssl", "ssl.ca.location": self.secrets.pem}

    def test_a_transaction_outlives_each_node_of_a_secure_cluster(self):
        self.secrets = Secrets(self.path("secrets"))
        self.secrets.add_user("ann", owner_of("kafka"))
        nodes = self.kafka_cluster(*NO_DELAY, *THREE_LOOPS)
        self.create_topic("out", len(PARTITIONS))
        for number in (1, 2, 3):
            # librdkafka 2.16 can send a group's offsets to a node that it has dropped, and then never returns.
            producer = self.producer("copier", **{"transaction.timeout.ms": 600_000})
            self.work(producer, number)
            self.assertEqual(self.open_ids(), ["copier"])
            nodes.kill(number)
            producer.commit_transaction(2 * PATIENCE_S)
            nodes.restart(number)
            nodes.wait_until_shared_by(1, 2, 3)
        self.work(self.producer("copier"), 4)
        self.cli("transaction", "abort", "--kafka", "kafka", "copier")
        self.expect_committed([1, 2, 3])

    def test_a_recovery_aborts_what_was_open(self):
        lost = self.kafka_cluster(*NO_DELAY, count=2)
        self.create_topic("out", len(PARTITIONS))
        producer = self.producer("copier", **{"transaction.timeout.ms": 3_600_000})
        self.work(producer, 1)
        producer.commit_transaction(PATIENCE_S)
        self.work(producer, 2)
        self.done(lost.run("storage", "flush"))
        for number in (1, 2):
            lost.kill(number)
        nodes = Nodes(
            self.path("recovered"), "--kafka-port", "9092", count=2, storage=lost.storage, ensemble=lost.ensemble
        )
        self.addCleanup(nodes.close)
        self.done(run("admin", "recover", "--storage", nodes.storage, "--zookeeper", nodes.zookeeper))
        self.brokers, self.controller = f"{nodes.start().hosts[1]}:9092", nodes.controllers
        self.expect_committed([1])
        producer = self.producer("copier")
        self.work(producer, 3)
        producer.commit_transaction(PATIENCE_S)
        self.expect_committed([1, 3])


if __name__ == "__main__":
    unittest.main()
