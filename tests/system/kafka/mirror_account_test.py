# SPDX-License-Identifier: Apache-2.0
"""`millrace mirror` names all that a move leaves behind, and finishes nothing until the user accepts it."""

import signal
import socket
import struct
import unittest

from confluent_kafka import Producer
from confluent_kafka.admin import ConfigResource, ConfigSource

from lib.harness import PATIENCE_S, run
from lib.topic_mirror import Side, TwoSides, numbered


def join_group(broker: str, group: bytes, protocol: bytes) -> None:
    """Sends JoinGroup 0, because librdkafka joins only as a consumer."""

    def text(word: bytes) -> bytes:
        return struct.pack(">h", len(word)) + word

    request = struct.pack(">hhi", 11, 0, 1) + text(b"test") + text(group) + struct.pack(">i", 600_000) + text(b"")
    request += text(protocol) + struct.pack(">i", 1) + text(b"default") + struct.pack(">i", 0)
    host, port = broker.split(":")
    with socket.create_connection((host, int(port)), PATIENCE_S) as peer, peer.makefile("rb") as replies:
        peer.sendall(struct.pack(">i", len(request)) + request)
        assert replies.read(10)[8:] == b"\0\0"


class AccountCase(TwoSides):
    source_options = ("--retention-period-seconds", "24h")

    def at_source(self, *arguments: str) -> None:
        self.done(run(*arguments, controller=self.source_server.controller))

    def assert_refused(self, options: tuple[str, ...], *words: str) -> None:
        """A dry run and a finish both name the loss, and the copy stays one."""
        for how in ("--dry-run", "--finish"):
            self.refused(self.run_mirror(how, *options), 1, *words)
        self.assertIn("copy_of", self.cli_json("stream", "describe", "shop/orders"))

    def drop_unread_records(self) -> None:
        self.copy_orders().close()
        self.source.write("orders", numbered(range(10, 20)))
        self.source.truncate("orders", 0, 13)

    def open_transaction(self) -> Producer:
        producer: Producer = self.source.producer(**{"transactional.id": "open"})
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        producer.produce("orders", b"open")
        producer.flush(PATIENCE_S)
        return producer


