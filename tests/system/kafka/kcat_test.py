# SPDX-License-Identifier: Apache-2.0
"""The Kafka port of the real executable, with kcat: its settings, both directions, security, and a cluster."""

import re
import struct
import unittest
from pathlib import Path

from lib.harness import PATIENCE_S, THREE_LOOPS, connect, reserve_port, run, wait_for
from lib.kafka import KafkaCase, kcat, leaders
from lib.kafka_wire import batch, record
from lib.nodes import needs_zookeeper
from lib.secure import Secrets, owner_of

ORDERS = b"".join(b"customer%d:order %d\n" % (number % 7, number) for number in range(2000))


class StandaloneTest(KafkaCase):
    # By default, franz-go puts a full batch for each partition into one request.
    def test_a_request_may_be_much_larger_than_a_batch(self):
        self.kafka_server()
        self.create_topic("orders", 41, f"--set=max.message.bytes={100 << 20}")
        batches = [batch(record(0, value=bytes(1_000_000)))] * 40 + [bytes(20 << 20)]
        frame = struct.pack(">hhihhhiih6si", 0, 3, 0, -1, -1, -1, 120_000, 1, 6, b"orders", len(batches))
        frame += b"".join(struct.pack(">ii", index, len(one)) + one for index, one in enumerate(batches))
        with connect(self.brokers) as peer, peer.makefile("rb") as replies:
            peer.sendall(struct.pack(">i", len(frame)) + frame)
            reply = replies.read(struct.unpack(">i", replies.read(4))[0])
            metadata = struct.pack(">hhihi", 3, 1, 0, -1, 0).ljust(16 << 20, b"\0")
            peer.sendall(struct.pack(">i", len(metadata)) + metadata)
            self.assertEqual(replies.read(1), b"")
        stored, message_too_large = (0, 0), (10, -1)
        answers = [(code, offset) for _, code, offset, _ in struct.iter_unpack(">ihqq", reply[20:-4])]
        self.assertEqual(answers, [stored] * 40 + [message_too_large])
        self.assertEqual(kcat(self.brokers, "-C", "-t", "orders", "-e", "-f", "%S\n"), b"1000000\n" * 40)

    def test_kafka_and_stream_clients_share_a_topic(self):
        server = self.kafka_server()
        kcat(self.brokers, "-P", "-t", "orders", "-K:", stdin=ORDERS)
        values = re.sub(rb"(?m)^\w+:", b"", ORDERS)
        self.assertEqual(self.cli("read", "kafka/orders"), values)
        self.cli("write", "kafka/orders", stdin=b"today\n")
        self.assertEqual(kcat(self.brokers, "-C", "-t", "orders", "-e"), values + b"today\n")
        server.kill()
        server.start()
        self.assertEqual(kcat(self.brokers, "-C", "-t", "orders", "-e", "-K:"), ORDERS + b":today\n")
        self.assertEqual(server.terminate(), 0)

    def test_each_compression_stays_as_it_came(self):
        server = self.kafka_server(*THREE_LOOPS, "--kafka-partitions", "4", "--kafka-scope", "shop")
        idempotent = ("-X", "enable.idempotence=true", "-X", "linger.ms=200")
        for compression in ("gzip", "snappy", "lz4", "zstd"):
            before = server.metrics()["millrace_kafka_produced_bytes_total"]
            options = ("-z", compression, "-H", "h=v", *idempotent)
            kcat(self.brokers, "-P", "-t", compression, "-K:", *options, stdin=ORDERS)
            self.assertLess(server.metrics()["millrace_kafka_produced_bytes_total"] - before, len(ORDERS), compression)
            read = kcat(self.brokers, "-C", "-t", compression, "-e", "-f", "%h %k:%s\n").splitlines()
            self.assertCountEqual(read, [b"h=v " + line for line in ORDERS.splitlines()])
        self.assertEqual(len(self.cli("read", "shop/lz4").splitlines()), 2000)

    def test_a_backlog_does_not_wait_for_the_least_bytes(self):
        self.kafka_server()
        line = b"v" * 999 + b"\n"
        kcat(self.brokers, "-P", "-t", "orders", "-X", "batch.size=16384", stdin=line * 1500)
        # Whole batches never fill a partition's limit, and twelve such waits would outlast the test's patience.
        settings = ("fetch.min.bytes=100000", "max.partition.fetch.bytes=100000", "fetch.wait.max.ms=50000")
        words = [word for setting in settings for word in ("-X", setting)]
        self.assertEqual(kcat(self.brokers, "-C", "-t", "orders", "-c", 1200, *words), line * 1200)

    def test_the_advertised_address_may_differ_from_the_port(self):
        mapped = reserve_port()
        self.kafka_server("--kafka-advertise", f"localhost:{mapped}")
        self.assertIn(b"broker 1 at localhost:%d" % mapped, kcat(self.brokers, "-L"))

    def test_wrong_settings_are_named(self):
        def refusal(*options, command=("standalone",)):
            free = ("--controller-port", "0", "--segmentstore-port", "0", "--http-port", "0")
            return run(*command, "--data-dir", self.path("other"), *free, *options)

        self.refused(refusal("--kafka-port", "70000"), 2, "--kafka-port 70000", "or off")
        self.refused(refusal("--kafka-advertise", "PLAINTEXT://a:1"), 2, "--kafka-advertise", "HOST:PORT")
        self.refused(refusal("--kafka-scope", "a_b"), 2, "--kafka-scope")
        alone = ("segmentstore", "--standalone")
        self.refused(refusal("--kafka-port", "0", command=alone), 1, "needs a controller")
        self.kafka_server()
        taken = self.brokers.split(":")[1]
        self.refused(refusal("--kafka-port", taken), 1, taken, "--kafka-port chooses another")


