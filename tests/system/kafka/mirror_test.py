# SPDX-License-Identifier: Apache-2.0
"""`millrace mirror` copies the topics, groups and schemas of another Millrace."""

import json
import os
import re
import shutil
import signal
import unittest
from pathlib import Path

from confluent_kafka.admin import NewPartitions

from lib import ROOT
from lib.harness import MILLRACE, PATIENCE_S, run, wait_for
from lib.kafka import NO_DELAY, output_of
from lib.nodes import Nodes, needs_zookeeper
from lib.rest_client import Rest
from lib.schemas import body_of, header_of, record
from lib.secure import Secrets, owner_of
from lib.topic_mirror import Side, TopicMirrorCase, TwoSides, drain, numbered

ODD_RECORDS = [
    {"partition": 0, "key": None, "value": b"", "timestamp": 1},
    {"partition": 0, "key": b"", "value": None, "timestamp": 2**42},
    {"partition": 0, "key": b"\xff", "value": os.urandom(400_000), "headers": [("a", b""), ("a", None), ("é", b"\0")]},
]


class CopyTest(TwoSides):
    def test_records_and_groups_keep_their_offsets_through_kills(self):
        source, target = self.source, self.target
        source.create("web_orders", 2, {"retention.ms": "86400000", "segment.ms": "5"})
        source.create("times", 1, {"message.timestamp.type": "LogAppendTime"})
        source.create("other", 1)
        source.write("web_orders", numbered(range(100), 2) + ODD_RECORDS)
        source.truncate("web_orders", 1, 20)
        source.write("times", numbered(range(5)))
        producer = source.producer(**{"transactional.id": "shop"})
        producer.init_transactions(PATIENCE_S)

        def transact(number):
            producer.begin_transaction()
            for one in numbered(range(100 * number, 100 * number + 100), 2):
                producer.produce("web_orders", **one)
            producer.flush(PATIENCE_S)
            (producer.abort_transaction if number % 2 else producer.commit_transaction)(PATIENCE_S)

        wanted = {"topics": "web_.*|times"}
        twin = self.mirror(name="twin", **wanted)
        for number in range(1, 7, 2):
            mirror = self.mirror(**wanted)
            transact(number)
            self.wait_for_copy(mirror, "web_orders")
            transact(number + 1)
            mirror.close()
        twin.check_running()
        twin.close()
        self.assertIn("millrace mirror --finish", target.write("web_orders", numbered([0]))[0].str() + self.refusal())
        transact(7)
        source.commit("billing", "web_orders", [60, 10_000])
        self.done(self.run_mirror("--finish", **wanted))

        for topic in ("web_orders", "times"):
            self.assertEqual((target.bounds(topic), target.read(topic)), (source.bounds(topic), source.read(topic)))
        self.assertEqual(
            [target.setting("web_orders", one) for one in ("retention.ms", "segment.ms")], ["86400000", "5"]
        )
        self.assertEqual(target.partitions("other"), 0)
        ends = [end for _, end in source.bounds("web_orders")]
        self.assertEqual(target.committed("billing", "web_orders"), [(60, "at 60"), (ends[1], "at 10000")])
        self.assertEqual(target.write("web_orders", numbered([1], 2)), [])
        with target.consumer("billing") as consumer:
            consumer.subscribe(["web_orders"])
            first, second = drain(consumer, 2)
        self.assertEqual(first, [one for one in source.read("web_orders")[0] if one.offset >= 60])
        self.assertEqual([one.offset for one in second], [ends[1]])
        self.assertIn("is finished", self.done(self.run_mirror(**wanted)).out.decode())

    def refusal(self):
        return run("write", "shop/web.orders", controller=self.controller, stdin=b"x\n").err

    def test_it_follows_topics_partitions_truncations_settings_and_groups(self):
        source, target = self.source, self.target
        mirror = self.mirror()
        source.create("orders", 1)
        source.write("orders", numbered(range(50)))
        for group in ("moves", "tries"):
            source.commit(group, "orders", [40])
        mirror.wait_for(lambda: target.committed("tries", "orders") == [(40, "at 40")], "the group")
        target.commit("tries", "orders", [45])
        source.commit("tries", "orders", [50])
        source.commit("moves", "orders", [30])
        source.truncate("orders", 0, 10)
        source.admin.create_partitions([NewPartitions("orders", 3)])["orders"].result()
        source.change("orders", "retention.bytes", "7000000")
        source.write("orders", numbered(range(50, 80), 3))
        self.wait_for_copy(mirror, "orders")
        mirror.wait_for(lambda: "tries runs on the target" in mirror.out.read_text(), "its word on the group")
        source.truncate("orders", 0, 55)
        self.assertIn(b"tries runs on the target", self.done(self.run_mirror("--finish", "--accept", "groups")).out)
        self.assertEqual(target.read("orders"), source.read("orders"))
        self.assertEqual([target.committed(group, "orders")[0][0] for group in ("moves", "tries")], [30, 45])
        self.assertEqual(target.setting("orders", "retention.bytes"), "7000000")
        self.assertEqual(len(self.cli("read", "shop/orders").splitlines()), 25)

    def test_a_group_waits_for_its_output(self):
        source, target = self.source, self.target
        mirror = self.copy_orders()
        source.create("results", 1)
        # An open transaction keeps the mirror from the records behind it.
        producer = source.producer(**{"transactional.id": "slow"})
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        producer.produce("results", b"open")
        producer.flush(PATIENCE_S)
        source.write("results", numbered(range(5)))
        source.commit("billing", "orders", [5])
        # Each new topic shows that the mirror has looked at the groups again.
        for name in ("a", "b", "c"):
            source.create(name, 1)
            mirror.wait_for(lambda name=name: target.partitions(name), "the new topic")
        self.assertNotEqual(target.committed("billing", "orders"), [(5, "at 5")])
        producer.abort_transaction(PATIENCE_S)
        mirror.wait_for(lambda: target.committed("billing", "orders") == [(5, "at 5")], "the group")
        self.assertEqual(len(target.read("results")[0]), 5)

    def test_a_copy_cleans_no_record_that_its_source_got_after_compaction_ended(self):
        mirror = self.copy_orders({"cleanup.policy": "compact"})
        self.source.change("orders", "cleanup.policy", "delete")
        self.source.write("orders", [{"key": "ann", "value": "first"}, {"key": "ann", "value": "second"}])
        self.wait_for_copy(mirror, "orders")
        self.cli("storage", "erase")
        self.assertEqual([one.value for one in self.target.read("orders")[0][-2:]], [b"first", b"second"])

    def test_a_compacted_copy_with_records_grows_with_its_source(self):
        mirror = self.copy_orders({"cleanup.policy": "compact"})
        self.source.admin.create_partitions([NewPartitions("orders", 5)])["orders"].result()
        mirror.wait_for(lambda: self.target.partitions("orders") == 5, "the new partitions")

    def test_a_finish_that_overtakes_the_renewal_of_a_note_stops_no_copy(self):
        mirror = self.copy_orders({"cleanup.policy": "compact", "delete.retention.ms": "10000"})
        self.done(self.run_mirror("--finish"))
        mirror.finish()
        self.assertEqual(self.target.read("orders"), self.copied)

    def test_a_stream_that_became_a_topic_keeps_its_sparse_offsets(self):
        for command, events in (
            (("scope", "create", "kafka"), b""),
            (("stream", "create", "kafka/log", "--segments", "2"), b""),
            (("write", "kafka/log"), b"".join(b"event %d\n" % n for n in range(300))),
            (("stream", "update", "kafka/log", "--partitions", "2", "--yes"), b""),
        ):
            self.done(run(*command, controller=self.source_server.controller, stdin=events))
        mirror = self.mirror()
        self.wait_for_copy(mirror, "log")
        mirror.close()
        self.source.write("log", numbered(range(10), 2))
        self.done(self.run_mirror("--finish"))
        found, wanted = (
            [[(one.offset, one.value) for one in records] for records in side.read("log")]
            for side in (self.target, self.source)
        )
        self.assertEqual((found, sum(map(len, found))), (wanted, 310))

    def test_a_thousand_partitions_need_little_memory(self):
        self.source.create("wide", 1000)
        for _ in range(10):
            self.source.write("wide", ({"partition": n % 1000, "value": os.urandom(1000)} for n in range(50_000)))
        mirror = self.mirror("--finish")
        peaks = []

        def has_ended():
            peaks.extend(
                map(int, re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{mirror.process.pid}/status").read_text()))
            )
            return mirror.process.poll() is not None

        mirror.wait_for(has_ended, "its end", 5 * PATIENCE_S)
        mirror.finish()
        self.assertEqual(self.target.bounds("wide"), [(0, 500)] * 1000)
        print(f"the mirror of 500 MB took {max(peaks) // 1024} MiB")
        self.assertLess(max(peaks), 300 * 1024)


class StopTest(TwoSides):
    def test_a_topic_that_is_made_anew_never_reaches_the_copy(self):
        mirror = self.copy_orders()
        mirror.process.send_signal(signal.SIGSTOP)
        # The request that waits at the source gets its answer, so the mirror sees no error.
        self.source.write("orders", numbered([10]))
        self.source.delete("orders")
        self.source.create("orders", 1)
        self.source.write("orders", numbered(range(30)))
        mirror.process.send_signal(signal.SIGCONT)
        self.assert_copy_stops(mirror, "made anew")
        self.assert_copy_stops(self.mirror("--finish"), "made anew", "differs from the mirror topic's at offset 9")

    def test_a_shorter_topic_and_a_missing_one(self):
        self.copy_orders().close()
        self.source.delete("orders")
        self.assert_copy_stops(self.mirror("--finish"), "no such topic")
        self.source.create("orders", 1)
        self.assert_copy_stops(self.mirror(), "made anew")
        self.assertIn(b"end at the offsets 10", self.done(self.run_mirror("--finish", "--source-lost")).out)
        self.done(run("write", "shop/orders", controller=self.controller, stdin=b"new\n"))
        described = self.done(run("stream", "describe", "shop/orders", "--output", "json", controller=self.controller))
        self.assertGreater(json.loads(described.out)["topic"]["partitions"][0]["end_offset"], 10 + 2**32)

    def test_a_rehearsal_does_not_pass_for_the_move(self):
        self.copy_orders().close()
        as_streams = run("mirror", "--streams", "shop/*", "--finish", "--source-lost", controller=self.controller)
        self.assertIn(b"--topics orders --into shop", as_streams.out)
        self.done(self.run_mirror("--finish"))
        self.source.write("orders", numbered([10]))
        self.assert_copy_stops(self.mirror("--finish"), "finished earlier, and lacks records")

    def test_the_records_of_a_rehearsal_do_not_pass_for_the_sources(self):
        self.copy_orders().close()
        self.done(self.run_mirror("--finish"))
        self.target.write("orders", numbered(range(100, 105)))
        self.done(self.run_mirror("--finish"))
        self.source.write("orders", numbered(range(10, 15)))
        self.refused(self.run_mirror("--finish"), 1, "finished earlier, and lacks records")
        self.source.delete("orders")
        self.source.create("orders", 1)
        self.source.write("orders", numbered(range(200, 210)))
        self.refused(self.run_mirror("--finish"), 1, "finished earlier, and lacks records")

    def test_a_copy_is_not_its_own_source(self):
        self.copy_orders().close()
        itself = ("mirror", "--from", self.target.brokers, "--topics", "orders", "--finish", "--into")
        own_id = self.kafka_config({"client.id": "move"})
        self.refused(run(*itself, "shop", *own_id, controller=self.controller), 1, "names the target itself")
        self.assertIn(
            "is a mirror stream or topic", run("write", "shop/orders", controller=self.controller, stdin=b"x\n").err
        )
        self.cli(*itself, "other")
        self.assertEqual(len(self.cli("read", "other/orders").splitlines()), 10)

    def test_an_event_that_the_kafka_port_omits(self):
        self.source.create("orders", 1)
        source = {"controller": self.source_server.controller}
        self.done(run("stream", "create", "kafka/large", **source))
        self.done(run("write", "kafka/large", stdin=b"x" * 9_000_000, **source))
        self.done(run("stream", "update", "kafka/large", "--partitions", "1", "--yes", **source))
        self.assert_stops(self.mirror("--finish", topics="large"), "has more than 8 MiB")

    def test_a_restored_target_gets_the_offsets_of_an_idle_group_again(self):
        mirror = self.copy_orders()
        self.target_server.terminate()
        shutil.copytree(self.path("target"), self.path("backup"))
        self.target_server.start()

        def has_the_offset():
            return Side(self.target.brokers).committed("billing", "orders") == [(8, "at 8")]

        self.source.commit("billing", "orders", [8])
        mirror.wait_for(has_the_offset, "the group")
        self.target_server.kill()
        shutil.rmtree(self.path("target"))
        Path(self.path("backup")).rename(self.path("target"))
        self.target_server.start()
        mirror.wait_for(has_the_offset, "the group after the restore")

    def test_a_restored_target_gets_the_records_of_an_idle_source_again(self):
        mirror = self.copy_orders()
        self.target_server.terminate()
        shutil.copytree(self.path("target"), self.path("backup"))
        self.target_server.start()
        self.source.write("orders", numbered(range(10, 20)))
        self.wait_for_copy(mirror, "orders")
        self.target_server.kill()
        shutil.rmtree(self.path("target"))
        Path(self.path("backup")).rename(self.path("target"))
        self.target_server.start()
        self.wait_for_copy(mirror, "orders")
        # The restore may also have undone a finish, with the records that followed it.
        mirror.close()
        self.done(self.run_mirror("--finish"))
        described = self.done(run("stream", "describe", "shop/orders", "--output", "json", controller=self.controller))
        self.assertGreater(json.loads(described.out)["topic"]["partitions"][0]["end_offset"], 2**32)

    def test_dropped_records_of_an_added_partition(self):
        self.copy_orders().close()
        self.source.admin.create_partitions([NewPartitions("orders", 2)])["orders"].result()
        wait_for(lambda: self.source.partitions("orders") == 2, "the new partition")
        self.source.write("orders", [{"partition": 1, "value": b"new"}] * 5)
        self.source.truncate("orders", 1, 3)
        # The second mirror finds the partition in the copy already.
        for _ in range(2):
            self.assert_stops(self.mirror("--finish"), "(records)", "offsets 0 to 2 of partition 1")
        self.target.delete("orders")
        self.done(self.run_mirror("--finish"))
        self.assertEqual(Side(self.target.brokers).read("orders"), self.source.read("orders"))

    def copy_with_another_mirror(self):
        other = self.mirror(name="other")
        self.wait_for_copy(other, "orders")
        other.close()

    def test_dropped_records_are_a_loss_only_if_no_other_mirror_has_copied_them(self):
        mirror = self.copy_orders()
        self.freeze(mirror)
        self.source.write("orders", numbered(range(10, 30)))
        self.copy_with_another_mirror()
        self.source.truncate("orders", 0, 20)
        self.source.write("orders", numbered(range(30, 40)))
        mirror.process.send_signal(signal.SIGCONT)
        self.wait_for_copy(mirror, "orders")
        self.copied = self.target.read("orders")
        self.assertEqual(self.copied, self.source.read("orders"))

        self.freeze(mirror)
        self.source.write("orders", numbered(range(40, 50)))
        self.source.truncate("orders", 0, 41)
        mirror.process.send_signal(signal.SIGCONT)
        mirror.wait_for(lambda: "behind that hole" in mirror.out.read_text(), "its word on the hole")
        self.assertEqual(set(re.findall(r"offsets \d+ to \d+", mirror.out.read_text())), {"offsets 40 to 40"})

    def test_wrong_input_is_explained(self):
        self.source.create("orders", 1)
        self.create_topic("orders", 1, scope="shop")
        self.assert_stops(self.mirror(), "does not mirror this topic")
        self.refused(self.run_mirror("--finish", topics="order"), 1, "no topic of the source matches")
        java = self.properties("java.properties", {"sasl.jaas.config": "hunter2"})
        os.chmod(java, 0o600)
        refused = self.run_mirror("--kafka-config", java)
        self.refused(refused, 2, "sasl.jaas.config", "sasl.username")
        self.assertNotIn("hunter2", refused.err)
        self.refused(self.run_mirror("--registry", f"http://{self.source_server.http}"), 1, "/registry/SCOPE")


class RegistryTest(TwoSides):
    def setUp(self):
        super().setUp()
        self.source.create("orders", 1)
        self.old, self.new = Rest(self.source_server.http), Rest(self.target_server.http)
        self.url = f"http://{self.source_server.http}/registry/kafka"

    def register(self, schema, subject="orders-value", **fields):
        return self.old("registerSchema", body_of(schema, **fields), scope="kafka", subject=subject)["id"]

    def test_the_page_moves_records_and_schemas(self):
        page = (ROOT / "docs/use/from-kafka.md").read_text()
        page = page.replace("broker:9092", self.source.brokers).replace("http://registry:8081", self.url)
        preview, follow, finish = re.findall(r"```sh\n(millrace mirror .*?)\n```", page, re.DOTALL)
        variables = os.environ | {"MILLRACE_CONTROLLER": self.controller}
        variables["PATH"] = f"{Path(MILLRACE).resolve().parent}:{os.environ['PATH']}"

        self.old("setRegistryMode", {"mode": "IMPORT"}, scope="kafka")
        self.register(record(("cents", "long"), name="my-shop.Money"), "types/money", id=1, version=4)
        references = [{"name": "my-shop.Money", "subject": "types/money", "version": 4}]
        self.register(record(("price", "my-shop.Money")), id=2, references=references)
        self.register('syntax = "proto3"; message Note { string text = 1; }', "notes", id=3, schemaType="PROTOBUF")
        self.old("deleteSubject", scope="kafka", subject="notes")
        self.old("setRegistryMode", {"mode": "READWRITE"}, scope="kafka")
        self.old("setSubjectCompatibility", {"compatibility": "NONE"}, scope="kafka", subject="orders-value")
        self.source.write("orders", [{"value": header_of(2) + b"\x0a"}])
        self.assertIn(b"to copy: 3 versions of schemas", output_of(["sh", "-c", preview], env=variables))
        self.assertNotIn(b"shop", self.cli("scope", "list"))
        mirror = self.program("mirror", ["sh", "-c", f"exec {follow}"], env=variables)
        self.wait_for_copy(mirror, "orders")
        later = self.register(record(("id", "long")))
        self.source.write("orders", [{"value": header_of(later) + b"\x02"}])
        values = [{"price": {"cents": 5}}, {"id": 1}]
        read = re.search(r"`millrace (read .*?)`", page)[1].split()
        mirror.wait_for(lambda: list(map(json.loads, self.cli(*read).splitlines())) == values, "decoded events")
        own = {"scope": "shop", "subject": "orders-value"}
        self.assertEqual(self.new("registerSchema", body_of('"int"'), 422, **own)["error_code"], 42205)

        mirror.process.send_signal(signal.SIGINT)
        mirror.finish()
        output_of(["sh", "-c", finish], env=variables)
        self.assertEqual(
            self.new("listSchemas", scope="shop", deleted="true"),
            self.old("listSchemas", scope="kafka", deleted="true"),
        )
        self.assertEqual(self.new("registerSchema", body_of('"int"'), **own)["version"], 3)

    def test_a_second_finish_notices_newer_schemas(self):
        self.register(record(("id", "long")))
        finish = ("mirror", "--registry", self.url, "--into", "shop", "--finish")
        for _ in range(2):
            self.cli(*finish)
        self.register('"int"', "payments-value")
        self.refused(run(*finish, controller=self.controller), 1, "lacks version 1 of 'payments-value'")

    def test_a_clash_prevents_the_finish(self):
        taken = self.register(record(("id", "long")))
        self.cli("scope", "create", "shop")
        self.new("setRegistryMode", {"mode": "IMPORT"}, scope="shop")
        self.new("registerSchema", body_of('"int"', id=taken), scope="shop", subject="own")
        refused = self.run_mirror("--registry", self.url, "--finish")
        self.refused(refused, 1, "version 1 of 'orders-value'", f"the id {taken}", "'own'", "nothing was finished")
        self.assertNotEqual(self.target.write("orders", numbered([0])), [])
        self.done(self.run_mirror("--registry", self.url, "--finish", "--source-lost"))
        self.assertEqual(self.new("getRegistryMode", scope="shop"), {"mode": "READWRITE"})


@needs_zookeeper
class RecoveryTest(TopicMirrorCase):
    def test_a_recovered_copy_can_be_finished(self):
        options = ("--containers", "2", "--kafka-port", "9092", "--kafka-scope", "shop", *NO_DELAY)

        def start(nodes):
            self.controller = nodes.start().controllers
            self.target = Side(f"{nodes.hosts[1]}:9092")

        self.start_source()
        self.source.create("orders", 1)
        self.source.write("orders", numbered(range(10)))
        old = Nodes(self.path("old"), *options, count=2)
        self.addCleanup(old.close)
        start(old)
        mirror = self.mirror()
        self.wait_for_copy(mirror, "orders")
        mirror.close()
        self.done(run("storage", "flush", controller=self.controller))
        for number in (1, 2):
            old.kill(number)

        new = Nodes(self.path("new"), *options, count=2, storage=old.storage, ensemble=old.ensemble)
        self.addCleanup(new.close)
        disks = [word for number in (1, 2) for word in ("--node-dir", old[number].directory)]
        self.done(run("admin", "recover", "--storage", new.storage, "--zookeeper", new.zookeeper, *disks))
        start(new)
        self.source.write("orders", numbered(range(10, 20)))
        self.done(self.run_mirror("--finish"))
        self.assertEqual(self.target.read("orders"), self.source.read("orders"))
        self.assertEqual(self.target.write("orders", numbered([20])), [])


@needs_zookeeper
class SourceFailoverTest(TopicMirrorCase):
    def test_it_follows_leaders_and_coordinators_that_move(self):
        nodes = self.kafka_cluster(*NO_DELAY)
        self.source = Side(self.brokers)
        self.start_target()
        self.source.create("orders", 3)
        mirror = self.mirror()

        def advance(step):
            self.assertEqual(self.source.write("orders", numbered(range(30 * step, 30 * step + 30), 3)), [])
            self.source.commit("billing", "orders", [10 * step + 10] * 3)
            wanted = [(10 * step + 10, f"at {10 * step + 10}")] * 3
            mirror.wait_for(lambda: self.target.committed("billing", "orders") == wanted, "the group", 2 * PATIENCE_S)

        advance(0)
        for number in (1, 2, 3):
            nodes.kill(number)
            advance(2 * number - 1)
            nodes.start(number)
            nodes.wait_until_shared_by(1, 2, 3)
            advance(2 * number)
        self.assertEqual(self.target.read("orders"), self.source.read("orders"))


class LoginTest(TopicMirrorCase):
    def test_it_logs_in_to_both_sides(self):
        self.secrets = secrets = Secrets(self.path("secrets"))
        for user, scope in (("ann", "shop"), ("bob", "kafka")):
            secrets.add_user(user, owner_of(scope))

        def login(name, password):
            tls = {"security.protocol": "SASL_SSL", "ssl.ca.location": secrets.pem, "sasl.mechanism": "PLAIN"}
            return tls | {"sasl.username": name, "sasl.password": password}

        def private(name, text):
            Path(self.path(name)).write_text(text)
            os.chmod(self.path(name), 0o600)
            return self.path(name)

        old = self.kafka_server(name="source")
        self.create_topic("orders", 1)
        self.cli("schema", "register", "kafka/orders", private("order.avsc", '"string"'))
        self.source = Side(self.brokers, **login("bob", secrets.passwords["bob"]))
        self.source.write("orders", [{"value": os.urandom(100)} for _ in range(5000)])
        self.source.commit("billing", "orders", [7])
        self.kafka_server(name="target")
        self.cli("scope", "create", "shop")
        target = Side(self.brokers, **login("shop:ann", secrets.passwords["ann"]))
        registry = ("--registry", f"https://{old.http}/registry/kafka", "--registry-ca", secrets.pem)
        registry += ("--registry-login", private("login", f"bob:{secrets.passwords['bob']}\n"))

        def finish(password):
            module = "org.apache.kafka.common.security.plain.PlainLoginModule"
            settings = {
                name: login("", "")[name] for name in ("security.protocol", "ssl.ca.location", "sasl.mechanism")
            }
            settings["sasl.jaas.config"] = f'{module} required username="bob" password="{password}";'
            arguments = self.arguments(*self.kafka_config(settings), *registry, "--finish")
            return secrets.run(self.controller, *arguments, user="ann")

        refused = finish("wrong")
        self.refused(refused, 1, "authentication", "--kafka-config")
        self.assertEqual(len(refused.err.splitlines()), 1, "advice on the target's login would mislead")
        self.done(finish(secrets.passwords["bob"]))
        self.assertEqual(target.read("orders"), self.source.read("orders"))
        self.assertEqual(target.committed("billing", "orders"), [(7, "at 7")])
        self.assertIn(b'"string"', self.cli("schema", "show", "shop/orders"))


if __name__ == "__main__":
    unittest.main()
