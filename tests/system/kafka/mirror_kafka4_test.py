# SPDX-License-Identifier: Apache-2.0
"""The mirror meets the logins and the kinds of groups of a real Kafka 4, with the installed and a recent librdkafka."""

import base64
import ctypes
import json
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import confluent_kafka
from confluent_kafka.admin import ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion

from lib.harness import reserve_port
from lib.kafka_wire import Peer, Translator
from lib.topic_mirror import Side, TopicMirrorCase, numbered

(RECENT,) = (Path(confluent_kafka.__file__).parent.parent / "confluent_kafka.libs").glob("librdkafka*")
MODULES = "org.apache.kafka.common.security"
SCRAM = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "ann", "sasl.password": "hunter2"}


class Provider(BaseHTTPRequestHandler):
    """Gives ann a token without a signature, which Kafka's default validator takes."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        parts = ({"alg": "none"}, {"sub": "ann", "exp": int(time.time()) + 3600})
        token = "".join(base64.urlsafe_b64encode(json.dumps(one).encode()).decode().rstrip("=") + "." for one in parts)
        is_ann = base64.b64decode(self.headers["Authorization"].split()[1]) == b"ann:hunter2"
        self.send_response_only(200 if is_ann else 401)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"access_token": token} if is_ann else {"error": "invalid_client"}).encode())


class Kafka4Test(TopicMirrorCase):
    def test_logins_and_groups(self) -> None:
        """The parts share one broker, because its start takes longer than they do."""
        guarded = f"127.0.0.1:{reserve_port()}"
        listener = "listener.name.sasl_plaintext"
        settings = {
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER",
            f"{listener}.scram-sha-512.sasl.jaas.config": f"{MODULES}.scram.ScramLoginModule required;",
            f"{listener}.oauthbearer.sasl.jaas.config": f"{MODULES}.oauthbearer.OAuthBearerLoginModule required;",
        }
        self.source = Side(self.real_broker(settings, f"SASL_PLAINTEXT://{guarded}"))
        self.start_target()
        login = UserScramCredentialUpsertion("ann", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096), b"hunter2")
        self.source.admin.alter_user_scram_credentials([login])["ann"].result()
        for topic in ("orders", "scram", "oidc", "_"):
            self.source.create(topic, 1)
            self.source.write(topic, numbered(range(10)))
        with self.subTest("groups"):
            self.check_groups()
        self.source.brokers = guarded
        with self.subTest("SCRAM"):
            self.check_login("scram", SCRAM, "sasl.password")
        provider = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Provider))
        threading.Thread(target=provider.serve_forever).start()
        self.addCleanup(provider.shutdown)
        oidc = {
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.client.id": "ann",
            "sasl.oauthbearer.client.secret": "hunter2",
            "sasl.oauthbearer.token.endpoint.url": f"http://127.0.0.1:{provider.server_port}/token",
        }
        self.check_login("oidc", oidc, "sasl.oauthbearer.client.secret")

    def check_groups(self) -> None:
        # This also starts the coordinator.
        self.source.commit("billing", "orders", [3])
        translator = Translator()
        self.addCleanup(translator.close)

        def heartbeat(kind: str, version: int, **fields: object) -> None:
            peer = Peer(translator, self.source.brokers)
            answer = peer.send(f"{kind}GroupHeartbeat", version, memberId="AQIDBAUGBwgJCgsMDQ4PEQ", **fields).receive()
            self.assertEqual(answer["errorCode"], 0, answer)

        topology = {"subtopologies": [{"subtopologyId": "0", "sourceTopics": ["orders"]}]}
        tasks: dict[str, object] = {"activeTasks": [], "standbyTasks": [], "warmupTasks": []}
        heartbeat(
            "Streams", 0, groupId="counts", rebalanceTimeoutMs=60_000, processId="one", topology=topology, **tasks
        )
        heartbeat("Streams", 0, groupId="counts", memberEpoch=-1)
        self.source.commit("counts", "orders", [7])
        heartbeat("Share", 1, groupId="queue", subscribedTopicNames=["jobs"])
        self.source.change("orders", "leader.replication.throttled.replicas", ",".join(f"0:{n}" for n in range(300)))

        for library in ((), ("--kafka-library", str(RECENT))):
            refused = self.run_mirror("--dry-run", *library, topics="orders|_")
            self.assertIn("(copies): shop/_", refused.err)
            self.refused(refused, 1, '"queue" shows no offsets', "does not take the setting leader.replication")
            self.assertIn(b'to copy: the group "counts"', refused.out)
        self.done(self.run_mirror("--finish", "--accept", "groups,settings", topics="orders"))
        self.assertEqual(self.target.committed("counts", "orders"), [(7, "at 7")])
        self.assertEqual(self.target.setting("orders", "message.timestamp.after.max.ms"), "3600000")
        self.assertEqual(self.cli_json("stream", "describe", "shop/orders")["topic"]["hash"], "kafka")

    def check_login(self, topic: str, settings: dict[str, str], secret: str) -> None:
        settings = settings | {"security.protocol": "SASL_PLAINTEXT"}
        recent = ("--finish", "--groups", "billing", "--kafka-library", str(RECENT))
        wrong = self.run_mirror(*recent, *self.kafka_config(settings | {secret: "wrong"}), topics=topic)
        self.refused(wrong, 1, "--kafka-config")
        self.assertNotRegex(wrong.err, "--profile|too old")
        # This is the library of Debian 12.
        if ctypes.CDLL("librdkafka.so.1").rd_kafka_version() >> 16 == 0x0200:
            old = self.run_mirror("--dry-run", *self.kafka_config(settings), topics=topic)
            self.assertRegex(old.err, r"librdkafka 2\.0\.\d (is too old|cannot use).*--kafka-library")
            self.assertNotIn("hunter2", old.err)
        self.done(self.run_mirror(*recent, *self.kafka_config(settings), topics=topic))
        self.assertEqual(self.target.read(topic), self.source.read(topic))


if __name__ == "__main__":
    unittest.main()
