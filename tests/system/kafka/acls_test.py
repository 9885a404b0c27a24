# SPDX-License-Identifier: Apache-2.0
"""Kafka's tools manage users, and an ACL allows what it allows in Kafka itself (docs/operate/kafka-acls.md)."""

import hashlib
import json
import os
import random
import re
import unittest
from contextlib import closing

from confluent_kafka.admin import AclBinding, AclBindingFilter, NewTopic

from lib import kafka_questions as ask
from lib.harness import PATIENCE_S, reserve_port, wait_for
from lib.kafka import NO_DELAY
from lib.kafka_clients import ClientCase
from lib.kafka_transaction_questions import init
from lib.kafka_wire import Peer, Translator, batch
from lib.secure import Secrets

SECURITY = "org.apache.kafka.common.security"
PASSWORD = "a long secret"
SEEDS = int(os.environ.get("ACL_SEEDS", "60"))
TOPIC, GROUP, CLUSTER, ID = 2, 3, 4, 5
LITERAL, PREFIXED = 3, 4
DENY, ALLOW = 2, 3
ALL, READ, WRITE, CREATE, DESCRIBE, DESCRIBE_CONFIGS, IDEMPOTENT_WRITE = 2, 3, 4, 5, 8, 10, 12
OPERATIONS = {
    TOPIC: (ALL, READ, READ, WRITE, CREATE, DESCRIBE, DESCRIBE_CONFIGS),
    GROUP: (ALL, READ, READ, DESCRIBE),
    CLUSTER: (CREATE, IDEMPOTENT_WRITE),
    ID: (ALL, WRITE, DESCRIBE),
}
FIELDS = ("resourceType", "resourceName", "resourcePatternType", "operation", "permissionType")
EVERY_ACL = {"resourceTypeFilter": 1, "resourceNameFilter": None, "patternTypeFilter": 1, "hostFilter": None}
EVERY_ACL |= {"principalFilter": "User:app", "operation": 1, "permissionType": 1}


def random_acls(seed):
    chance, acls = random.Random(seed), set()
    for kind in chance.choices((TOPIC, GROUP, ID, CLUSTER), (8, 5, 2, 1), k=chance.randint(1, 6)):
        names = ("a_1", "a.1", "b", "a_+", "a.+", "a+", "*") if kind == TOPIC else (f"x_{seed}", "x_+", "y+", "*")
        name = "kafka-cluster" if kind == CLUSTER else chance.choice(names)
        denies = kind != CLUSTER and chance.random() < 0.15
        effect = (ALL, DENY) if denies else (chance.choice(OPERATIONS[kind]), ALLOW)
        acls.add((kind, name.rstrip("+"), PREFIXED if "+" in name else LITERAL, *effect))
    return acls


def requests_of(seed):
    """Yields the kind of the object, its name, and a request. Somebody else has used the group and the id with x."""
    for name in ("a_1", "a_2", "b"):
        setting = {"resourceType": TOPIC, "resourceName": name, "configs": [{"name": "retention.ms", "value": "9000"}]}
        wider = [{"name": name, "count": 2, "assignments": None}]
        for request in (
            ask.produce(name, batch()),
            ask.fetch(name, maxWaitMs=0),
            ask.list_offsets(name, -1),
            ask.metadata(name),
            ask.describe_configs(name, "retention.ms"),
            ask.delete_records(name, 0),
            ask.create_topics(ask.topic(f"{name}new"), version=4, validateOnly=True),
            ("CreatePartitions", 3, {"topics": wider, "timeoutMs": 30_000, "validateOnly": True}),
            ("IncrementalAlterConfigs", 1, {"resources": [setting], "validateOnly": True}),
        ):
            yield TOPIC, name, request
    yield TOPIC, "a_gone", ("DeleteTopics", 4, {"topicNames": ["a_gone"], "timeoutMs": 30_000})
    for name in (f"x_{seed}", f"y_{seed}"):
        for request in (
            ask.commit(name, name="a_1"),
            ask.offsets(name, "a_1"),
            ask.describe(name),
            ask.heartbeat(name, "nobody", 1),
            ask.delete_offset(name, "a_1"),
            ("DeleteGroups", 2, {"groupsNames": [name]}),
        ):
            yield GROUP, name, request
        yield ID, name, init(name)
        yield ID, name, ("DescribeTransactions", 0, {"transactionalIds": [name]})


def may_allow_less(acls, kind, name, reads_topic):
    """The cases that the page lists."""
    if kind == GROUP:
        return not reads_topic or (name[0] == "x" and (GROUP, "*", LITERAL, READ, ALLOW) in acls)
    return kind == TOPIC and any(acl[4] == DENY and "." in acl[1] for acl in acls)


