# SPDX-License-Identifier: Apache-2.0
"""Made unfinished/, the users and two lists of 0627034d. ../README.md says how to run it. No test runs it."""

import json
import re
import subprocess
import unittest
from pathlib import Path

from confluent_kafka import Producer, TopicPartition

from lib.harness import MILLRACE, PATIENCE_S, Server, run
from lib.kafka import KafkaCase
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
        # With its origin file, an unpacked directory would count as restored, and its topics would skip offsets.
        subprocess.run(
            ["tar", "--exclude=reserve", "--exclude=origin-*", "-cJf", archive, "-C", self.directory, name], check=True
        )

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

    def test_flags(self) -> None:
        with (HERE / "role-flags.txt").open("w") as file:
            for role in ("node", "segmentstore", "controller"):
                listed = self.done(run(role, "--help")).out.decode()
                print(role, *re.findall(r"^ +(--[a-z-]+)", listed, re.MULTILINE), file=file)

    def test_users(self) -> None:
        users = HERE / "users"
        users.unlink(missing_ok=True)
        users.touch(0o600)
        for name, *rights in (
            ("root", "--admin"),
            ("owner", "--write", "old"),
            ("clerk", "--read", "old/auto", "--write", "old/marked", "--read-table", "old/prices"),
            ("biller", "--read", "kafka/web.orders", "--write", "kafka/clicks"),
            ("web", "--prefix", "kafka/web_", "--consume", "kafka/clicks", "--scram"),
            ("intern", "--read", "old/keyed", "--read", "kafka/web.orders"),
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


if __name__ == "__main__":
    unittest.main()
