# SPDX-License-Identifier: Apache-2.0
"""Kafka's clients log in over TLS with passwords, tokens and certificates, and get what their permissions allow."""

import json
import subprocess
import unittest
from pathlib import Path

from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition
from confluent_kafka.admin import AclBinding, AclBindingFilter, NewTopic

from lib.harness import PATIENCE_S, run, wait_for
from lib.kafka import NO_DELAY, TOOLS, installed, java, kcat, output_of
from lib.kafka_clients import ClientCase, Feeder, feed, named, number_of, place_of
from lib.nodes import needs_zookeeper
from lib.secure import Secrets, owner_of

JAVA_SECURITY = "org.apache.kafka.common.security"


class SecurityTest(ClientCase):
    """ann owns the scope shop, and bob the scope kafka. eve may only read kafka/orders, in the group audit."""

    def setUp(self):
        super().setUp()
        self.secrets = Secrets(self.path("secrets"))
        self.secrets.add_user("ann", owner_of("shop"))
        self.secrets.add_user("bob", owner_of("kafka"))
        self.secrets.add_user(
            "eve", "prn::/scope:kafka/stream:orders,READ;prn::/scope:kafka/reader-group:audit,READ_UPDATE"
        )

    def password(self, client, name, password=None):
        password = password or self.secrets.passwords[name.split(":")[-1]]
        jaas = f'{JAVA_SECURITY}.plain.PlainLoginModule required username="{name}" password="{password}";'
        own = (
            {"sasl.username": name, "sasl.password": password} if client == "confluent" else {"sasl.jaas.config": jaas}
        )
        return self.tls(client, "SASL_SSL") | {"sasl.mechanism": "PLAIN", **own}

    def tls(self, client, protocol):
        if client == "confluent":
            return {"security.protocol": protocol, "ssl.ca.location": self.secrets.pem}
        return {
            "security.protocol": protocol,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.secrets.pem,
        }

    def token(self, client):
        token = self.secrets.bearer("ann", iat=1)
        own = {"token": token, "scope": "shop"}
        if client != "confluent":
            Path(self.path("token")).write_text(token)
            module = f"{JAVA_SECURITY}.oauthbearer.OAuthBearerLogin"
            own = {
                "sasl.jaas.config": f'{module}Module required extension_scope="shop";',
                "sasl.login.callback.handler.class": f"{module}CallbackHandler",
                "sasl.oauthbearer.token.endpoint.url": Path(self.path("token")).as_uri(),
            }
        return self.tls(client, "SASL_SSL") | {"sasl.mechanism": "OAUTHBEARER", **own}

    def certificate(self, client):
        pem, key = self.secrets.issue("bob")
        if client == "confluent":
            return self.tls(client, "SSL") | {"ssl.certificate.location": pem, "ssl.key.location": key}
        both = Path(self.path("bob.pem"))
        both.write_text(Path(key).read_text() + Path(pem).read_text())
        return self.tls(client, "SSL") | {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(both)}

    def log_in_each_way(self, client):
        """Each scope has a topic and a group of the same names."""
        server = self.kafka_server(*NO_DELAY)
        self.cli("scope", "create", "shop")
        ann, bob = self.password(client, "shop:ann"), self.password(client, "bob")
        of_ann = self.produce(client, "orders", range(30), ann)
        of_bob = self.produce(client, "orders", range(30, 70), self.certificate(client))
        self.check_records(self.consume(client, "orders", "g", 30, self.token(client)), of_ann)
        self.check_records(self.consume(client, "orders", "g", 40, bob), of_bob)
        self.assertEqual(len(self.cli("read", "shop/orders", "--output", "json").splitlines()), 30)
        self.assertEqual(self.secrets.leaks_in(Path(server.log_path).read_text()), [])

    def test_python_logs_in_each_way(self):
        self.log_in_each_way("confluent")

    def test_java_4_logs_in_each_way(self):
        self.log_in_each_way("java4")

    def test_java_3_logs_in_each_way(self):
        self.log_in_each_way("java3")

    def user(self, *arguments):
        return self.done(run("user", *arguments, "--secrets-dir", self.path("secrets"))).out.decode().strip()

    def scram(self, client, bits, name, password):
        settings = self.password(client, name, password) | {"sasl.mechanism": f"SCRAM-SHA-{bits}"}
        return {key: value.replace("plain.Plain", "scram.Scram") for key, value in settings.items()}

    def start_with_scram(self, *options):
        """Returns the old and the new password of the user app."""
        old = self.user("add", "app", "--generate", "--scram", "--prefix", "shop/app_", "--append", "shop/log")
        new = self.user("passwd", "app", "--generate", "--keep-old")
        self.server = self.kafka_server(*NO_DELAY, *options)
        self.cli("scope", "create", "shop")
        return old, new

    def use_scram(self, client, old, new):
        acked = self.produce(client, "app_t", range(10), self.scram(client, 256, "shop:app", old))
        self.check_records(self.consume(client, "app_t", "app_g", 10, self.scram(client, 512, "shop:app", new)), acked)

    def audited(self, name):
        path = Path(self.path(f"audit/{name}.jsonl"))
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def test_librdkafka_rotates_a_scram_password_and_the_audit_log_tells_the_truth(self):
        old, new = self.start_with_scram("--audit-dir", self.path("audit"))
        self.use_scram("confluent", old, new)
        # Debian's older library repeats its nonce. The missing topic is one that app may not create.
        with_old = self.properties("kcat.conf", self.scram("confluent", 512, "shop:app", old))
        self.assertIn(b"Unknown topic", kcat(self.brokers, "-F", with_old, "-L", "-t", "log"))
        admin = self.admin(self.scram("confluent", 256, "shop:app", new))
        offsets = [ConsumerGroupTopicPartitions("app_g", [TopicPartition("app_t", 0, 3)])]
        admin.alter_consumer_group_offsets(offsets)["app_g"].result(PATIENCE_S)
        (reset,) = wait_for(lambda: self.audited("offsets"), "the line of the reset")
        self.assertEqual((reset["user"], reset["object"], reset["detail"]), ("app", "shop/app_g", "app_t-0:3"))
        logins = {(line["user"], line["detail"], line["result"]) for line in self.audited("logins")}
        self.assertEqual(logins, {("admin", "password", "done"), ("app", "scram", "done")})
        self.assertEqual(self.audited("refusals"), [])

        stale = self.consumer("confluent", "app_t", "app_h", self.scram("confluent", 256, "shop:app", old))
        stale.wait_for(lambda: named(stale, "record"), "a record")
        self.user("passwd", "app", "--drop-old")
        self.assertIn("password is wrong", wait_for(lambda: self.audited("refusals"), "a refused login")[0]["reason"])
        stale.close()
        admin.create_topics([NewTopic("app_u", 1)])["app_u"].result(PATIENCE_S)

    def test_java_logs_in_with_scram_and_lists_the_rules(self):
        old, new = self.start_with_scram()
        self.use_scram("java4", old, new)
        settings = self.properties("app.properties", self.scram("java4", 256, "shop:app", new))
        listed = self.tool("AclCommand", "--command-config", settings, "--list")
        self.assertRegex(listed, r"name=log, patternType=LITERAL.*\s+.*User:app, host=\*, operation=WRITE")

    def test_franz_go_logs_in_with_scram(self):
        _, new = self.start_with_scram()
        command = [installed("kafka-clients/franz-scram"), self.brokers, self.secrets.pem, "shop:app", "app_t"]
        self.assertEqual(output_of(command, new.encode()), b"SCRAM-SHA-256 0\nSCRAM-SHA-512 1\n")

    def test_acls_show_the_rules_of_the_files_users_and_do_not_change_them(self):
        self.user(
            "grant", "eve", "--prefix", "kafka/a_", "--append", "kafka", "--rule", "prn::/scope:*/stream:pay,NONE"
        )
        self.user("grant", "bob", "--rule", "prn::/scope:kafka/*pay,NONE")
        self.kafka_server()
        eve, root = (self.admin(self.password("confluent", name)) for name in ("eve", "admin"))

        def listed(admin, kind="ANY", name=None):
            found = admin.describe_acls(AclBindingFilter(kind, name, "MATCH", None, None, "ANY", "ANY")).result(
                PATIENCE_S
            )
            return {
                f"{a.principal} {a.permission_type.name} {a.operation.name} "
                f"{a.restype.name} {a.resource_pattern_type.name} {a.name}"
                for a in found
            }

        own = {"DENY ALL TOPIC LITERAL pay", "ALLOW ALL GROUP LITERAL audit", "ALLOW WRITE TOPIC LITERAL *"}
        own |= {f"ALLOW {verb} TOPIC LITERAL orders" for verb in ("READ", "WRITE")}
        own |= {f"ALLOW ALL {kind} PREFIXED a_" for kind in ("TOPIC", "GROUP", "TRANSACTIONAL_ID")}
        self.assertEqual(listed(eve), {f"User:eve {row}" for row in own})
        self.assertEqual(
            {row.split()[0] for row in listed(root, "GROUP", "a_b")}, {"User:admin", "User:bob", "User:eve"}
        )
        self.assertIn("User:bob DENY ALL GROUP LITERAL *pay", listed(root, "GROUP"))
        self.assertNotIn("DENY", str(listed(root, "TRANSACTIONAL_ID")))
        rule = ("TOPIC", "orders", "LITERAL", "User:eve", "*", "READ", "ALLOW")
        for command, futures in (
            ("import", root.create_acls([AclBinding(*rule)])),
            ("revoke", root.delete_acls([AclBindingFilter(*rule)])),
        ):
            (future,) = futures.values()
            self.assertRaisesRegex(KafkaException, f"millrace user {command}", future.result, PATIENCE_S)

    def test_a_reader_may_only_read(self):
        self.kafka_server(*NO_DELAY)
        bob, eve = self.password("confluent", "bob"), self.password("confluent", "eve")
        acked = self.produce("confluent", "orders", range(20), bob)
        self.create_topic("salaries", 1)
        self.check_records(self.consume("confluent", "orders", "audit", 20, eve), acked)
        self.assertIn(
            "add --kafka", self.secrets.run(self.controller, "group", "delete", "kafka/billing", user="eve").err
        )

        producer = self.producer("confluent", "orders", eve)
        feed(producer, [20])
        refused = {
            producer: "TOPIC_AUTHORIZATION_FAILED",
            self.consumer("confluent", "salaries", "audit", eve): "TOPIC_AUTHORIZATION_FAILED",
            self.consumer("confluent", "orders", "billing", eve): "GROUP_AUTHORIZATION_FAILED",
        }
        for program, code in refused.items():
            self.assertEqual(program.wait_for(lambda: named(program, "failed"), "a refusal")[0]["error"], code)
            self.assertEqual(named(program, "record"), [])

        admin = self.admin(eve)
        self.assertEqual(list(admin.list_topics(timeout=PATIENCE_S).topics), ["orders"])
        offsets = [ConsumerGroupTopicPartitions("billing", [TopicPartition("orders", 0, 5)])]
        for kind, futures in (
            ("TOPIC", admin.create_topics([NewTopic("new", 1)])),
            ("TOPIC", admin.delete_topics(["orders"])),
            ("TOPIC", admin.delete_records([TopicPartition("orders", 0, 5)])),
            ("GROUP", admin.alter_consumer_group_offsets(offsets)),
        ):
            (future,) = futures.values()
            try:
                error = future.result(PATIENCE_S).topic_partitions[0].error
            except KafkaException as thrown:
                error = thrown.args[0]
            self.assertEqual(error.name(), f"{kind}_AUTHORIZATION_FAILED")
        self.assertEqual(len(self.cli("read", "kafka/orders", "--output", "json").splitlines()), 20)

    def test_java_shows_why_a_login_fails(self):
        self.kafka_server()
        settings = self.properties("wrong.properties", self.password("java4", "bob", "guess"))
        command = java(
            f"{TOOLS}.TopicCommand", "--bootstrap-server", self.brokers, "--command-config", settings, "--list"
        )
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
        self.assertEqual(done.returncode, 1)
        self.assertIn("the user name or the password is wrong", done.stdout)

    @needs_zookeeper
    def test_a_secure_cluster_loses_a_node(self):
        nodes = self.kafka_cluster("--token-life-seconds", "10")
        self.create_topic("orders", 6, scope="shop")
        producer = self.producer("java4", "orders", self.password("java4", "shop:ann"))
        consumer = self.consumer("confluent", "orders", "g", self.token("confluent"))
        feeder = Feeder(producer)
        self.addCleanup(feeder.stop)

        def wait_for_progress():
            fed = feeder.count
            consumer.wait_for(
                lambda: len({one["partition"] for one in named(consumer, "record") if number_of(one) > fed}) == 6,
                "new records in each partition",
            )

        for number in nodes.running():
            wait_for_progress()
            nodes.kill(number)
            wait_for_progress()
            nodes.start(number)
        feeder.stop()
        producer.finish()
        acked = named(producer, "acked")
        self.assertEqual(len(acked), feeder.count)
        consumer.wait_for(lambda: len(named(consumer, "record")) >= len(acked), "every record")
        self.check_records(sorted(named(consumer, "record"), key=place_of), acked)


if __name__ == "__main__":
    unittest.main()
