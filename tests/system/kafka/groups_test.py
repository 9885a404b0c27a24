# SPDX-License-Identifier: Apache-2.0
"""Kafka's groups on real servers: kcat consumes, while the command line, REST and the console show and change them."""

import json
import struct
import unittest

from lib.browser import Browser
from lib.harness import PATIENCE_S, THREE_LOOPS, connect, run, succeed, wait_for
from lib.kafka import KafkaCase, kcat
from lib.nodes import Nodes, needs_zookeeper
from lib.rest_client import KAFKA_OPERATIONS, Rest
from lib.secure import Secrets, owner_of

AT_ONCE = ("--kafka-group-delay-seconds", "0")
FROM_THE_HEAD = ("-X", "auto.offset.reset=earliest")


def produce(broker, numbers, *options):
    lines = b"".join(b"%d:%d\n" % (number, number) for number in numbers)
    kcat(broker, "-P", "-t", "t_1", "-K:", "-X", "enable.idempotence=true", *options, stdin=lines)


def consume(broker, group, *options):
    """Reads to the end, commits and leaves."""
    return sorted(map(int, kcat(broker, *options, *FROM_THE_HEAD, "-e", "-G", group, "t_1").split()))


def start_consumer(test, name, group, *settings):
    settings = ("auto.commit.interval.ms=200", "heartbeat.interval.ms=300", *settings)
    words = [word for setting in settings for word in ("-X", setting)]
    return test.program(name, ["kcat", "-b", test.brokers, "-u", "-E", *FROM_THE_HEAD, *words, "-G", group, "t_1"])


def describe(controller, group):
    done = run("group", "describe", f"kafka/{group}", "--kafka", "--output", "json", controller=controller)
    return json.loads(done.out) if done.code == 0 else {}


def wait_until_read(controller, group, members, total):
    """Waits until each of so many members has partitions, and all records are committed."""

    def is_read():
        shown = describe(controller, group)
        parts = shown.get("partitions", [])
        readers = {part["member"] for part in parts}
        is_shared = None not in readers and len(readers) == shown.get("member_count") == members
        return is_shared and sum(part["offset"] or 0 for part in parts) == total and shown

    return wait_for(is_read, f"{members} members of {group} at {total}", seconds=2 * PATIENCE_S, pause_s=0.2)