class AccountTest(AccountCase):
    def test_a_dry_run_lists_what_the_finish_copies(self) -> None:
        self.source.create("orders", 1, {"retention.ms": "86400000"})
        self.at_source("stream", "create", "kafka/ours", "--partitions", "1", "--hash", "millrace")
        self.source.write("orders", numbered(range(10)))
        self.source.commit("counts", "orders", [7])
        join_group(self.source.brokers, b"counts", b"streams")
        kcats = self.kafka_config({"message.max.bytes": 8_000_000, "topic.auto.offset.reset": "end", "client.id": "x"})
        planned = self.done(self.run_mirror("--dry-run", *kcats)).out.decode()
        self.assertNotIn(b"shop", self.cli("scope", "list"))
        done = self.done(self.run_mirror("--finish", *kcats)).out.decode()
        for line in (
            "the topic orders, with 1 partition, 10 offsets",
            'the group "counts", with its offsets in orders',
        ):
            self.assertIn(f"to copy: {line}", planned)
            self.assertIn(f"copied: {line}", done)
        self.assertEqual(self.target.committed("counts", "orders"), [(7, "at 7")])
        hashes = [self.cli_json("stream", "describe", f"shop/{one}")["topic"]["hash"] for one in ("orders", "ours")]
        self.assertEqual(hashes, ["kafka", "millrace"])

    def test_a_pause_needs_no_new_copy_and_deletes_nothing_until_the_hole_is_accepted(self) -> None:
        self.drop_unread_records()
        hole = "(records): the source dropped the offsets 10 to 12 of partition 0 of orders"
        self.assert_refused(("--accept", "groups"), hole, "--accept records")
        self.assertEqual(self.target.read("orders")[0], self.copied[0] + self.source.read("orders")[0])
        self.target_server.kill()
        self.target_server.start()
        self.assertIn(f"accepted {hole}", self.done(self.run_mirror("--finish", "--accept", "records")).out.decode())
        self.assertEqual(Side(self.target.brokers).read("orders"), self.source.read("orders"))

    def test_a_first_copy_goes_on_from_a_start_that_has_overtaken_it(self) -> None:
        self.source.create("orders", 1)
        self.source.write("orders", numbered(range(10)))
        self.open_transaction()
        mirror = self.mirror("--finish", "--status-seconds", "1")
        mirror.wait_for(lambda: self.target.bounds("orders") == [(0, 10)], "the open transaction")
        mirror.wait_for(lambda: "have stopped: shop/orders" in mirror.out.read_text(), "the name of the busy topic")
        self.freeze(mirror)
        self.open_transaction().commit_transaction(PATIENCE_S)
        self.source.write("orders", numbered(range(10)))
        self.source.truncate("orders", 0, 20)
        mirror.process.send_signal(signal.SIGCONT)
        self.assert_stops(mirror, "offsets 10 to 19 of partition 0")
        self.assertEqual(self.target.read("orders"), self.source.read("orders"))
        self.assertIn(b"offsets 10 to 19", self.done(self.run_mirror("--finish", "--source-lost")).out)

    def test_groups_readers_limits_and_stopped_copies_are_named(self) -> None:
        self.copy_orders().close()
        self.source.commit("tried", "orders", [1])
        self.target.commit("tried", "orders", [10])
        self.at_source("group", "create", "kafka/indexer", "orders")
        self.at_source("read", "kafka/orders", "--bookmark", "archiver")
        self.source.create("taken", 1)
        self.target.create("taken", 1)
        groups = ("tried runs on the target", "'biling' matches no", "reader group indexer reads", "bookmark archiver")
        self.assert_refused(("--groups", "tried", "--groups", "biling"), *groups, "(copies): shop/taken")
        self.source.change("orders", "retention.bytes", "0")
        self.refused(
            self.run_mirror("--dry-run"), 1, "would delete the offsets 0 to", "--accept retention,groups,copies"
        )
        self.cli("group", "delete", "shop/tried")
        self.done(self.run_mirror("--finish", "--accept", "retention,groups,copies"))
        self.assertEqual(self.target.committed("tried", "orders"), [(1, "at 1")])
        again = ("--dry-run", "--accept", "copies")
        self.done(self.run_mirror(*again))
        self.source.commit("tried", "orders", [2])
        self.refused(self.run_mirror(*again), 1, '"tried" is further at the source')

    def test_a_mirror_of_streams_leaves_topics_out_and_names_a_group_that_reads_both(self) -> None:
        self.source.create("orders", 1)
        self.at_source("stream", "create", "kafka/log")
        mirror = ("mirror", "--from", self.source_server.controller, "--streams", "kafka/*", "--into", "shop")
        accepted = ("--accept", "schemas")
        self.at_source("table", "create", "kafka/prices")
        self.done(run("schema", "register", "kafka/log", "-", controller=mirror[2], stdin=b'"double"'))
        named = ("(tables): kafka/prices", "(topics): kafka/orders", "(schemas): the events of kafka/log")
        self.refused(run(*mirror, "--dry-run", controller=self.controller), 1, *named, "--accept tables,topics,schemas")
        self.assertIn(b"to copy: the stream kafka/log", self.cli(*mirror[:4], "kafka/log", "--dry-run", *accepted))
        self.assertNotIn(b"shop", self.cli("scope", "list"))
        self.at_source("group", "create", "kafka/both", "log", "orders")
        self.refused(run(*mirror, "--dry-run", controller=self.controller), 1, "it also reads kafka/orders")
        finish = (*mirror, "--finish", *accepted, "--accept", "groups,topics")
        self.refused(run(*finish, controller=self.controller), 1, "(tables): kafka/prices", "nothing was finished")
        self.assertIn(b"kafka/orders is a topic", self.cli(*finish, "--accept", "tables"))
        self.refused(run(*mirror, controller=self.controller), 1, "Programs may be using it")


class DefaultsTest(TwoSides):
    source_options = ("--kafka-topic-defaults", "retention.ms=7000000 max.message.bytes=2000000")

    def own_settings(self) -> list[str]:
        (described,) = self.target.admin.describe_configs([ConfigResource("topic", "orders")]).values()
        own = ConfigSource.DYNAMIC_TOPIC_CONFIG.value
        return sorted(name for name, one in described.result().items() if one.source == own)

    def test_a_copy_inherits_what_its_source_inherits(self) -> None:
        self.copy_orders({"segment.ms": "5"}).close()
        self.assertEqual(self.own_settings(), ["segment.ms"])
        self.source.change("orders", "max.message.bytes", "2000000")
        self.done(self.run_mirror("--finish"))
        self.assertEqual(self.own_settings(), ["max.message.bytes", "segment.ms"])
        for result in self.target.admin.alter_configs([ConfigResource("topic", "orders", {})]).values():
            result.result()
        self.assertEqual((self.own_settings(), self.target.setting("orders", "retention.ms")), ([], "7000000"))


if __name__ == "__main__":
    unittest.main()
