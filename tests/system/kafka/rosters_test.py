# SPDX-License-Identifier: Apache-2.0
"""Real consumers use Kafka's newer group protocol, and a running group changes its protocol member by member."""

import contextlib
import signal
import unittest
from collections.abc import Callable

from confluent_kafka import Consumer
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

from lib.harness import PATIENCE_S, reserve_port, run
from lib.kafka import NO_DELAY, TOOLS, Program, java, kcat, output_of
from lib.kafka_clients import ClientCase, Feeder, named, place_of
from lib.nodes import NUMBERS, needs_zookeeper
from lib.relay import Relay
from lib.rest_client import Rest
from lib.topic_mirror import TwoSides, numbered

NEW = {"group.protocol": "consumer"}
CLASSIC = {"heartbeat.interval.ms": "200"}
STRATEGY = "partition.assignment.strategy"
PARTITIONS = list(range(6))


def moves_of(member: Program) -> list[tuple[int, bool, int]]:
    """Returns the time of each move, whether the member gained by it, and the partition."""
    events = [one for one in member.events() if one["name"] in ("added", "revoked")]
    return [(one["at"], one["name"] == "added", index) for one in events for index in one["partitions"]]


def owned_by(member: Program) -> list[int]:
    return [index for index, owns in {index: gains for _, gains, index in moves_of(member)}.items() if owns]