class StandaloneTest(KafkaCase):
    def test_members_that_wait_for_a_rebalance_leave_memory_for_the_others(self):
        self.kafka_server(*AT_ONCE, "--kafka-memory-bytes", "32MiB")
        self.create_topic("t_1", 1)
        # A subscription to 1,000 topics has this size. The first member never joins again, so all others wait.
        subscription = bytes(60_000)
        frame = struct.pack(">hhih", 11, 2, 0, -1) + b"\0\1g" + struct.pack(">iih", 900_000, 900_000, 0)
        frame += b"\0\x08consumer" + struct.pack(">ih5si", 1, 5, b"range", len(subscription)) + subscription
        for _ in range(20):
            self.enterContext(connect(self.brokers)).sendall(struct.pack(">i", len(frame)) + frame)
        wait_for(lambda: describe(self.controller, "g").get("member_count") == 20, "20 members", pause_s=0.2)

    def test_a_group_goes_on_after_a_kill_and_an_operator_moves_it(self):
        server = self.kafka_server(*AT_ONCE, *THREE_LOOPS, "--kafka-partitions", "3")
        produce(self.brokers, range(100))
        self.assertEqual(consume(self.brokers, "g"), list(range(100)))
        server.kill()
        server.start()
        produce(self.brokers, range(100, 130))

        def group(*words):
            return run("group", *words, controller=server.controller)

        self.assertRegex(self.done(group("list")).out, rb"kafka/g +Empty +0 +30 +t_1")
        self.assertEqual(self.done(group("list", "kafka")).out, b"")
        self.assertEqual(self.done(group("list", "kafka", "--kafka")).out, b"g\n")
        self.assertRegex(self.done(group("describe", "kafka/g")).out, rb"lag in records +30\n")
        self.assertRegex(succeed("top", "-n", "1", controller=server.controller), rb"kafka/g +30 +0")
        self.assertEqual(consume(self.brokers, "g"), list(range(100, 130)))
        for to in ("head", "1h"):
            self.assertIn(b"is 130", self.done(group("reset", "kafka/g", "--to", to)).out)
        self.refused(group("reset", "kafka/g", "--to", "checkpoint"), 2, "--to head")
        self.refused(group("reset", "kafka/typo", "--to", "head", "--stream", "t_1"), 1, "does not exist")
        self.refused(group("describe", "kafka/a_b"), 2, "add --kafka")
        self.done(group("reset", "kafka/a_b", "--kafka", "--to", "tail", "--stream", "t_1"))
        self.assertEqual(consume(self.brokers, "a_b"), [])
        self.done(group("delete", "kafka/g"))
        self.refused(group("delete", "kafka/g"), 1, "does not exist")

        rest = Rest(server.http)
        name = {"scope": "kafka", "group": "a_b"}
        self.assertEqual(rest("resetKafkaGroup", {"to": "head"}, **name)["lag_records"], 130)
        self.assertEqual(len(rest("getKafkaGroup", **name)["partitions"]), 3)
        self.assertEqual(rest("searchKafkaGroups", stream="kafka/t.1")["total"], 1)
        self.assertEqual(rest("searchKafkaGroups", search="other")["total"], 0)
        rest("deleteKafkaGroup", **name)
        rest("getKafkaGroup", status=404, **name)
        self.assertEqual(rest.succeeded, KAFKA_OPERATIONS)
        self.assertEqual(server.terminate(), 0)
        self.done(run("admin", "verify", self.path("data")))

    def test_health_names_groups_whose_state_is_lost(self):
        server = self.kafka_server(*AT_ONCE)
        produce(self.brokers, range(5))
        consume(self.brokers, "g")
        self.cli("storage", "flush")
        server.lose_first_object("#internal kafka-groups")
        wait_for(lambda: "Kafka's groups: the groups" in server.get("/health")[1], "the reason", pause_s=0.5)

    def test_a_deleted_scope_leaves_no_group(self):
        server = self.kafka_server(*AT_ONCE)
        produce(self.brokers, range(5))
        consume(self.brokers, "g")
        self.cli("stream", "delete", "kafka/t.1", "--seal")
        rest = Rest(server.http)
        rest("deleteScope", status=204, scope="kafka")
        self.assertEqual(rest("searchKafkaGroups")["total"], 0)

    def test_the_console_shows_resets_and_deletes_a_group(self):
        server = self.kafka_server(*AT_ONCE)
        produce(self.brokers, range(5))
        consume(self.brokers, "a/<b>?")
        browser = Browser()
        self.addCleanup(browser.driver.quit)
        browser.driver.get(f"http://{server.http}/#/groups")
        browser.click("kafka/a/<b>?")
        browser.see("Lag by partition")
        self.assertEqual(browser.accessibility_problems(), [])
        browser.click("Reset")
        browser.wait(lambda: browser.control("Reset group").is_enabled(), "the preview")
        browser.click("Reset group")
        browser.see("5 records")
        browser.click("Delete")
        browser.see("to confirm")
        browser.fill(confirmation="kafka/a/<b>?")
        browser.click("Delete group")
        browser.see("Deleted the group")
        self.assertEqual(describe(server.controller, "a/<b>?"), {})


class SecurityTest(KafkaCase):
    def test_a_user_sees_only_the_groups_of_its_rules(self):
        self.secrets = Secrets(self.path("secrets"))
        self.secrets.add_user("ann", owner_of("kafka"))
        self.secrets.add_user("bob", "prn::/scope:kafka/stream:*,READ")
        server = self.kafka_server(*AT_ONCE)

        def login(user):
            settings = ("security.protocol=sasl_ssl", "sasl.mechanism=PLAIN", f"ssl.ca.location={self.secrets.pem}")
            settings += (f"sasl.username={user}", f"sasl.password={self.secrets.passwords[user]}")
            return [word for setting in settings for word in ("-X", setting)]

        produce(self.brokers, range(5), *login("ann"))
        self.assertEqual(consume(self.brokers, "g", *login("ann")), list(range(5)))
        ann, bob = (Rest(server.http, self.secrets.tls(), self.secrets.basic(user)) for user in ("ann", "bob"))
        self.assertEqual([rest("searchKafkaGroups")["total"] for rest in (ann, bob)], [1, 0])
        for operation in sorted(KAFKA_OPERATIONS - {"searchKafkaGroups"}, reverse=True):
            body = {"to": "head"} if operation == "resetKafkaGroup" else None
            Rest(server.http, self.secrets.tls())(operation, body, 401, scope="kafka", group="g")
            bob(operation, body, 403, scope="kafka", group="g")
            ann(operation, body, scope="kafka", group="g")

    def test_a_bounded_reset_leaves_no_hidden_topic_out(self):
        self.secrets = Secrets(self.path("secrets"))
        self.secrets.add_user("eve", "prn::/scope:kafka/stream:a,READ;prn::/scope:kafka/reader-group:g,READ_UPDATE")
        server = self.kafka_server(*AT_ONCE)
        for topic in "ab":
            self.create_topic(topic, 1)
        self.cli("group", "reset", "kafka/g", "--kafka", "--stream=a", "--stream=b", "--to=head")
        eve = Rest(server.http, self.secrets.tls(), self.secrets.basic("eve"))
        self.assertEqual(eve("getKafkaGroup", scope="kafka", group="g")["topics"], ["a"])
        self.assertIn("every topic", eve("getKafkaGroup", None, 403, scope="kafka", group="g", tail="true")["message"])