class Broker:
    """Kafka or Millrace, with an administrator's connection."""

    def __init__(self, translator, address, admin_password):
        self.translator, self.address = translator, address
        self.admin = self.log_in("admin", admin_password)
        self.call = self.admin.call
        for name in ("a_1", "a_2", "b"):
            ask.create(self, name)

    def log_in(self, name, password):
        peer = Peer(self.translator, self.address)
        peer.call("SaslHandshake", 1, {"mechanism": "PLAIN"})
        reply = peer.call("SaslAuthenticate", 2, {"authBytes": f"\0{name}\0{password}".encode()})
        assert not self.errors_in(reply), reply
        return peer

    def errors_in(self, reply):
        codes = re.findall(r'rrorCode": (-?[1-9]\d*)', json.dumps(reply))
        return " ".join(self.translator.code_names[int(code)] for code in codes)

    def do(self, *request):
        reply = self.call(*request)
        assert not self.errors_in(reply), (request, reply)
        return reply

    def acls(self):
        return {
            (one["resourceType"], one["resourceName"], one["patternType"], acl["operation"], acl["permissionType"])
            for one in self.do("DescribeAcls", 2, EVERY_ACL)["resources"]
            for acl in one["acls"]
        }

    def allowed(self, seed, acls):
        """Returns the requests that the user may make with exactly these ACLs."""
        self.do("DeleteAcls", 2, {"filters": [EVERY_ACL]})
        wait_for(lambda: not self.acls(), "the ACLs to go")
        made = [{"principal": "User:app", "host": "*", **dict(zip(FIELDS, acl, strict=True))} for acl in acls]
        self.do("CreateAcls", 2, {"creations": made})
        wait_for(lambda: self.acls() == acls, "the same ACLs to come back")
        self.call(*ask.create_topics(ask.topic("a_gone")))
        for kind, request in enumerate((ask.commit(f"x_{seed}", name="a_1"), init(f"x_{seed}"))):
            self.call("FindCoordinator", 3, {"key": "x", "keyType": kind})
            wait_for(lambda request=request: not self.errors_in(self.call(*request)), "the coordinator")
        with closing(self.log_in("app", PASSWORD)) as user:
            return {
                (kind, name, request[0])
                for kind, name, request in requests_of(seed)
                if "AUTHORIZATION_FAILED" not in self.errors_in(user.call(*request))
            }


class AclsTest(ClientCase):
    def setUp(self):
        super().setUp()
        self.secrets = Secrets(self.path("secrets"))
        self.admin_password = self.secrets.passwords["admin"]

    def start_kafka(self):
        address = f"127.0.0.1:{reserve_port()}"
        users = f'user_admin="{PASSWORD}" user_app="{PASSWORD}"'
        settings = {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS;User:admin",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.users.plain.sasl.jaas.config": f"{SECURITY}.plain.PlainLoginModule required {users};",
        }
        self.real_broker(settings, f"USERS://{address}")
        return address

    def test_random_acls_allow_what_they_allow_in_kafka(self):
        translator = self.enterContext(closing(Translator()))
        kafka = Broker(translator, self.start_kafka(), PASSWORD)
        self.kafka_server(*NO_DELAY, "--tls", "off")
        ours = Broker(translator, self.brokers, self.admin_password)
        for broker in (kafka, ours):
            self.addCleanup(broker.admin.close)
        salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), b"salt", 4096)
        credential = {"name": "app", "mechanism": 1, "iterations": 4096, "salt": b"salt", "saltedPassword": salted}
        ours.do("AlterUserScramCredentials", 0, {"upsertions": [credential]})

        faults, both = [], set()
        for seed in range(SEEDS):
            acls = random_acls(seed)
            there, here = kafka.allowed(seed, acls), ours.allowed(seed, acls)
            reads_topic = (TOPIC, "a_1", "Fetch") in here
            less = {one for one in there - here if not may_allow_less(acls, *one[:2], reads_topic)}
            if less or here - there:
                faults.append(f"seed {seed}, {sorted(acls)}: more {sorted(here - there)}, less {sorted(less)}")
            both |= {call for _, _, call in here & there}
        self.assertFalse(faults, "\n".join(faults))
        self.assertEqual(both, {request[0] for _, _, request in requests_of(0)})

    def login(self, client, name, password, mechanism="PLAIN"):
        settings = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism}
        if client == "confluent":
            return settings | {"sasl.username": name, "sasl.password": password}
        jaas = f'{SECURITY}.plain.PlainLoginModule required username="{name}" password="{password}";'
        return settings | {"sasl.jaas.config": jaas}

    def test_the_tools_make_a_producer_and_a_consumer_and_remove_them(self):
        self.kafka_server(*NO_DELAY, "--tls", "off")
        profile = self.properties("admin.properties", self.login("java4", "admin", self.admin_password))

        def configure(*arguments):
            user = ("--entity-type", "users", "--entity-name", "app")
            return self.tool("ConfigCommand", "--command-config", profile, *user, *arguments)

        def change_acls(*arguments):
            user = ("--allow-principal", "User:app", "--producer", "--consumer", "--topic", "t", "--group", "g")
            self.tool("AclCommand", "--command-config", profile, *user, *arguments)

        configure("--alter", "--add-config", "SCRAM-SHA-512=[password=first-secret]")
        self.assertIn("SCRAM-SHA-512=iterations=4096", configure("--describe"))
        change_acls("--add")
        app = self.login("confluent", "app", "first-secret", "SCRAM-SHA-512")
        acked = self.produce("confluent", "t", range(10), app)
        self.check_records(self.consume("confluent", "t", "g", 10, app), acked)
        change_acls("--remove", "--force")

        # Terraform's provider reads each ACL back by all its fields, and plans a change unless it finds exactly that.
        admin = self.admin(self.login("confluent", "admin", self.admin_password))
        fields = ("TOPIC", "pay.", "PREFIXED", "User:app", "*", "CREATE", "ALLOW")
        for _ in range(2):
            admin.create_acls([AclBinding(*fields)])[AclBinding(*fields)].result(PATIENCE_S)
        of_app = AclBindingFilter("ANY", None, "ANY", "User:app", None, "ANY", "ANY")
        for wanted in (AclBindingFilter(*fields), of_app):
            self.assertEqual(admin.describe_acls(wanted).result(PATIENCE_S), [AclBinding(*fields)])
        self.admin(app).create_topics([NewTopic("pay.eu", 1)])["pay.eu"].result(PATIENCE_S)
        self.assertEqual(admin.delete_acls([of_app])[of_app].result(PATIENCE_S), [AclBinding(*fields)])

        configure("--alter", "--delete-config", "SCRAM-SHA-512")
        self.assertEqual(admin.describe_user_scram_credentials().result(PATIENCE_S), {})


if __name__ == "__main__":
    unittest.main()