class RostersTest(ClientCase):
    def begin(self) -> None:
        self.members: list[Program] = []
        self.former: list[Program] = []
        self.create_topic("orders", len(PARTITIONS))
        quick = [
            ConfigEntry(f"consumer.{name}.interval.ms", "200", incremental_operation=AlterConfigOpType.SET)
            for name in ("heartbeat", "assignment")
        ]
        group = ConfigResource("group", "g", incremental_configs=quick)
        self.admin().incremental_alter_configs([group])[group].result()

    def settle(self, kind: str) -> None:
        def is_settled() -> bool:
            for member in self.members:
                member.check_running()
            shares = [owned_by(one) for one in self.members]
            if not all(shares) or sorted(index for share in shares for index in share) != PARTITIONS:
                return False
            group = self.cli_json("group", "describe", "kafka/g")
            return (group["type"], group["state"]) == (kind, "Stable")

        self.members[-1].wait_for(is_settled, f"a stable {kind} group")

    def join(self, client: str, settings: dict[str, str], kind: str = "consumer", topic: str = "orders") -> None:
        self.members.append(self.consumer(client, topic, "g", settings))
        self.settle(kind)

    def leave(self) -> None:
        self.former.append(self.members.pop(0))
        self.former[-1].finish()

    def roll(self, client: str, classic: dict[str, str], strike: Callable[[], None] = lambda: None) -> None:
        self.begin()
        producer = self.producer("confluent", "orders", {"enable.idempotence": True})
        feeder = Feeder(producer)
        self.addCleanup(feeder.stop)
        self.join(client, classic, "classic")
        self.join(client, NEW)
        self.leave()
        self.join(client, NEW)
        strike()
        self.leave()
        self.join(client, classic)
        self.leave()
        self.settle("classic")
        feeder.stop()
        producer.finish()
        written = sorted(map(place_of, named(producer, "acked")))

        def read() -> list[tuple[int, int]]:
            return sorted(place_of(one) for member in self.former + self.members for one in named(member, "record"))

        self.members[0].wait_for(lambda: set(read()) >= set(written), "every record")
        self.assertEqual(len(read()), len(written), "a record came twice")
        owners: dict[int, str] = {}
        for _, gains, index, name in sorted(
            (*move, one.name) for one in self.former + self.members for move in moves_of(one)
        ):
            if gains:
                self.assertEqual(owners.setdefault(index, name), name, f"partition {index} has two owners")
            else:
                owners.pop(index, None)

    def test_cooperative_consumers_of_librdkafka_change_the_protocol(self) -> None:
        self.kafka_server(*NO_DELAY)
        self.roll("confluent", CLASSIC | {STRATEGY: "cooperative-sticky"})

    def test_librdkafka_loses_no_partition_with_the_reply_to_a_heartbeat(self) -> None:
        relay = self.enterContext(contextlib.closing(Relay(reserve_port())))
        self.kafka_server("--kafka-listeners", f"relayed:{relay.port}={relay.address}")
        self.begin()
        for _ in range(2):
            self.join("confluent", NEW)
        lost = []

        def loses(reply: bytes) -> bool:
            # An assignment has the topic's id, and not its name.
            if is_lost := b"millrace" in reply and b"orders" not in reply and len(lost) < wanted:
                lost.append(reply)
            return is_lost

        # The first lost reply brings a further partition with no new epoch, and the second only a new epoch.
        self.members[0].process.send_signal(signal.SIGSTOP)
        self.members.append(self.consumer("confluent", "orders", "g", NEW | {"bootstrap.servers": relay.address}))
        self.members[2].wait_for(lambda: owned_by(self.members[2]), "a partition of the member that runs")
        wanted, relay.loses = 1, loses
        self.members[0].process.send_signal(signal.SIGCONT)
        self.settle("consumer")
        wanted = 2
        self.create_topic("other", 1)
        stranger = self.consumer("confluent", "other", "g", NEW)
        stranger.wait_for(lambda: owned_by(stranger) and len(lost) == 2, "a second lost reply")
        stranger.finish()
        self.settle("consumer")
        self.assertEqual([gains for _, gains, _ in moves_of(self.members[2])], [True, True])

    def test_franz_go_does_too(self) -> None:
        self.kafka_server(*NO_DELAY)
        self.roll("franz-group", CLASSIC)

    @needs_zookeeper
    def test_eager_java_does_too_and_no_failover_moves_a_partition(self) -> None:
        nodes = self.kafka_cluster("--containers", "3", *NO_DELAY)

        def strike() -> None:
            before = list(map(moves_of, self.members))
            for number in NUMBERS:
                nodes.kill(number)
                nodes.start(number)
                self.cli("cluster", "wait-healthy")
            self.settle("consumer")
            self.assertEqual(list(map(moves_of, self.members)), before)

        self.roll("java4", CLASSIC, strike)

    def test_a_static_member_with_a_pattern_restarts_unnoticed(self) -> None:
        self.kafka_server()
        self.begin()
        static = NEW | {"group.instance.id": "pod", "group.remote.assignor": "range"}
        self.join("confluent", static, topic="^ord.*")
        self.join("confluent", NEW)
        before = moves_of(self.members[1])
        self.leave()
        self.join("confluent", static, topic="^ord.*")
        self.assertEqual(moves_of(self.members[0]), before)
        described = self.admin().describe_consumer_groups(["g"])["g"].result()
        self.assertEqual((described.type.name, described.partition_assignor), ("CONSUMER", "range"))

    def test_kafkas_tools_manage_both_types_of_group(self) -> None:
        self.kafka_server()
        self.begin()
        self.join("confluent", NEW)
        state = self.tool("consumer.group.ConsumerGroupCommand", "--describe", "--group", "g", "--state")
        self.assertRegex(state, r"uniform +Stable +1")
        configs = java(f"{TOOLS}.ConfigCommand", "--bootstrap-server", self.brokers, "--group", "q")
        output_of([*configs, "--alter", "--add-config", "millrace.share.order=key"])
        self.assertIn(b"millrace.share.order=key", output_of([*configs, "--describe"]))

        def shares(*words: str) -> str:
            return self.tool("consumer.group.ShareGroupCommand", "--group", "q", *words)

        kcat(self.brokers, "-P", "-t", "orders", "-p", 0, stdin=b"a\nb\n")
        shares("--reset-offsets", "--topic", "orders", "--to-earliest", "--execute")
        self.assertRegex(shares("--describe"), r"q +orders +0 +0 +2")
        self.assertIn("Successful", shares("--delete-offsets", "--topic", "orders"))
        self.assertIn("was successful", shares("--delete"))

    def test_a_deleted_scope_takes_its_share_groups_along(self) -> None:
        server = self.kafka_server()
        self.create_topic("orders", 1, scope="shop")
        self.cli("group", "create", "shop/mail", "--stream", "shop/orders", "--share")
        self.assertIn(b"mail", self.cli("group", "list"))
        self.cli("stream", "delete", "shop/orders", "--seal")
        Rest(server.http)("deleteScope", status=204, scope="shop")
        self.assertNotIn(b"mail", self.cli("group", "list"))


class MirrorTest(TwoSides):
    def test_a_mirror_copies_a_consumer_group_and_names_a_share_group(self) -> None:
        self.source.create("orders", 1)
        self.source.write("orders", numbered(range(10)))
        consumer = Consumer(
            {"bootstrap.servers": self.source.brokers, "group.id": "g", "auto.offset.reset": "earliest", **NEW}
        )
        consumer.subscribe(["orders"])
        self.assertEqual(len(consumer.consume(10, PATIENCE_S)), 10)
        consumer.close()
        self.done(
            run(
                "group",
                "create",
                "kafka/mail",
                "--stream",
                "orders",
                "--share",
                controller=self.source_server.controller,
            )
        )
        self.refused(self.run_mirror("--finish"), 1, '"mail"', "share group")
        self.done(self.run_mirror("--finish", "--accept", "groups"))
        self.assertEqual(self.target.committed("g", "orders")[0][0], 10)


if __name__ == "__main__":
    unittest.main()