@needs_zookeeper
class ClusterTest(KafkaCase):
    def test_an_import_and_a_recovery_keep_the_offsets(self):
        server = self.kafka_server(*AT_ONCE)
        produce(self.brokers, range(10))
        consume(self.brokers, "g")
        self.assertEqual(server.terminate(), 0)

        def start_cluster(name, command, **settings):
            nodes = Nodes(self.path(name), "--kafka-port", "9092", *AT_ONCE, count=2, **settings)
            self.addCleanup(nodes.close)
            report = self.done(run(*command, "--storage", nodes.storage, "--zookeeper", nodes.zookeeper)).out
            self.assertEqual(b"offsets may be ahead" in b" ".join(report.split()), "recover" in command, report)
            self.brokers = f"{nodes.start().hosts[1]}:9092"
            return nodes

        lost = start_cluster("imported", ("cluster", "import", self.path("data")))
        produce(self.brokers, range(10, 20))
        self.assertEqual(consume(self.brokers, "g"), list(range(10, 20)))
        self.done(lost.run("storage", "flush"))
        for number in (1, 2):
            lost.kill(number)
        start_cluster("recovered", ("admin", "recover"), storage=lost.storage, ensemble=lost.ensemble)
        # The committed offset now lies in the gap that the recovery has added.
        produce(self.brokers, range(20, 30))
        self.assertEqual(consume(self.brokers, "g"), list(range(20, 30)))

    def test_members_stay_while_each_node_dies_or_restarts(self):
        nodes = self.kafka_cluster("--kafka-partitions", "6", *AT_ONCE)
        produce(self.brokers, range(100))
        kinds = {"eager": "range", "cooperative": "cooperative-sticky"}
        members = {
            group: [
                start_consumer(self, f"{group}{i}", group, f"partition.assignment.strategy={assignor}", *static)
                for i, static in enumerate(([], ["group.instance.id=static"]))
            ]
            for group, assignor in kinds.items()
        }

        def state(total):
            shown = {group: wait_until_read(nodes.controllers, group, 2, total)["members"] for group in kinds}
            return shown, {
                group: [one.err.read_text().count("rebalanced") for one in members[group]] for group in kinds
            }

        state(100)
        produce(self.brokers, range(100, 200))
        before = state(200)
        for number in (1, 2, 3):
            if number == 2:
                self.assertEqual(nodes[number].terminate(), 0)
            else:
                nodes.kill(number)
            total = 200 + 100 * number
            produce(self.brokers, range(total - 100, total))
            self.assertEqual(state(total), before)
            nodes.restart(number)
            nodes.wait_until_shared_by(1, 2, 3)
        for group, pair in members.items():
            read = sorted(int(line) for one in pair for line in one.out.read_text().split())
            # The members' first rebalance may repeat records.
            self.assertEqual((set(read), read[-400:]), (set(range(500)), list(range(100, 500))), group)
        for host in nodes.hosts.values():
            listed = succeed("group", "list", "kafka", "--kafka", controller=f"{host}:9090")
            self.assertEqual(listed, b"cooperative\neager\n")
            refused = run("group", "reset", "kafka/eager", "--to", "head", controller=f"{host}:9090")
            self.refused(refused, 1, "has members")
        succeed("group", "reset", "kafka/new", "--kafka", "--to", "1h", "--stream", "t_1", controller=nodes.controllers)
        self.assertEqual(describe(nodes.controllers, "new")["lag_records"], 500)


if __name__ == "__main__":
    unittest.main()
