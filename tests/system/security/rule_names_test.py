# SPDX-License-Identifier: Apache-2.0
"""A rule applies to a topic by the name that Kafka's clients use."""

import unittest
from pathlib import Path

from lib.harness import Result, run
from lib.kafka import KafkaCase, kcat
from lib.secure import Secrets

DENIAL = "prn::/scope:kafka/stream:pay_roll,NONE"
MISTAKE = "prn::/scope:kafka/topic:orders,NONE"


class RuleNamesTest(KafkaCase):
    def setUp(self) -> None:
        super().setUp()
        self.secrets = Secrets(self.path("secrets"))

    def user(self, *arguments: str) -> Result:
        return run("user", *arguments, "--users-file", str(self.secrets.users))

    def act(self, user: str, *arguments: str) -> Result:
        return self.secrets.run(self.controller, *arguments, user=user)

    def kcat(self, user: str, *arguments: str) -> bytes:
        login = {"sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": self.secrets.passwords[user]}
        settings = {"security.protocol": "sasl_ssl", "ssl.ca.location": self.secrets.pem, **login}
        return kcat(self.brokers, "-F", self.properties("kcat.conf", settings), *arguments)

    def test_a_denial_hides_the_records_and_the_schema(self) -> None:
        self.secrets.add_user("ann", "")
        self.done(self.user("grant", "ann", "--rule", DENIAL, "--read", "kafka"))
        server = self.kafka_server()
        schema = Path(self.path("text.avsc"))
        schema.write_text('"string"')
        for topic in ("pay_roll", "web_orders"):
            self.create_topic(topic, 1)
            self.cli("write", f"kafka/{topic}", stdin=b"one\n")
            self.cli("schema", "register", f"kafka/{topic}", schema)

        self.assertEqual(self.kcat("ann", "-C", "-t", "web_orders", "-e"), b"one\n")
        self.assertIn(b"Topic authorization failed", self.kcat("ann", "-L", "-t", "pay_roll"))
        self.assertIn("needs READ", self.act("ann", "read", "kafka/pay.roll").err)
        status, _ = self.secrets.get(server.http, "/v1/scopes/kafka/streams/pay.roll", self.secrets.basic("ann"))
        self.assertEqual(status, 403)
        self.assertIn("needs READ", self.act("ann", "schema", "show", "kafka", "--subject", "pay_roll-value").err)
        subjects = self.done(self.act("ann", "schema", "list", "kafka")).out
        self.assertIn(b"web_orders-value", subjects)
        self.assertNotIn(b"pay_roll", subjects)

    def test_a_prefix_and_a_reader_reach_only_their_own(self) -> None:
        for name, *options in (
            ("bar", "--prefix", "kafka/pay_"),
            ("dot", "--prefix", "kafka/pay."),
            ("ann", "--read", "kafka/pay_slip"),
            ("intern", "--read", "kafka/pay_slip"),
        ):
            self.secrets.add_user(name, "")
            self.done(self.user("grant", name, *options))
        server = self.kafka_server("--kafka-group-delay-seconds", "0")
        self.create_topic("first", 1)
        for owner, other, topic in (("bar", "dot", "pay_slip"), ("dot", "bar", "pay.roll")):
            self.done(self.act(owner, "stream", "create", f"kafka/{topic}", "--partitions", "1"))
            self.done(self.secrets.run(self.controller, "write", f"kafka/{topic}", user=owner, stdin=b"one\n"))
            self.assertEqual(self.kcat(owner, "-C", "-t", topic, "-e"), b"one\n")
            for name in {topic, topic.replace("_", ".")}:
                page = f"/api/v1/streams/kafka/{name}/page"
                statuses = [self.secrets.get(server.http, page, self.secrets.basic(user))[0] for user in (owner, other)]
                self.assertEqual(statuses, [200, 403], name)
                for command in (("read",), ("stream", "delete", "--seal")):
                    self.assertRegex(self.act(other, *command, f"kafka/{name}").err, f"needs .*stream:{topic}")

        self.done(self.act("ann", "group", "create", "kafka/native", "pay.slip"))
        self.done(self.act("ann", "group", "create", "kafka/queue", "--stream", "pay_slip", "--share"))
        self.assertEqual(self.kcat("ann", "-G", "classic", "-o", "beginning", "-e", "pay_slip"), b"one\n")
        for group in ("kafka/native", "kafka/queue", "kafka/classic"):
            for command in (("reset", group, "--to", "tail"), ("delete", group)):
                self.refused(self.act("intern", "group", *command), 1, "is not the owner", "--group")
                self.done(self.act("ann", "group", *command))

    def test_a_role_and_a_command_take_the_name_of_a_topic(self) -> None:
        self.secrets.add_user("ann", "")
        self.done(self.user("grant", "ann", "--read", "kafka/_all_schemas"))
        self.kafka_server()
        self.create_topic("_all_schemas", 1)
        self.cli("write", "kafka/_all_schemas", stdin=b"one\n")
        self.assertEqual(self.kcat("ann", "-C", "-t", "_all_schemas", "-e"), b"one\n")
        self.assertEqual(self.done(self.act("ann", "read", "kafka/_all_schemas")).out, b"one\n")
        self.refused(self.act("admin", "read", "kafka/_MARKx"), 2, "no topic has this name")

    def test_an_old_file_loads_and_the_log_names_a_rule_that_matches_nothing(self) -> None:
        self.secrets.add_user("ann", f"{MISTAKE};prn::/scope:kafka/stream:plain,READ")
        server = self.kafka_server()
        self.assertEqual(server.terminate(), 0)
        log = Path(server.log_path).read_text()
        self.assertIn("rule 1: the pattern can match nothing", log)

        self.done(self.user("revoke", "ann", "--rule", MISTAKE))
        self.refused(self.user("grant", "ann", "--rule", MISTAKE), 2, "can match nothing")
        self.refused(self.user("add", "bob", "--no-password", "--rule", MISTAKE), 2, "can match nothing")


if __name__ == "__main__":
    unittest.main()
