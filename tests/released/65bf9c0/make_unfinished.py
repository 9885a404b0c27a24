# SPDX-License-Identifier: Apache-2.0
"""Made unfinished/, the users and the Kafka calls of 65bf9c0. ../README.md says how to run it. No test runs it."""

import json
import os
import subprocess
import unittest
from pathlib import Path

from confluent_kafka import Producer, TopicPartition

from lib.harness import MILLRACE, PATIENCE_S, Server, run, wait_for
from lib.kafka import KafkaCase, kcat
from lib.released_kafka import versions
from lib.topic_mirror import Side, numbered

HERE = Path(__file__).parent
OPTIONS = ("--journal-file-bytes", "8MiB", "--containers", "1")


def save(name: str, value: object) -> None:
    (HERE / name).write_text(json.dumps(value, indent=1) + "\n")


class Samples(KafkaCase):
    def pack(self, server: Server) -> None:
        server.close()
        name = Path(server.directory).name
        archive = HERE / f"unfinished/{name}.tar.xz"
        subprocess.run(["tar", "--exclude=reserve", "-cJf", archive, "-C", self.directory, name], check=True)

    def begin(self, name: str, topic: str) -> Producer:
        producer = Side(self.brokers).producer(**{"transactional.id": name, "transaction.timeout.ms": 900_000})
        producer.list_topics(topic, PATIENCE_S)
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        return producer

    def test_calls(self) -> None:
        self.kafka_server(*OPTIONS)
        lines = [f"{key} {known[0]} {known[-1]}\n" for key, known in sorted(versions(self.brokers).items())]
        (HERE / "kafka-calls.txt").write_text("".join(lines))

    def test_users(self) -> None:
        users = HERE / "users"
        users.unlink(missing_ok=True)
        users.touch(0o600)
        for name, *rights in (
            ("root", "--admin"),
            ("owner", "--write", "old"),
            ("clerk", "--read", "old/auto", "--write", "old/marked", "--read-table", "old/prices"),
            ("biller", "--read", "kafka/web.orders", "--write", "kafka/clicks"),
        ):
            self.done(run("user", "add", name, *rights, "--users-file", str(users), stdin=f"sample-{name}\n".encode()))
        denial = "prn::/scope:old/stream:writers,NONE"
        self.done(run("user", "grant", "owner", "--rule", denial, "--users-file", str(users)))

    def test_transactions(self) -> None:
        server = self.kafka_server(*OPTIONS[:2], name="transactions")
        self.create_topic("out", 2)
        side = Side(self.brokers)
        side.write("out", [{"partition": index, "value": "before"} for index in range(2)])
        producers = {name: self.begin(name, "out") for name in ("resumed", "replaced")}
        for place in ("stored", "logged"):
            for name, producer in producers.items():
                for index in range(2):
                    producer.produce("out", f"{name}-{place}", partition=index)
                producer.flush()
            if place == "stored":
                self.cli("storage", "flush")
        for name, producer in producers.items():
            with side.consumer(name) as consumer:
                producer.send_offsets_to_transaction([TopicPartition("out", 0, 1)], consumer.consumer_group_metadata())
        side.write("out", [{"partition": index, "value": "after"} for index in range(2)])
        listed = self.cli_json("transaction", "list", "--kafka", "kafka")["kafka_transactions"]
        save("unfinished/transactions.json", {one["id"]: [one["producer_id"], one["producer_epoch"]] for one in listed})
        self.pack(server)

    def test_copies(self) -> None:
        source = self.kafka_server(*OPTIONS, name="source")
        theirs = Side(self.brokers)
        self.cli("scope", "create", "shop")
        self.cli("stream", "create", "shop/events")
        theirs.create("orders", 2)

        def grow(step: int) -> None:
            self.controller = source.controller
            numbers = range(100 * step - 100, 100 * step)
            self.cli("stream", "scale", "shop/events", "--segments", step + 1)
            self.cli(
                "write", "shop/events", "--key-field", 1, stdin=b"".join(b"k%d %d\n" % (n % 7, n) for n in numbers)
            )
            self.cli("read", "shop/events", "--group", "indexer", "--count", 30)
            self.cli("read", "shop/events", "--bookmark", "archiver", "--count", 40)
            self.assertEqual(theirs.write("orders", numbered(numbers, 2)), [])
            theirs.commit("billing", "orders", [10 * step, 20 * step])
            self.cli("schema", "register", "kafka/orders", "-", stdin=(b'"int"', b'"long"')[step - 1])

        grow(1)
        target = self.kafka_server(*OPTIONS, name="copies")
        ours = Side(self.brokers)
        registry = f"http://{source.http}/registry/kafka"
        mirrors = [
            self.program(name, [MILLRACE, "mirror", "--controller", target.controller, "--from", *what])
            for name, *what in (
                ("streams", source.controller, "--streams", "shop/*"),
                ("topics", theirs.brokers, "--topics", "orders", "--into", "kafka", "--registry", registry),
            )
        ]

        def has(*command: str) -> bytes:
            return run(*command, controller=target.controller).out

        mirrors[0].wait_for(lambda: has("read", "shop/events").count(b"\n") == 100, "the events")
        mirrors[1].wait_for(lambda: ours.bounds("orders") == theirs.bounds("orders"), "the records")
        mirrors[1].wait_for(
            lambda: ours.committed("billing", "orders") == theirs.committed("billing", "orders"), "offsets"
        )
        mirrors[1].wait_for(lambda: b"orders" in has("schema", "list", "kafka"), "the schema")
        mirrors[0].wait_for(lambda: b"indexer" in has("group", "list", "shop"), "the group")
        mirrors[0].wait_for(lambda: b"archiver" in has("bookmark", "list", "shop"), "the bookmark")
        for mirror in mirrors:
            mirror.close()
        self.pack(target)
        grow(2)
        self.pack(source)

    def test_halted(self) -> None:
        # The cleaner's round comes after a quarter of the time for erasure.
        server = self.kafka_server(
            *OPTIONS, "--retention-period-seconds", "1", "--erase-after-seconds", "80", name="halted"
        )
        self.create_topic("cut", 1, "--set", "retention.bytes=30000")
        self.create_topic("other", 1)
        self.cli("stream", "scale", "kafka/cut", "--segments", 2)
        side = Side(self.brokers)
        self.assertEqual(side.write("other", numbered(range(100))), [])
        producers = [self.begin(name, "cut") for name in "ab"]
        for batch in range(20):
            for number in range(20 * batch, 20 * batch + 20):
                producers[batch % 2].produce("cut", f"{number:092}", f"key{number}")
            producers[batch % 2].flush()
        for producer in producers:
            producer.commit_transaction(PATIENCE_S)
        wait_for(lambda: self.cli("read", "kafka/cut").count(b"\n") < 400, "the cut", pause_s=0.5)

        # Without the storage, no snapshot can replace the cleaner's entry in the log.
        storage = Path(server.directory, "storage")
        os.rename(storage, self.path("away"))
        wait_for(
            lambda: any(
                b"#internal front" in one.read_bytes()
                for one in Path(server.directory, "journal").rglob("*")
                if one.is_file()
            ),
            "the cleaner's entry",
            pause_s=2,
        )
        self.assertEqual(side.write("other", numbered(range(100, 200))), [])
        served = {
            "offsets": list(map(int, kcat(self.brokers, "-C", "-e", "-t", "cut", "-f", "%o ").split())),
            "events": sorted(map(int, self.cli("read", "kafka/cut").split())),
        }
        (HERE / "unfinished/halted.json").write_text(json.dumps(served) + "\n")
        server.terminate()
        os.rename(self.path("away"), storage)
        server.launch()
        print(server.logged("container halted.*an append repeats offset.*")[0])
        self.pack(server)


if __name__ == "__main__":
    unittest.main()