class SecurityTest(KafkaCase):
    def setUp(self):
        super().setUp()
        self.secrets = Secrets(self.path("secrets"))
        self.secrets.add_user("ann", owner_of("shop"))
        self.secrets.add_user("bob", owner_of("kafka"))
        self.server = self.kafka_server()

    def profile(self, settings):
        return "-F", self.properties("kcat.conf", {"ssl.ca.location": self.secrets.pem, **settings})

    def kcat(self, settings, *arguments, stdin=b""):
        return kcat(self.brokers, *self.profile(settings), *arguments, stdin=stdin)

    def plain(self, login, password=None):
        password = password or self.secrets.passwords[login.split(":")[-1]]
        sasl = {"security.protocol": "sasl_ssl", "sasl.mechanism": "PLAIN"}
        return {**sasl, "sasl.username": login, "sasl.password": password}

    def test_passwords_and_certificates_log_in(self):
        self.cli("scope", "create", "shop")
        self.kcat(self.plain("shop:ann"), "-P", "-t", "t", stdin=b"of ann\n")
        certificate, key = self.secrets.issue("bob")
        bob = {"security.protocol": "ssl", "ssl.certificate.location": certificate, "ssl.key.location": key}
        self.kcat(bob, "-P", "-t", "t", stdin=b"of bob\n")
        self.assertEqual(self.kcat(self.plain("shop:ann"), "-C", "-t", "t", "-e"), b"of ann\n")
        self.assertEqual(self.kcat(self.plain("bob"), "-C", "-t", "t", "-e"), b"of bob\n")
        self.assertIn(b"Topic authorization failed", self.kcat(self.plain("ann"), "-L", "-t", "t"))
        command = ["kcat", "-b", self.brokers, *self.profile(self.plain("ann", "guess")), "-L", "-m", str(PATIENCE_S)]
        wrong = self.program("wrong", command)
        wrong.wait_for(lambda: b"the user name or the password is wrong" in wrong.err.read_bytes(), "the refusal")
        self.assertEqual(self.secrets.leaks_in(Path(self.server.log_path).read_text()), [])

    # kcat cannot send a signed token.
    def test_a_bearer_token_logs_in_until_it_expires(self):
        with connect(self.brokers, self.secrets.tls()) as peer, peer.makefile("rb") as replies:

            def call(key, body):
                frame = struct.pack(">hhih", key, 1, 0, -1) + body
                peer.sendall(struct.pack(">i", len(frame)) + frame)
                return replies.read(int.from_bytes(replies.read(4)))[4:]

            def log_in(life_s):
                self.assertEqual(call(17, b"\0\x0bOAUTHBEARER")[:2], b"\0\0")
                token = f"n,,\1auth=Bearer {self.secrets.bearer('bob', life_s)}\1\1".encode()
                code, _, _, lifetime_ms = struct.unpack(">hhiq", call(36, struct.pack(">i", len(token)) + token))
                self.assertEqual(code, 0)
                self.assertTrue(0 < lifetime_ms <= life_s * 1000, lifetime_ms)

            log_in(3600)
            self.assertIn(b"localhost", call(3, struct.pack(">i", 0)))
            log_in(4)
            wait_for(lambda: not call(3, struct.pack(">i", 0)), "a request that ends the connection", pause_s=0.2)


@needs_zookeeper
class ClusterTest(KafkaCase):
    def test_the_partitions_of_a_lost_node_stay_readable_and_writable(self):
        nodes = self.kafka_cluster("--kafka-partitions", "12")
        broker = self.brokers.split(",")[0]
        produce = ("-P", "-t", "orders", "-K:", "-X", "enable.idempotence=true")
        kcat(broker, *produce, stdin=ORDERS)
        serving = set(leaders(broker, "orders"))
        self.assertGreater(len(serving), 1)
        nodes.kill(max(serving))
        kcat(broker, *produce, stdin=ORDERS)
        read = kcat(broker, "-C", "-t", "orders", "-e", "-K:").splitlines()
        self.assertEqual(by_key(read), by_key(ORDERS.splitlines() * 2))


def by_key(lines):
    return sorted(lines, key=lambda line: line.split(b":")[0])


if __name__ == "__main__":
    unittest.main()
